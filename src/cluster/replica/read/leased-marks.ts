/** Marks the keys of a scan page that are attached to a lease. */
import { folderOf } from '../../../core/kv/folders.ts';
import type { KeyRange, KeyValue, RangePage, StateReader } from '../../../core/kv/types.ts';

/**
 * Safety: the page was read a moment ago, and attachments can only be read as they are now. A lock released in between
 * would look like a permanent key. So a key that has changed is read again, together with its attachment.
 */
export function markLeased(state: StateReader, page: RangePage, range: KeyRange): RangePage {
  const values: KeyValue[] = [];
  let bytes = 0;
  for (const found of page.values) {
    // A folder's first key only stands for the folder.
    const item = folderOf(found.key, range.folding) === undefined ? current(state, found, range) : found;
    if (item === undefined) continue;
    bytes += item.key.length + item.record.value.length;
    // A value may have grown.
    if (bytes > range.bytesMax && values.length > 0) return { values, moreAfter: values.at(-1)?.key };
    values.push(item);
  }
  return { ...page, values };
}

function current(state: StateReader, { key, record: found }: KeyValue, { keysOnly }: KeyRange): KeyValue | undefined {
  const header = state.header(key);
  const isUnchanged = header?.revision === found.revision && header.expiresAt === found.expiresAt;
  const latest = isUnchanged ? found : state.get(key);
  if (latest === undefined) return undefined;
  const record = keysOnly ? { ...latest, value: found.value } : latest;
  return state.attachment(key)?.revision === record.revision ? { key, record, leased: true } : { key, record };
}
