/** Builds a replica's components from its recovered state and connects them. Only `Replica` sees all of them. */
import type { LeaseId } from '../../core/kv/leases.ts';
import { neverLoaded, neverSplit, type RangeRecord } from '../../core/kv/range-record.ts';
import { Raft } from '../../core/raft/raft.ts';
import type { LogIndex, ReplicaId } from '../../core/raft/types.ts';
import { Applier } from './applier.ts';
import { CatchUp } from './catch-up/catch-up.ts';
import { ChangeLog, type ChangePoint } from './change-log.ts';
import { CommitNotices } from './commit-notices.ts';
import { LeaseTimers } from './expiry/lease-timers.ts';
import { LogClock, timeOf } from './expiry/log-clock.ts';
import { Sweeper } from './expiry/sweeper.ts';
import { TransactionTimers } from './expiry/transaction-timers.ts';
import { configurationOf } from './initial-configuration.ts';
import { ReplicaLeadership } from './leadership.ts';
import { LogCompactor } from './log-compactor.ts';
import { LogSizes } from './log-sizes.ts';
import { MemberHosts } from './member-hosts.ts';
import { MessageStamps } from './message-stamps.ts';
import type { ReplicaOptions, StaleRead } from './options.ts';
import { Outcomes, type ReplicaOutcome } from './outcomes.ts';
import { PrefetchGate } from './prefetch-gate.ts';
import { readApplied, type AppliedRead } from './read/applied-read.ts';
import { CommitLag } from './read/commit-lag.ts';
import { Freshness } from './read/freshness.ts';
import { LargeValues } from './read/large-values.ts';
import { LinearizableReads } from './read/linearizable-reads.ts';
import { ReadResponder } from './read/read-responder.ts';
import { readStale } from './read/stale-read.ts';
import { Subscriptions } from './subscriptions.ts';
import { Ticks } from './ticks.ts';
import { KeyLockQueue } from './write/lock-queue.ts';
import { IdempotentRequests } from './write/idempotent-requests.ts';
import { OwnerQuotas } from './write/owner-quotas.ts';
import { WritePipeline } from './write/pipeline.ts';
import { Proposals } from './write/proposals.ts';
import { RangeGuards } from './write/range-guards.ts';
import { SplitAccess } from './write/split-access.ts';
import { TransactionIds } from './write/transaction-ids.ts';
import { keepLockedKeys, positionOf } from './read/state-position.ts';
import type { StatePosition } from '../../core/kv/types.ts';
import { tryFinishing, WriteHold, type HeldState } from './write/write-hold.ts';

export interface Components {
  readonly raft: Raft;
  readonly hosts: MemberHosts;
  readonly leadership: ReplicaLeadership;
  readonly outcomes: Outcomes;
  readonly logClock: LogClock;
  readonly compactor: LogCompactor;
  readonly catchUp: CatchUp;
  readonly proposals: Proposals;
  readonly quotas: OwnerQuotas;
  readonly sweeper: Sweeper;
  readonly leases: LeaseTimers;
  readonly locks: KeyLockQueue;
  readonly transactions: TransactionTimers;
  readonly transactionIds: TransactionIds;
  readonly applier: Applier;
  readonly reads: LinearizableReads;
  readonly prefetchGate: PrefetchGate;
  readonly pipeline: WritePipeline;
  readonly freshness: Freshness;
  readonly commitLag: CommitLag;
  readonly largeValues: LargeValues;
  readonly readStale: (key: Uint8Array) => StaleRead;
  readonly readApplied: (key: Uint8Array, lease: LeaseId) => AppliedRead | undefined;
  readonly changes: ChangeLog;
  readonly subscriptions: Subscriptions;
  readonly notices: CommitNotices;
  readonly writeHold: WriteHold;
  /** Throws a StorageCorruption. */
  readonly position: () => StatePosition;
  readonly split: SplitAccess;
  readonly range: () => RangeRecord;
  readonly ticks: Ticks;
  readonly stamps: MessageStamps;
}

