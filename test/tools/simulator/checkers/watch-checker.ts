/**
 * Compares watch events with the writes that replicas applied. A watcher receives every change after its start once, in
 * log order, with the revision and value of the write, on whichever node it resumes. No bookmark skips a change.
 */
import { asBuffer } from '../../../../src/base/bytes.ts';
import { containsKey, type ChildRecord, type HashRange } from '../../../../src/core/kv/range-record.ts';
import type { Positions, WatchTarget } from '../../../../src/server/service/watch/cursor.ts';
import { soleHashOf } from '../../../../src/server/service/watch/watched-partitions.ts';
import type { Change } from '../../../../src/core/kv/changes.ts';
import type { MachineState, StateWrite } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { Violation } from '../violation.ts';
import { AppliedTransactions, type AppliedEntry } from './applied-transactions.ts';

const rule = 'watches';
const recentKeysMax = 50;

/** The state in which a log entry left a key. */
export interface KeyVersion {
  readonly partition: PartitionId;
  readonly index: number;
  readonly revision: number;
  /** Undefined if the entry removed the key. */
  readonly value: string | undefined;
  /** Set once the value has expired by the log time of an applied entry. */
  hasExpired?: boolean;
}

/** The keys that an entry changed. */
type Entry = ReadonlyMap<string, KeyVersion>;

/** The expiry times of a partition's keys, as of one entry. */
interface Expiries {
  readonly appliedIndex: number;
  readonly byKey: Map<string, number>;
}

export class WatchChecker {
  /** For each child of a split, the entry that gave it its range. */
  readonly origins = new Map<PartitionId, { readonly parent: PartitionId; readonly index: number }>();
  /** The keys of the latest changes, with repeats. */
  readonly recentKeys: string[] = [];
  readonly transactions = new AppliedTransactions();
  readonly #partitions = new Map<PartitionId, Map<number, Entry>>();
  readonly #histories = new Map<string, KeyVersion[]>();
  readonly #revisionBases = new Map<PartitionId, number>();
  /** The highest index that changed something. */
  readonly #last = new Map<PartitionId, number>();
  readonly #expiries = new Map<PartitionId, Expiries>();

  /** Some replica has applied the entry. */
  applied(entry: AppliedEntry, writes: readonly StateWrite[]): void {
    const { partition, index, revisionBase } = entry;
    const entries = this.#entriesOf(partition);
    if (index <= this.last(partition)) return;
    this.transactions.applied(entry, writes);
    this.#revisionBases.set(partition, revisionBase);
    // The writes of a transaction across partitions have the revision of its prepare.
    const revision = revisionBase + this.transactions.of({ partition, index }).preparedAt;
    const changed = writes.flatMap((write): [string, KeyVersion][] =>
      // A touch stores a value of an earlier revision again, which is no change.
      (write.type === 'put' && write.record.revision === revision) || write.type === 'delete'
        ? [
            [
              textOf(write.key),
              { partition, index, revision, value: write.type === 'put' ? textOf(write.record.value) : undefined },
            ],
          ]
        : [],
    );
    if (changed.length === 0) return;
    entries.set(index, new Map(changed));
    this.#last.set(partition, index);
    for (const [key, version] of changed) {
      const versions = this.#histories.get(key) ?? [];
      versions.push(version);
      if (this.recentKeys.push(key) > recentKeysMax) this.recentKeys.shift();
      this.#histories.set(key, versions);
    }
  }

  /** Call it after `applied`, for the same entry. */
  timePassed(partition: PartitionId, { appliedIndex, logTime }: MachineState, writes: readonly StateWrite[]): void {
    const expiries = this.#expiries.get(partition) ?? { appliedIndex: 0, byKey: new Map<string, number>() };
    if (appliedIndex <= expiries.appliedIndex) return;
    this.#expiries.set(partition, { ...expiries, appliedIndex });
    for (const write of writes) {
      if (write.type === 'put' && write.record.expiresAt !== 0)
        expiries.byKey.set(textOf(write.key), write.record.expiresAt);
      else if (write.type === 'put' || write.type === 'delete') expiries.byKey.delete(textOf(write.key));
    }
    for (const [key, expiresAt] of expiries.byKey) {
      const version = expiresAt <= logTime ? this.#histories.get(key)?.at(-1) : undefined;
      if (version !== undefined) version.hasExpired = true;
    }
  }

