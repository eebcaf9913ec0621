/**
 * A watch cursor: the watcher's position in each of its partitions, as text that is opaque to clients. It is valid on
 * every node and across leader changes.
 *
 * ```
 * u8 version (1) | 8-byte digest of the target | varint cluster | per partition: varints id, generation, index, done
 * ```
 *
 * During the initial listing the version is 2, and `u32 length | the lowest unlisted key` follows the digest. That key
 * is stored without the watched prefix, so a forged cursor cannot reach keys that the watch is not authorized for.
 */
import { createHash } from 'node:crypto';
import { prefixEnd, successor, writeBytes, writeU32 } from '../../../base/bytes.ts';
import { pushVarint, readVarints } from '../../../base/varints.ts';
import { listingCursorVersion } from '../../../base/watch-cursor.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';

/** All entries up to `index` were delivered, and the first `done` changes of the next one. */
export interface WatchPosition {
  readonly incarnation: number;
  readonly index: number;
  readonly done: number;
}

/** The key `bytes`, or all keys with that prefix. An empty prefix matches every key. */
export interface WatchTarget {
  readonly type: 'prefix' | 'key';
  readonly bytes: Uint8Array;
}

export function keysOf({ type, bytes }: WatchTarget): KeyBounds {
  return { from: bytes, to: type === 'key' ? successor(bytes) : prefixEnd(bytes) };
}

export type Positions = ReadonlyMap<PartitionId, WatchPosition>;

export interface WatchCursor {
  /** The issuer's `clusterTag`. The same positions could exist in the logs of another cluster at the same address. */
  readonly cluster: number;
  readonly positions: Positions;
  /** Present during the initial listing: the lowest key that is not listed yet, without the target's bytes. */
  readonly unlistedSuffix?: Uint8Array | undefined;
}

const version = 1;
const nameBytes = 8;
/** The longest varints of a partition id (21 bits), a generation (32), an index (53) and a change count (21). */
const positionBytesMax = 3 + 5 + 8 + 3;
const clusterBytesMax = 5;
const suffixLengthBytes = 4;

/** The longest cursor for this many partitions, in characters, without the key of a listing. */
export function cursorLengthMax(partitions: number): number {
  return Math.ceil(((1 + nameBytes + clusterBytesMax + partitions * positionBytesMax) * 4) / 3);
}

/** `name` is the digest of the watch's target. */
export function formatCursor(name: Uint8Array, cursor: WatchCursor): string {
  if (cursor.unlistedSuffix !== undefined) return listingCursors(name, cursor)(cursor.unlistedSuffix);
  return withPositions([version, ...name], cursor).toString('base64url');
}

/** Formats cursors that differ only in `unlistedSuffix`, as those of one page do, and encodes the rest once. */
export function listingCursors(name: Uint8Array, cursor: WatchCursor): (unlistedSuffix: Uint8Array) => string {
  const head = Buffer.of(listingCursorVersion, ...name);
  const tail = withPositions([], cursor);
  return (suffix) => {
    const bytes = Buffer.allocUnsafe(head.length + suffixLengthBytes + suffix.length + tail.length);
    const suffixAt = writeU32(bytes, suffix.length, head.length);
    writeBytes(bytes, head, 0);
    writeBytes(bytes, suffix, suffixAt);
    writeBytes(bytes, tail, suffixAt + suffix.length);
    return bytes.toString('base64url');
  };
}

function withPositions(bytes: number[], { cluster, positions }: WatchCursor): Buffer {
  pushVarint(bytes, cluster);
  for (const [partition, { incarnation, index, done }] of positions) {
    for (const number of [partition, incarnation, index, done]) pushVarint(bytes, number);
  }
  return Buffer.from(bytes);
}

/** `of_another`: the cursor belongs to a watch with another target. */
export function parseCursor(target: WatchTarget, text: string): WatchCursor | 'malformed' | 'of_another' {
  const bytes = Buffer.from(text, 'base64url');
  const isListing = bytes[0] === listingCursorVersion;
  if (bytes.toString('base64url') !== text || (bytes[0] !== version && !isListing)) return 'malformed';
  const suffixAt = 1 + nameBytes + (isListing ? suffixLengthBytes : 0);
  if (bytes.length < suffixAt) return 'malformed';
  if (!bytes.subarray(1, 1 + nameBytes).equals(nameOf(target))) return 'of_another';
  const numbersAt = suffixAt + (isListing ? bytes.readUInt32BE(1 + nameBytes) : 0);
  const numbers = readVarints(bytes.subarray(numbersAt));
  if (numbers === undefined || numbers.length % 4 !== 1) return 'malformed';
  const [cluster = 0, ...places] = numbers;
  const positions = new Map<PartitionId, WatchPosition>();
  for (let at = 0; at < places.length; at += 4) {
    const [partition = 0, incarnation = 0, index = 0, done = 0] = places.slice(at, at + 4);
    positions.set(partition as PartitionId, { incarnation, index, done });
  }
  return { cluster, positions, ...(isListing && { unlistedSuffix: bytes.subarray(suffixAt, numbersAt) }) };
}

/** The first 32 bits of a cluster id. */
export function clusterTag(clusterId: string): number {
  return Number.parseInt(clusterId.slice(0, 8), 16);
}

/** The digest that ties a cursor to its target. */
export function nameOf({ type, bytes }: WatchTarget): Buffer {
  return createHash('sha256').update(`${type} `).update(bytes).digest().subarray(0, nameBytes);
}
