/**
 * Spreads leaderships evenly over the nodes, or gathers them on one, one transfer at a time. This is the last phase of
 * a rebalance, and it also runs automatically once the cluster has been stable for `placement.evenLeadersAfterMs`.
 *
 * It never moves the metadata group's leader, which serves no keys. Nor does it move a leader out of
 * `placement.leaderZones`, or into them, which `LeaderReturn` does once a node there has caught up. Nodes that are
 * unfit to lead get no leaders.
 */
import { sleep } from '../../../base/clock.ts';
import type { Config } from '../../../config/config.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { LeaderTransfers } from '../../admin/leader-transfer.ts';
import { planLeaderTransfers } from '../../planner/leaders.ts';
import { partitionStatuses, type StatusReports } from '../../admin/status.ts';
import type { LeaderFitness } from '../../fitness/leader-fitness.ts';
import { catchUpMsMax, chooseLeaderHost, keepsLeadersTogether, type LeaderHostPorts } from './leader-host.ts';
import { hasCaughtUp, surveyOf } from './leader-return-plan.ts';
import { preferredNodes } from './leader-zones.ts';
import type { MetadataState } from '../../metadata/state.ts';

export interface LeaderBalancerPorts extends LeaderHostPorts {
  readonly transfers: LeaderTransfers;
  readonly fitness: Pick<LeaderFitness, 'unfit'>;
  readonly config: Pick<Config, 'placement'>;
  /** Whether the cluster chooses its own partition count. */
  readonly isAuto: () => boolean;
  readonly state: Pick<MetadataState, 'moves'>;
}

/** `blocked`: a status report or the transfer failed, or no node is fit to lead all partitions. */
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
  /** Preferred nodes that failed to take over. They get no further transfer until they have caught up. */
  readonly #suspects = new Set<NodeId>();
  /** The node on which leaders are being gathered. It is chosen once, so that a moment's lag does not reverse that. */
  #host: NodeId | undefined;
  /** The unfit nodes as of the last call of `isDue`. */
  #unfit: ReadonlySet<NodeId>;

  constructor(ports: LeaderBalancerPorts) {
    this.#ports = ports;
    this.#unfit = ports.fitness.unfit;
  }

  /** Whether automatic balancing should take a step now. */
  isDue(): boolean {
    const { clock, config, fitness } = this.#ports;
    // A node that has recovered gets its share after one period, like one that has restarted.
    if (fitness.unfit !== this.#unfit) this.postpone();
    this.#unfit = fitness.unfit;
    return config.placement.evenLeadersAfterMs > 0 && (this.#isBalancing || clock.monotonicMs() >= this.#dueAt);
  }

  /** Whether leaders are on their way to one node. They pay off only once all are there. */
  get isGathering(): boolean {
    return this.#host !== undefined;
  }

  /** The cluster is new. Leaders that its first elections did not put together are gathered at once. */
  bootstrapped(): void {
    this.#isBalancing = this.#keepsTogether();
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
    const { map, transfers, fitness, clock, config } = this.#ports;
    const reports = await this.#ports.reports();
    const up = map.nodes.flatMap(({ nodeId, standing }) => (standing === 'up' && isUp(nodeId) ? [nodeId] : []));
    // Without its report, a node's partitions would look leaderless and be transferred away from it.
    if (!up.every((nodeId) => reports.has(nodeId))) return 'blocked';
    const fit = up.filter((nodeId) => !fitness.unfit.has(nodeId));
    const eligible = fit.length > 0 ? fit : up;
    const inZones = preferredNodes(map, config.placement.leaderZones);
    const preferred = eligible.filter((nodeId) => inZones.has(nodeId));
    const hosts = preferred.length > 0 ? preferred : eligible;
    if (!this.#keepsTogether()) this.#host = undefined;
    else if (this.#host === undefined || !hosts.includes(this.#host)) {
      this.#host = await chooseLeaderHost(this.#ports, hosts, reports);
      if (this.#host === undefined) return 'blocked';
    }
    const mayLead = new Set(this.#host === undefined ? eligible : [this.#host]);
    const partitions = partitionStatuses(map, reports).map(({ id, replicas, leader }) => {
      const holders = replicas.map(({ nodeId }) => nodeId);
      const wanted = holders.filter((nodeId) => preferred.includes(nodeId));
      const awaitsReturn = wanted.length > 0 && !wanted.some((nodeId) => nodeId === leader);
      // The copy of a split or a move starts again whenever the leader changes.
      if (awaitsReturn || this.#ports.state.moves.has(id) || map.forming.some(({ parent }) => parent === id)) {
        return { id, replicas: leader === null ? [] : [leader], leader: leader ?? undefined };
      }
      return { id, replicas: wanted.length > 0 ? wanted : holders, leader: leader ?? undefined };
    });
    const planned = [...planLeaderTransfers({ partitions, mayLead })];
    const next = planned[this.#failures % Math.max(1, planned.length)];
    if (next === undefined) return 'balanced';
    const [partition, to] = next;
    // A transfer blocks writes until it times out, and a voter that needs a snapshot would let it time out every time.
    const isLagging = [...reports.values()]
      .flat()
      .some(
        (report) => report.partition === partition && report.role === 'leader' && report.lagging?.includes(to) === true,
      );
    if (!isLagging && (!this.#suspects.has(to) || (await this.#catchesUp(to, reports)))) {
      this.#suspects.delete(to);
      const deadlineAt = clock.monotonicMs() + config.placement.stepTimeoutMs;
      if ((await transfers.transfer({ partition, to, deadlineAt })).type === 'done') return 'transferred';
    }
    if (inZones.has(to)) this.#suspects.add(to);
    this.#failures += 1;
    return 'blocked';
  }

  async #catchesUp(nodeId: NodeId, before: StatusReports): Promise<boolean> {
    const { map, clock, reports } = this.#ports;
    await sleep(clock, catchUpMsMax);
    return hasCaughtUp(nodeId, { first: surveyOf(map, before), latest: surveyOf(map, await reports()) });
  }

  /** With `auto`, a split by size then costs no call another hop. */
  #keepsTogether(): boolean {
    const { map, config, isAuto } = this.#ports;
    return keepsLeadersTogether(map, isAuto() ? 'together' : config.placement.leaders);
  }

  #wait(periods: number): void {
    const { clock, config } = this.#ports;
    this.#isBalancing = false;
    this.#host = undefined;
    this.#dueAt = clock.monotonicMs() + periods * config.placement.evenLeadersAfterMs;
  }
}
