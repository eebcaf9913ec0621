/** The top-level folders and keys of a store, with their sizes. */
import { listKeys, type Listing } from '../api/keys.ts';
import { countKeys } from '../api/prefixes.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { formatCount, plural } from '../format.ts';
import { EntryLink } from '../keys/entry-parts.tsx';
import { joinKey, slash, type Key } from '../keys/key.ts';
import { prefixOf } from '../queues/queues.ts';
import { folderHref, queueHref, type QueueName } from '../route.ts';
import { Empty, ErrorNote, Panel, Table } from '../ui/parts.tsx';
import { withPollLimit, useRepeated } from '../ui/use-poll.ts';

interface Folder {
  readonly row: Listing['rows'][number];
  /** Both are 0 for a key. */
  readonly keys: number;
  readonly records: number;
}

const root = '' as Key;
const rowsMax = 12;
/** A count reads its keys, so it ends here. */
const countMax = 10_000;
const intervalMs = 5000;

export function DataPanel({ queues }: { readonly queues: readonly QueueName[] }) {
  const { data, error } = useRepeated('data', readFolders, { intervalMs, isCostly: true });
  return (
    <Panel title="Data" actions={<a href={folderHref(root, { delimiter: slash })}>Browse all keys</a>}>
      <ErrorNote error={error} />
      {data?.folders.length ? (
        <Table label="Top-level folders" columns={['Name', 'Holds', ['Keys', 'number']]}>
          {data.folders.map((folder) => (
            <FolderRow
              key={folder.row.key}
              folder={folder}
              queue={queues.find((one) => prefixOf(one) === folder.row.key)}
            />
          ))}
        </Table>
      ) : (
        error === undefined && <Empty>{data ? 'The store is empty.' : <Loading />}</Empty>
      )}
      {data?.hasMore === true && <div class="panel-foot muted">The store has more folders or keys.</div>}
    </Panel>
  );
}

function FolderRow({ folder, queue }: { readonly folder: Folder; readonly queue: QueueName | undefined }) {
  const { row, keys, records } = folder;
  return (
    <tr>
      <th scope="row">
        <EntryLink row={row} folder={root} delimiter={slash} />
      </th>
      <td>
        {queue && <a href={queueHref(queue, 'waiting')}>a queue</a>}{' '}
        {records > 0 && (
          <a href={folderHref(recordsOf(row.key), { delimiter: slash, flat: true, table: true })}>
            {atLeast(records)}
            {plural(Math.min(records, countMax), 'record')}
          </a>
        )}
      </td>
      <td class="number">{row.version === undefined && atLeast(keys) + formatCount(Math.min(keys, countMax))}</td>
    </tr>
  );
}

const recordsOf = (folder: Key): Key => joinKey(folder, 'records/');
const atLeast = (count: number): string => (count > countMax ? 'over ' : '');

/** Folders come first, because they hold most of the data. */
async function readFolders(signal: AbortSignal): Promise<{ folders: Folder[]; hasMore: boolean }> {
  const { rows, cursor } = await listKeys({ prefix: root, delimiter: slash, flat: false, cursor: undefined }, signal);
  const sorted = rows.toSorted((one, other) => Number(one.version !== undefined) - Number(other.version !== undefined));
  const count = (prefix: Key): Promise<number> => withPollLimit(() => boundedCount(prefix, signal));
  const folders = sorted.slice(0, rowsMax).map(async (row) => {
    if (row.version !== undefined) return { row, keys: 0, records: 0 };
    const [keys, records] = await Promise.all([count(row.key), count(recordsOf(row.key))]);
    return { row, keys, records };
  });
  return { folders: await Promise.all(folders), hasMore: cursor !== undefined || rows.length > rowsMax };
}

async function boundedCount(prefix: Key, signal: AbortSignal): Promise<number> {
  let count = 0;
  for await (const step of countKeys(prefix, 'latest', signal)) {
    count += step;
    if (count > countMax) break;
  }
  return count;
}
