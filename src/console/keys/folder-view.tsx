import { useEffect, useState } from 'preact/hooks';
import { keyParameter, listKeys, type Listing, type ListQuery } from '../api/keys.ts';
import type { Change } from '../api/live-query.ts';
import { formatBytes, formatCount, plural } from '../format.ts';
import { folderHref, keyHref, newKeyHref } from '../route.ts';
import { covers, useAccess } from '../session/access.ts';
import { Check, Empty, ErrorNote, PageHead, Table } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';
import { LiveStatus, useLive } from '../ui/use-live.tsx';
import { Breadcrumbs, KeyName } from './entry-parts.tsx';
import { folderOf, joinKey, keyAfter, keyText, type Key } from './key.ts';
import { usePreviews, type Preview } from './previews.ts';

/** Lists the keys that start with `prefix`. Its part after the last slash is the filter within the folder. */
export function FolderView({ prefix, flat, cursor }: ListQuery) {
  const { read, write } = useAccess();
  const folder = folderOf(prefix);
  const canCreate = write.some((grant) => folder.startsWith(grant) || grant.startsWith(folder));
  return (
    <>
      <PageHead title={<Breadcrumbs path={folder} isFolder />}>
        {canCreate && (
          <a class="button primary" href={newKeyHref(folder)}>
            New key
          </a>
        )}
      </PageHead>
      <div class="panel">
        <div class="panel-head">
          <Filter prefix={prefix} flat={flat} />
          <Check checked={flat} onToggle={(next) => location.replace(folderHref(prefix, { flat: next }))}>
            Include subfolders
          </Check>
        </div>
        {covers(read, prefix) ? (
          <Folder key={folderHref(prefix, { flat, cursor })} prefix={prefix} flat={flat} cursor={cursor} />
        ) : (
          <Grants prefix={prefix} />
        )}
      </div>
    </>
  );
}

const typingPauseMs = 250;

function Filter({ prefix, flat }: Omit<ListQuery, 'cursor'>) {
  const folder = folderOf(prefix);
  const applied = keyText(keyAfter(prefix, folder)) ?? '';
  // The typed text, until the URL reflects it. A typed slash then moves its folder to the breadcrumbs.
  const [typed, setTyped] = useState<{ readonly folder: Key; readonly text: string }>();
  const wanted = typed && joinKey(typed.folder, typed.text);
  useEffect(() => {
    if (wanted === undefined) return undefined;
    if (wanted === prefix) return setTyped(undefined);
    const timer = setTimeout(() => location.replace(folderHref(wanted, { flat })), typingPauseMs);
    return () => clearTimeout(timer);
  }, [wanted, prefix]);
  return (
    <input
      type="search"
      class="filter"
      aria-label="Filter by prefix"
      placeholder="Filter by prefix"
      spellcheck={false}
      autocapitalize="off"
      value={typed?.text ?? applied}
      onInput={({ currentTarget }) => setTyped({ folder: typed?.folder ?? folder, text: currentTarget.value })}
      onBlur={() => {
        // A pending filter must not redirect the view that the user goes to next.
        if (wanted !== undefined) location.replace(folderHref(wanted, { flat }));
        setTyped(undefined);
      }}
    />
  );
}

/** Takes the place of a listing that the node would refuse. */
function Grants({ prefix }: { readonly prefix: Key }) {
  const { read, write } = useAccess();
  const grants = [...new Set([...read, ...write])].filter((grant) => grant.startsWith(prefix)).sort();
  if (grants.length === 0) return <Empty>Your token may not list these keys.</Empty>;
  return (
    <Table label="Granted prefixes" columns={['Prefixes granted to your token', 'Access']}>
      {grants.map((grant) => (
        <tr key={grant}>
          <th scope="row">
            <a class="entry folder" href={covers(read, grant) ? folderHref(grant) : newKeyHref(grant)}>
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

function Folder(query: ListQuery) {
  const { prefix, flat, cursor } = query;
  const live = useLive(() => ({
    watch: keyParameter('prefix', prefix),
    read: (signal) => listKeys(query, signal),
    affects: affectsListing,
  }));
  const { data: listing, error } = live;
  const previews = usePreviews(listing);
  const rows = listing?.rows ?? [];
  const folders = rows.filter(({ version }) => version === undefined).length;
  const counts = [
    folders > 0 && plural(folders, 'folder'),
    rows.length > folders && plural(rows.length - folders, 'key'),
  ];
  const here = folderHref(prefix, { flat, cursor });
  const previous = previousPages.get(here);
  const next = listing?.cursor === undefined ? undefined : folderHref(prefix, { flat, cursor: listing.cursor });
  const columns = [
    'Name',
    'Value',
    ['Size', 'number wide'],
    ['Expires', 'number wide'],
    ['Revision', 'number wide'],
  ] as const;
  return (
    <div class="listing">
      <ErrorNote error={error} />
      {rows.length > 0 && (
        <Table label="Keys" columns={columns}>
          {rows.map((row) => (
            <Row key={row.key} row={row} folder={folderOf(prefix)} preview={previews.get(row.key)} />
          ))}
        </Table>
      )}
      {rows.length === 0 && error === undefined && <Empty>{listing ? 'No matching keys' : 'Loading…'}</Empty>}
      <div class="panel-foot row">
        <LiveStatus live={live} />
        <span class="muted grow">
          {counts.filter(Boolean).join(', ')}
          {rows.length > 0 && (cursor ?? next) !== undefined && ' on this page'}
        </span>
        {cursor !== undefined && (
          <a class="button small" href={previous ?? folderHref(prefix, { flat })}>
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

interface RowProps {
  readonly row: Listing['rows'][number];
  readonly folder: Key;
  readonly preview: Preview | undefined;
}

function Row({ row: { key, version }, folder, preview }: RowProps) {
  const [firstEtag] = useState(version?.etag);
  const name = keyAfter(key, folder);
  return (
    <tr>
      <th scope="row">
        <a class={version ? 'entry' : 'entry folder'} href={version ? keyHref(key) : folderHref(key)}>
          {name === '' ? <em>The key named like this folder</em> : <KeyName name={name} />}
        </a>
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