  split(parent: PartitionId, child: ChildRecord): void {
    const partition = child.partition as PartitionId;
    this.origins.set(partition, { parent, index: child.index });
    const byKey = this.#expiries.get(parent)?.byKey ?? new Map<string, number>();
    const moved = [...byKey].filter(([key]) => isIn(child, key));
    for (const [key] of moved) byKey.delete(key);
    this.#expiries.set(partition, { appliedIndex: 0, byKey: new Map(moved) });
  }

  /** The versions of each key, oldest first. */
  get histories(): ReadonlyMap<string, readonly KeyVersion[]> {
    return this.#histories;
  }

  /** The entry that made a change. A prepare itself changes nothing, but it removes expired keys. */
  indexOf(partition: PartitionId, { type, revision }: Change): number {
    const index = revision - (this.#revisionBases.get(partition) ?? 0);
    return (type === 'expire' ? undefined : this.transactions.settledAt({ partition, index })) ?? index;
  }

  last(partition: PartitionId): number {
    return this.#last.get(partition) ?? 0;
  }

  entry(partition: PartitionId, index: number): Entry | undefined {
    return this.#entriesOf(partition).get(index);
  }

  /** The first entry with changes to `target` between `after` and `to`, both exclusive. */
  firstBetween(partition: PartitionId, target: WatchTarget, after: number, to: number): number | undefined {
    const entries = this.#entriesOf(partition);
    for (let index = after + 1; index < to; index += 1) {
      for (const key of entries.get(index)?.keys() ?? []) if (isWatched(target, key)) return index;
    }
    return undefined;
  }

  #entriesOf(partition: PartitionId): Map<number, Entry> {
    const known = this.#partitions.get(partition);
    if (known !== undefined) return known;
    const entries = new Map<number, Entry>();
    this.#partitions.set(partition, entries);
    return entries;
  }
}

export class DeliveryChecker {
  readonly #checker: WatchChecker;
  readonly #target: WatchTarget;
  readonly #at = new Map<PartitionId, { index: number; keys: Set<string> }>();

  /** `from` is the position of the first bookmark. */
  constructor(checker: WatchChecker, target: WatchTarget, from: Positions) {
    this.#target = target;
    this.#checker = checker;
    for (const [partition, { index }] of from) this.#at.set(partition, { index, keys: new Set() });
  }

