/** The replicas that run on this node, and the entry point for reads, writes, watches and leadership transfers. */
import { unreachable } from '../../base/assert.ts';
import { IntMap } from '../../base/lists.ts';
import type { TransferState } from '../replica/leadership.ts';
import type { Moved, ObservedVersions, Overloaded, ReplicaOutcome, Restoring } from '../replica/outcomes.ts';
import type { IssuedId } from '../replica/write/transaction-ids.ts';
import type { LeaderRequest, StaleValue } from '../routing/requests.ts';
import type { TransactionCommand } from '../../core/kv/commands/transaction.ts';
import type { KeyRanges } from '../../core/kv/key-ranges.ts';
import { ownsKey } from '../../core/kv/range-record.ts';
import type { Dedup, StatePosition } from '../../core/kv/types.ts';
import type { LeaseId } from '../../core/kv/leases.ts';
import { isRestoring } from '../../core/kv/restore-record.ts';
import type { RaftStatus, Term } from '../../core/raft/types.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { ChangePoint, ChangesOutcome } from '../replica/change-log.ts';
import type { LogEnd, ReplicaQueues } from '../replica/options.ts';
import type { WaitingRead } from '../replica/pending.ts';
import type { Replica } from '../replica/replica.ts';
import type { Subscription } from '../replica/subscriptions.ts';
import type { ReplicaStatus } from '../admin/status-types.ts';
import type { LeaderAppliedRead, RoutedReplicas, StampedRead, StampedReplicas } from '../routing/local-replicas.ts';
import type { ReadRequest } from '../routing/shared-read-messages.ts';
import type { LocalLeaderships, LocalTransfer } from '../admin/transfer-types.ts';
import { nodeAccount, type Account } from '../scheduler/account.ts';
import type { WriteQueue } from '../scheduler/write-queue.ts';
import { PartitionCounters } from './partition-counters.ts';

export interface HostedReplicasOptions {
  readonly nodeId: NodeId;
  readonly writes: Pick<WriteQueue, 'refusal'>;
  /** Peers that have announced their shutdown. */
  readonly leaving: ReadonlySet<NodeId>;
  /** Whether a node that has not started its groups yet will host the partition. */
  readonly willHost: (partition: PartitionId) => boolean;
  readonly isHalted: () => boolean;
  /** Receives errors, such as a corrupt record, from reads that run outside the drive loop. */
  readonly onFailure: (error: unknown) => void;
}

export class HostedReplicas implements RoutedReplicas, StampedReplicas, LocalLeaderships {
  readonly counters = new PartitionCounters();
  readonly #options: HostedReplicasOptions;
  readonly #replicas = new IntMap<Replica>();

  constructor(options: HostedReplicasOptions) {
    this.#options = options;
  }

  add(replica: Replica): void {
    this.#replicas.set(replica.partition, replica);
  }

  remove(replica: Replica): void {
    this.#replicas.delete(replica.partition);
  }

  all(): readonly Replica[] {
    return this.#replicas.values();
  }

  hosts(partition: PartitionId): boolean {
    const replica = this.#replicas.get(partition);
    return replica === undefined ? this.#options.willHost(partition) : !replica.removed;
  }

  replica(partition: PartitionId): Replica | undefined {
    return this.#replicas.get(partition);
  }

  leader(partition: PartitionId): LeaderHint | undefined {
    return this.#replicas.get(partition)?.leader();
  }

