/**
 * Records every state of the keys under one prefix, from the entries that replicas apply, and compares reads with those
 * states. It does not depend on what clients sent, so unknown outcomes do not weaken it.
 *
 * An entry counts from when the first replica applies it. It is committed by then, so every read that is sent later
 * includes it, and no read that has ended does. A read that promises one moment must therefore equal a state between
 * its request and its response. A state lacks the keys that have expired by the log time of an applied entry,
 * unless a transaction had locked them by then: a locked key does not expire.
 */
import type { TransactionRecord } from '../../../../src/core/kv/intents.ts';
import { formatLeaseId, type Attachment } from '../../../../src/core/kv/leases.ts';
import type { ChildRecord } from '../../../../src/core/kv/range-record.ts';
import { isExpired, type MachineState, type StateWrite, type ValueRecord } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { Violation } from '../violation.ts';
import { isIn, textOf } from './watch-checker.ts';

export interface StoredKey {
  readonly partition: PartitionId;
  readonly value: string;
  readonly revision: number;
  readonly expiresAt: number;
  /** See `ttlHoursOf`. */
  readonly ttlHours: number | undefined;
  readonly isLeased: boolean;
  readonly lease: string | undefined;
}

/** The fields that a read returned. */
export type SeenKey = Partial<StoredKey>;

export type KeyStates = ReadonlyMap<string, StoredKey>;

/** The checks of one read. Call one when the response arrives. They throw a Violation. */
export interface ReadChecks {
  readonly oneMoment: (source: string, found: ReadonlyMap<string, SeenKey>) => void;
  /** A count of several steps includes every key that existed throughout, and none that never did. */
  readonly count: (count: number, steps: 'one' | 'several') => void;
}

/** Checks a key that an entry has stored. `before` may have expired by `logTime`. */
export type WriteCheck = (key: string, before: StoredKey | undefined, after: StoredKey, logTime: number) => void;

export const hourMs = 3_600_000;

/** The remaining TTL in whole hours, which is the same in the log time of any partition. A run is much shorter. */
export function ttlHoursOf(expiresAt: number, logTime: number): number | undefined {
  return expiresAt === 0 ? undefined : Math.max(0, Math.round((expiresAt - logTime) / hourMs));
}

export class MomentChecker {
  readonly prefix: string;
  readonly #checkWrite: WriteCheck;
  /** Includes expired keys. */
  readonly #stored = new Map<string, StoredKey>();
  readonly #states: KeyStates[] = [new Map()];
  readonly #attachments = new Map<string, Attachment | undefined>();
  /** By partition and slot, the keys that each unfinished transaction locked before they had expired. */
  readonly #locks = new Map<string, readonly string[]>();
  readonly #applied = new Map<PartitionId, Pick<MachineState, 'appliedIndex' | 'logTime'>>();

  constructor(prefix: string, checkWrite: WriteCheck) {
    this.prefix = prefix;
    this.#checkWrite = checkWrite;
  }

  get current(): KeyStates {
    return new Map(this.#stored);
  }

  /** Some replica has applied an entry. Entries are first applied in order, and repeats are ignored. */
  applied(
    partition: PartitionId,
    { appliedIndex, logTime }: Pick<MachineState, 'appliedIndex' | 'logTime'>,
    writes: readonly StateWrite[],
  ): void {
    if (appliedIndex <= (this.#applied.get(partition)?.appliedIndex ?? 0)) return;
    this.#applied.set(partition, { appliedIndex, logTime });
    const records = new Map<string, ValueRecord | undefined>();
    for (const write of writes) {
      if (write.type === 'transaction') this.#lock(`${partition}/${write.slot}`, write.record, logTime);
      if (write.type !== 'put' && write.type !== 'delete' && write.type !== 'attachment') continue;
      const key = textOf(write.key);
      if (!key.startsWith(this.prefix)) continue;
      if (write.type === 'attachment') this.#attachments.set(key, write.attachment);
      else records.set(key, write.type === 'put' ? write.record : undefined);
    }
    const state = this.#stored;
    for (const [key, record] of records) {
      if (record === undefined) {
        state.delete(key);
        continue;
      }
      const { revision, expiresAt } = record;
      const attachment = this.#attachments.get(key);
      const lease = attachment?.revision === revision ? formatLeaseId(attachment.lease) : undefined;
      const lifetime = { expiresAt, ttlHours: ttlHoursOf(expiresAt, logTime), isLeased: lease !== undefined, lease };
      const after = { partition, value: textOf(record.value), revision, ...lifetime };
      this.#checkWrite(key, state.get(key), after, logTime);
      state.set(key, after);
    }
    const locked = new Set([...this.#locks.values()].flat());
    const live = [...state].filter(
      ([name, key]) => locked.has(name) || !isExpired(key, this.#applied.get(key.partition)?.logTime ?? 0),
    );
    if (records.size > 0 || live.length !== this.#states.at(-1)?.size) this.#states.push(new Map(live));
  }

  /** An intent that is written again keeps its locks. */
  #lock(slot: string, record: TransactionRecord | undefined, logTime: number): void {
    if (record?.type !== 'intent') return void this.#locks.delete(slot);
    const isLive = (key: string): boolean => {
      const stored = this.#stored.get(key);
      return stored !== undefined && (!isExpired(stored, logTime) || this.#locks.get(slot)?.includes(key) === true);
    };
    this.#locks.set(slot, record.keys.map(textOf).filter(isLive));
  }

  split(_parent: PartitionId, child: ChildRecord, logTime: number): void {
    const partition = child.partition as PartitionId;
    this.#applied.set(partition, { appliedIndex: 0, logTime });
    for (const [key, stored] of this.#stored) if (isIn(child, key)) this.#stored.set(key, { ...stored, partition });
  }

  /** Call it when a read, or a transaction that validates earlier reads, is sent. */
  beginRead(): ReadChecks {
    const first = this.#states.length - 1;
    const violation = (what: string): Violation => {
      const states = this.#states.slice(first).map(describe);
      return new Violation('one moment', `${what}, but during the request the keys were\n${states.join('\nthen ')}`);
    };
    return {
      oneMoment: (source, found) => {
        const fits = (state: KeyStates): boolean =>
          state.size === found.size && [...state].every(([key, stored]) => matches(found.get(key), stored));
        if (!this.#states.slice(first).some(fits)) throw violation(`${source} found ${describe(found)}`);
      },
      count: (count, steps) => {
        const states = this.#states.slice(first);
        const ever = [...new Set(states.flatMap((state) => [...state.keys()]))];
        const always = ever.filter((key) => states.every((state) => state.has(key)));
        const isPossible =
          steps === 'one' ? states.some(({ size }) => size === count) : always.length <= count && count <= ever.length;
        if (!isPossible) throw violation(`a count of ${this.prefix} gave ${count}`);
      },
    };
  }
}

function matches(seen: SeenKey | undefined, stored: StoredKey): boolean {
  return (
    seen !== undefined && Object.entries(seen).every(([field, value]) => stored[field as keyof StoredKey] === value)
  );
}

function describe(keys: ReadonlyMap<string, SeenKey>): string {
  return JSON.stringify(Object.fromEntries([...keys].sort(([one], [other]) => (one < other ? -1 : 1))));
}
