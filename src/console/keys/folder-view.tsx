import { useState } from 'preact/hooks';
import { keyParameter, listKeys, type Listing, type ListQuery } from '../api/keys.ts';
import type { Change } from '../api/live-query.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { formatBytes, formatCount, plural } from '../format.ts';
import { changesHref, folderHref, keyHref, newKeyHref, sizesHref } from '../route.ts';
import { covers, useAccess } from '../session/access.ts';
import { Check, Empty, ErrorNote, Note, PageHead, Table } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';
import { LiveStatus, useLive } from '../ui/use-live.tsx';
import { DeleteFolder } from './delete-folder.tsx';
import { DelimiterChoice, Filter, type FolderQuery } from './folder-controls.tsx';
import { Breadcrumbs, EntryLink, KeyName } from './entry-parts.tsx';
import { folderOf, parentOf, type Key } from './key.ts';
import { usePreviews, type Preview } from './previews.ts';
import { RecordTable } from './record-table.tsx';
import { isUnavailable } from './use-entry.tsx';

/** Lists the keys that start with `prefix`. Its part after the last delimiter is the filter within the folder. */
export function FolderView({ prefix, delimiter, flat, table = false, cursor }: ListQuery & Partial<FolderQuery>) {
  const { isAdmin, read, write } = useAccess();
  const folder = folderOf(prefix, delimiter);
  const canCreate = write.some((grant) => folder.startsWith(grant) || grant.startsWith(folder));
  // Not under a filter, which hides keys that would be deleted. The count needs the read grant.
  const canDelete = folder !== '' && prefix === folder && covers(write, folder) && covers(read, folder);
  const showParent = (): void => location.assign(folderHref(parentOf(folder, delimiter), { delimiter }));
  return (
    <>
      <PageHead title={<Breadcrumbs path={folder} delimiter={delimiter} isFolder />}>
        {isAdmin && (
          <>
            <a class="button" href={sizesHref(prefix, delimiter)}>
              Measure sizes
            </a>
            <a class="button" href={changesHref(prefix, { delimiter, isPrefix: true })}>
              Changes
            </a>
          </>
        )}
        {canDelete && <DeleteFolder key={folder} folder={folder} onDeleted={showParent} />}
        {canCreate && (
          <a class="button primary" href={newKeyHref(folder, delimiter)}>
            New key
          </a>
        )}
      </PageHead>
      <div class="panel">
        <div class="panel-head">
          <Filter prefix={prefix} delimiter={delimiter} flat={flat} table={table} />
          <DelimiterChoice prefix={prefix} delimiter={delimiter} flat={flat} table={table} />
          <Check
            checked={flat}
            onToggle={(next) => location.replace(folderHref(prefix, { delimiter, flat: next, table }))}
          >
            Include subfolders
          </Check>
          <Check
            checked={table}
            onToggle={(next) => location.replace(folderHref(prefix, { delimiter, flat, table: next, cursor }))}
          >
            JSON as a table
          </Check>
        </div>
        {covers(read, prefix) ? (
          <Folder
            key={folderHref(prefix, { delimiter, flat, table, cursor })}
            prefix={prefix}
            delimiter={delimiter}
            flat={flat}
            table={table}
            cursor={cursor}
          />
        ) : (
          <Grants prefix={prefix} delimiter={delimiter} />
        )}
      </div>
    </>
  );
}

/** Takes the place of a listing that the node would refuse. */
function Grants({ prefix, delimiter }: Pick<ListQuery, 'prefix' | 'delimiter'>) {
  const { read, write } = useAccess();
  const grants = [...new Set([...read, ...write])].filter((grant) => grant.startsWith(prefix)).sort();
  if (grants.length === 0) return <Empty>Your token may not list these keys.</Empty>;
  return (
    <Table label="Granted prefixes" columns={['Prefixes granted to your token', 'Access']}>
      {grants.map((grant) => (
        <tr key={grant}>
          <th scope="row">
            <a
              class="entry folder"
              href={covers(read, grant) ? folderHref(grant, { delimiter }) : newKeyHref(grant, delimiter)}
            >
              {grant === '' ? 'All keys' : <KeyName name={grant} />}
            </a>
          </th>
          <td>{[covers(read, grant) && 'read', covers(write, grant) && 'write'].filter(Boolean).join(' and ')}</td>
        </tr>
      ))}
    </Table>
  );
}

/** A scan has no backward cursor, so this maps each visited page to the one before it. */
const previousPages = new Map<string, string>();

