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
 *
 * A watch of whole transactions can send an entry before an earlier one. Its cursor then has version 3, or 4 before
 * `synced`, and each partition's varints continue with the number of such entries and the distance of each from the
 * previous one, starting at `index`. A cursor that would name too many has no partitions, and has expired.
 */
import { createHash } from 'node:crypto';
import { prefixEnd, successor, writeU32 } from '../../../base/bytes.ts';
import { pushVarint, readVarints } from '../../../base/varints.ts';
import { cursorVersions, isTransactionsCursor } from '../../../api/watch-cursor.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';

/** All entries up to `index` were delivered, and the first `done` changes of the next one. */
export interface WatchPosition {
  readonly generation: number;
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

/** The indexes of the entries after a position that have been delivered. */
export type Overtaking = ReadonlyMap<PartitionId, ReadonlySet<number>>;

export interface WatchCursor {
  /** The issuer's `clusterTag`. The same positions could exist in the logs of another cluster at the same address. */
  readonly cluster: number;
  readonly positions: Positions;
  /** Present during the initial listing: the lowest key that is not listed yet, without the target's bytes. */
  readonly unlistedSuffix?: Uint8Array | undefined;
  readonly overtaking?: Overtaking | undefined;
  /** The listing is complete and splits no transaction, but `synced` has not been sent. */
  readonly isSyncDue?: boolean;
}

/** About as many transactions as are in flight on the watched keys. Each takes one or two bytes of a request's headers. */
const overtakingMax = 1024;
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
  if (cursor.overtaking !== undefined || cursor.isSyncDue === true) return formatOvertaking(name, cursor);
  return withPositions([cursorVersions.changes, ...name], cursor).toString('base64url');
}

function formatOvertaking(name: Uint8Array, { cluster, positions, overtaking, isSyncDue }: WatchCursor): string {
  const bytes = [isSyncDue === true ? cursorVersions.syncDue : cursorVersions.overtaking, ...name];
  pushVarint(bytes, cluster);
  const count = overtaking?.values().reduce((sum, { size }) => sum + size, 0) ?? 0;
  for (const [partition, { generation, index, done }] of count > overtakingMax ? [] : positions) {
    const indexes = [...(overtaking?.get(partition) ?? [])].sort((one, other) => one - other);
    const distances = indexes.map((sent, at) => sent - (indexes[at - 1] ?? index));
    for (const number of [partition, generation, index, done, indexes.length, ...distances]) pushVarint(bytes, number);
  }
  return Buffer.from(bytes).toString('base64url');
}

/** Formats cursors that differ only in `unlistedSuffix`, as those of one page do, and encodes the rest once. */
export function listingCursors(name: Uint8Array, cursor: WatchCursor): (unlistedSuffix: Uint8Array) => string {
  const head = Buffer.of(cursorVersions.listing, ...name);
  const tail = withPositions([], cursor);
  return (suffix) => {
    const bytes = Buffer.allocUnsafe(head.length + suffixLengthBytes + suffix.length + tail.length);
    const suffixAt = writeU32(bytes, suffix.length, head.length);
    bytes.set(head);
    bytes.set(suffix, suffixAt);
    bytes.set(tail, suffixAt + suffix.length);
    return bytes.toString('base64url');
  };
}

function withPositions(bytes: number[], { cluster, positions }: WatchCursor): Buffer {
  pushVarint(bytes, cluster);
  for (const [partition, { generation, index, done }] of positions) {
    for (const number of [partition, generation, index, done]) pushVarint(bytes, number);
  }
  return Buffer.from(bytes);
}

/** `of_another`: the cursor belongs to a watch with another target. */
export function parseCursor(target: WatchTarget, text: string): WatchCursor | 'malformed' | 'of_another' {
  const bytes = Buffer.from(text, 'base64url');
  const isListing = bytes[0] === cursorVersions.listing;
  const isKnown = Object.values(cursorVersions).some((version) => version === bytes[0]);
  if (bytes.toString('base64url') !== text || !isKnown) return 'malformed';
  const suffixAt = 1 + nameBytes + (isListing ? suffixLengthBytes : 0);
  if (bytes.length < suffixAt) return 'malformed';
  if (!bytes.subarray(1, 1 + nameBytes).equals(nameOf(target))) return 'of_another';
  const numbersAt = suffixAt + (isListing ? bytes.readUInt32BE(1 + nameBytes) : 0);
  const numbers = readVarints(bytes.subarray(numbersAt));
  if (numbers === undefined) return 'malformed';
  if (isTransactionsCursor(text)) return parseOvertaking(numbers, bytes[0] === cursorVersions.syncDue);
  if (numbers.length % 4 !== 1) return 'malformed';
  const [cluster = 0, ...places] = numbers;
  const positions = new Map<PartitionId, WatchPosition>();
  for (let at = 0; at < places.length; at += 4) {
    const [partition = 0, generation = 0, index = 0, done = 0] = places.slice(at, at + 4);
    positions.set(partition as PartitionId, { generation, index, done });
  }
  return { cluster, positions, ...(isListing && { unlistedSuffix: bytes.subarray(suffixAt, numbersAt) }) };
}

function parseOvertaking([cluster, ...numbers]: readonly number[], isSyncDue: boolean): WatchCursor | 'malformed' {
  if (cluster === undefined) return 'malformed';
  const positions = new Map<PartitionId, WatchPosition>();
  const overtaking = new Map<PartitionId, Set<number>>();
  for (let at = 0; at < numbers.length;) {
    const [partition = 0, generation = 0, index = 0, done = 0, count = 0] = numbers.slice(at, at + 5);
    const end = at + 5 + count;
    if (end > numbers.length) return 'malformed';
    positions.set(partition as PartitionId, { generation, index, done });
    let sent = index;
    const indexes = numbers.slice(at + 5, end).map((distance) => (sent += distance));
    if (count > 0) overtaking.set(partition as PartitionId, new Set(indexes));
    at = end;
  }
  return { cluster, positions, overtaking, isSyncDue };
}

/** The first 32 bits of a cluster id. */
export function clusterTag(clusterId: string): number {
  return Number.parseInt(clusterId.slice(0, 8), 16);
}

/** The digest that ties a cursor to its target. */
export function nameOf({ type, bytes }: WatchTarget): Buffer {
  return createHash('sha256').update(`${type} `).update(bytes).digest().subarray(0, nameBytes);
}
