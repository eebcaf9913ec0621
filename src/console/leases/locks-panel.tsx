import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { request } from '../api/http.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { formatCount } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { keyFromText, keyLabel, keyText, type Key } from '../keys/key.ts';
import { covers, useAccess, type Access } from '../session/access.ts';
import { TokenLacks } from '../session/token-lacks.tsx';
import { FormDialog } from '../ui/dialog.tsx';
import { Button, Empty, ErrorNote, Facts, Panel, Select, Table } from '../ui/parts.tsx';
import { usePages } from '../ui/use-pages.tsx';
import { usePoll, type Polled } from '../ui/use-poll.ts';

type Lock = ResponseBody<'lock'>;
type Holder = NonNullable<Lock['holder']>;

/** The locks that one grant shows: those whose names start with `name`, or only the lock of that name. */
interface Scope {
  readonly grant: Key;
  readonly name: string;
  readonly isPrefix: boolean;
}

/** The keys of the lock NAME start with `locks/{NAME}/`. */
const lockKeys = keyFromText('locks/{');

const lockPath = (name: string): string => `/v1/locks/${encodeURIComponent(name)}`;

function scopesOf({ read }: Access): Scope[] {
  if (covers(read, lockKeys)) return [{ grant: lockKeys, name: '', isPrefix: true }];
  return read.flatMap((grant) => {
    const [, name, closing] = /^locks\/\{([^{}]+)(\}\/?)?$/.exec(keyText(grant) ?? '') ?? [];
    return name === undefined ? [] : { grant, name, isPrefix: closing === undefined };
  });
}

interface LocksPanelProps {
  /** The token that owns the lease, if the page knows it. */
  readonly ownerOf: (lease: string) => string | undefined;
  readonly onInspectLease: (id: string) => void;
}

export function LocksPanel(props: LocksPanelProps) {
  const scopes = scopesOf(useAccess());
  const [chosen, setChosen] = useState('');
  const scope = scopes.find(({ grant }) => grant === chosen) ?? scopes[0];
  if (scope === undefined) {
    return (
      <Panel title="Locks">
        <TokenLacks action="list locks" lacks="a read grant on locks/{, or on a lock’s name after it" />
      </Panel>
    );
  }
  const { grant, name, isPrefix } = scope;
  const options = scopes.map((one) => [one.grant, one.isPrefix ? `${one.name}…` : one.name] as const);
  const Locks = isPrefix ? ListedLocks : OneLock;
  return (
    <Panel
      title="Locks"
      summary={name === '' ? 'and elections' : `${isPrefix ? 'whose names start with' : 'named'} ${name}`}
      actions={scopes.length > 1 && <Select label="Names" value={grant} options={options} onSelect={setChosen} />}
    >
      <Locks key={grant} scope={scope} {...props} />
    </Panel>
  );
}

interface ScopeProps extends LocksPanelProps {
  readonly scope: Scope;
}

function ListedLocks(props: ScopeProps) {
  const { data, error, refresh, pager } = usePages<ResponseBody<'locks'>>('/v1/locks', { prefix: props.scope.name });
  return (
    <>
      <LockTable {...props} locks={data?.locks} error={error} refresh={refresh} />
      {pager}
    </>
  );
}

function OneLock(props: ScopeProps) {
  const { data, error, refresh } = usePoll<Lock>(lockPath(props.scope.name));
  return <LockTable {...props} locks={data && (data.holder ? [data] : [])} error={error} refresh={refresh} />;
}

interface LockTableProps extends ScopeProps, Pick<Polled<unknown>, 'error' | 'refresh'> {
  readonly locks: readonly Lock[] | undefined;
}

function LockTable({ scope, locks, error, refresh, ownerOf, onInspectLease }: LockTableProps) {
  const { isAdmin, write } = useAccess();
  const [releasing, setReleasing] = useState<{ readonly name: string; readonly holder: Holder }>();
  const canRelease = ({ holder }: Lock): boolean => holder === null || covers(write, keyFromText(holder.key));

  /** Unless a program passes a `value`, only the token of its lease says who it is. */
  function describe({ value, lease }: Holder): ComponentChildren {
    const owner = ownerOf(lease);
    return value ? <bdi>{value}</bdi> : <em>{owner === undefined ? 'unnamed' : `unnamed, with ${owner}`}</em>;
  }

  return (
    <>
      <ErrorNote error={error} />
      {locks?.every(canRelease) === false && (
        <TokenLacks action="release every lock here" lacks={`a write grant on ${keyLabel(scope.grant)}`} />
      )}
      {locks?.length ? (
        <Table
          label="Locks"
          columns={[
            'Name',
            'Holder',
            ['Lease', 'wide'],
            ['Fencing token', 'number wide'],
            ['Waiting', 'number'],
            'Actions',
          ]}
        >
          {locks.map((lock) => {
            const { name, holder, waiters } = lock;
            return (
              <tr key={name}>
                <th scope="row">
                  <KeyName name={keyFromText(name)} />
                </th>
                <td class="preview">{holder ? describe(holder) : <em>none</em>}</td>
                <td class="nowrap wide">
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
                <td class="actions">
                  {holder && canRelease(lock) && (
                    <Button kind="small" label={`Release ${name}`} onClick={() => setReleasing({ name, holder })}>
                      Release…
                    </Button>
                  )}
                </td>
              </tr>
            );
          })}
        </Table>
      ) : (
        error === undefined && <Empty>{locks ? 'No lock is held.' : <Loading />}</Empty>
      )}
      {releasing && (
        <FormDialog
          title="Release this lock?"
          submit="Release"
          isDestructive
          onSubmit={() => release(releasing.name, releasing.holder).finally(refresh)}
          onClose={() => setReleasing(undefined)}
        >
          <Facts
            rows={{
              Name: <KeyName name={keyFromText(releasing.name)} />,
              Holder: describe(releasing.holder),
              Lease: releasing.holder.lease,
            }}
          />
          <p>
            The next waiter gets the lock. The holder keeps its lease and may keep working, but its fenced writes fail.
          </p>
        </FormDialog>
      )}
    </>
  );
}

/** Safety: the fencing token spares a later holder, even one with the same lease. */
async function release(name: string, { lease, token }: Holder): Promise<void> {
  const query = new URLSearchParams({ lease, token: String(token) });
  const { headers } = await request(`${lockPath(name)}?${query.toString()}`, { method: 'DELETE' });
  if (headers.has('Flotilla-Not-Held')) throw new Error('This holder no longer has the lock, so nothing was released.');
}
