/** The replicas that live on this node: mail for them, requests to them, what they say of themselves. */
import { unreachable } from '../../base/assert.ts';
import { Numbered } from '../../base/lists.ts';
import type { Message, RaftStatus } from '../../raft/types.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../ports/ids.ts';
import type { ReplicaOutcome } from '../../replica/options.ts';
import type { Replica } from '../../replica/replica.ts';
import { metadataPartition } from '../../cluster/map/records.ts';
import type { ReplicaStatus } from '../../cluster/admin/status-types.ts';
import type { LocalOutcome, RoutedReplicas } from '../../cluster/routing/local-replicas.ts';
import type { KvOutcome, LeaderRequest, StaleValue } from '../../cluster/routing/requests.ts';
import type { StalledWrites } from '../admission/stalled-writes.ts';
import type { WriteAdmission } from '../admission/write-admission.ts';

interface Write {
  readonly body: Buffer;
  readonly deadlineAt: number;
  readonly answer: (outcome: ReplicaOutcome) => void;
}

type Overloaded = Extract<KvOutcome, { type: 'overloaded' }>;

export class HostedReplicas implements RoutedReplicas {
  readonly #nodeId: NodeId;
  readonly #admission: WriteAdmission;
  readonly #stalled: Pick<StalledWrites, 'add' | 'isOpen' | 'size'>;
  readonly #replicas = new Numbered<Replica>();

