/** A running controller, with groups whose learners catch up immediately, and replica reports from each node. */
import { expect } from 'vitest';
import { Controller } from '../../../src/cluster/controller/controller.ts';
import { memberNodes } from '../../../src/cluster/map/partition-map.ts';
import type { StatusReports } from '../../../src/cluster/admin/status.ts';
import type { ClusterChange, ClusterChangeOutcome } from '../../../src/cluster/admin/change-types.ts';
import type { MemberProgress } from '../../../src/cluster/admin/group-members.ts';
import type { ReplicaStatus } from '../../../src/cluster/admin/status-types.ts';
import type { Unanswered } from '../../../src/cluster/routing/leader-calls.ts';
import { emptyNodeSpace, type NodeSpace } from '../../../src/cluster/snapshot/node-space.ts';
import { defaults } from '../../../src/config/config.ts';
import type { SplitStatus } from '../../../src/cluster/split/split-host.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { LogIndex, ReplicaId } from '../../../src/core/raft/types.ts';
import { addition } from './joins-world.ts';
import { MetadataWorld } from '../metadata/metadata-world.ts';
import { partitionRecord } from '../metadata/samples.ts';

export class ControllerWorld extends MetadataWorld {
  /** Nodes that send no status report. */
  readonly mute = new Set<string>();
  /** Nodes that still report a replica that no group lists. */
  readonly clinging = new Set<string>();
  /** The bytes that a partition's replicas report, if not 100. */
  readonly sizes = new Map<number, number>();
  /** Overrides what a node reports on each of its replicas. */
  readonly reported = new Map<string, Partial<ReplicaStatus>>();
  /** Nodes that have not acknowledged the one committed entry. */
  readonly lagging = new Set<string>();
  /** What the leader of each parent reports. By default its copy comes no further. */
  splitStatus = (): Promise<SplitStatus | Unanswered> =>
    Promise.resolve({ phase: 'copy', progress: 0, blockedBy: null });
  /** The size of each disk above its reserve, if it is limited. The node's replicas use it up. */
  readonly capacities = new Map<string, number>();
  /** The disk of each node that does not have one of its own, which has the node's name. */
  readonly volumes = new Map<string, string>();
  /** Overrides what a node reports on its disk. */
  readonly spaces = new Map<string, Partial<NodeSpace>>();
  /** Runs before the nodes' reports arrive. */
  onReports: () => void = () => undefined;
  hasBootstrapped = false;
  mostMoves = 0;
  readonly controller = new Controller({
    fitness: { unfit: new Set() },
    ...this.ports(),
    hasBootstrapped: () => this.hasBootstrapped,
    levelExchange: { raiseAll: () => expect.unreachable('no raise was begun') },
    revocations: { revoke: () => expect.unreachable('nothing is revoked') },
    splitHost: {
      status: () => this.splitStatus(),
      cancel: () => this.splitStatus(),
    },
    spaceOf: (nodeId) => Promise.resolve(this.#spaceOf(nodeId)),
    reports: () => Promise.resolve(this.#reports()),
    onFailure: (error) => void this.failures.push(error),
  });

  constructor(partitions = 4, nodes = 3) {
    super(partitions, nodes);
    for (const group of this.groups.values()) group.quick = true;
    this.state.onApplied(() => {
      this.mostMoves = Math.max(this.mostMoves, this.state.moves.size);
      this.controller.wake();
    });
  }

  async ask(change: ClusterChange, dryRun = false): Promise<ClusterChangeOutcome | undefined> {
    const deadlineAt = this.clock.monotonicMs() + 60_000;
    return (await this.clock.until(this.controller.change(change, { dryRun, deadlineAt }), 60_000)).outcome;
  }

  add(name: string, dryRun = false): Promise<ClusterChangeOutcome | undefined> {
    return this.ask({ type: 'add_node', node: addition(name, { labels: {}, weight: 1 }) }, dryRun);
  }

  remove(name: string, dryRun = false): Promise<ClusterChangeOutcome | undefined> {
    return this.ask({ type: 'remove_node', nodeId: name as NodeId }, dryRun);
  }

  /** Advances time until the cluster has settled. */
  async rest(ms = 20_000): Promise<void> {
    for (let passed = 0; passed < ms; passed += 1000) await this.clock.advance(1000);
  }

  standing(name: string): string | undefined {
    return this.map.node(name as NodeId)?.standing;
  }

  /** The number of replicas on each node, according to the groups. */
  loads(): Record<string, number> {
    const loads: Record<string, number> = {};
    for (const host of [...this.groups.values()].flatMap((group) => group.hosts())) {
      loads[host] = (loads[host] ?? 0) + 1;
    }
    return loads;
  }

  /** Groups whose members are not those that the directory names. */
  astray(): number[] {
    const isAstray = ([partition, group]: (typeof entries)[number]): boolean => {
      const named = this.map.partition(partition)?.replicas.map(({ replicaId, nodeId }) => `${replicaId}@${nodeId}`);
      const there = [...group.voters].map(([replicaId, host]) => `${replicaId}@${host}`);
      return group.learners.size > 0 || named?.toSorted().join() !== there.toSorted().join();
    };
    const entries = [...this.groups];
    return entries.filter(isAstray).map(([partition]) => partition);
  }

  /** The free space above the node's reserve. A learner has received nothing yet. */
  availableBytes(name: string): number {
    const volume = this.volumeOf(name);
    const sizes = [...this.groups].flatMap(([id, { voters }]) =>
      [...voters.values()].filter((host) => this.volumeOf(host) === volume).map(() => this.sizes.get(id) ?? 100),
    );
    return (this.capacities.get(volume) ?? Infinity) - sizes.reduce((sum, bytes) => sum + bytes, 0);
  }

  volumeOf(name: string): string {
    return this.volumes.get(name) ?? name;
  }

  #spaceOf(nodeId: NodeId): NodeSpace | undefined {
    if (!this.up.has(nodeId) || this.mute.has(nodeId)) return undefined;
    const space = emptyNodeSpace(defaults.storage, this.availableBytes(nodeId));
    return { ...space, fileSystemId: this.volumes.get(nodeId), ...this.spaces.get(nodeId) };
  }

  #reports(): StatusReports {
    this.onReports();
    const reports = new Map<NodeId, ReplicaStatus[]>();
    for (const { nodeId } of memberNodes(this.map)) {
      if (!this.up.has(nodeId) || this.mute.has(nodeId)) continue;
      const there = [...this.groups].filter(([, { voters, learners }]) => {
        return [...voters.values(), ...learners.values()].includes(nodeId);
      });
      const found = this.clinging.has(nodeId) ? [...this.groups].slice(0, 1) : there;
      reports.set(
        nodeId,
        found.map(([partition, { voters, leader }]) => {
          const role = voters.get(leader) === nodeId ? 'leader' : 'follower';
          const indexes = { term: 1, lastIndex: 1, commitIndex: 1, appliedIndex: 1 };
          return {
            partition,
            nodeId,
            role,
            state: 'ok',
            ...indexes,
            leader: undefined,
            keys: 1,
            bytes: this.sizes.get(partition) ?? 100,
            followers: [...voters.values()].map((host) => {
              return { nodeId: host as NodeId, matchIndex: this.lagging.has(host) ? 0 : 1 };
            }),
            ...this.reported.get(nodeId),
          };
        }),
      );
    }
    return reports;
  }
}

