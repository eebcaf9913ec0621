/**
 * The partition count that `auto` wants for the cluster's nodes. A split is final, whereas one more node may only be
 * replacing another. So a higher count is adopted only once the nodes have stayed as they are for a while, or when two
 * more have joined. The adopted count is recorded, and the waiting time is not: a new controller waits again.
 */
import type { Clock } from '../../../base/clock.ts';
import type { LiveMap } from '../../map/live-map.ts';
import { minutesText, type PartitioningGoal } from './partitioning-goal.ts';
import type { Cluster } from '../moves/placements.ts';
import {
  countFor,
  countForExpectedNodes,
  countForNodes,
  nodesServedBy,
  partitionCount,
  servingNodes,
} from './split-plan.ts';
import type { MetadataState } from '../../metadata/state.ts';

export interface AutoCountPorts {
  readonly map: LiveMap;
  readonly state: MetadataState;
  readonly clock: Clock;
}

/** The time that an operator has to drain the node that a new one replaces. */
const settleMs = 10 * 60_000;
/** This many additional nodes are not taken for a replacement. */
const growthNodesMin = 2;

export class AutoCount {
  readonly #ports: AutoCountPorts;
  readonly #goal: PartitioningGoal;
  /** The serving nodes and the replication factor, and the monotonic time since which they have been the same. */
  #stable: { readonly shape: string; readonly sinceMs: number } | undefined;

  constructor(ports: AutoCountPorts, goal: PartitioningGoal) {
    this.#ports = ports;
    this.#goal = goal;
  }

  /** Call it in each new term, because nodes may have come and gone unobserved. */
  reset(): void {
    this.#stable = undefined;
  }

  /** The count that the cluster is heading for. It does not fall while a node restarts. */
  wanted(cluster: Cluster): number {
    return Math.min(this.#adopted(), countForExpectedNodes(cluster));
  }

  /** Call it in every pass. Returns the count to record, if it has changed. */
  review(cluster: Cluster): number | undefined {
    const shape = shapeOf(cluster);
    if (this.#stable?.shape !== shape) this.#stable = { shape, sinceMs: this.#ports.clock.monotonicMs() };
    // A count for nodes that have left must not apply to the next replacement.
    const ceiling = countForExpectedNodes(cluster);
    if (this.#adopted() > Math.max(ceiling, partitionCount(cluster))) return ceiling;
    const count = this.#higherCount(cluster, 0);
    return this.#leftMs(cluster) <= 0 || this.#isGrowing(cluster, 0) ? count : undefined;
  }

  /** Announces the splits that this cluster is heading for, with `joining` more nodes. */
  notice(cluster: Cluster, joining = 0): string | undefined {
    const count = this.#higherCount(cluster, joining);
    if (count === undefined) return undefined;
    const splits = `the cluster splits into ${count} partitions`;
    if (this.#isGrowing(cluster, joining)) {
      return `${splits} now, and they cannot be merged again: to stop that, run "flotilla partition auto off" and "flotilla partition cancel"`;
    }
    const left = minutesText(joining > 0 ? settleMs : this.#leftMs(cluster));
    return (
      `${splits} in ${left}, or sooner if more nodes join, and they cannot be merged again: ` +
      'to prevent that, drain a node or run "flotilla partition auto off"; to start now, run "flotilla partition auto on"'
    );
  }

  /** The initial members replace no others, so they count from the start. */
  #adopted(): number {
    const { nodes, replicationFactor: factor } = this.#ports.map.initial;
    return this.#goal.record.autoCount ?? countFor({ nodes: nodes.length, factor });
  }

  #decided(cluster: Cluster): number {
    return Math.max(this.#adopted(), this.#goal.record.count, partitionCount(cluster));
  }

  #higherCount(cluster: Cluster, joining: number): number | undefined {
    const count = countForNodes(cluster, joining);
    return count > this.#decided(cluster) ? count : undefined;
  }

  #leftMs(cluster: Cluster): number {
    if (this.#stable?.shape !== shapeOf(cluster)) return settleMs;
    return this.#stable.sinceMs + settleMs - this.#ports.clock.monotonicMs();
  }

  /** Only nodes that joined under the present factor count: lowering it is the first step of shrinking a cluster. */
  #isGrowing(cluster: Cluster, joining: number): boolean {
    const { nodes, replication } = this.#ports.state;
    // The plan for a new factor, which is not recorded yet.
    if (cluster.replicationFactor !== this.#ports.map.replicationFactor) return false;
    const serving = servingNodes(cluster);
    const joined = serving.filter((nodeId) => (nodes.get(nodeId)?.revision ?? 0) > (replication?.revision ?? 0));
    const surplus =
      serving.length - nodesServedBy({ count: this.#decided(cluster), factor: cluster.replicationFactor });
    return Math.min(joined.length, surplus) + joining >= growthNodesMin;
  }
}

function shapeOf(cluster: Cluster): string {
  return JSON.stringify([cluster.replicationFactor, servingNodes(cluster)]);
}