function affectsListing({ type, key }: Change, { rows, cursor }: Listing): boolean {
  if (rows.some((row) => row.version === undefined && key.startsWith(row.key))) return type !== 'put';
  return cursor === undefined || key <= (rows.at(-1)?.key ?? key);
}

function Folder(query: FolderQuery) {
  const { prefix, delimiter, flat, table, cursor } = query;
  const live = useLive(() => ({
    watch: keyParameter('prefix', prefix),
    read: (signal) => listKeys(query, signal),
    affects: affectsListing,
  }));
  const { data: listing, error } = live;
  const previews = usePreviews(listing, table);
  const rows = listing?.rows ?? [];
  const folders = rows.filter(({ version }) => version === undefined).length;
  const counts = [
    folders > 0 && plural(folders, 'folder'),
    rows.length > folders && plural(rows.length - folders, 'key'),
  ];
  const here = folderHref(prefix, { delimiter, flat, table, cursor });
  const previous = previousPages.get(here);
  const next =
    listing?.cursor === undefined ? undefined : folderHref(prefix, { delimiter, flat, table, cursor: listing.cursor });
  const columns = [
    'Name',
    'Value',
    ['Size', 'number wide'],
    ['Expires', 'number wide'],
    ['Revision', 'number wide'],
  ] as const;
  return (
    <div class="listing">
      {error && <ListingProblem query={query} error={error} isShown={listing !== undefined} />}
      {rows.length > 0 && table && (
        <RecordTable rows={rows} previews={previews} folder={folderOf(prefix, delimiter)} delimiter={delimiter} />
      )}
      {rows.length > 0 && !table && (
        <Table label="Keys" columns={columns}>
          {rows.map((row) => (
            <Row
              key={row.key}
              row={row}
              delimiter={delimiter}
              folder={folderOf(prefix, delimiter)}
              preview={previews.get(row.key)}
            />
          ))}
        </Table>
      )}
      {rows.length === 0 && error === undefined && <Empty>{listing ? 'No matching keys' : <Loading />}</Empty>}
      <div class="panel-foot row">
        <LiveStatus live={live} />
        <span class="muted grow">
          {counts.filter(Boolean).join(', ')}
          {rows.length > 0 && (cursor ?? next) !== undefined && ' on this page'}
        </span>
        {cursor !== undefined && (
          <a class="button small" href={previous ?? folderHref(prefix, { delimiter, flat, table })}>
            {previous === undefined ? 'First page' : 'Previous page'}
          </a>
        )}
        {next !== undefined && (
          <a class="button small" href={next} onClick={() => previousPages.set(next, here)}>
            Next page
          </a>
        )}
      </div>
    </div>
  );
}

interface ListingProblemProps {
  readonly query: ListQuery;
  readonly error: Error;
  /** Whether an earlier listing is still on the page. */
  readonly isShown: boolean;
}

/** A scan cannot read stale data. A single key can, so the filter leads to one. */
function ListingProblem({ query: { prefix, delimiter }, error, isShown }: ListingProblemProps) {
  if (isShown) {
    return (
      <Note tone="warn">
        <strong>Stale listing.</strong> This is what the page last read. The current keys cannot be listed:{' '}
        {error.message}
      </Note>
    );
  }
  if (!isUnavailable(error)) return <ErrorNote error={error} />;
  return (
    <>
      <ErrorNote error={error} />
      <Empty>
        A listing needs a quorum in every partition, but a single key can still show its stale value.{' '}
        {prefix === folderOf(prefix, delimiter) ? (
          'Type its name in the filter.'
        ) : (
          <a class="button small" href={keyHref(prefix, delimiter)}>
            Open this key
          </a>
        )}
      </Empty>
    </>
  );
}

interface RowProps {
  readonly row: Listing['rows'][number];
  readonly folder: Key;
  readonly delimiter: Key;
  readonly preview: Preview | undefined;
}

function Row({ row, folder, delimiter, preview }: RowProps) {
  const { version } = row;
  const [firstEtag] = useState(version?.etag);
  return (
    <tr>
      <th scope="row">
        <EntryLink row={row} folder={folder} delimiter={delimiter} />
      </th>
      {/* A new element for each version restarts the highlight. */}
      <td key={version?.etag} class={version?.etag === firstEtag ? 'preview' : 'preview changed'}>
        {preview && (preview.text ?? <em>binary</em>)}
      </td>
      <td class="number wide">{preview && formatBytes(preview.bytes)}</td>
      <td class="number wide">{version?.expiresAt !== undefined && <RelativeTime at={version.expiresAt} />}</td>
      <td class="number wide">{version && formatCount(version.revision)}</td>
    </tr>
  );
}
