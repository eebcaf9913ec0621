import { useState } from 'preact/hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { formatCount } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { keyFromText, keyText } from '../keys/key.ts';
import { covers, useAccess, type Access } from '../session/access.ts';
import { Button, Empty, ErrorNote, Panel, Select, Table } from '../ui/parts.tsx';
import { usePages } from '../ui/use-pages.tsx';

/** The keys of the lock NAME start with `locks/{NAME}/`. */
const lockKeys = keyFromText('locks/{');

/** The prefixes of the lock names that the token may list. */
function listablePrefixes({ read }: Access): string[] {
  if (covers(read, lockKeys)) return [''];
  return read.flatMap((grant) => /^locks\/\{([^{}]+)$/.exec(keyText(grant) ?? '')?.[1] ?? []);
}

interface LocksPanelProps {
  readonly onInspectLease: (id: string) => void;
}

export function LocksPanel({ onInspectLease }: LocksPanelProps) {
  const prefixes = listablePrefixes(useAccess());
  const [chosen, setChosen] = useState('');
  const prefix = prefixes.includes(chosen) ? chosen : prefixes[0];
  if (prefix === undefined) return null;
  const options = prefixes.map((one) => [one, one] as const);
  return (
    <Panel
      title="Locks"
      summary={prefix === '' ? 'and elections' : `whose names start with ${prefix}`}
      actions={prefixes.length > 1 && <Select label="Prefix" value={prefix} options={options} onSelect={setChosen} />}
    >
      <LockTable key={prefix} prefix={prefix} onInspectLease={onInspectLease} />
    </Panel>
  );
}

function LockTable({ prefix, onInspectLease }: LocksPanelProps & { readonly prefix: string }) {
  const { isAdmin } = useAccess();
  const { data, error, pager } = usePages<ResponseBody<'locks'>>('/v1/locks', { prefix });
  return (
    <>
      <ErrorNote error={error} />
      {data?.locks.length ? (
        <Table
          label="Locks"
          columns={['Name', 'Holder', 'Lease', ['Fencing token', 'number wide'], ['Waiting', 'number']]}
        >
          {data.locks.map(({ name, holder, waiters }) => (
            <tr key={name}>
              <th scope="row">
                <KeyName name={keyFromText(name)} />
              </th>
              <td class="preview">{holder?.value || <em>{holder ? 'no value' : 'none'}</em>}</td>
              <td class="nowrap">
                {/* Others may read only their own leases. */}
                {holder && isAdmin ? (
                  <Button kind="link" label={`Lease ${holder.lease}`} onClick={() => onInspectLease(holder.lease)}>
                    {holder.lease}
                  </Button>
                ) : (
                  holder?.lease
                )}
              </td>
              <td class="number wide">{holder?.token}</td>
              <td class="number">{formatCount(waiters)}</td>
            </tr>
          ))}
        </Table>
      ) : (
        error === undefined && <Empty>{data ? 'No lock is held.' : <Loading />}</Empty>
      )}
      {pager}
    </>
  );
}