/** `wake` requests a turn for the replica. */
export function createComponents(options: ReplicaOptions, wake: () => void, isStopped: () => boolean): Components {
  const { partition, epoch, self, members, storage, clock, random, limits } = options;
  const { campaignsFirst, lowDisks, observer, pinnedIndex, onFailure, stamps: termStamps } = options;
  const { replicaId, nodeId } = self;
  const { machineState: recovered, hardState, configuration: stored, logBytes } = storage.group(partition);
  const reader = storage.state(partition);
  const log = storage.log(partition);
  const initial = options.isChild === true ? neverLoaded : neverSplit;
  const range = (): RangeRecord => reader.rangeRecord() ?? initial;

  // Consensus and the log.
  const logClock = new LogClock(clock, timeOf(recovered), options.isChild);
  logClock.storedIn(log, recovered.appliedIndex);
  const configuration = configurationOf(stored, members);
  const appliedIndex = recovered.appliedIndex as LogIndex;
  const isConnected = (member: ReplicaId): boolean => {
    const host = hosts.hostOf(member);
    return host === undefined || options.transport.connected(host);
  };
  const raft: Raft = new Raft({ replicaId, configuration, hardState, log, appliedIndex, limits, random, isConnected });
  const hosts = new MemberHosts(members, () => raft.committedConfiguration.configuration.replicaIdMax);
  hosts.learn(raft.configuration.configuration);
  const leadership = new ReplicaLeadership({ partition, nodeId, raft, hosts, wake });
  const { firstIndex, lastIndex } = raft.status();
  const sizes = new LogSizes({ firstIndex, lastIndex, bytes: logBytes });
  const catchUp = new CatchUp({ partition, raft, log: sizes, hosts, lowDisks, clock, limits, ports: options.catchUps });
  const compactor = new LogCompactor({ partition, log: sizes, catchUp, raft, storage, pinnedIndex, limits, range });

  const outcomes = new Outcomes({
    partition,
    nodeId,
    term: () => leadership.term,
    leader: () => (isStopped() ? undefined : leadership.leader()),
    range,
    diskWaitMs: options.diskWaitMs,
  });

  // Writes.
  const idempotency = new IdempotentRequests({
    state: reader,
    kept: (): number => applier.state.remembered,
    limits,
    outcomes,
  });
  const quotas: OwnerQuotas = new OwnerQuotas({
    partition,
    storage,
    limits,
    onFailure,
    quotas: options.quotas,
    state: reader,
    machineState: () => applier.state,
    lastIndex: () => raft.status().lastIndex,
    leases: () => leases.usage,
  });
  const proposals = new Proposals({
    outcomes,
    epoch,
    raft,
    leadership,
    hosts,
    clock,
    logClock,
    idempotency,
    quotas,
    storage,
    lowDisks,
    limits,
    wake,
  });
  const now = (): number => logClock.now();
  const locks = new KeyLockQueue({
    outcomes,
    state: reader,
    clock,
    now,
    leads: () => leadership.leads,
    limits,
    farthestMs: () => options.farthestMs?.() ?? 0,
    onWait: options.onLockWait,
  });
  const { onTransactionOverdue } = options;
  const { limitFactor } = limits;
  const transactions = new TransactionTimers({
    partition,
    state: reader,
    limitFactor,
    now,
    onTransactionOverdue,
    onFailure,
  });
  const transactionIds = new TransactionIds({
    partition,
    state: reader,
    machineState: () => applier.state,
    leadership,
    generation: () => raft.generation,
    range,
    now,
    isCold: (read) => storage.prefetcher.isCold(partition, read),
  });
  const propose = (body: Buffer, answer: (outcome: ReplicaOutcome) => void): void =>
    proposals.admitOwn(body, clock.monotonicMs() + limits.sweepTimeoutMs, answer);
  const leases = new LeaseTimers({
    partition,
    state: reader,
    storage,
    limitFactor,
    now,
    propose,
    onLeasesDue: options.onLeasesDue,
    onFailure,
  });
  const sweeper = new Sweeper({
    partition,
    state: reader,
    storage,
    clock,
    limits,
    propose,
    hasLeases: () => leases.hasRecords,
    onFailure,
  });
  const split: SplitAccess = new SplitAccess({
    state: reader,
    totals: () => applier.state,
    isHeaderCold: (key) => prefetchGate.isHeaderCold(key),
    onFailure,
    proposals,
    leases,
    wake,
  });
  const applier = new Applier({
    partition,
    epoch,
    initial,
    recovered,
    reader,
    storage,
    raft,
    logClock,
    proposals,
    sweeper,
    leases,
    quotas,
    locks,
    split,
    onSplitStep: options.onSplitStep,
    onEvents: (entry, events): void => {
      changes.applied(entry.index, events);
      subscriptions.applied(entry, events);
      if (leadership.leads) notices.applied(entry.index, events);
    },
    observer,
    limits,
  });

  // Reads and watches.
  const point = (): ChangePoint => ({ generation: raft.generation, index: applier.state.appliedIndex });
  const changes = new ChangeLog({
    partition,
    entries: (from, to, bytesMax) => raft.entries(from, to, bytesMax),
    firstIndex: () => raft.firstIndex,
    termOf: (index) => raft.committedTerm(index),
    now: point,
    range,
    storage,
    transactions: () => reader.transactions(),
  });
  const subscriptions = new Subscriptions({ appliedIndex: () => applier.state.appliedIndex, limits });
  const notices = new CommitNotices({ raft, hosts, watchedBy: options.watchedBy, wake });
  const largeValues = new LargeValues(reader, options.takeSchedulerTurn);
  const position = (): StatePosition => positionOf(reader, point(), applier.state.logTime);
  const openRangeView: HeldState['openRangeView'] = (bounds, amendments) => {
    const owned = range();
    // Safety: under a later time than the applied one, a touch in flight could revive a key that the view omits.
    const options = { bounds, amendments, expiredBy: applier.state.logTime, hashMax: owned.moved && owned.to };
    return { view: storage.openRangeView(partition, options), origin: outcomes.origin(), logTimeNow: logClock.now() };
  };
  const responder = new ReadResponder({
    position,
    openRangeView,
    hasExpiringKeys: () => applier.state.expiring > 0,
    outcomes,
    largeValues,
    partition,
    state: reader,
    storage,
    slots: options.rangeSlots,
    clock,
    now: () => logClock.now(),
    appliedTime: () => applier.state.logTime,
    limits,
    term: () => leadership.term,
    leads: (): boolean => reads.isServing,
    point,
    range,
    changes,
    locks,
    propose: (body, deadlineAt, answer) => proposals.admitOwn(body, deadlineAt, answer),
    onFailure,
  });
  const reads = new LinearizableReads({
    outcomes,
    self: nodeId,
    raft,
    limits,
    stamps: termStamps,
    roundTripMs: (peer) => options.transport.roundTripMs(peer),
    leads: () => leadership.leads,
    term: () => leadership.term,
    appliedIndex: () => applier.state.appliedIndex,
    wake,
    onDue: (read) => responder.answer(read),
  });
  const { prefetcher } = storage;
  const prefetchGate = new PrefetchGate({
    outcomes,
    partition,
    prefetcher,
    clock,
    leads: () => reads.isServing,
    reads,
    onFailure,
  });
  const pipeline = new WritePipeline({
    outcomes,
    isMetadata: options.isMetadata === true,
    leads: () => reads.isServing,
    term: () => leadership.term,
    guards: new RangeGuards({
      outcomes,
      raft,
      checks: responder.checks,
      clock,
      leads: () => reads.isServing,
      onFailure,
    }),
    split,
    catchUp,
    writes: options.writes,
    holdWrite: options.holdWrite,
    prefetchGate,
    locks,
    proposals,
  });
  const freshness = new Freshness({ self: replicaId, state: () => applier.state, logClock, clock });
  const commitLag = new CommitLag({ appliedIndex: () => applier.state.appliedIndex, clock });
  const staleSources = { raft, reader, applier, leadership, freshness, logClock, clock };
  const writeHold = new WriteHold({
    proposals,
    leads: () => leadership.leads,
    hasAppliedAll: () => applier.state.appliedIndex === raft.status().lastIndex,
    capture: () => {
      const machineState = applier.state;
      const commits = reader
        .transactions()
        .records()
        .filter((record) => record.type === 'commit');
      return {
        point: point(),
        range: range(),
        machineState,
        logTime: logClock.now(),
        commits,
        openView: () => storage.openView(partition),
        openRangeView,
        position,
        keepLockedKeys: () => (machineState.expiring > 0 ? keepLockedKeys(reader, machineState.logTime) : []),
        finish: (steps) => tryFinishing({ reader, state: machineState, epoch, point: point() }, steps),
      };
    },
    wake,
  });

  return {
    raft,
    hosts,
    leadership,
    outcomes,
    logClock,
    compactor,
    catchUp,
    proposals,
    quotas,
    sweeper,
    leases,
    locks,
    transactions,
    transactionIds,
    applier,
    reads,
    prefetchGate,
    pipeline,
    freshness,
    commitLag,
    largeValues,
    readStale: (key) => readStale(staleSources, key),
    readApplied: (key, lease) =>
      readApplied(reader, { ...point(), logTime: logClock.now(), range: range() }, key, lease),
    changes,
    subscriptions,
    notices,
    writeHold,
    position,
    split,
    range,
    ticks: new Ticks({
      raft,
      leadership,
      compactor,
      catchUp,
      applier,
      sweeper,
      leases,
      proposals,
      reads,
      logClock,
      clock,
      campaignsFirst,
    }),
    stamps: new MessageStamps({ raft, leadership, hosts, logClock, freshness, commitLag, reads, termStamps }),
  };
}
