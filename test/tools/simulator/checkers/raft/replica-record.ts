/** The checker's model of one replica: its log in memory, its durable log, and the pending writes between them. */
import {
  noReplica,
  type HardState,
  type LogIndex,
  type LogReader,
  type ReplicaId,
  type SnapshotPoint,
  type Term,
} from '../../../../../src/core/raft/types.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { LogWrite } from '../../../../../src/core/ports/storage.ts';
import { beforeFirst, type KnownEntry } from './entries.ts';

export interface ObservedWrite extends LogWrite {
  /** Replaces the whole log by a snapshot that ends here, before the rest of the write. */
  readonly install?: SnapshotPoint | undefined;
  /** Compacts the log up to and including this index. */
  readonly compactThrough?: LogIndex | undefined;
}

/** The interned entries of a write. */
export interface KnownWrite {
  readonly entries: readonly KnownEntry[];
  /** The last entry of the snapshot that it installs. */
  readonly installed: KnownEntry | undefined;
}

interface PendingWrite extends KnownWrite {
  readonly write: ObservedWrite;
  /** The first index of the log that it removes. */
  readonly cutFrom: number | undefined;
  readonly appliedMaxBefore: number;
}

export class ReplicaRecord {
  readonly replicaId: ReplicaId;
  /** Undefined until the replica starts. A configuration may name it earlier. */
  nodeId: NodeId | undefined;
  name: string;
  up = false;
  starts = 0;

  /** The log with all submitted writes, by index. Compacted entries, those before `first`, are kept here. */
  readonly log: KnownEntry[] = [beforeFirst];
  first = 1;
  hardState: HardState = { currentTerm: 0 as Term, votedFor: noReplica };
  appliedIndex = 0;
  /** The term that it leads. 0 if it leads none, or has written a higher term since. */
  leading = 0;
  /** The last term that it led since it started. */
  led = 0;
  /** It has applied a configuration that removes it. */
  removed = false;
  /** Its destruction has begun since it last started. */
  leaving = false;
  /** It is quarantined as corrupt, and must send no more messages, even after a restart. */
  quarantined = false;
  /** Its node restarted without it, because none of its data had reached the disk. */
  unstored = false;
  /** All its data was destroyed. */
  gone = false;
  /** Whether the controller must know by now that its disk was wiped. */
  isLossKnown: () => boolean = () => false;
  /** A complete, durable snapshot in the staging area. */
  staged: SnapshotPoint | undefined;

  /** Entries that it has referred to in messages but not submitted yet. Its next write must contain them. */
  readonly claims: { readonly index: number; readonly term: number }[] = [];
  /** Its last successful AppendEntries response: in that term, its log matches the leader's up to that index. */
  acknowledged = { term: 0, index: 0 };
  /** The highest index that it has applied, across restarts. */
  appliedMax = 0;
  /** The applied index that it recovered at its last start. */
  recoveredApplied = 0;
  /** The applied index that storage has reported as durable. */
  stateDurable = 0;
  /** Its stored entries up to here were read back and compared. */
  comparedTo = 0;

  /** The durable log by index, which must survive every crash. */
  readonly disk: KnownEntry[] = [beforeFirst];
  diskFirst = 1;
  diskHardState: HardState = this.hardState;
  /** Writes that are submitted but not reported durable, oldest first. `log` is `disk` with these applied. */
  readonly #pending: PendingWrite[] = [];
  /** The indexes at which the pending writes truncate the log, in order. */
  readonly #cuts: number[] = [];

  constructor(replicaId: ReplicaId) {
    this.replicaId = replicaId;
    this.name = `replica ${replicaId}`;
  }

  get lastEntry(): KnownEntry {
    return lastOf(this.log);
  }

  get pendingWrites(): number {
    return this.#pending.length;
  }

  submit(write: ObservedWrite, { entries, installed }: KnownWrite): void {
    const cutFrom = installed === undefined ? write.truncateFrom : sharedEnd(this.log, installed) + 1;
    const pending = { write, entries, installed, cutFrom, appliedMaxBefore: this.appliedMax };
    this.#pending.push(pending);
    if (cutFrom !== undefined) {
      this.#cuts.push(cutFrom);
      this.comparedTo = Math.min(this.comparedTo, cutFrom - 1);
    }
    change(this.log, pending);
    this.first = firstAfter(this.first, write);
    this.hardState = write.hardState ?? this.hardState;
    if (installed === undefined) return;
    this.appliedIndex = installed.index;
    this.appliedMax = Math.max(this.appliedMax, installed.index);
  }

