/**
 * Which entries belong to one transaction across partitions, and when each was prepared and committed. It is derived from
 * the records that replicas store, and so is independent of what the nodes tell their watches.
 */
import { formatTransactionId } from '../../../core/kv/intents.ts';
import type { StateWrite } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';

export interface EntryPlace {
  readonly partition: PartitionId;
  readonly index: number;
}

/** Steps count the entries of all partitions, in the order in which some replica first applied them. */
export interface AppliedWrite {
  /** The entry that gave the write its revision: the prepare of a share, and otherwise its own. */
  readonly preparedAt: number;
  readonly prepareStep: number;
  readonly commitStep: number;
  /** The entries that have ended a share of the same transaction so far. Empty within one partition. */
  readonly shares: readonly EntryPlace[];
}

interface Attempt {
  readonly shares: EntryPlace[];
  commitStep: number;
}

interface PreparedShare {
  readonly id: string;
  readonly index: number;
  readonly step: number;
}

class PartitionRecords {
  applied = 0;
  readonly intents = new Map<number, PreparedShare>();
  readonly writes = new Map<number, AppliedWrite>();
  /** By the index of a prepare, the index of the entry that removed its intent. */
  readonly settledAt = new Map<number, number>();
}

const noShares: readonly EntryPlace[] = [];

export class AppliedTransactions {
  readonly #partitions = new Map<PartitionId, PartitionRecords>();
  readonly #attempts = new Map<string, Attempt>();
  #step = 0;

  /** Entries are first applied in order, and repeats are ignored. */
  applied(place: EntryPlace, writes: readonly StateWrite[]): void {
    const { partition, index } = place;
    const records = this.#partitions.get(partition) ?? new PartitionRecords();
    this.#partitions.set(partition, records);
    if (index <= records.applied) return;
    records.applied = index;
    const step = (this.#step += 1);
    let write = { preparedAt: index, prepareStep: step, commitStep: step, shares: noShares };
    for (const { slot, record } of writes.filter((one) => one.type === 'transaction')) {
      const prepared = records.intents.get(slot);
      const id = record && formatTransactionId(record.id);
      records.intents.delete(slot);
      if (id !== undefined && record?.type === 'intent') records.intents.set(slot, { id, index, step });
      const ended = prepared ?? (id !== undefined && record?.type === 'commit' ? { id, index, step } : undefined);
      if (ended === undefined) continue;
      const attempt = this.#attempts.get(ended.id) ?? { shares: [], commitStep: step };
      this.#attempts.set(ended.id, attempt);
      attempt.shares.push(place);
      records.settledAt.set(ended.index, index);
      write = { preparedAt: ended.index, prepareStep: ended.step, ...attempt };
    }
    records.writes.set(index, write);
  }

  /** The entry must have been applied. */
  of({ partition, index }: EntryPlace): AppliedWrite {
    return this.#partitions.get(partition)?.writes.get(index) as AppliedWrite;
  }

  /** The entry that ended the share which `prepare` has locked. */
  settledAt(prepare: EntryPlace): number | undefined {
    return this.#partitions.get(prepare.partition)?.settledAt.get(prepare.index);
  }
}
