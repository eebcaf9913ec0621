/** The replicas of this node, read at a scrape. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { PartitionCounts } from '../../cluster/admin/history-buffer.ts';
import type { ReplicaStatus } from '../../cluster/admin/status-types.ts';
import type { NodeReadings } from './ports.ts';

const roles = ['leader', 'follower', 'learner'] as const;
const states = ['ok', 'snapshot', 'in_doubt', 'stopped'] as const;

export class ReplicaGauges {
  readonly #partitionsMax: number;
  readonly #all: Gauge;
  readonly #hosted: Gauge;
  readonly #leading: Gauge;
  readonly #omitted: Gauge;
  readonly #replicas: Gauge<'state'>;
  readonly #each: PartitionGauges;

  /** Above `partitionsMax`, all per-partition series are omitted, because a partial set would look complete. */
  constructor(registry: Registry, partitionsMax: number) {
    const registers = [registry];
    this.#partitionsMax = partitionsMax;
    this.#all = new Gauge({
      name: 'flotilla_partitions',
      help: 'Gauge, partitions: in the whole cluster, including the metadata group (0).',
      registers,
    });
    this.#hosted = new Gauge({
      name: 'flotilla_partitions_hosted',
      help:
        'Gauge, partitions: hosted on this node, including the metadata group (0) and replicas that are ' +
        'quarantined or being removed.',
      registers,
    });
    this.#leading = new Gauge({
      name: 'flotilla_partitions_led',
      help: 'Gauge, partitions: led by this node, including the metadata group (0).',
      registers,
    });
    this.#omitted = new Gauge({
      name: 'flotilla_partitions_left_out',
      help:
        'Gauge, partitions: omitted from per-partition metrics. All are omitted when the node hosts more than ' +
        'metrics.partitionsMax.',
      registers,
    });
    this.#replicas = new Gauge({
      name: 'flotilla_replicas',
      help: 'Gauge, replicas: hosted on this node, by state.',
      labelNames: ['state'],
      registers,
    });
    this.#each = new PartitionGauges(registry);
  }

  take({ partitions, replicas, partitionCounts }: NodeReadings): void {
    this.#all.set(partitions);
    this.#hosted.set(replicas.length);
    this.#leading.set(replicas.filter(({ role }) => role === 'leader').length);
    for (const state of states) {
      this.#replicas.set({ state }, replicas.filter((replica) => replica.state === state).length);
    }
    const isOmitted = replicas.length > this.#partitionsMax;
    this.#omitted.set(isOmitted ? replicas.length : 0);
    // A quarantined or stopped replica has no current values. Zeros in their place would look like an outage.
    const running = replicas.filter(({ state }) => state === 'ok' || state === 'snapshot');
    this.#each.take(isOmitted ? [] : running, partitionCounts);
  }
}

/** The series of each hosted partition. They disappear when its replica is removed. */
class PartitionGauges {
  readonly #role: Gauge<'partition' | 'role'>;
  readonly #followerLag: Gauge<'partition' | 'peer'>;
  readonly #operations: Counter<'partition' | 'kind'>;
  readonly #plain: readonly { readonly gauge: Gauge<'partition'>; readonly of: (replica: ReplicaStatus) => number }[];

  constructor(registry: Registry) {
    const registers = [registry];
    this.#role = new Gauge({
      name: 'flotilla_partition_role',
      help: 'Gauge, 1 or 0: whether the local replica has this role.',
      labelNames: ['partition', 'role'],
      registers,
    });
    this.#followerLag = new Gauge({
      name: 'flotilla_partition_follower_lag_entries',
      help: 'Gauge, log entries: how far the peer lags behind the leader. Reported only by the leader.',
      labelNames: ['partition', 'peer'],
      registers,
    });
    this.#operations = new Counter({
      name: 'flotilla_partition_operations_total',
      help: 'Counter, operations: reads and writes that reached the local replica as the leader, and stale reads.',
      labelNames: ['partition', 'kind'],
      registers,
    });
    const plain = (name: string, help: string): Gauge<'partition'> =>
      new Gauge({ name: `flotilla_partition_${name}`, help, labelNames: ['partition'], registers });
    this.#plain = [
      {
        gauge: plain('term', 'Gauge, Raft term: current term of the local replica.'),
        of: ({ term }) => term,
      },
      {
        gauge: plain('commit_index', 'Gauge, log index: highest index the local replica knows is committed.'),
        of: ({ commitIndex }) => commitIndex,
      },
      {
        gauge: plain('applied_index', 'Gauge, log index: highest index applied by the local replica.'),
        of: ({ appliedIndex }) => appliedIndex,
      },
      {
        gauge: plain('apply_lag_entries', 'Gauge, log entries: committed but not yet applied by the local replica.'),
        of: ({ commitIndex, appliedIndex }) => Math.max(0, commitIndex - appliedIndex),
      },
      {
        gauge: plain('leader_known', 'Gauge, 1 or 0: whether the local replica knows the leader.'),
        of: ({ leader }) => (leader === undefined ? 0 : 1),
      },
    ];
  }

  take(replicas: readonly ReplicaStatus[], counts: readonly PartitionCounts[]): void {
    this.#role.reset();
    this.#followerLag.reset();
    for (const { gauge } of this.#plain) gauge.reset();
    for (const replica of replicas) this.#takeOne(String(replica.partition), replica);
    this.#operations.reset();
    const hosted = new Set(replicas.map(({ partition }) => partition));
    for (const { partition, reads, writes } of counts.filter((one) => hosted.has(one.partition))) {
      this.#operations.inc({ partition, kind: 'read' }, reads);
      this.#operations.inc({ partition, kind: 'write' }, writes);
    }
  }

  #takeOne(partition: string, replica: ReplicaStatus): void {
    for (const role of roles) this.#role.set({ partition, role }, replica.role === role ? 1 : 0);
    for (const { gauge, of } of this.#plain) gauge.set({ partition }, of(replica));
    if (replica.role !== 'leader') return;
    for (const { nodeId, matchIndex, lagMin } of replica.followers) {
      this.#followerLag.set({ partition, peer: nodeId }, lagMin ?? Math.max(0, replica.lastIndex - matchIndex));
    }
  }
}
