import { useState } from 'preact/hooks';
import type { RoleBody } from '../../api/auth-schemas.ts';
import type { ResponseBody } from '../../api/schemas.ts';
import { requestJson } from '../api/http.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { checkEncodable, keyLabel, keyFromText, type Key } from '../keys/key.ts';
import { prefixesOf } from '../session/access.ts';
import { FormDialog } from '../ui/dialog.tsx';
import { Button, Check, ErrorNote, Field, Panel, Table } from '../ui/parts.tsx';
import type { Polled } from '../ui/use-poll.ts';
import { formatRate } from './rate.ts';
import { createRole, replaceRole, rolePath } from './role-writes.ts';

const builtInPurposes: Readonly<Record<string, string>> = {
  admin: 'everything',
  monitor: 'metrics and cluster status',
  join: 'adding nodes',
  backup: 'taking backups',
};

export function RolesPanel({ roles: { data, error, refresh } }: { readonly roles: Polled<ResponseBody<'roles'>> }) {
  const [editing, setEditing] = useState<RoleBody | 'new'>();
  const [deleting, setDeleting] = useState<string>();
  const roles = data?.roles ?? [];
  const hasRates = roles.some(({ rate }) => rate !== undefined);
  return (
    <Panel
      title="Roles"
      actions={
        <Button kind="small" onClick={() => setEditing('new')}>
          New role…
        </Button>
      }
    >
      <ErrorNote error={error} />
      {roles.length > 0 && (
        <Table label="Roles" columns={['Name', 'Read', 'Write', hasRates && ['Rate', 'number wide'], 'Actions']}>
          {roles.map((role) => (
            <tr key={role.name}>
              <th scope="row">
                {role.name} {role.builtIn && <small class="wide">built in: {builtInPurposes[role.name]}</small>}
              </th>
              <Prefixes prefixes={prefixesOf(role.read, role.readBase64)} />
              <Prefixes prefixes={prefixesOf(role.write, role.writeBase64)} />
              {hasRates && <td class="number wide">{formatRate(role.rate)}</td>}
              <td class="actions">
                {!role.builtIn && (
                  <div class="row end">
                    <Button kind="small" label={`Edit ${role.name}`} onClick={() => setEditing(role)}>
                      Edit…
                    </Button>
                    <Button kind="small" label={`Delete ${role.name}`} onClick={() => setDeleting(role.name)}>
                      Delete…
                    </Button>
                  </div>
                )}
              </td>
            </tr>
          ))}
        </Table>
      )}
      {editing !== undefined && (
        <RoleDialog
          role={editing === 'new' ? undefined : editing}
          onSent={refresh}
          onClose={() => setEditing(undefined)}
        />
      )}
      {deleting !== undefined && (
        <FormDialog
          title={`Delete the role ${deleting}?`}
          submit="Delete"
          isDestructive
          onSubmit={() => requestJson(rolePath(deleting), { method: 'DELETE' }).then(refresh)}
          onClose={() => setDeleting(undefined)}
        >
          <p>Its tokens lose the role for good, even if you create it again.</p>
        </FormDialog>
      )}
    </Panel>
  );
}

function Prefixes({ prefixes }: { readonly prefixes: readonly Key[] }) {
  return (
    <td class="prefixes">
      {prefixes.length === 0 && <span class="muted">none</span>}
      {prefixes.map((prefix) => (
        <div key={prefix}>{prefix === '' ? 'all keys' : <KeyName name={prefix} />}</div>
      ))}
    </td>
  );
}

/** The form's view of one list of prefixes. */
interface Grant {
  readonly allKeys: boolean;
  readonly lines: string;
  /** Prefixes that cannot be typed as a line, such as binary ones. Saving keeps them. */
  readonly kept: readonly Key[];
}

function grantOf(texts: readonly string[] = [], binary: readonly string[] = []): Grant {
  const isTypable = (text: string): boolean => keyLabel(keyFromText(text)) === text && text.trim() === text;
  return {
    allKeys: texts.includes(''),
    lines: texts.filter((text) => text !== '' && isTypable(text)).join('\n'),
    kept: prefixesOf(
      texts.filter((text) => !isTypable(text)),
      binary,
    ),
  };
}

/** A blank line is dropped: as a prefix it would grant all keys. */
function prefixesInBase64({ allKeys, lines, kept }: Grant): string[] {
  checkEncodable(lines, 'A prefix');
  const typed = lines.split('\n').map((line) => line.trim());
  return [...(allKeys ? [''] : []), ...typed.filter(Boolean).map(keyFromText), ...kept].map((prefix) => btoa(prefix));
}

interface RoleDialogProps {
  readonly role: RoleBody | undefined;
  /** Also called after a conflict, so that the next form starts from the current role. */
  readonly onSent: () => void;
  readonly onClose: () => void;
}

function RoleDialog({ role, onSent, onClose }: RoleDialogProps) {
  const [name, setName] = useState(role?.name ?? '');
  const [read, setRead] = useState(grantOf(role?.read, role?.readBase64));
  const [write, setWrite] = useState(grantOf(role?.write, role?.writeBase64));
  const [rate, setRate] = useState(String(role?.rate ?? ''));

  async function save(): Promise<void> {
    if (!/^[a-z\d][\w.-]{0,63}$/i.test(name.trim())) {
      throw new Error('A name has 1 to 64 of A-Z a-z 0-9 . _ - and starts with a letter or digit.');
    }
    if (!/^([1-9]\d*)?$/.test(rate.trim())) throw new Error('A rate is a whole number from 1, or empty for no limit.');
    const limit = rate.trim() === '' ? {} : { rate: Number(rate) };
    const json = { readBase64: prefixesInBase64(read), writeBase64: prefixesInBase64(write), ...limit };
    await (role === undefined ? createRole(name.trim(), json) : replaceRole(role, json)).finally(onSent);
  }

  return (
    <FormDialog
      title={role ? `Edit the role ${role.name}` : 'New role'}
      submit="Save"
      onSubmit={save}
      onClose={onClose}
    >
      {role === undefined && <Field label="Name" required value={name} onText={setName} placeholder="shop" />}
      <div class="fields">
        <GrantFields verb="Read" grant={read} onChange={setRead} />
        <GrantFields verb="Write" grant={write} onChange={setWrite} />
      </div>
      <p class="muted">
        Write does not include read. The prefix shop also covers shopping, so end a folder with /. Spaces around a
        prefix are removed.
      </p>
      <Field
        label="Operations per second, for each token and node"
        value={rate}
        onText={setRate}
        placeholder="no limit"
      />
    </FormDialog>
  );
}

function GrantFields({ verb, grant, onChange }: { verb: string; grant: Grant; onChange: (grant: Grant) => void }) {
  return (
    <div class="field">
      <Field
        label={`${verb} prefixes, one per line`}
        rows={4}
        value={grant.lines}
        onText={(lines) => onChange({ ...grant, lines })}
      />
      {grant.kept.length > 0 && <small>Also kept: {grant.kept.map(keyLabel).join(', ')}</small>}
      <Check checked={grant.allKeys} onToggle={(allKeys) => onChange({ ...grant, allKeys })}>
        {verb} all keys
      </Check>
    </div>
  );
}
