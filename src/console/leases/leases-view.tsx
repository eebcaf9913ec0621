import { useState } from 'preact/hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { request } from '../api/http.ts';
import type { Lease } from '../api/types.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { formatCount, formatDuration } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { keyFromJson } from '../keys/key.ts';
import { keyHref } from '../route.ts';
import { useAccess } from '../session/access.ts';
import { Dialog, FormDialog } from '../ui/dialog.tsx';
import { Button, Empty, ErrorNote, Facts, PageHead, Panel, Table } from '../ui/parts.tsx';
import { usePages } from '../ui/use-pages.tsx';
import { usePoll } from '../ui/use-poll.ts';
import { LocksPanel } from './locks-panel.tsx';

const leasePath = (id: string): string => `/v1/leases/${encodeURIComponent(id)}`;

export function LeasesView() {
  const { isAdmin, tokenId } = useAccess();
  const { data, error, refresh, pager } = usePages<ResponseBody<'leases'>>('/v1/leases');
  const hasOwners = data?.leases.some(({ owner }) => owner !== undefined) === true;
  const tokens = usePoll<ResponseBody<'tokens'>>(isAdmin && hasOwners ? '/v1/auth/tokens' : undefined, {
    intervalMs: 30_000,
  });
  const [inspected, inspect] = useState<string>();
  const [revoking, setRevoking] = useState<string>();
  const ownerOf = ({ owner }: Lease): string =>
    tokens.data?.tokens.find(({ id }) => id === owner)?.name ??
    (owner === tokenId ? 'your token' : (owner ?? 'no token'));
  const ownerOfId = (id: string): string | undefined => {
    const lease = data?.leases.find((one) => one.id === id);
    return lease?.owner === undefined ? undefined : ownerOf(lease);
  };
  return (
    <>
      <PageHead title="Leases and locks" />
      <LocksPanel ownerOf={ownerOfId} onInspectLease={inspect} />
      <Panel title="Leases" summary={!isAdmin && 'granted by your token'}>
        <ErrorNote error={error} />
        {data?.leases.length ? (
          <Table
            label="Leases"
            columns={['Lease', 'Owner', ['TTL', 'number wide'], ['Remaining', 'number'], 'Actions']}
          >
            {data.leases.map((lease) => (
              <tr key={lease.id}>
                <th scope="row">
                  <Button kind="link" label={`Lease ${lease.id}`} onClick={() => inspect(lease.id)}>
                    {lease.id}
                  </Button>
                </th>
                <td>{ownerOf(lease)}</td>
                <td class="number wide">{formatDuration(lease.ttlMs)}</td>
                <td class="number">{formatDuration(lease.remainingMs)}</td>
                <td class="actions">
                  <Button kind="small" label={`Revoke ${lease.id}`} onClick={() => setRevoking(lease.id)}>
                    Revoke…
                  </Button>
                </td>
              </tr>
            ))}
          </Table>
        ) : (
          error === undefined && <Empty>{data ? 'No leases' : <Loading />}</Empty>
        )}
        {pager}
      </Panel>
      {inspected !== undefined && (
        <Dialog title={`Lease ${inspected}`} onClose={() => inspect(undefined)}>
          <LeaseDetail id={inspected} ownerOf={ownerOf} />
          <div class="row end">
            <Button onClick={() => inspect(undefined)}>Close</Button>
          </div>
        </Dialog>
      )}
      {revoking !== undefined && (
        <FormDialog
          title={`Revoke lease ${revoking}?`}
          submit="Revoke"
          isDestructive
          onSubmit={() => request(leasePath(revoking), { method: 'DELETE' }).then(refresh)}
          onClose={() => setRevoking(undefined)}
        >
          <p>Its keys are deleted and its locks are released. A holder keeps working until it notices.</p>
          <LeaseDetail id={revoking} ownerOf={ownerOf} />
        </FormDialog>
      )}
    </>
  );
}

function LeaseDetail({ id, ownerOf }: { readonly id: string; readonly ownerOf: (lease: Lease) => string }) {
  const { data: lease, error } = usePoll<Lease>(`${leasePath(id)}?keys=true`, { intervalMs: 30_000 });
  if (lease === undefined || error !== undefined) return <ErrorNote error={error} />;
  const keys = lease.keys?.map(keyFromJson) ?? [];
  const count = `${lease.moreKeys === true ? 'more than ' : ''}${formatCount(keys.length)}`;
  return (
    <>
      <Facts rows={{ Owner: ownerOf(lease), TTL: formatDuration(lease.ttlMs), 'Attached keys': count }} />
      {keys.length > 0 && (
        <ul class="scroll code">
          {keys.map((key) => (
            <li key={key}>
              <a href={keyHref(key)}>
                <KeyName name={key} />
              </a>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}
