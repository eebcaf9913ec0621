/**
 * Records the moves that the plan calls for, up to `placement.movesMax`. Required moves, such as repairs and drains,
 * wait for no split. Moves that only improve the balance give way to splits, but not to stalled ones.
 */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { Config } from '../../config/config.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { MoveRecord } from '../map/records.ts';
import { firstHop } from './first-hop.ts';
import {
  allPartitions,
  destinationsOf,
  isRequired,
  mayRedirect,
  placementOf,
  type Cluster,
  type Target,
} from './placements.ts';
import type { Plans } from './plans.ts';
import { SplitSurvey, type SurveyPorts } from './split-survey.ts';
import type { Splits } from './splits.ts';
import type { MetadataWriter } from './writer.ts';

export interface MoveStarterPorts extends SurveyPorts {
  readonly plans: Plans;
  readonly splits: Pick<Splits, 'advancing'>;
  readonly writer: MetadataWriter;
  readonly config: Pick<Config, 'placement' | 'raft' | 'storage'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Every split shifts the quotas a little. Meanwhile only a node with less than this part of its quota gets replicas. */
const underfilledShare = 3 / 4;

/** How long a repair that did not fit on a disk waits before the disks are measured again. */
const spaceRecheckMs = 30_000;

export class MoveStarter {
  readonly #ports: MoveStarterPorts;
  /** After a move did not fit beside a split, the disks are not measured again before this monotonic time. */
  #surveyAt = 0;
  /** The partitions whose separation did not fit on a disk, and the monotonic time of the next attempt. */
  readonly #postponedUntil = new Map<PartitionId, number>();

  constructor(ports: MoveStarterPorts) {
    this.#ports = ports;
  }

  /** The planned moves, except repairs that wait for disk space. Those may wait for ever, so they hold up nothing. */
  pending(cluster: Cluster): readonly Target[] {
    const { plans, clock } = this.#ports;
    return plans.targets(cluster).filter((target) => {
      const isPostponed = clock.monotonicMs() < (this.#postponedUntil.get(target.partition) ?? -Infinity);
      return !(isPostponed && isSeparation(cluster, target));
    });
  }

  /** Also redirects moves in flight. Returns a required move that is waiting or in flight, if there is one. */
  async startRequired(cluster: Cluster, deadlineAt: number): Promise<Target | undefined> {
    const { state } = this.#ports;
    const targets = this.pending(cluster);
    const changed = targets.filter(
      (target) =>
        state.moves.has(target.partition) && mayRedirect(cluster, target) && firstHop(cluster, target) === undefined,
    );
    const fresh = targets.filter((target) => !state.moves.has(target.partition) && isRequired(target));
    const urgent = fresh.filter((target) => !isSeparation(cluster, target));
    for (const target of [...changed, ...urgent.slice(0, this.#freeSlots())]) await this.#begin(target, deadlineAt);
    if (urgent.length < fresh.length) await this.#startSeparations(cluster);
    return fresh[0] ?? [...state.moves.values()].map(({ record }) => record).find(isRequired);
  }

  async startBalancing(cluster: Cluster, deadlineAt: number): Promise<void> {
    const { map, state, clock, config } = this.#ports;
    if (this.#freeSlots() === 0 || clock.monotonicMs() < this.#surveyAt || this.#balancing(cluster).length === 0)
      return;
    const survey = map.forming.length > 0 ? await SplitSurvey.take(this.#ports) : undefined;
    let slots = this.#freeSlots();
    for (const target of this.#balancing(cluster)) {
      if (slots === 0) return;
      if (survey?.crowdsSplit(target) === true) {
        this.#surveyAt = clock.monotonicMs() + config.placement.idleStepMs;
      } else if (!state.moves.has(target.partition)) {
        slots -= 1;
        await this.#begin(firstHop(cluster, target) ?? target, deadlineAt);
      }
    }
  }

  /** These ignore quotas, so they could fill the only node of a zone, which would then block its groups' writes. */
  async #startSeparations(cluster: Cluster): Promise<void> {
    const { state, clock, config, logger } = this.#ports;
    if (this.#freeSlots() === 0) return;
    const survey = await SplitSurvey.take(this.#ports);
    // A slow node may have delayed the survey beyond the caller's deadline.
    const deadlineAt = clock.monotonicMs() + config.placement.stepTimeoutMs;
    let slots = this.#freeSlots();
    for (const target of this.pending(cluster)) {
      const { partition } = target;
      if (slots === 0) return;
      if (state.moves.has(partition) || !isSeparation(cluster, target)) continue;
      const nodes = survey.overfilledBy(target);
      if (nodes.length === 0) {
        this.#postponedUntil.delete(partition);
        slots -= 1;
        await this.#begin(target, deadlineAt);
        continue;
      }
      if (!this.#postponedUntil.has(partition)) {
        logger.warn(
          { partition, nodes },
          'a partition depends on one zone or host until these nodes have more disk space',
        );
      }
      this.#postponedUntil.set(partition, clock.monotonicMs() + spaceRecheckMs);
    }
  }

  /** The balancing moves that need not wait for a split. */
  #balancing(cluster: Cluster): readonly Target[] {
    const { plans, splits, state } = this.#ports;
    const fresh = plans.targets(cluster).filter((target) => !state.moves.has(target.partition) && !isRequired(target));
    const advancing = splits.advancing();
    if (fresh.length === 0 || advancing.length === 0) return fresh;
    // A move could restart the copy, and would carry rows that the parent is about to delete.
    const busy = advancing.flatMap(({ parent, child, phase }) => (phase === 'copy' ? [parent, child] : [parent]));
    const underfilled = underfilledNodes(cluster);
    return fresh.filter((target) => {
      return !busy.includes(target.partition) && destinationsOf(cluster, target).some((to) => underfilled.includes(to));
    });
  }

  #freeSlots(): number {
    const { config, state } = this.#ports;
    return Math.max(0, config.placement.movesMax - state.moves.size);
  }

  async #begin({ partition, target, reason }: Target, deadlineAt: number): Promise<void> {
    const { state, writer, clock, logger } = this.#ports;
    const record: MoveRecord = { partition, target, reason, sinceMs: Math.floor(clock.wallMs()) };
    const revision = state.moves.get(partition)?.revision ?? 0;
    logger.info({ partition, target, reason }, 'starting a replica move');
    await writer.write([{ type: 'put', record: { type: 'move', record }, revision }], deadlineAt);
  }
}

/** A repair of a group that has all its replicas, but too many in one zone or on one host. */
function isSeparation(cluster: Cluster, { partition, target, reason }: Target): boolean {
  return reason === 'repair' && target.length === placementOf(cluster, partition).length;
}

function underfilledNodes(cluster: Cluster): readonly NodeId[] {
  const holders = allPartitions(cluster).flatMap((id) => placementOf(cluster, id));
  const nodes = cluster.map.nodes.filter(({ standing }) => standing === 'up');
  const replicasPerWeight = holders.length / nodes.reduce((sum, { weight }) => sum + weight, 0);
  return nodes.flatMap(({ nodeId, weight }) => {
    const load = holders.filter((holder) => holder === nodeId).length;
    return load < underfilledShare * weight * replicasPerWeight ? [nodeId] : [];
  });
}
