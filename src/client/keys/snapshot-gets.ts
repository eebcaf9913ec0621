/** Reads a list of keys from a snapshot. */
import { binaryPageType, type BinaryItem } from '../../api/binary-page.ts';
import { formatETag } from '../../api/etag.ts';
import { operationsMax } from '../../api/limits.ts';
import { commonPrefix, copyOfBytes } from '../../base/bytes.ts';
import type { Caller, CallLimits } from '../calls/caller.ts';
import { jsonBytes } from '../calls/request-parts.ts';
import type { Entry } from '../options.ts';
import type { HeldSnapshot } from './held-snapshot.ts';
import { binaryPageOf, unexpectedPage } from './page-items.ts';
import { contentOf, withJson } from './values.ts';

const headers = { 'Content-Type': 'application/json', Accept: binaryPageType };
/** Well within the default limit on a JSON body, even if every byte is escaped. */
const requestKeyBytesMax = 128 * 1024;

/** `keys` are stored keys that have been checked. The timeout applies to each request. */
export async function getFromSnapshot(
  caller: Caller,
  snapshot: HeldSnapshot,
  keys: readonly Buffer[],
  limits: CallLimits,
): Promise<(Entry | undefined)[]> {
  const found = new Map<string, BinaryItem>();
  const entries = Array.from<Entry | undefined>({ length: keys.length });
  const waiting = [...keys.keys()].reverse();
  while (waiting.length > 0) {
    const positions = takeRequest(waiting, keys);
    const asked = positions.map((at) => keys[at] as Buffer);
    const body = Buffer.from(JSON.stringify({ keys: asked.map((key) => jsonBytes('key', key)) }));
    const path = `/v1/snapshots/get?snapshot=${encodeURIComponent(snapshot.id)}`;
    snapshot.isUsed = true;
    const call = { method: 'POST', path, headers, body, prefix: commonPrefix(asked), ...limits } as const;
    const { items, fields } = binaryPageOf(await caller.call(call));
    const unread = new Set(fields.unread);
    if (unread.size >= positions.length) throw unexpectedPage('The node has read none of the keys.');
    found.clear();
    for (const item of items) found.set(item.key.toString('latin1'), item);
    for (const [place, at] of positions.entries()) {
      const item = found.get((keys[at] as Buffer).toString('latin1'));
      if (item !== undefined) entries[at] = entryOf(item);
      else if (unread.has(place)) waiting.push(at);
    }
  }
  return entries;
}

/** Removes the positions of one request's keys from the end of `waiting`. */
function takeRequest(waiting: number[], keys: readonly Buffer[]): number[] {
  const positions: number[] = [];
  for (let bytes = 0; waiting.length > 0 && positions.length < operationsMax && bytes < requestKeyBytesMax;) {
    const at = waiting.pop() as number;
    positions.push(at);
    bytes += (keys[at] as Buffer).length;
  }
  return positions;
}

function entryOf({ value, generation, revision, contentType, expiresAtMs }: BinaryItem): Entry {
  return withJson({
    ...contentOf(copyOfBytes(value)),
    revision,
    etag: formatETag(generation, revision),
    contentType: contentType || 'application/octet-stream',
    expiresAt: expiresAtMs === 0 ? undefined : new Date(expiresAtMs),
    stalenessMs: undefined,
  });
}
