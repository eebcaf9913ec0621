/**
 * A position names the instant of a backup in terms of the logs, so that a later backup can hold only the changes
 * since. It is opaque to clients: base64url of these varints.
 *
 *     version (1) | wall time in ms | length and characters of the cluster id
 *     per partition: id | lowest hash | generation | index | fingerprint | log time
 */
import { keyHash } from '../../core/kv/key-hash.ts';
import { partitionsMax } from '../../topology/replication.ts';
import { pushVarint, readVarints } from '../../base/varints.ts';

export interface Position {
  readonly clusterId: string;
  readonly takenAtMs: number;
  /** In the order of the partitions' ids. */
  readonly marks: readonly PartitionMark[];
}

export interface PartitionMark {
  readonly partition: number;
  /** The lowest hash of its range, which a split never changes. */
  readonly hashFrom: number;
  readonly generation: number;
  /** The last entry that the backup shows. Unlike a revision, it does not include the revision base. */
  readonly index: number;
  /** Identifies that entry, because a store that continues from an old copy of its directory repeats indexes. */
  readonly fingerprint: number;
  /** The time from which the TTLs of the partition's keys count. */
  readonly logTime: number;
}

const version = 1;
const markFields = ['partition', 'hashFrom', 'generation', 'index', 'fingerprint', 'logTime'] as const;
/** A mark has at most 48 bytes, or 64 characters. The rest is for the cluster's id. */
const charactersMax = 64 * partitionsMax + 1024;

export function encodePosition({ clusterId, takenAtMs, marks }: Position): string {
  const bytes: number[] = [];
  const cluster = Buffer.from(clusterId);
  for (const number of [version, takenAtMs, cluster.length, ...cluster]) pushVarint(bytes, number);
  for (const mark of marks) for (const field of markFields) pushVarint(bytes, mark[field]);
  return Buffer.from(bytes).toString('base64url');
}

/** Undefined unless `text` is what `encodePosition` returns. */
export function decodePosition(text: string): Position | undefined {
  if (text.length > charactersMax) return undefined;
  const [format, takenAtMs = 0, idBytes = 0, ...rest] = readVarints(Buffer.from(text, 'base64url')) ?? [];
  const numbers = rest.slice(idBytes);
  if (format !== version || numbers.length === 0 || numbers.length % markFields.length !== 0) return undefined;
  if (numbers.length > partitionsMax * markFields.length) return undefined;
  const marks: PartitionMark[] = [];
  for (let at = 0; at < numbers.length; at += markFields.length) {
    const fields = numbers.slice(at, at + markFields.length);
    const [partition = 0, hashFrom = 0, generation = 0, index = 0, fingerprint = 0, logTime = 0] = fields;
    marks.push({ partition, hashFrom, generation, index, fingerprint, logTime });
  }
  const position = { clusterId: Buffer.from(rest.slice(0, idBytes)).toString(), takenAtMs, marks };
  return encodePosition(position) === text ? position : undefined;
}

/** Whether `later` shows every entry that `earlier` shows, in the same partitions. It may be the same instant. */
export function precedes(earlier: Position, later: Position): boolean {
  if (earlier.clusterId !== later.clusterId || earlier.marks.length !== later.marks.length) return false;
  return earlier.marks.every(({ partition, generation, index }, at) => {
    const mark = later.marks[at];
    return mark?.partition === partition && mark.generation === generation && mark.index >= index;
  });
}

/**
 * Whether the increment from `since` to `until` can be applied to a backup at `base`. It names every key that changed
 * in any part of its interval, and holds each one's final state, so it fits every base within the interval.
 */
export function fits(base: Position, { since, until }: Readonly<Record<'since' | 'until', Position>>): boolean {
  return precedes(since, base) && precedes(base, until);
}

/** Whether a partition's log time went back, as it can with a new leader. A key that had expired may be live again. */
export function stepsBack(earlier: Position, later: Position): boolean {
  return earlier.marks.some(({ logTime }, at) => (later.marks[at]?.logTime ?? 0) < logTime);
}

/** Returns a function that finds the log time of a key's partition. Each partition has a clock of its own. */
export function logTimesAt({ marks }: Position): (key: Uint8Array) => number {
  const byHash = marks.toSorted((one, other) => one.hashFrom - other.hashFrom);
  return (key) => {
    const hash = keyHash(key);
    let low = 0;
    for (let high = byHash.length - 1; low < high;) {
      const middle = Math.ceil((low + high) / 2);
      if ((byHash[middle] as PartitionMark).hashFrom <= hash) low = middle;
      else high = middle - 1;
    }
    return (byHash[low] as PartitionMark).logTime;
  };
}
