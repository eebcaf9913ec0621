/**
 * Owns a replica's applied state. It advances in two ways: by applying committed entries in order, and by installing a
 * snapshot. Changes are staged in storage, where reads see them at once, and become durable in a later batch.
 */
import { assert } from '../../base/assert.ts';
import { type Applied, applyCommand, applyNoop } from '../../core/kv/machine.ts';
import type { RangeRecord } from '../../core/kv/range-record.ts';
import type { MachineState, StateReader, StateWrite } from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { InstallOutcome, StagedSnapshot } from '../../core/ports/snapshot.ts';
import type { Storage, StoredConfiguration } from '../../core/ports/storage.ts';
import type { Raft } from '../../core/raft/raft.ts';
import { type Entry, EntryKind, type LogIndex } from '../../core/raft/types.ts';
import type { LeaseTimers } from './expiry/lease-timers.ts';
import { type LogClock, timeOf } from './expiry/log-clock.ts';
import type { Sweeper } from './expiry/sweeper.ts';
import type { ReplicaLimits } from './limits.ts';
import type { ReplicaOptions, StateObserver } from './options.ts';
import type { WatchedEvents } from './subscriptions.ts';
import type { KeyLockQueue } from './write/lock-queue.ts';
import type { OwnerQuotas } from './write/owner-quotas.ts';
import type { Proposals } from './write/proposals.ts';
import type { SplitAccess } from './write/split-access.ts';

export interface ApplierOptions {
  readonly partition: PartitionId;
  /** The range epoch: see `PartitionDescriptor.epoch`. */
  readonly epoch: number;
  /** In force until the state has a range record. */
  readonly initial: RangeRecord;
  readonly recovered: MachineState;
  readonly reader: StateReader;
  readonly storage: Pick<Storage, 'stageState' | 'stagedBytes'>;
  readonly raft: Pick<Raft, 'applied' | 'holdCommitted' | 'installSnapshot'>;
  readonly logClock: Pick<LogClock, 'applied'>;
  readonly proposals: Pick<Proposals, 'settle' | 'snapshotInstalled'>;
  readonly sweeper: Pick<Sweeper, 'applied' | 'installed'>;
  readonly leases: Pick<LeaseTimers, 'applied'>;
  readonly quotas: Pick<OwnerQuotas, 'applied'>;
  readonly locks: Pick<KeyLockQueue, 'applied'>;
  readonly split: Pick<SplitAccess, 'applied'>;
  readonly onSplitStep: ReplicaOptions['onSplitStep'];
  readonly onEvents: (entry: Entry, events: WatchedEvents) => void;
  readonly observer: StateObserver | undefined;
  readonly limits: Pick<ReplicaLimits, 'pendingBytesMax'>;
}

export interface PendingInstall extends StagedSnapshot {
  readonly done: (outcome: InstallOutcome) => void;
}

export class Applier {
  readonly #options: ApplierOptions;
  #state: MachineState;
  #isPaused = false;
  /** Committed entries that the core has handed out and that wait for space in storage. */
  #deferred: Entry[] = [];
  #onInstalled: () => void = () => undefined;

  constructor(options: ApplierOptions) {
    this.#options = options;
    this.#state = options.recovered;
  }

  get state(): MachineState {
    return this.#state;
  }