  /** Marks the oldest pending write as durable. Returns false if `write` is not that write. */
  markDurable(write: ObservedWrite): boolean {
    if (this.#pending[0]?.write !== write) return false;
    this.#completeOldest();
    return true;
  }

  /** Whether any of its writes was reported durable. */
  get isStored(): boolean {
    return this.diskHardState.currentTerm > 0 || this.diskFirst > 1 || this.disk.length > 1;
  }

  /** Whether `entry` and all earlier entries would survive any crash from now on. */
  holds(entry: KnownEntry): boolean {
    return entry.index <= this.#settledIndex() && this.disk[entry.index] === entry;
  }

  /** The highest index up to which `log` is certainly on this replica's disk. */
  matchOf(log: readonly KnownEntry[]): number {
    const end = Math.min(this.#settledIndex(), log.length - 1);
    if (this.disk[end] === log[end]) return end;
    return highestWhere(end, (index) => this.disk[index] === log[index]);
  }

  /** Adopts a recovered state. Returns false unless it is the durable state plus a prefix of the pending writes. */
  recover(hardState: HardState, stored: LogReader): boolean {
    const survivors = this.#survivors(hardState, stored);
    if (survivors === undefined) return false;
    let touched = this.log.length;
    for (const { cutFrom, entries } of this.#pending) {
      touched = Math.min(touched, cutFrom ?? touched, entries[0]?.index ?? touched);
    }
    for (let count = 0; count < survivors; count += 1) this.#completeOldest();
    // If an installation was lost, so are the entries applied after it.
    const lost = this.#pending.find(({ installed }) => installed !== undefined);
    if (lost !== undefined) this.appliedMax = lost.appliedMaxBefore;
    this.#pending.length = 0;
    this.#cuts.length = 0;
    this.log.length = touched;
    for (let index = touched; index < this.disk.length; index += 1) this.log.push(this.disk[index] as KnownEntry);
    this.first = this.diskFirst;
    this.hardState = this.diskHardState;
    this.comparedTo = Math.min(this.comparedTo, this.log.length - 1);
    return true;
  }

  /** Infers from the stored state how many of the pending writes reached the disk. */
  #survivors(hardState: HardState, stored: LogReader): number | undefined {
    const index = stored.lastIndex();
    const term = stored.term(index);
    const storedFirst = stored.firstIndex();
    let state = this.diskHardState;
    let last = lastOf(this.disk);
    let first = this.diskFirst;
    for (let count = 0; ; count += 1) {
      const isSameLog = last.index === index && last.term === term && first === storedFirst;
      if (isSameLog && isSameHardState(state, hardState)) return count;
      const next = this.#pending[count];
      if (next === undefined) return undefined;
      state = next.write.hardState ?? state;
      last = lastAfter(last, next);
      first = firstAfter(first, next.write);
    }
  }

  #completeOldest(): void {
    const pending = this.#pending.shift();
    if (pending === undefined) return;
    change(this.disk, pending);
    this.diskFirst = firstAfter(this.diskFirst, pending.write);
    this.diskHardState = pending.write.hardState ?? this.diskHardState;
    if (pending.cutFrom !== undefined) this.#cuts.shift();
  }

  /** The highest durable index that no pending write truncates. */
  #settledIndex(): LogIndex {
    let settled = this.disk.length - 1;
    for (const from of this.#cuts) settled = Math.min(settled, from - 1);
    return settled as LogIndex;
  }
}

/** The highest index in [0, end] for which `holds` is true. It must be true at 0, and stay false once it is false. */
export function highestWhere(end: number, holds: (index: number) => boolean): number {
  let low = 0;
  let high = end;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (holds(middle)) low = middle;
    else high = middle - 1;
  }
  return low;
}

function isSameHardState(a: HardState, b: HardState): boolean {
  return a.currentTerm === b.currentTerm && a.votedFor === b.votedFor;
}

/** The last index that `log` shares with the log that ends with `entry`. */
export function sharedEnd(log: readonly KnownEntry[], entry: KnownEntry): LogIndex {
  let shared = entry;
  while (log[shared.index] !== shared) shared = shared.previous as KnownEntry;
  return shared.index;
}

function change(log: KnownEntry[], { write, entries, installed }: PendingWrite): void {
  if (installed !== undefined) replaceBy(log, installed);
  if (write.truncateFrom !== undefined && write.truncateFrom < log.length) log.length = write.truncateFrom;
  for (const entry of entries) log.push(entry);
}

function replaceBy(log: KnownEntry[], installed: KnownEntry): void {
  const shared = sharedEnd(log, installed);
  log.length = installed.index + 1;
  let entry = installed;
  for (let index = installed.index as number; index > shared; index -= 1) {
    log[index] = entry;
    entry = entry.previous as KnownEntry;
  }
}

function firstAfter(first: number, { install, compactThrough }: ObservedWrite): number {
  return Math.max(install === undefined ? first : install.index + 1, (compactThrough ?? 0) + 1);
}

function lastAfter(last: KnownEntry, { write, entries, installed }: PendingWrite): KnownEntry {
  const appended = entries.at(-1);
  if (appended !== undefined) return appended;
  let kept = installed ?? last;
  while (kept.previous !== undefined && kept.index >= (write.truncateFrom ?? Infinity)) kept = kept.previous;
  return kept;
}

function lastOf(log: readonly KnownEntry[]): KnownEntry {
  return log[log.length - 1] as KnownEntry;
}
