import { useState } from 'preact/hooks';
import type { CreatedTokenBody, TokenBody } from '../../api/auth-schemas.ts';
import type { RequestBodies, ResponseBody } from '../../api/schemas.ts';
import { requestJson } from '../api/http.ts';
import { checkEncodable } from '../keys/key.ts';
import { useAccess } from '../session/access.ts';
import { Copyable } from '../ui/copy.tsx';
import { Dialog, FormDialog } from '../ui/dialog.tsx';
import { Button, Check, Empty, ErrorNote, Field, Note, Panel, Table } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';
import { usePoll } from '../ui/use-poll.ts';
import { formatRate } from './rate.ts';

export function TokensPanel({ roles }: { readonly roles: readonly string[] }) {
  const { tokenId } = useAccess();
  const { data, error, refresh } = usePoll<ResponseBody<'tokens'>>('/v1/auth/tokens', { intervalMs: 5000 });
  const [isCreating, setCreating] = useState(false);
  const [created, setCreated] = useState<CreatedTokenBody>();
  const [revoking, setRevoking] = useState<TokenBody>();
  const hasRates = data?.tokens.some(({ rate }) => rate !== undefined) === true;

  async function create(json: RequestBodies['createToken']): Promise<void> {
    checkEncodable(json.name, 'The name');
    setCreated(await requestJson<CreatedTokenBody>('/v1/auth/tokens', { method: 'POST', json }));
    refresh();
  }

  return (
    <Panel
      title="Tokens"
      actions={
        <Button kind="small" onClick={() => setCreating(true)}>
          New token…
        </Button>
      }
    >
      <ErrorNote error={error} />
      {data?.tokens.length ? (
        <Table
          label="Tokens"
          columns={[
            'Name',
            ['Id', 'wide'],
            'Roles',
            hasRates && ['Rate', 'number wide'],
            ['Created', 'wide'],
            'Expires',
            'Actions',
          ]}
        >
          {data.tokens.map((token) => (
            <tr key={token.id}>
              <th scope="row">
                {token.name} {token.id === tokenId && <small>yours</small>}
              </th>
              <td class="wide">
                <code>{token.id}</code>
              </td>
              <td>{token.roles.join(', ') || 'none'}</td>
              {hasRates && <td class="number wide">{formatRate(token.rate)}</td>}
              <td class="wide">
                <RelativeTime at={token.createdAt} />
              </td>
              <td class="nowrap">{token.expiresAt === undefined ? 'never' : <RelativeTime at={token.expiresAt} />}</td>
              <td class="actions">
                <Button kind="small" label={`Revoke ${token.name}`} onClick={() => setRevoking(token)}>
                  Revoke…
                </Button>
              </td>
            </tr>
          ))}
        </Table>
      ) : (
        error === undefined && <Empty>{data ? 'No tokens' : 'Loading…'}</Empty>
      )}
      {isCreating && <NewTokenDialog roles={roles} onCreate={create} onClose={() => setCreating(false)} />}
      {created && !isCreating && (
        <Dialog title={`Token ${created.name} created`} onClose={() => setCreated(undefined)}>
          <Note tone="warn">Copy the token now. It cannot be shown again.</Note>
          <Copyable label="Token" text={created.token} />
          <div class="row end">
            <Button onClick={() => setCreated(undefined)}>Done</Button>
          </div>
        </Dialog>
      )}
      {revoking && (
        <FormDialog
          title={`Revoke ${revoking.name}?`}
          submit="Revoke"
          isDestructive
          onSubmit={() => requestJson(`/v1/auth/tokens/${revoking.id}`, { method: 'DELETE' }).then(refresh)}
          onClose={() => setRevoking(undefined)}
        >
          <p>
            Clients that use the token <code>{revoking.id}</code> lose access within seconds.
            {revoking.id === tokenId && ' You are signed in with it.'}
          </p>
        </FormDialog>
      )}
    </Panel>
  );
}

interface NewTokenDialogProps {
  readonly roles: readonly string[];
  readonly onCreate: (token: RequestBodies['createToken']) => Promise<void>;
  readonly onClose: () => void;
}

function NewTokenDialog({ roles, onCreate, onClose }: NewTokenDialogProps) {
  const [name, setName] = useState('');
  const [ttl, setTtl] = useState('');
  const [chosen, setChosen] = useState<readonly string[]>([]);
  const toggle = (role: string, isOn: boolean): void =>
    setChosen(isOn ? [...chosen, role] : chosen.filter((one) => one !== role));

  async function create(): Promise<void> {
    if (chosen.length === 0) throw new Error('Choose at least one role.');
    await onCreate({ name: name.trim(), roles: chosen, ...(ttl.trim() !== '' && { ttl: ttl.trim() }) });
  }

  return (
    <FormDialog title="New token" submit="Create" onSubmit={create} onClose={onClose}>
      <div class="fields">
        <Field label="Name" required value={name} onText={setName} placeholder="shop-api" />
        <Field label="TTL" value={ttl} onText={setTtl} placeholder="90d, or empty for no expiry" />
      </div>
      <fieldset>
        <legend class="label">Roles</legend>
        <div class="row">
          {roles.map((role) => (
            <Check key={role} checked={chosen.includes(role)} onToggle={(isOn) => toggle(role, isOn)}>
              {role}
            </Check>
          ))}
        </div>
      </fieldset>
    </FormDialog>
  );
}