  /** Whether the state holds keys with a TTL or idempotency records. */
  get hasExpiring(): boolean {
    return this.#state.expiring + this.#state.remembered > 0;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Completes the latest `install`. Call it when the log write that carries that snapshot is durable. */
  get onInstalled(): () => void {
    return this.#onInstalled;
  }

  /**
   * Pauses applying while too much staged state waits for the disk, and resumes it afterwards. A leader bounds that
   * memory by rejecting writes. A follower with a slower disk cannot, so it leaves committed entries in its log.
   */
  checkBackpressure(): void {
    const { storage, limits, raft } = this.#options;
    const isFull = storage.stagedBytes() > limits.pendingBytesMax;
    if (!isFull && this.#deferred.length > 0) {
      this.#applyUntilFull(this.#deferred.splice(0));
      return this.checkBackpressure();
    }
    if (isFull === this.#isPaused) return;
    this.#isPaused = isFull;
    raft.holdCommitted(isFull);
  }

  apply(committed: readonly Entry[]): void {
    if (this.#deferred.length > 0) this.#deferred = this.#deferred.concat(committed);
    else if (committed.length > 0) this.#applyUntilFull(committed);
  }

  /**
   * The core limits entries by their own size, but a touch or a recorded read stages a whole value for a few bytes of
   * log. If such an entry leaves storage full, the entries after it wait, on a leader too.
   */
  #applyUntilFull(entries: readonly Entry[]): void {
    const { storage, limits, raft } = this.#options;
    let stagedBytes = storage.stagedBytes();
    for (let at = 0; at < entries.length; at += 1) {
      const entry = entries[at] as Entry;
      assert(entry.index === this.#state.appliedIndex + 1, 'entries are applied one after the other, each once');
      if (entry.kind === EntryKind.command) this.#applyCommand(entry);
      else this.#applyRaftEntry(entry);
      const stagedBefore = stagedBytes;
      stagedBytes = storage.stagedBytes();
      if (stagedBytes > limits.pendingBytesMax && stagedBytes - stagedBefore > usualStagedBytesMax(entry)) {
        this.#deferred = entries.slice(at + 1);
        break;
      }
    }
    raft.applied(this.#state.appliedIndex as LogIndex);
  }

  /**
   * Offers a staged snapshot to the core. If the core accepts it, everything derived from the state jumps to the
   * snapshot before another entry is applied. The caller must take the core's `Ready` in the same turn, because its log
   * write is what switches storage to the staged state.
   */
  install({ request, machineState, done }: PendingInstall): void {
    const { raft, logClock, sweeper, proposals, observer } = this.#options;
    if (raft.installSnapshot(request) === 'not_needed') return done('not_needed');
    this.#state = machineState;
    // The core accepts only a snapshot beyond its commit index, which covers these.
    this.#deferred = [];
    logClock.applied(timeOf(machineState));
    sweeper.installed();
    this.#onInstalled = () => {
      done('installed');
      observer?.replaced();
    };
    proposals.snapshotInstalled(request.index);
  }

  #applyCommand(entry: Entry): void {
    const { epoch, initial, reader, logClock, proposals, locks, split, onSplitStep, onEvents } = this.#options;
    const applied = applyCommand({ epoch, initial }, reader, this.#state, entry);
    logClock.applied(timeOf(applied.state));
    this.#stage(applied.writes, applied.state, undefined, applied.kept);
    onEvents(entry, applied.result.type === 'split' ? undefined : applied.events);
    split.applied(applied.writes);
    if (applied.result.type === 'split') onSplitStep?.();
    proposals.settle(entry, applied);
    locks.applied(applied.writes);
  }

  /** A no-op or a configuration. The state keeps the configuration, which must outlive the compacted entry. */
  #applyRaftEntry(entry: Entry): void {
    const { index, body, kind } = entry;
    const configuration = kind === EntryKind.configuration ? { index, body } : undefined;
    this.#stage([], applyNoop(this.#state, entry), configuration, undefined);
    this.#options.onEvents(entry, undefined);
    this.#options.proposals.settle(entry, undefined);
  }

  /** An entry's writes and its applied index go to storage together, so a crash keeps both or neither. */
  #stage(
    writes: readonly StateWrite[],
    state: MachineState,
    configuration: StoredConfiguration | undefined,
    kept: Applied['kept'],
  ): void {
    const { partition, storage, sweeper, leases, quotas, observer } = this.#options;
    this.#state = state;
    storage.stageState(partition, writes, state, configuration, kept);
    if (this.hasExpiring) sweeper.applied(writes);
    leases.applied(writes);
    quotas.applied(writes);
    observer?.applied(writes);
  }
}

/** A generous bound on what an entry stages if it copies no stored value. */
function usualStagedBytesMax({ body }: Entry): number {
  return 1024 + 16 * body.length;
}