/** n4 is a member with its share of replicas. */
export async function fourNodes(): Promise<ControllerWorld> {
  const world = new ControllerWorld();
  world.join('n4');
  await world.add('n4');
  await world.rest();
  expect([world.standing('n4'), world.state.moves.size, world.failures]).toEqual(['up', 0, []]);
  world.written.length = 0;
  world.contacts.length = 0;
  return world;
}

/** Takes the node's replica from each of these partitions, so that they need a repair. */
export async function dropReplicas(world: ControllerWorld, name: string, partitions: readonly number[]): Promise<void> {
  const records = partitions.map((partition) => {
    const group = world.group(partition);
    group.apply({
      type: 'changeVoters',
      voters: [...group.voters].flatMap(([replicaId, host]) => (host === name ? [] : [replicaId as ReplicaId])),
    });
    return { type: 'partition', record: partitionRecord(partition, 9, [...group.voters]) } as const;
  });
  await world.record(...records);
}

/** What a leader knows of a learner that does not respond. */
export const unresponsive = { matchIndex: 0 as LogIndex, state: 'probe', recentlyActive: false } as const;

/** What a leader knows of a learner that receives a snapshot, after it has installed one at `matchIndex`. */
export function receiving(sentBytes: number | undefined, matchIndex = 0): Partial<MemberProgress> {
  const snapshot = sentBytes === undefined ? undefined : { index: 900 as LogIndex, sentBytes, totalBytes: 1e9 };
  return { matchIndex: matchIndex as LogIndex, state: 'snapshot', ...(snapshot && { snapshot }) };
}
