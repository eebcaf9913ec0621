import { useEffect, useState } from 'preact/hooks';
import { listKeys } from '../api/keys.ts';
import { Note } from '../ui/parts.tsx';
import { slash, type Key } from './key.ts';
import { ownerOf } from './library-keys.ts';

const consequences = {
  collection:
    'The console neither checks its schema nor updates its indexes, so lookups may miss records. ' +
    'Call repairIndexes() afterwards, or make the change in your application.',
  queue: 'A job has several keys, so changing one can strand or repeat it. Use the Queues view instead.',
};

/** Shows nothing for an ordinary key. */
export function LibraryWarning({ name, subject = 'This key' }: { readonly name: Key; readonly subject?: string }) {
  const owner = ownerOf(name);
  if (owner === undefined) return null;
  return (
    <Note tone="warn">
      {subject} probably belongs to the {owner.type} <strong>{owner.name}</strong>. {consequences[owner.type]}
    </Note>
  );
}

/** The name of a folder alone does not show what it holds, so this judges by its first keys. */
export function FolderWarning({ folder }: { readonly folder: Key }) {
  const [owned, setOwned] = useState<Key>();
  useEffect(() => {
    const reading = new AbortController();
    listKeys({ prefix: folder, delimiter: slash, flat: true, cursor: undefined }, reading.signal)
      .then(({ rows }) => setOwned(rows.find(({ key }) => ownerOf(key) !== undefined)?.key))
      // The count of the folder reports the same failure.
      .catch(() => undefined);
    return () => reading.abort();
  }, [folder]);
  return owned === undefined ? null : <LibraryWarning name={owned} subject="A key in this folder" />;
}
