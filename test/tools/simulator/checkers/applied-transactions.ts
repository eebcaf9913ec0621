/**
 * Which entries belong to one transaction across partitions, and when each began and committed. It is derived from
 * the records that replicas store, and so is independent of what the nodes tell their watches.
 */
import { formatTransactionId } from '../../../../src/core/kv/intents.ts';
import type { StateWrite } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';

export interface EntryPlace {
  readonly partition: PartitionId;
  readonly index: number;
}

/** Steps count the entries of all partitions, in the order in which some replica first applied them. */
export interface AppliedWrite {
  /** The entry that gave the write its revision: the prepare of a share, and otherwise its own. */
  readonly preparedAt: number;
  /** The first entry of its own partition that is known to have been applied after it began. */
  readonly begunBy: number;
  /** The step of the first such entry of any partition. */
  readonly beginStep: number;
  readonly commitStep: number;
  /** The entries that have ended a share of the same transaction so far. Empty within one partition. */
  readonly shares: readonly EntryPlace[];
}

interface Attempt {
  readonly shares: EntryPlace[];
  beginStep: number;
  /** Undefined until a share has ended. */
  commitStep: number | undefined;
}

export interface AppliedEntry extends EntryPlace {
  readonly term: number;
  /** Added to an index, it gives the revision. */
  readonly revisionBase: number;
}

interface PreparedShare {
  readonly id: string;
  readonly index: number;
}

class PartitionRecords {
  applied = 0;
  readonly entries = new Map<number, { readonly step: number; readonly term: number }>();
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

  /** The step of the latest entry. */
  get step(): number {
    return this.#step;
  }

  /** Entries are first applied in order, and repeats are ignored. */
  applied(entry: AppliedEntry, writes: readonly StateWrite[]): void {
    const { partition, index, term } = entry;
    const records = this.#partitions.get(partition) ?? new PartitionRecords();
    this.#partitions.set(partition, records);
    if (index <= records.applied) return;
    records.applied = index;
    const step = (this.#step += 1);
    records.entries.set(index, { step, term });
    let write = { preparedAt: index, begunBy: index, beginStep: step, commitStep: step, shares: noShares };
    for (const { slot, record } of writes.filter((one) => one.type === 'transaction')) {
      const prepared = records.intents.get(slot);
      const id = record && formatTransactionId(record.id);
      records.intents.delete(slot);
      if (id !== undefined && record?.type === 'intent') {
        records.intents.set(slot, { id, index });
        this.#attemptOf(id, step);
      }
      const ended = prepared ?? (id !== undefined && record?.type === 'commit' ? { id, index } : undefined);
      if (ended === undefined) continue;
      const begunBy = prepared?.index ?? entryAfterId(records, entry, record?.id.revision ?? 0);
      const attempt = this.#attemptOf(ended.id, records.entries.get(begunBy)?.step ?? step);
      const commitStep = (attempt.commitStep ??= step);
      attempt.shares.push({ partition, index });
      records.settledAt.set(ended.index, index);
      write = { ...attempt, preparedAt: ended.index, begunBy, commitStep };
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

  /** The attempt had begun by `step`. */
  #attemptOf(id: string, step: number): Attempt {
    const attempt = this.#attempts.get(id) ?? { shares: [], beginStep: step, commitStep: undefined };
    this.#attempts.set(id, attempt);
    attempt.beginStep = Math.min(attempt.beginStep, step);
    return attempt;
  }
}

/** For a commit in two rounds. Its id tells when it began only if the leader has not changed since. */
function entryAfterId(records: PartitionRecords, commit: AppliedEntry, idRevision: number): number {
  const issuedAt = idRevision - commit.revisionBase;
  return records.entries.get(issuedAt)?.term === commit.term ? issuedAt + 1 : commit.index;
}
