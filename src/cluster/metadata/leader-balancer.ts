/**
 * Spreads leaderships evenly over the nodes, one transfer at a time. This is the last phase of a rebalance, and it also
 * runs automatically once the cluster has been stable for `placement.evenLeadersAfterMs`.
 */
import type { Config } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { LeaderTransfers } from '../admin/leader-transfer.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import { planLeaderTransfers } from '../placement/planner-leaders.ts';
import { partitionStatuses, type StatusReports } from '../admin/status.ts';

export interface LeaderBalancerPorts {
  readonly map: PartitionMap;
  readonly transfers: LeaderTransfers;
  readonly clock: Clock;
  readonly config: Pick<Config, 'placement'>;
  readonly reports: () => Promise<StatusReports>;
}

/** `blocked`: a status report or the transfer failed. */
export type LeaderStep = 'balanced' | 'transferred' | 'blocked';

/**
 * The controller sees elections only in the partitions that its node hosts, so it checks a balanced cluster again after
 * this many periods of `evenLeadersAfterMs`. A check costs one status request per node and wakes no partition.
 */
const recheckPeriods = 5;

export class LeaderBalancer {
  readonly #ports: LeaderBalancerPorts;
  /** Monotonic time of the next automatic check, ms. */
  #dueAt = 0;
  #isBalancing = false;
  /** Rotates through the planned transfers, so that one that keeps failing does not block the others. */
  #failures = 0;

  constructor(ports: LeaderBalancerPorts) {
    this.#ports = ports;
  }

  /** Whether automatic balancing should take a step now. */
  isDue(): boolean {
    const { clock, config } = this.#ports;
    return config.placement.evenLeadersAfterMs > 0 && (this.#isBalancing || clock.monotonicMs() >= this.#dueAt);
  }

  /** The cluster is not stable: automatic balancing waits for a full period. */
  postpone(): void {
    this.#wait(1);
  }

  /** While balancing, leader changes are taken to be the balancer's own transfers. */
  leaderChanged(): void {
    if (!this.#isBalancing) this.postpone();
  }

  async step(isUp: (nodeId: NodeId) => boolean): Promise<LeaderStep> {
    this.#isBalancing = true;
    const step = await this.#transferOne(isUp);
    if (step === 'balanced') this.#wait(recheckPeriods);
    if (step === 'blocked') this.postpone();
    return step;
  }

  async #transferOne(isUp: (nodeId: NodeId) => boolean): Promise<LeaderStep> {
    const { map, transfers, clock, config } = this.#ports;
    const reports = await this.#ports.reports();
    const eligible = map.nodes.flatMap(({ nodeId, standing }) => (standing === 'up' && isUp(nodeId) ? [nodeId] : []));
    // Without its report, a node's partitions would look leaderless and be transferred away from it.
    if (!eligible.every((nodeId) => reports.has(nodeId))) return 'blocked';
    const partitions = partitionStatuses(map, reports).map(({ id, replicas, leader }) => {
      return { id, replicas: replicas.map(({ nodeId }) => nodeId), leader: leader ?? undefined };
    });
    const planned = [...planLeaderTransfers({ partitions, mayLead: new Set(eligible) })];
    const next = planned[this.#failures % Math.max(1, planned.length)];
    if (next === undefined) return 'balanced';
    const [partition, to] = next;
    const deadlineAt = clock.monotonicMs() + config.placement.stepTimeoutMs;
    if ((await transfers.transfer({ partition, to, deadlineAt })).type === 'done') return 'transferred';
    this.#failures += 1;
    return 'blocked';
  }

  #wait(periods: number): void {
    const { clock, config } = this.#ports;
    this.#isBalancing = false;
    this.#dueAt = clock.monotonicMs() + periods * config.placement.evenLeadersAfterMs;
  }
}
