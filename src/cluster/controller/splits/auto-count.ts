/**
 * The partition count that `auto` wants for the cluster's nodes. A higher count is adopted only while the store's size
 * or load gives a reason (`auto-demand.ts`). A split is final, whereas one more node may only be replacing another. So
 * the nodes must also have stayed as they are for a while, unless two more have joined. The adopted count is recorded,
 * and the waiting time is not: a new controller waits again.
 */
import type { Clock } from '../../../base/clock.ts';
import type { LiveMap } from '../../map/live-map.ts';
import { describeLowDemand, measureDemand, reasonToSplit, type SplitDemand, type DemandPorts } from './auto-demand.ts';
import { minutesText, type PartitioningGoal } from './partitioning-goal.ts';
import type { Cluster } from '../moves/placements.ts';
import { countForExpectedNodes, countForNodes, nodesServedBy, partitionCount, servingNodes } from './split-plan.ts';
import type { SplitSurvey } from './split-survey.ts';
import type { MetadataState } from '../../metadata/state.ts';

export interface AutoCountPorts extends DemandPorts {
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
  /** The last measurement. There is none while the nodes could use no more partitions. */
  #demand: SplitDemand | undefined;

  constructor(ports: AutoCountPorts, goal: PartitioningGoal) {
    this.#ports = ports;
    this.#goal = goal;
  }

  /** Call it in each new term, because nodes may have come and gone unobserved. */
  reset(): void {
    this.#stable = undefined;
    this.#demand = undefined;
  }

  /** The count that the cluster is heading for. It does not fall while a node restarts. */
  wanted(cluster: Cluster): number {
    return Math.min(this.#adopted(), countForExpectedNodes(cluster));
  }

  /** Call it in every pass. Returns the count to record if nodes have left, or their replacements would cause splits. */
  review(cluster: Cluster): number | undefined {
    const shape = shapeOf(cluster);
    if (this.#stable?.shape !== shape) this.#stable = { shape, sinceMs: this.#ports.clock.monotonicMs() };
    if (this.#higherCount(cluster, 0) === undefined) this.#demand = undefined;
    const ceiling = countForExpectedNodes(cluster);
    return this.#adopted() > Math.max(ceiling, partitionCount(cluster)) ? ceiling : undefined;
  }

  /** Measures the demand, if the nodes, with `joining` more, could use more partitions. */
  async measure(cluster: Cluster, survey: SplitSurvey, joining = 0): Promise<void> {
    const count = this.#higherCount(cluster, joining);
    if (count !== undefined) this.#demand = await measureDemand(this.#ports, survey, count);
  }

  /** The higher count to record now, and the reason for it. Call it right after `measure`. */
  due(cluster: Cluster): { readonly autoCount: number; readonly reason: string } | undefined {
    const autoCount = this.#higherCount(cluster, 0);
    if (autoCount === undefined || this.#demand === undefined) return undefined;
    const reason = reasonToSplit(this.#demand, autoCount);
    const hasWaited = this.#leftMs(cluster) <= 0 || this.#isGrowing(cluster, 0);
    return reason?.isCertain === true && hasWaited ? { autoCount, reason: reason.text } : undefined;
  }

  /** Announces the splits that this cluster is heading for, with `joining` more nodes. */
  announcement(cluster: Cluster, joining = 0): string | undefined {
    const count = this.#higherCount(cluster, joining);
    const reason = count === undefined ? undefined : this.#demand && reasonToSplit(this.#demand, count);
    if (reason === undefined) return undefined;
    const splits = `${reason.text}, so the cluster splits into ${count} partitions`;
    if (this.#isGrowing(cluster, joining) || (joining === 0 && this.#leftMs(cluster) <= 0)) {
      return `${splits} now, and they cannot be merged again: to stop that, run "flotilla partition auto off" and "flotilla partition cancel"`;
    }
    const left = minutesText(joining > 0 ? settleMs : this.#leftMs(cluster));
    return (
      `${splits} in ${left}, or sooner if more nodes join, and they cannot be merged again: ` +
      `to prevent that, drain a node or run "flotilla partition auto off"; to start now, run "flotilla partition count ${count}"`
    );
  }

  /** Says when the nodes that could use more partitions will get them, or why they do not. */
  notice(cluster: Cluster): string | undefined {
    const count = this.#higherCount(cluster, 0);
    if (count === undefined || this.#demand === undefined) return undefined;
    return this.announcement(cluster) ?? describeLowDemand(this.#demand, count);
  }

  #adopted(): number {
    return this.#goal.record.autoCount ?? 1;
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

  /**
   * Only nodes that came under the present factor count, because lowering it is the first step of shrinking a cluster.
   * Until the factor is changed, that includes the initial members.
   */
  #isGrowing(cluster: Cluster, joining: number): boolean {
    const { nodes, replication } = this.#ports.state;
    // The plan for a new factor, which is not recorded yet.
    if (cluster.replicationFactor !== this.#ports.map.replicationFactor) return false;
    const serving = servingNodes(cluster);
    const joined = serving.filter((nodeId) => (nodes.get(nodeId)?.revision ?? 0) >= (replication?.revision ?? 0));
    const surplus =
      serving.length - nodesServedBy({ count: this.#decided(cluster), factor: cluster.replicationFactor });
    return Math.min(joined.length, surplus) + joining >= growthNodesMin;
  }
}

function shapeOf(cluster: Cluster): string {
  return JSON.stringify([cluster.replicationFactor, servingNodes(cluster)]);
}
