/**
 * A stop that the guard allows never costs a quorum, also when several nodes ask at once (docs/operations/upgrade.md).
 *
 * When a node gets permission, every group in which it runs a voter must have a quorum without it, and without
 * these voters:
 * - those on a node that has permission too, and has not restarted since;
 * - those that were down, quarantined, wiped or paused from the request until the permission.
 *
 * No guard can know of a failure that follows the voter's last response, so a voter that ran at any time during the
 * request counts. Likewise, it is enough that the rule holds for one configuration that the group had meanwhile.
 */
import type { NodeId, PartitionId } from '../../../../../src/core/ports/ids.ts';
import type { KnownConfiguration } from '../../checkers/raft/known-configuration.ts';
import type { ReplicaRecord } from '../../checkers/raft/replica-record.ts';
import { Violation } from '../../violation.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { World } from '../../world/world.ts';

/** The cluster when a node was asked. */
export interface Outset {
  /** For each group, its committed configuration and then those that may follow it. */
  readonly configurations: ReadonlyMap<PartitionId, readonly KnownConfiguration[]>;
  /** The replicas that were down, each with the number of its starts. */
  readonly down: ReadonlyMap<ReplicaRecord, number>;
  /** The nodes that were paused, each with the number of its pauses. */
  readonly paused: ReadonlyMap<SimNode, number>;
}

export class StopChecker {
  readonly #world: World;
  readonly #nodes: readonly SimNode[];
  /** The start of each node that has reserved its stop. */
  readonly #reserved = new Map<SimNode, number>();

  constructor(world: World, nodes: readonly SimNode[]) {
    this.#world = world;
    this.#nodes = nodes;
  }

  /** Call it before a request is sent. */
  outset(): Outset {
    const { map, raftChecker } = this.#world;
    const groups = [map.metadata, ...map.partitions];
    const configurations = new Map(groups.map(({ id }) => [id, raftChecker.configurations(id)]));
    const replicas = [...configurations.values()].flat().flatMap(({ members }) => members);
    return {
      configurations,
      down: new Map(replicas.filter(({ up }) => !up).map((replica) => [replica, replica.starts])),
      paused: new Map(this.#nodes.filter((node) => node.isPaused()).map((node) => [node, node.pauses()])),
    };
  }

  /** The node may stop, says a check that began after `outset`. */
  allowed({ nodeId }: SimNode, outset: Outset): void {
    const isStopping = ([node, starts]: readonly [SimNode, number]): boolean => node.starts === starts;
    const isStillPaused = ([node, pauses]: readonly [SimNode, number]): boolean =>
      node.isPaused() && node.pauses() === pauses;
    const stopping = [...this.#reserved].filter(isStopping).map(([node]) => node.nodeId);
    const paused = [...outset.paused].filter(isStillPaused).map(([node]) => node.nodeId);
    const absent = new Set<NodeId | undefined>([nodeId, ...stopping, ...paused]);
    const remains = (voter: ReplicaRecord): boolean =>
      !absent.has(voter.nodeId) && outset.down.get(voter) !== voter.starts;
    const isOwnVoter = (member: ReplicaRecord, configuration: KnownConfiguration): boolean =>
      member.nodeId === nodeId && configuration.isVoter(member) && outset.down.get(member) !== member.starts;
    const needsNode = (configuration: KnownConfiguration): boolean =>
      configuration.members.some((member) => isOwnVoter(member, configuration)) && !configuration.isQuorum(remains);
    for (const [id, before] of outset.configurations) {
      const configurations = this.#configurationsSince(id, before);
      if (!configurations.every(needsNode)) continue;
      const { members, description } = configurations[0] as KnownConfiguration;
      const others = members.filter((member) => member.nodeId !== nodeId && !remains(member));
      const causes = others.map(({ name, nodeId: host }) =>
        stopping.some((one) => one === host) ? `${host} may stop too` : `${name} is down`,
      );
      throw new Violation('stops', `${nodeId} may stop, but ${causes.join(' and ')}, among the ${description}`, id);
    }
  }

  /** The node has given itself permission, which holds the others back until its process ends. */
  reserved(node: SimNode): void {
    this.#reserved.set(node, node.starts);
  }

  #configurationsSince(id: PartitionId, before: readonly KnownConfiguration[]): readonly KnownConfiguration[] {
    const now = this.#world.raftChecker.configurations(id);
    const between: KnownConfiguration[] = [];
    for (let at = now[0]; at !== undefined && at.index > (before[0]?.index ?? 0); at = at.previous) between.push(at);
    return [...before, ...between, ...now];
  }
}
