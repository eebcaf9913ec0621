/**
 * Derives the changes that a replica's entries made from its log. There is no separate event buffer, so the history
 * survives a restart and reaches back as far as the log does. The newest entries come from memory.
 *
 * Safety: only entries that are applied here are reported, so none can still be truncated. A reader whose position was
 * compacted or replaced by a snapshot gets `too_old`, never the later changes with a silent gap.
 */
import { asBuffer } from '../../base/bytes.ts';
import { crc32 } from '../../base/checksum.ts';
import { changesOf, type Change } from '../../core/kv/changes.ts';
import {
  decodeCommand,
  isOperationOrBatch,
  stampedGeneration,
  stampedTime,
  type DecodedCommand,
} from '../../core/kv/command.ts';
import type { Command } from '../../core/kv/commands/table.ts';
import { formatTransactionId, type TransactionId } from '../../core/kv/intents.ts';
import { lockedRanges } from '../../core/kv/key-bounds.ts';
import { KeyRanges } from '../../core/kv/key-ranges.ts';
import type { RangeRecord } from '../../core/kv/range-record.ts';
import { revisionOf } from '../../core/kv/revision.ts';
import { touchedKeys } from '../../core/kv/touches.ts';
import type { ReadonlyTransactionTable } from '../../core/kv/transaction-table.ts';
import { EntryKind } from '../../core/raft/types.ts';
import type { Entry, LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import { lineageOf, type Lineage } from './lineage.ts';
import { TransactionShareSpans } from './transaction-share-spans.ts';
import type { WatchedEvents } from './subscriptions.ts';

/** A position in the history of a partition. */
export interface ChangePoint {
  /** The partition's recovery generation. Indexes of different generations are not comparable. */
  readonly generation: number;
  /** Covers all entries up to and including this one. */
  readonly index: number;
}

/** The changes that one entry made, in order. */
export interface EntryChanges {
  readonly index: number;
  readonly changes: readonly Change[];
  /**
   * Present if changes were filtered out: the place of each remaining one among all, which cursors count. A cursor
   * within the entry would otherwise resume wrongly on a node with another filter.
   */
  readonly ordinals?: readonly number[];
  /** Absent if the changes are independent of each other, as in a batch. */
  readonly transaction?: EntryTransaction;
}

export type EntryTransaction =
  /** The entry is a whole transaction. */
  | { readonly type: 'local' }
  | ({ readonly type: 'participant' } & LoggedShare)
  /** The entry has committed the transaction. `participants` counts its other partitions. */
  | ({ readonly type: 'home'; readonly participants: number } & LoggedShare);

interface LoggedShare {
  /** The same in all partitions of the transaction. */
  readonly id: string;
  /**
   * The transaction had begun when this entry was applied, which is at most the one that applies the share. For a
   * participant it is the prepare.
   */
  readonly begunBy: number;
}

export type ChangesOutcome =
  /** The entries that changed something, in order. All others up to `through` changed nothing. */
  | {
      readonly type: 'changes';
      readonly entries: readonly EntryChanges[];
      readonly through: ChangePoint;
      /** Lists at least the splits up to `through`. The later changes of a child's keys are in the child's log. */
      readonly lineage?: Lineage;
      /** With `entries`: contains every key that a transaction of another home has kept locked since `through`. */
      readonly locked?: KeyRanges;
      /** With `locked`: the earliest prepare of those transactions. */
      readonly lockedSince?: number;
      /** With `entries`: later shares were prepared after this entry, or are `locked`. Default: `through`. */
      readonly finishedThrough?: number;
    }
  /** The position precedes the log, or belongs to another generation. */
  | { readonly type: 'too_old'; readonly detail: string };

/** Successive entries, from the one after the requested position on. */
export interface KeySlice {
  /** The keys that each entry changed. Undefined for one that finishes a transaction whose prepare is compacted. */
  readonly entries: readonly (readonly Uint8Array[] | undefined)[];
  /** The expired keys that each entry removed. */
  readonly expired: readonly (readonly Uint8Array[])[];
  /** How much of the log was decoded. */
  readonly bytes: number;
}

export interface LoggedEntry {
  /** Undefined for an entry without a command. */
  readonly stamp?: { readonly logTime: number; readonly generation: number };
  /** Undefined also for a command that was skipped. */
  readonly decoded?: DecodedCommand;
  readonly changes: readonly Change[];
  /** How much of the log was decoded. */
  readonly bytes: number;
}

type EntryVisitor = (entry: Entry, changes: readonly Change[], keptBytes: number) => void;

export interface ChangeLogOptions {
  readonly partition: PartitionId;
  /** Reads at least one entry, and about `bytesMax`, including those that are still only in memory. */
  readonly entries: (from: LogIndex, to: LogIndex, bytesMax: number) => readonly Entry[];
  readonly firstIndex: () => number;
  /** Undefined if the entry is compacted. */
  readonly termOf: (index: LogIndex) => number | undefined;
  readonly now: () => ChangePoint;
  readonly range: () => RangeRecord;
  readonly storage: Pick<Storage, 'keptChanges'>;
  /** As of `now`. */
  readonly transactions: () => Pick<ReadonlyTransactionTable, 'locks'>;
}

const fingerprintedBytes = 256;

export class ChangeLog {
  readonly #options: ChangeLogOptions;
  readonly #shares: TransactionShareSpans;

  constructor(options: ChangeLogOptions) {
    this.#options = options;
    this.#shares = new TransactionShareSpans(options.now().index);
  }

  /** Call it for each entry that is applied. The events of a share have the revision of its prepare. */
  applied(index: number, events: WatchedEvents): void {
    const event = events?.[0];
    if (event === undefined) return;
    const preparedAt = this.indexOf(event.type === 'put' ? event.record.revision : event.revision);
    if (preparedAt < index) this.#shares.add({ preparedAt, appliedAt: index }, this.#options.firstIndex());
  }

  /** Returns about `bytesMax` of the changes that follow `after`. Throws a StorageCorruption. */
  read(after: ChangePoint, bytesMax: number): ChangesOutcome {
    const outcome = this.#read(after, bytesMax, undefined);
    if (outcome.type !== 'changes' || outcome.entries.length === 0) return outcome;
    const { partition, transactions } = this.#options;
    const { index } = outcome.through;
    const finishedThrough = this.#shares.finishedThrough(index);
    const locks = [...transactions().locks()].filter(
      ([, { id, revision }]) => id.home !== partition && this.indexOf(revision) <= index,
    );
    const page = finishedThrough < index ? { ...outcome, finishedThrough } : outcome;
    if (locks.length === 0) return page;
    const oldest = locks.reduce((lowest, [, { revision }]) => Math.min(lowest, revision), Infinity);
    const locked = new KeyRanges(lockedRanges({ locks: () => locks }));
    return { ...page, locked, lockedSince: Math.max(0, this.indexOf(oldest)) };
  }

  /**
   * Like `read`, but returns only the keys. It includes those whose TTL may have changed, and sets apart the removal of
   * expired ones, which reads already treated as absent. Undefined if too old.
   */
  readKeys(after: ChangePoint, bytesMax: number): KeySlice | undefined {
    const entries: (readonly Uint8Array[] | undefined)[] = [];
    const expired: (readonly Uint8Array[])[] = [];
    let bytes = 0;
    const outcome = this.#read(after, bytesMax, ({ kind, body }, changes, keptBytes) => {
      const touched = kind === EntryKind.command ? touchedKeys(body, (revision) => this.#bodyOf(revision)) : [];
      const written = changes.filter(({ type }) => type !== 'expire');
      entries.push(touched && [...written.map(({ key }) => key), ...touched]);
      expired.push(changes.filter(({ type }) => type === 'expire').map(({ key }) => key));
      bytes += body.length + keptBytes;
    });
    return outcome.type === 'changes' ? { entries, expired, bytes } : undefined;
  }

  /**
   * Distinguishes an applied entry from one that another history has at its index, which would differ in its term or in
   * the log time at its start. Undefined if it is compacted or of another generation.
   */
  fingerprintAt(point: ChangePoint): number | undefined {
    const { firstIndex, now, entries } = this.#options;
    const index = point.index as LogIndex;
    if (point.generation !== now().generation || index < firstIndex() || index > now().index) return undefined;
    const [entry] = entries(index, index, 1);
    return entry && crc32(entry.body.subarray(0, fingerprintedBytes), entry.term % 2 ** 32);
  }

  /**
   * An entry of any generation. Undefined if it is compacted or not applied. A command that changes no key with `prefix`
   * may be skipped, because decoding a batch costs far more than searching its bytes. Throws a StorageCorruption.
   */
  entryAt(index: number, prefix?: Uint8Array): LoggedEntry | undefined {
    const { partition, firstIndex, now, range, entries, storage } = this.#options;
    const [entry] =
      index >= firstIndex() && index <= now().index ? entries(index as LogIndex, index as LogIndex, 1) : [];
    if (entry?.kind !== EntryKind.command) return entry && { changes: [], bytes: 0 };
    const body = asBuffer(entry.body);
    const stamp = { logTime: stampedTime(body), generation: stampedGeneration(body) };
    const isSkipped = isOperationOrBatch(body) && prefix !== undefined && !body.includes(asBuffer(prefix));
    if (isSkipped) return { stamp, changes: [], bytes: body.length };
    const kept = storage.keptChanges(partition, index as LogIndex);
    const decoded = decodeCommand(body);
    const changes = changesOf(entry, kept, range().revisionBase, decoded);
    return { stamp, decoded, changes, bytes: body.length + (kept?.length ?? 0) };
  }

  /** The index of the entry with this revision. It lies outside the log for a revision of another generation. */
  indexOf(revision: number): number {
    const { now, range } = this.#options;
    return revision - revisionOf(now().generation, range().revisionBase);
  }

  /** The applied command with this revision. Undefined if it is compacted or of another generation. */
  #bodyOf(revision: number): Uint8Array | undefined {
    const { firstIndex, now, entries } = this.#options;
    const { index: applied } = now();
    const index = this.indexOf(revision) as LogIndex;
    const [entry] = index >= firstIndex() && index <= applied ? entries(index, index, 1) : [];
    return entry?.kind === EntryKind.command ? entry.body : undefined;
  }

  #read(after: ChangePoint, bytesMax: number, visit: EntryVisitor | undefined): ChangesOutcome {
    const { partition, firstIndex, now, entries, storage } = this.#options;
    const { generation, index: applied } = now();
    if (after.generation !== generation) {
      const detail = `partition ${partition} was force-recovered or restored and is now at incarnation ${generation}`;
      return { type: 'too_old', detail };
    }
    const from = (after.index + 1) as LogIndex;
    if (from < firstIndex()) {
      return { type: 'too_old', detail: `the log of partition ${partition} begins at ${firstIndex()}` };
    }
    // The reader is caught up, or got its position from a replica that is ahead of this one.
    if (from > applied) return { type: 'changes', entries: [], through: after };
    const range = this.#options.range();
    const found = entries(from, applied as LogIndex, bytesMax);
    const changed: EntryChanges[] = [];
    let [through, bytes] = [after.index, 0];
    for (const entry of found) {
      // The values of a transaction that spans partitions are in the change record, so a small entry can be large.
      const kept = entry.kind === EntryKind.command ? storage.keptChanges(partition, entry.index) : undefined;
      bytes += kept?.length ?? 0;
      if (bytes > bytesMax && through > after.index) break;
      const decoded = entry.kind === EntryKind.command ? decodeCommand(asBuffer(entry.body)) : undefined;
      const changes = decoded === undefined ? [] : changesOf(entry, kept, range.revisionBase, decoded);
      if (decoded !== undefined && changes.length > 0) {
        const transaction = this.#transactionOf(decoded.command, entry, changes);
        changed.push(transaction ? { index: entry.index, changes, transaction } : { index: entry.index, changes });
      }
      through = entry.index;
      visit?.(entry, changes, kept?.length ?? 0);
    }
    return { type: 'changes', entries: changed, through: { generation, index: through }, ...lineageOf(range) };
  }

  #transactionOf(command: Command, entry: Entry, changes: readonly Change[]): EntryTransaction | undefined {
    if (command.type === 'transaction') return changes.length > 1 ? { type: 'local' } : undefined;
    // A prepare only removes expired keys, whatever becomes of its transaction.
    if (command.type !== 'two_phase' || command.step === 'prepare' || command.step === 'forget') return undefined;
    const id = formatTransactionId(command.id);
    if (command.step === 'commit') {
      const begunBy = this.#entryAfterId(command.id, entry);
      return { type: 'home', id, begunBy, participants: command.participants.length };
    }
    // The changes have the revision of the prepare, which may be of an earlier generation.
    const begunBy = Math.min(entry.index, Math.max(0, this.indexOf((changes[0] as Change).revision)));
    if (command.step !== 'decide') return { type: 'participant', id, begunBy };
    return { type: 'home', id, begunBy, participants: command.decision.participants.length };
  }

  /**
   * A commit in two rounds has no prepare here, but its id names the leader's last applied entry at its start.
   *
   * Safety: that counts only if the same leader has appended the commit. A deposed leader may have issued the id after
   * its successor acknowledged later entries.
   */
  #entryAfterId({ revision }: TransactionId, commit: Entry): number {
    const issuedAt = this.indexOf(revision) as LogIndex;
    const isSameLeader = issuedAt > 0 && issuedAt < commit.index && this.#options.termOf(issuedAt) === commit.term;
    return isSameLeader ? issuedAt + 1 : commit.index;
  }
}
