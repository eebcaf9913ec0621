/** The parts that the key browser and the overview share to show a key. */
import { keyHash } from '../../core/kv/key-hash.ts';
import type { Entry, Listing } from '../api/keys.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { NodeLink, NodeLinks } from '../cluster/node-link.tsx';
import { formatBytes, formatCount } from '../format.ts';
import { folderHref, keyHref } from '../route.ts';
import { Facts, Scroll } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';
import { bytesOf, folderOf, keyAfter, keyParts, parentOf, type Key } from './key.ts';
import { hexDump, valueText, type Bytes } from './value.ts';

const rightToLeft = String.raw`\p{sc=Hebrew}\p{sc=Arabic}\p{sc=Syriac}\p{sc=Thaana}\p{sc=Nko}\p{sc=Adlam}`;
/** A name in a right-to-left script. It ends before a separator of paths, and before any final punctuation. */
const rightToLeftName = new RegExp(String.raw`([${rightToLeft}](?:[^/:|#]*[${rightToLeft}\p{M}\p{N}])?)`, 'u');

/** A key reads from left to right, so that its folders are in order. Each name within it has its own direction. */
export function KeyName({ name }: { readonly name: Key }) {
  const isolate = (text: string) =>
    text.split(rightToLeftName).map((part, index) => (index % 2 === 0 ? part : <bdi>{part}</bdi>));
  return (
    <bdi class="key" dir="ltr">
      {keyParts(name).map(({ text, isEscape }) => (isEscape ? <span class="escape">{text}</span> : isolate(text)))}
    </bdi>
  );
}

interface EntryLinkProps {
  readonly row: Listing['rows'][number];
  /** The folder that is listed. */
  readonly folder: Key;
  readonly delimiter: Key;
}

/** The name of a key or folder in a listing. */
export function EntryLink({ row: { key, version }, folder, delimiter }: EntryLinkProps) {
  const name = keyAfter(key, folder);
  return (
    <a
      class={version ? 'entry' : 'entry folder'}
      href={version ? keyHref(key, delimiter) : folderHref(key, { delimiter })}
    >
      {name === '' ? <em>The key named like this folder</em> : <KeyName name={name} />}
    </a>
  );
}

interface BreadcrumbsProps {
  readonly path: Key;
  readonly delimiter: Key;
  readonly isFolder?: boolean;
}

/** The path of a key or folder, with a link to each folder above it. */
export function Breadcrumbs({ path, delimiter, isFolder = false }: BreadcrumbsProps) {
  const names = path.split(delimiter).slice(0, -1);
  const folders = names.map((_, index) => (names.slice(0, index + 1).join(delimiter) + delimiter) as Key);
  const ownName = (key: Key): Key => keyAfter(key, parentOf(key, delimiter));
  if (path === '') return <>Keys</>;
  return (
    <span class="breadcrumbs">
      <a href={folderHref('' as Key, { delimiter })}>Keys</a>
      <span class="muted" aria-hidden="true">
        {' › '}
      </span>
      {folders.map((folder) =>
        isFolder && folder === path ? (
          <KeyName key={folder} name={ownName(folder)} />
        ) : (
          <a key={folder} href={folderHref(folder, { delimiter })}>
            <KeyName name={ownName(folder)} />
          </a>
        ),
      )}
      <KeyName name={keyAfter(path, folderOf(path, delimiter))} />
    </span>
  );
}

const previewCharactersMax = 20_000;
const previewRows = 16;

export function ValuePreview({ label, bytes }: { readonly label: string; readonly bytes: Bytes }) {
  if (bytes.length === 0) return <p class="muted">The value is empty.</p>;
  const text = valueText(bytes);
  const shown = text && text.slice(0, previewCharactersMax) + (text.length > previewCharactersMax ? '…' : '');
  return (
    <Scroll label={label} class={shown === undefined ? 'code hex' : 'code'}>
      <pre>{shown ?? hexDump(bytes, previewRows)}</pre>
    </Scroll>
  );
}

export function ExpiryTime({ at }: { readonly at: string | undefined }) {
  return at === undefined ? <>never</> : <RelativeTime at={at} />;
}

export function EntryFacts({ name, entry }: { readonly name: Key; readonly entry: Entry }) {
  const hash = keyHash(bytesOf(name));
  const partition = useCluster().partitions.find(({ range: [from, to] }) => from <= hash && hash <= to);
  return (
    <Facts
      rows={{
        Revision: formatCount(entry.revision),
        Size: formatBytes(entry.bytes.length),
        Expires: <ExpiryTime at={entry.expiresAt} />,
        Partition: partition && (
          <>
            {partition.id},{' '}
            {partition.leader === null ? (
              'no leader'
            ) : (
              <>
                led by <NodeLink id={partition.leader} />
              </>
            )}
          </>
        ),
        Replicas: partition && <NodeLinks ids={partition.replicas.map(({ nodeId }) => nodeId)} />,
        Type: entry.contentType || 'none',
      }}
    />
  );
}