  constructor(nodeId: NodeId, admission: WriteAdmission, stalled: Pick<StalledWrites, 'add' | 'isOpen' | 'size'>) {
    this.#nodeId = nodeId;
    this.#admission = admission;
    this.#stalled = stalled;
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

  /** Mail for a group that is not hosted here is dropped: Raft repairs, or the sender learns the newer map. */
  receive(sender: NodeId, partition: PartitionId, message: Message): void {
    this.#replicas.get(partition)?.receive(sender, message);
  }

  hosts(partition: PartitionId): boolean {
    return this.#replicas.get(partition)?.removed === false;
  }

  replica(partition: PartitionId): Replica | undefined {
    return this.#replicas.get(partition);
  }

  leader(partition: PartitionId): LeaderHint | undefined {
    return this.#replicas.get(partition)?.leader();
  }

  staleRead(partition: PartitionId, key: Uint8Array): StaleValue | undefined {
    const replica = this.#replicas.get(partition);
    const found = replica?.removed === false ? replica.staleRead(key) : undefined;
    if (replica === undefined || found === undefined) return undefined;
    const { term, ...value } = found;
    return { type: 'stale_value', origin: this.#origin(replica, term), ...value };
  }

  execute(partition: PartitionId, request: LeaderRequest, deadlineAt: number): Promise<LocalOutcome> {
    return new Promise((resolve) => this.perform(partition, request, deadlineAt, resolve));
  }

  perform(
    partition: PartitionId,
    request: LeaderRequest,
    deadlineAt: number,
    answer: (outcome: LocalOutcome) => void,
  ): void {
    const replica = this.#replicas.get(partition);
    if (replica === undefined) return answer({ type: 'not_leader', partition, hint: undefined });
    const settle = (outcome: ReplicaOutcome): void => answer(this.#local(replica, outcome));
    if (request.type === 'write') this.#write(replica, { body: request.body, deadlineAt, answer: settle });
    else if (request.type === 'read') replica.read({ type: 'key', key: request.key }, deadlineAt, settle);
    else replica.read(request, deadlineAt, settle);
  }

  /** What a client's write to the partition would come to if it were whole; undefined as well where another node leads. */
  refusal(partition: PartitionId): Overloaded | undefined {
    const replica = this.#replicas.get(partition);
    if (replica?.leads !== true || !this.#admission.isFull || this.#stalled.isOpen) return undefined;
    return this.#overloaded(partition, this.#admission.reason());
  }

  /** `receiving`: partitions of which a snapshot is on its way here. */
  statuses(receiving: ReadonlySet<PartitionId>): ReplicaStatus[] {
    return this.#replicas.values().map((replica) => this.#status(replica, receiving.has(replica.partition)));
  }

  /** Moves, and who may take part, are never refused for a flood of clients' writes. */
  #write(replica: Replica, write: Write): void {
    const { body, deadlineAt, answer } = write;
    // Who is led elsewhere is to hear that, and of no queue here.
    if (replica.partition === metadataPartition || !replica.leads) {
      return replica.propose(body, deadlineAt, answer);
    }
    if (this.#stalled.size === 0 && this.#admission.begin() === undefined) return this.#propose(replica, write);
    const refuse = (detail: string): void => answer({ type: 'overloaded', detail });
    const start = (): void => {
      if (this.#replicas.get(replica.partition) === replica) return this.#propose(replica, write);
      // It left meanwhile.
      this.#admission.end();
      answer({ type: 'not_leader' });
    };
    this.#stalled.add({ bytes: body.length, deadlineAt, start, refuse });
  }

  /** It was taken on. */
  #propose(replica: Replica, { body, deadlineAt, answer }: Write): void {
    replica.propose(body, deadlineAt, (outcome) => {
      this.#admission.end();
      answer(outcome);
    });
  }

  #local(replica: Replica, outcome: ReplicaOutcome): LocalOutcome {
    const { partition } = replica;
    const { type } = outcome;
    switch (type) {
      case 'value':
        return { type, origin: this.#origin(replica, outcome.term), record: outcome.record, logTime: outcome.logTime };
      case 'values':
        return { type, origin: this.#origin(replica, outcome.term), page: outcome.page, logTime: outcome.logTime };
      case 'point': {
        const { term, incarnation, index } = outcome;
        return { type, origin: this.#origin(replica, term), point: { incarnation, index } };
      }
      case 'result': {
        const { result, term, logTime, replayed } = outcome;
        // The range moved on before the command was applied: nothing was changed, and the newer map knows whom to ask.
        if (result.type === 'wrong_epoch') return { type: 'not_leader', partition, hint: undefined };
        return { type: 'done', origin: this.#origin(replica, term), result, logTime, replayed };
      }
      case 'not_leader':
        return { type: 'not_leader', partition, hint: replica.leader() };
      case 'overloaded':
        return this.#overloaded(partition, outcome.detail);
      case 'disk_full':
      case 'unknown':
      case 'in_progress':
        return { type, partition, detail: outcome.detail };
      default:
        return unreachable(outcome);
    }
  }

  #overloaded(partition: PartitionId, detail: string): Overloaded {
    return { type: 'overloaded', partition, detail, retryAfterMs: Math.ceil(this.#admission.waitMs) };
  }

  #origin(replica: Replica, term: number) {
    return { partition: replica.partition, term: term as LeaderHint['term'], nodeId: this.#nodeId };
  }

  #status(replica: Replica, isReceiving: boolean): ReplicaStatus {
    const { partition } = replica;
    const status = replica.status();
    const machine = replica.machineState();
    return {
      partition,
      nodeId: this.#nodeId,
      role: status.role === 'leader' ? 'leader' : isLearner(status) ? 'learner' : 'follower',
      state: isReceiving ? 'snapshot' : 'ok',
      term: status.term,
      leader: replica.leader()?.nodeId,
      lastIndex: status.lastIndex,
      commitIndex: status.commitIndex,
      appliedIndex: status.appliedIndex,
      keys: machine.keys,
      bytes: machine.bytes,
      followers: status.progress.flatMap(({ replicaId, matchIndex }) => {
        const nodeId = replica.hostOf(replicaId);
        return nodeId === undefined || nodeId === this.#nodeId ? [] : [{ nodeId, matchIndex }];
      }),
    };
  }
}

function isLearner({ configuration, replicaId }: RaftStatus): boolean {
  return configuration.learners.includes(replicaId);
}