  staleRead(partition: PartitionId, key: Uint8Array): StaleValue | Restoring | Moved | undefined {
    const replica = this.readable(partition);
    try {
      const found = replica?.staleRead(key);
      if (replica === undefined || found === undefined) return undefined;
      if (!ownsKey(replica.range(), key)) return replica.outcomes.moved();
      if (isRestoring(replica.restoreRecord())) return replica.outcomes.restoring();
      this.counters.of(partition).reads += 1;
      const { term, ...value } = found;
      const origin = replica.outcomes.origin(term);
      return { type: 'stale_value', origin, ...value, ...(replica.isCatchingUp && { catchingUp: true }) };
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  isCatchingUp(partition: PartitionId): boolean {
    return this.readable(partition)?.isCatchingUp === true;
  }

  beforeStaleRead(partition: PartitionId, key: Uint8Array, deadlineAt: number): Promise<unknown> | undefined {
    try {
      return this.readable(partition)?.beforeStaleRead(key, deadlineAt);
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  appliedRead(partition: PartitionId, key: Uint8Array, lease: LeaseId): LeaderAppliedRead | undefined {
    const replica = this.readable(partition);
    try {
      const found = replica?.appliedRead(key, lease);
      return replica && found && { ...found, origin: replica.outcomes.origin(found.term) };
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  observe(partition: PartitionId, keys: readonly Uint8Array[]): ObservedVersions | undefined {
    try {
      return this.readable(partition)?.observe(keys);
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  position(partition: PartitionId): StatePosition | undefined {
    try {
      return this.readable(partition)?.position();
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  logEnd(partition: PartitionId): LogEnd | undefined {
    try {
      return this.readable(partition)?.logEnd();
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  committedTermAfter(partition: PartitionId, end: LogEnd): number | undefined {
    try {
      return this.readable(partition)?.committedTermAfter(end);
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  issueTransactionId(
    partition: PartitionId,
    share: TransactionCommand,
    dedup: Dedup | undefined,
  ): IssuedId | undefined {
    try {
      return this.readable(partition)?.transactionIds.issue(share, dedup);
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  changes(partition: PartitionId, after: ChangePoint, bytesMax: number): ChangesOutcome | undefined {
    try {
      return this.readable(partition)?.changes.read(after, bytesMax);
    } catch (error) {
      this.#options.onFailure(error);
      return undefined;
    }
  }

  subscribe(partition: PartitionId, ranges: KeyRanges, afterIndex: number): Subscription | undefined {
    return this.readable(partition)?.subscriptions.add(ranges, afterIndex);
  }

  execute(
    partition: PartitionId,
    request: LeaderRequest,
    deadlineAt: number,
    account?: Account,
  ): Promise<ReplicaOutcome> {
    return new Promise((resolve) => this.perform(partition, request, deadlineAt, resolve, account));
  }

  perform(
    partition: PartitionId,
    request: LeaderRequest,
    deadlineAt: number,
    respond: (outcome: ReplicaOutcome) => void,
    account = nodeAccount,
  ): void {
    const replica = this.#replicas.get(partition);
    if (replica === undefined) return respond({ type: 'not_leader', partition, hint: undefined });
    this.#count(replica, request);
    if (request.type !== 'write') return replica.readWithStamp(waitingRead(request, deadlineAt, respond, account));
    const answer = (outcome: ReplicaOutcome): void => {
      // On arrival, a batch was counted as one write.
      if (outcome.type === 'done' && outcome.result.type === 'batch')
        this.counters.of(partition).writes += outcome.result.results.length - 1;
      respond(outcome);
    };
    replica.submit(request, { deadlineAt, account, answer });
  }

  read(
    partition: PartitionId,
    request: ReadRequest,
    { deadlineAt, stamp, account }: StampedRead,
    respond: (outcome: ReplicaOutcome) => void,
  ): void {
    const replica = this.readable(partition);
    if (replica === undefined) return respond({ type: 'not_leader', partition, hint: undefined });
    const settle = (outcome: ReplicaOutcome): void => {
      // Watches ask with one of these fields, and then wait for their node's replica to reach the position.
      if (outcome.type === 'point' && stamp !== undefined && ('reportsLocks' in request || 'keys' in request))
        replica.notices.reported(stamp.nodeId, outcome.point.index);
      respond(outcome);
    };
    this.#count(replica, request);
    try {
      replica.readWithStamp(waitingRead(request, deadlineAt, settle, account), stamp);
    } catch (error) {
      this.#options.onFailure(error);
      respond(replica.outcomes.notLeader());
    }
  }

  isConfirmableBy(partition: PartitionId, nodeId: NodeId): boolean {
    return this.#replicas.get(partition)?.isConfirmableBy(nodeId) === true;
  }

  /** The rejection that a write would certainly get here, known before its body is read. Undefined on a follower. */
  refusal(partition: PartitionId, account: Account): Overloaded | undefined {
    const replica = this.#replicas.get(partition);
    if (replica?.leads !== true) return undefined;
    const reason = this.#options.writes.refusal(account);
    return reason === undefined ? undefined : replica.outcomes.overloaded(reason);
  }

  transferLeadership(partition: PartitionId, to: NodeId): LocalTransfer {
    const { nodeId, leaving } = this.#options;
    const replica = this.#replicas.get(partition);
    if (replica?.leader()?.nodeId !== nodeId) return { type: 'not_leader' };
    // The target would not take over, and writes would be blocked until the transfer times out.
    if (leaving.has(to)) return { type: 'not_moved', detail: `${to} is about to stop` };
    const result = replica.leadership.transfer(to);
    switch (result.type) {
      case 'refused':
        return { type: 'refused', detail: result.reason };
      case 'started':
        return { type: 'started', term: replica.status().term };
      case 'done':
      case 'not_leader':
        return { type: result.type };
      default:
        return unreachable(result);
    }
  }

  transferStanding(partition: PartitionId, to: NodeId, term: Term): TransferState {
    return this.#replicas.get(partition)?.leadership.transferStanding(to, term) ?? 'uncertain';
  }

  /** Summed over all replicas. */
  queues(): ReplicaQueues {
    const total = { messages: 0, writes: 0, reads: 0 };
    for (const replica of this.all()) {
      const { messages, writes, reads } = replica.queues();
      total.messages += messages;
      total.writes += writes;
      total.reads += reads;
    }
    return total;
  }

  /** The transaction records of the partitions that are led here, and the age of the oldest. */
  unresolvedTransactions(): { readonly unresolved: number; readonly oldestMs: number } {
    let [unresolved, oldestMs] = [0, 0];
    try {
      for (const { ageMs } of this.all().flatMap((replica) => replica.unresolvedTransactions())) {
        unresolved += 1;
        oldestMs = Math.max(oldestMs, ageMs);
      }
    } catch (error) {
      this.#options.onFailure(error);
    }
    return { unresolved, oldestMs };
  }

  /** `receiving` lists the partitions that are receiving a snapshot. */
  statuses(receiving: ReadonlySet<PartitionId>): ReplicaStatus[] {
    return this.#replicas.values().map((replica) => this.#status(replica, receiving.has(replica.partition)));
  }

  /** The replica, if its state may be read without a quorum. */
  readable(partition: PartitionId): Replica | undefined {
    const replica = this.#replicas.get(partition);
    return replica?.removed === false && !this.#options.isHalted() ? replica : undefined;
  }

  /** Counts on arrival, so that a partition that is overloaded or stuck still shows its load. */
  #count(replica: Replica, { type }: LeaderRequest): void {
    // Watches ask for log positions even when nothing happens.
    if (!replica.leads || type === 'point') return;
    const counters = this.counters.of(replica.partition);
    if (type === 'write') counters.writes += 1;
    else counters.reads += 1;
  }

  #isRestoring(replica: Replica): boolean {
    try {
      return this.readable(replica.partition) !== undefined && isRestoring(replica.restoreRecord());
    } catch (error) {
      this.#options.onFailure(error);
      return false;
    }
  }

  /** The rows that a split has moved count only in the child. */
  #ownedCounts(replica: Replica): Pick<ReplicaStatus, 'keys' | 'bytes'> {
    const { keys, bytes } = replica.machineState();
    try {
      const moved = this.readable(replica.partition)?.range().moved;
      return { keys: keys - (moved?.keys ?? 0), bytes: bytes - (moved?.bytes ?? 0) };
    } catch (error) {
      this.#options.onFailure(error);
      return { keys, bytes };
    }
  }

  #status(replica: Replica, isReceiving: boolean): ReplicaStatus {
    const { partition } = replica;
    const status = replica.status();
    return {
      partition,
      nodeId: this.#options.nodeId,
      role: status.role === 'leader' ? 'leader' : isLearner(status) ? 'learner' : 'follower',
      state: isReceiving ? 'snapshot' : 'ok',
      term: status.term,
      leader: replica.leader()?.nodeId,
      lastIndex: status.lastIndex,
      commitIndex: status.commitIndex,
      appliedIndex: status.appliedIndex,
      ...this.#ownedCounts(replica),
      ...(this.#isRestoring(replica) ? { restoring: true } : {}),
      followers: status.progress.flatMap(({ replicaId, matchIndex, nextIndex, state }) => {
        const nodeId = replica.hostOf(replicaId);
        if (nodeId === undefined || nodeId === this.#options.nodeId) return [];
        // A new learner does lack the whole log.
        const isUnknown = matchIndex === 0 && state === 'probe' && !status.configuration.learners.includes(replicaId);
        return { nodeId, matchIndex, ...(isUnknown && { lagMin: Math.max(1, status.lastIndex - nextIndex + 1) }) };
      }),
    };
  }
}

function waitingRead(
  request: ReadRequest,
  deadlineAt: number,
  answer: (outcome: ReplicaOutcome) => void,
  account: Account | undefined,
): WaitingRead<ReplicaOutcome> {
  const query = request.type === 'read' ? ({ type: 'key', key: request.key } as const) : request;
  return { query, deadlineAt, answer, account, failOnStall: 'failOnStall' in request && request.failOnStall };
}

function isLearner({ configuration, replicaId }: RaftStatus): boolean {
  return configuration.learners.includes(replicaId);
}