  event(partition: PartitionId, change: Change): void {
    const at = this.#place(partition);
    const { index, name } = checkChange(this.#checker, this.#target, partition, change);
    if (index < at.index) throw new Violation(rule, `entry ${index} is delivered after ${at.index}`, partition);
    if (index > at.index) {
      this.#expectDelivered(partition, at, index);
      at.index = index;
      at.keys = new Set();
    }
    if (at.keys.has(name))
      throw new Violation(
        rule,
        `${change.type} of ${JSON.stringify(name)} in entry ${index} is delivered twice`,
        partition,
      );
    at.keys.add(name);
  }

  /** The node claims to have delivered everything up to these positions. */
  bookmark(positions: Positions): void {
    for (const [child, { parent, index }] of hasOnePartition(this.#target) ? [] : this.#checker.origins) {
      if (positions.has(child) || (positions.get(parent)?.index ?? 0) < index) continue;
      throw new Violation(rule, `a cursor has passed the split of partition ${parent}, but lacks its child`, child);
    }
    for (const [partition, { index, done }] of positions) {
      const at = this.#place(partition);
      const through = done > 0 ? index : index + 1;
      this.#expectDelivered(partition, at, through);
      if (index > at.index) {
        at.index = index;
        at.keys = new Set(this.#checker.entry(partition, index)?.keys());
      }
    }
  }

  /** Returns a partition with applied changes that the watcher has not received, if any. */
  missing(partitions: readonly PartitionId[]): PartitionId | undefined {
    return partitions.find((partition) => {
      const index = this.#at.get(partition)?.index ?? 0;
      const last = this.#checker.last(partition);
      if (!hasOnePartition(this.#target)) return index < last;
      const missed = this.#checker.firstBetween(partition, this.#target, index, last + 1);
      return missed !== undefined && this.#descendsFromWatched(partition);
    });
  }

  #descendsFromWatched(partition: PartitionId): boolean {
    const parent = this.#checker.origins.get(partition)?.parent;
    return this.#at.has(partition) || (parent !== undefined && this.#descendsFromWatched(parent));
  }

  /** Checks that the current entry was delivered completely, and that no change lies between it and `to`. */
  #expectDelivered(
    partition: PartitionId,
    at: { readonly index: number; readonly keys: ReadonlySet<string> },
    to: number,
  ): void {
    const entry = to > at.index ? this.#checker.entry(partition, at.index) : undefined;
    const watched = [...(entry?.keys() ?? [])].filter((key) => isWatched(this.#target, key));
    const undelivered = at.keys.size === 0 ? undefined : watched.find((key) => !at.keys.has(key));
    if (undelivered !== undefined) {
      throw new Violation(
        rule,
        `${JSON.stringify(undelivered)} of entry ${at.index} is skipped, but later changes are delivered`,
        partition,
      );
    }
    const skipped = this.#checker.firstBetween(partition, this.#target, at.index, to);
    if (skipped !== undefined) {
      throw new Violation(rule, `entry ${skipped} is skipped, but later changes are delivered`, partition);
    }
  }

  #place(partition: PartitionId): { index: number; keys: Set<string> } {
    return this.#at.get(partition) ?? this.#adopt(partition);
  }

  /** A child's changes follow all that its parent made to the same keys. */
  #adopt(child: PartitionId): { index: number; keys: Set<string> } {
    const origin = this.#checker.origins.get(child);
    if (origin === undefined) throw new Violation(rule, 'an event belongs to a partition that is not watched', child);
    this.#expectDelivered(origin.parent, this.#place(origin.parent), origin.index);
    const at = { index: 0, keys: new Set<string>() };
    this.#at.set(child, at);
    return at;
  }
}

/** Checks that an entry has made this change. Returns the entry, and a name for the change that is unique within it. */
export function checkChange(
  checker: WatchChecker,
  target: WatchTarget,
  partition: PartitionId,
  change: Change,
): { readonly index: number; readonly name: string } {
  const { type } = change;
  const index = checker.indexOf(partition, change);
  const key = textOf(change.key);
  if (!isWatched(target, key)) throw new Violation(rule, `${JSON.stringify(key)} is not watched`, partition);
  const written = checker.entry(partition, index)?.get(key);
  const hasValue = written?.value !== undefined;
  // A put over an expired key produces two events in one entry: the expiry and the put.
  const isRight = hasValue === (type === 'put') || (type === 'expire' && hasValue);
  if (written === undefined || !isRight) {
    throw new Violation(
      rule,
      `${type} of ${JSON.stringify(key)} is delivered for entry ${index}, which made no such change`,
      partition,
    );
  }
  if (change.revision !== written.revision) {
    const what = `has revision ${change.revision}, but its write has ${written.revision}`;
    throw new Violation(rule, `the ${type} event of ${JSON.stringify(key)} ${what}`, partition);
  }
  if (change.type === 'put' && textOf(change.value) !== written.value) {
    throw new Violation(rule, `the put event of ${JSON.stringify(key)} in entry ${index} has another value`, partition);
  }
  const name = type === 'expire' && hasValue ? `expired ${key}` : key;
  return { index, name };
}

export function isWatched({ type, bytes }: WatchTarget, key: string): boolean {
  return type === 'key' ? key === textOf(bytes) : key.startsWith(textOf(bytes));
}

export function hasOnePartition(target: WatchTarget): boolean {
  return soleHashOf(target, true) !== undefined;
}

export function textOf(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('latin1');
}

/** Takes the key as `textOf` returns it. */
export function isIn(range: HashRange, key: string): boolean {
  return containsKey(range, Buffer.from(key, 'latin1'));
}
