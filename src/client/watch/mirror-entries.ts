/** Builds the entries of a mirror, from events and from the pages of a listing. */
import { isUtf8 } from 'node:buffer';
import { decodeBinaryPage } from '../../api/binary-page.ts';
import { formatETag } from '../../api/etag.ts';
import { unpooledCopy } from '../../base/buffer-pool.ts';
import { bytesOf } from '../calls/request-parts.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { unexpectedPage } from '../keys/page-items.ts';
import { contentOf, withJson } from '../keys/values.ts';
import type { Key } from '../options.ts';
import type { MirrorEntry, TransactionChange, TransactionWatchEvent } from '../options/watch.ts';

export type MirroredEvent = TransactionWatchEvent | ListedPage | BacklogTransaction;

/** By the key's bytes in Latin-1, so that a string and its UTF-8 find the same entry. */
export type MirrorEntries = Map<string, MirrorEntry>;

/** A transaction that the node has sent while the watch was catching up. A bookmark ends such a backlog. */
interface BacklogTransaction {
  readonly type: 'backlog';
  readonly changes: readonly TransactionChange[];
}

/** A change that is ready to be applied. `name` is its key in `MirrorEntries`. */
export type EntryUpdate =
  | { readonly type: 'put'; readonly name: string; readonly entry: MirrorEntry }
  | { readonly type: 'delete' | 'expire'; readonly name: string; readonly entry: undefined };

/** Stands for a run of puts in a listing. */
interface ListedPage {
  readonly type: 'page';
  /** Each with its key's bytes in Latin-1. */
  readonly entries: readonly (readonly [name: string, entry: MirrorEntry])[];
}

/** `data` is that of a `page` line. */
export function listedPageOf(data: unknown, keys: KeySpace): ListedPage {
  const page = typeof data === 'string' ? decodeBinaryPage(Buffer.from(data, 'base64')) : undefined;
  if (page === undefined)
    throw unexpectedPage('The listing is malformed. Check whether a proxy is modifying responses.');
  const prefixBytes = keys.name.length;
  // The key that equals the prefix of a namespace has no name in it.
  const named = page.items.filter(({ key }) => key.length > prefixBytes);
  const entries = named.map((item) => {
    const { value, revision } = item;
    const bytes = item.key.subarray(prefixBytes);
    const keyText = bytes.toString();
    // Decoding replaces every invalid sequence with this character.
    const key = !keyText.includes('\ufffd') || isUtf8(bytes) ? keyText : bytes;
    const etag = formatETag(item.generation, revision);
    const contentType = item.contentType || 'application/octet-stream';
    return [bytes.toString('latin1'), entryOf({ key, keyText, revision, etag, value, contentType })] as const;
  });
  return { type: 'page', entries };
}

export function updateOf(change: TransactionChange): EntryUpdate {
  const name = nameOf(change.key);
  if (change.type === 'put') return { type: 'put', name, entry: entryOf(change) };
  return { type: change.type, name, entry: undefined };
}

export function nameOf(key: Key): string {
  return bytesOf(key, 'key').toString('latin1');
}

/** Copies the bytes: an entry may outlive all its neighbors in a page of Node's Buffer pool, which has up to 64 KiB. */
function entryOf(put: Omit<MirrorEntry, 'text' | 'json'>): MirrorEntry {
  const { keyText, revision, etag, contentType } = put;
  const key = typeof put.key === 'string' ? put.key : unpooledCopy(put.key);
  const { value, text, json } = contentOf(unpooledCopy(put.value));
  return withJson({ key, keyText, revision, etag, value, text, json, contentType });
}
