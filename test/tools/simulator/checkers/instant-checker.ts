/**
 * Records every state of some keys from the entries that replicas apply, and requires all results of one read to equal
 * a single state between its call and its first response.
 *
 * It follows `moment-checker.ts`, except that a transaction across partitions takes effect all at once, with
 * the entry that commits it in its home. So no state has half of a transaction, and a cut may show a share that its
 * partition has not finished yet. Only the finishing entry shows a share's writes, so a read is checked after that.
 *
 * A key expires with the first entry whose log time reaches its end. A locked key expires only once it is unlocked.
 */
import { ByteReader } from '../../../../src/core/kv/byte-reader.ts';
import { anyCommand } from '../../../../src/core/kv/commands/table.ts';
import type { TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import { formatTransactionId, type Intent } from '../../../../src/core/kv/intents.ts';
import { isExpired, type MachineState, type StateWrite } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { isIn, textOf } from './watch-checker.ts';
import { Violation } from '../violation.ts';

export interface KeyVersion {
  readonly value: string;
  readonly revision: number;
  /** Undefined for a locked key whose TTL has ended, for which a read may report any time. */
  readonly expiresAt: number | undefined;
  readonly isLeased: boolean;
}

/** The keys that exist. */
export type KeySpace = ReadonlyMap<string, KeyVersion>;

/** One result of a read, such as all pages of a scan. */
export interface Sighting {
  readonly describe: () => string;
  readonly fits: (keys: KeySpace) => boolean;
}

export interface CheckedRead {
  /** Call it with the first response. The read's instant cannot be later. */
  readonly responded: () => void;
  /** Call it once, with all results. */
  readonly ended: (sightings: readonly Sighting[]) => void;
}

interface StoredVersion extends KeyVersion {
  readonly partition: PartitionId;
  readonly expiresAt: number;
}

/** A partition's share of a transaction, from its prepare on. */
interface LockedShare {
  readonly partition: PartitionId;
  readonly intent: Intent;
  readonly keys: readonly string[];
  /** Set by the entry that ends the share. A key that it has deleted is undefined. */
  writes?: ReadonlyMap<string, StoredVersion | undefined>;
}

interface RecordedState {
  /** Includes expired keys. */
  readonly stored: ReadonlyMap<string, StoredVersion>;
  readonly logTimes: ReadonlyMap<PartitionId, number>;
  readonly shares: readonly { readonly share: LockedShare; readonly isCommitted: boolean }[];
}

interface UncheckedRead {
  readonly states: readonly RecordedState[];
  readonly sightings: readonly Sighting[];
}

const describedStatesMax = 12;

export class InstantChecker {
  /** The reads that have passed. */
  checked = 0;
  readonly #isFollowed: (key: string) => boolean;
  #stored = new Map<string, StoredVersion>();
  /** The revision of each key that was last attached to a lease. */
  readonly #attached = new Map<string, number | undefined>();
  readonly #logTimes = new Map<PartitionId, number>();
  readonly #appliedIndexes = new Map<PartitionId, number>();
  /** By partition and slot. */
  readonly #shares = new Map<string, LockedShare>();
  readonly #committed = new Set<string>();
  readonly #states: RecordedState[] = [{ stored: new Map(), logTimes: new Map(), shares: [] }];
  #unchecked: UncheckedRead[] = [];

  constructor(isFollowed: (key: string) => boolean) {
    this.#isFollowed = isFollowed;
  }

  /** The reads that wait for a transaction to finish. */
  get unchecked(): number {
    return this.#unchecked.length;
  }

  /** Whether the key is stored now, expired or not. */
  has(key: string): boolean {
    return this.#stored.has(key);
  }

  /** Some replica has applied an entry. Repeats are ignored. Throws a Violation. */
  applied(
    partition: PartitionId,
    { appliedIndex, logTime }: Pick<MachineState, 'appliedIndex' | 'logTime'>,
    writes: readonly StateWrite[],
  ): void {
    if (appliedIndex <= (this.#appliedIndexes.get(partition) ?? 0)) return;
    this.#appliedIndexes.set(partition, appliedIndex);
    const timeBefore = this.#logTimes.get(partition) ?? 0;
    this.#logTimes.set(partition, logTime);
    const hadShares = this.#shares.size > 0;
    const versions = this.#store(partition, writes);
    for (const write of writes) {
      if (write.type === 'transaction') this.#noteTransaction(partition, write, versions);
      if (write.type === 'range') this.#noteSplits(partition, write);
    }
    const expires = (key: StoredVersion): boolean =>
      key.partition === partition && isExpired(key, logTime) && !isExpired(key, timeBefore);
    if (versions.size === 0 && !hadShares && this.#shares.size === 0 && !this.#stored.values().some(expires)) return;
    const shares = [...this.#shares.values()].map((share) => {
      return { share, isCommitted: this.#committed.has(formatTransactionId(share.intent.id)) };
    });
    this.#states.push({ stored: this.#stored, logTimes: new Map(this.#logTimes), shares });
    this.#checkReads();
  }

  /** Call it when the read is sent. `ended` throws a Violation. */
  beginRead(): CheckedRead {
    const first = this.#states.length - 1;
    let states: readonly RecordedState[] | undefined;
    return {
      responded: () => void (states ??= this.#states.slice(first)),
      ended: (sightings) => {
        if (sightings.length > 0) this.#unchecked.push({ states: states ?? this.#states.slice(first), sightings });
        this.#checkReads();
      },
    };
  }

  /** Returns the followed keys that the entry has written. */
  #store(partition: PartitionId, writes: readonly StateWrite[]): Map<string, StoredVersion | undefined> {
    const followed = writes.filter((write) => 'key' in write && this.#isFollowed(textOf(write.key)));
    for (const write of followed) {
      if (write.type === 'attachment') this.#attached.set(textOf(write.key), write.attachment?.revision);
    }
    const versions = new Map<string, StoredVersion | undefined>();
    for (const write of followed) {
      if (write.type === 'delete') versions.set(textOf(write.key), undefined);
      if (write.type !== 'put') continue;
      const { value, revision, expiresAt } = write.record;
      const isLeased = this.#attached.get(textOf(write.key)) === revision;
      versions.set(textOf(write.key), { partition, value: textOf(value), revision, expiresAt, isLeased });
    }
    if (versions.size > 0) this.#stored = withWrites(this.#stored, versions);
    return versions;
  }

  #noteTransaction(
    partition: PartitionId,
    { slot, record }: Extract<StateWrite, { type: 'transaction' }>,
    versions: ReadonlyMap<string, StoredVersion | undefined>,
  ): void {
    const name = `${partition}/${slot}`;
    const ended = this.#shares.get(name);
    if (ended !== undefined) ended.writes = versions;
    this.#shares.delete(name);
    if (record?.type === 'commit') this.#committed.add(formatTransactionId(record.id));
    if (record?.type !== 'intent') return;
    const keys = record.keys.map(textOf).filter(this.#isFollowed);
    // Copied, because the intent may be a view of memory that is used again.
    const intent = { ...record, share: Buffer.from(record.share) };
    if (keys.length > 0) this.#shares.set(name, { partition, intent, keys });
  }

  /** Until it opens, a child has the log time at which its parent gave up the keys. */
  #noteSplits(parent: PartitionId, { record }: Extract<StateWrite, { type: 'range' }>): void {
    for (const child of record.children) {
      const partition = child.partition as PartitionId;
      if (this.#logTimes.has(partition)) continue;
      this.#logTimes.set(partition, this.#logTimes.get(parent) ?? 0);
      const moved = [...this.#stored].filter(([key]) => isIn(child, key));
      this.#stored = withWrites(this.#stored, new Map(moved.map(([key, one]) => [key, { ...one, partition }])));
    }
  }

  #checkReads(): void {
    const isKnown = ({ shares }: RecordedState): boolean =>
      shares.every(({ share, isCommitted }) => !isCommitted || share.writes !== undefined);
    const due = this.#unchecked.filter(({ states }) => states.every(isKnown));
    this.#unchecked = this.#unchecked.filter((read) => !due.includes(read));
    for (const { states, sightings } of due) {
      const possible = states.flatMap(keySpacesOf);
      if (!possible.some((keys) => sightings.every(({ fits }) => fits(keys)))) throw violation(sightings, possible);
      this.checked += 1;
    }
  }
}

/**
 * A state can be seen in several ways in one case. If a lease ends after a transaction has committed, the finishing entry
 * deletes the keys that the share attaches to it. Until the lease ended, those keys existed.
 */
function keySpacesOf({ stored, logTimes, shares }: RecordedState): KeySpace[] {
  const locked = new Set(shares.flatMap(({ share }) => share.keys));
  let variants = [stored];
  for (const { share, isCommitted } of shares) {
    if (!isCommitted || share.writes === undefined) continue;
    const { writes } = share;
    for (const key of writes.keys()) locked.delete(key);
    variants = variants.map((keys) => withWrites(keys, writes));
    const orphans = leasedPutsOf(share).filter(([key]) => writes.get(key) === undefined);
    if (orphans.length > 0) variants = variants.flatMap((keys) => [keys, withWrites(keys, new Map(orphans))]);
  }
  const visible = ([key, version]: readonly [string, StoredVersion]): [string, KeyVersion][] => {
    if (!isExpired(version, logTimes.get(version.partition) ?? 0)) return [[key, version]];
    return locked.has(key) ? [[key, { ...version, expiresAt: undefined }]] : [];
  };
  return variants.map((keys) => new Map([...keys].flatMap(visible)));
}

function leasedPutsOf({ partition, intent: { share, revision, at } }: LockedShare): [string, StoredVersion][] {
  const { then } = anyCommand.read(new ByteReader(share)) as TransactionCommand;
  return then.flatMap((operation) => {
    if (operation.type !== 'put' || operation.lease === undefined) return [];
    const { key, value, ttlMs } = operation;
    const expiresAt = ttlMs === 0 ? 0 : at + ttlMs;
    return [[textOf(key), { partition, value: textOf(value), revision, expiresAt, isLeased: true }]];
  });
}

function withWrites(
  keys: ReadonlyMap<string, StoredVersion>,
  writes: ReadonlyMap<string, StoredVersion | undefined>,
): Map<string, StoredVersion> {
  const after = new Map(keys);
  for (const [key, version] of writes) {
    if (version === undefined) after.delete(key);
    else after.set(key, version);
  }
  return after;
}

export function describeVersion(key: string, { value, revision, expiresAt, isLeased }: Partial<KeyVersion>): string {
  return `${key}=${value ?? ''}@${revision}${expiresAt ? ` until ${expiresAt}` : ''}${isLeased ? ' leased' : ''}`;
}

/** Shows the first state in full, and then what changed. */
function violation(sightings: readonly Sighting[], possible: readonly KeySpace[]): Violation {
  const lines = possible.map((keys) => new Map([...keys].map(([key, one]) => [key, describeVersion(key, one)])));
  const changes = lines.flatMap((now, at) => {
    const before = lines[at - 1] ?? new Map<string, string>();
    const written = [...now].flatMap(([key, line]) => (before.get(key) === line ? [] : line));
    const changed = [...written.sort(), ...before.keys().flatMap((key) => (now.has(key) ? [] : [`no ${key}`]))];
    return changed.length > 0 || at === 0 ? changed.join(', ') : [];
  });
  const results = sightings.map(({ describe }) => describe()).join('\nand ');
  const states = changes.slice(0, describedStatesMax).join('\nthen ');
  const rest = changes.length > describedStatesMax ? `\nand ${changes.length - describedStatesMax} more` : '';
  return new Violation('one instant', `${results}\nbut before the first response the keys were ${states}${rest}`);
}
