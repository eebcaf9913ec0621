/**
 * Records the moves that the plan calls for, up to `placement.movesMax`. Required moves, such as repairs and drains,
 * wait for no split. Moves that only improve the balance give way to splits. Nothing gives way to a stalled split or
 * move.
 */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Config } from '../../../config/config.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Obstacle } from '../../admin/change-types.ts';
import type { MoveRecord } from '../../map/records.ts';
import { Detours } from './detours.ts';
import { firstHop } from './first-hop.ts';
import type { MoveTracker } from './move-tracker.ts';
import { lowOnSpace } from '../obstacles.ts';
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
import { SplitSurvey, type SurveyPorts } from '../splits/split-survey.ts';
import type { Splits } from '../splits/splits.ts';
import type { MetadataWriter, Written } from '../../metadata/writer.ts';

export interface MoveStarterPorts extends SurveyPorts {
  readonly plans: Plans;
  readonly moves: Pick<MoveTracker, 'advancing' | 'stalled' | 'reset'>;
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
  /** The partitions whose separation did not fit on these nodes' disks, and the monotonic time of the next attempt. */
  readonly #lackingSpace = new Map<PartitionId, { readonly nodes: readonly NodeId[]; readonly until: number }>();
  readonly #detours: Detours;

  constructor(ports: MoveStarterPorts) {
    this.#ports = ports;
    this.#detours = new Detours(ports.clock);
  }

  /** The planned moves, except postponed ones. Those may wait for ever, so they hold up nothing. */
  pending(cluster: Cluster): readonly Target[] {
    return this.#ports.plans.targets(cluster).filter((target) => this.postponement(cluster, target) === undefined);
  }

  /** Why a planned move is put off: it does not fit on a disk, or its destination has just failed. */
  postponement(cluster: Cluster, target: Target): Obstacle | undefined {
    const { state, clock } = this.#ports;
    const lacking = this.#lackingSpace.get(target.partition);
    const separates = isSeparation(cluster, target);
    if (separates && lacking !== undefined && clock.monotonicMs() < lacking.until) return lowOnSpace(lacking.nodes);
    const isUrgent = isRequired(target) && !separates && !state.moves.has(target.partition);
    return isUrgent ? undefined : this.#detours.obstacleTo(cluster, target);
  }

  /** Lets moves go to the destinations that have failed, because an operator has asked for them. */
  retryFailedDestinations(): void {
    this.#detours.forget((partition) => !this.#ports.state.moves.has(partition));
  }

  /** Also redirects moves in flight. Returns a required move that is waiting or advancing, if there is one. */
  async startRequired(cluster: Cluster, deadlineAt: number): Promise<Target | undefined> {
    const { state, moves } = this.#ports;
    await this.#takeDetour(cluster, deadlineAt);
    const targets = this.pending(cluster);
    const inFlight = new Map(state.moves);
    const changed = targets.filter(
      (target) =>
        inFlight.has(target.partition) && mayRedirect(cluster, target) && firstHop(cluster, target) === undefined,
    );
    const fresh = targets.filter((target) => !inFlight.has(target.partition) && isRequired(target));
    const urgent = fresh.filter((target) => !isSeparation(cluster, target));
    for (const target of [...changed, ...this.#promisingFirst(cluster, urgent).slice(0, this.#freeSlots())]) {
      await this.#begin(target, deadlineAt, inFlight.get(target.partition)?.revision);
    }
    if (urgent.length < fresh.length) await this.#startSeparations(cluster);
    return fresh[0] ?? moves.advancing().find(isRequired);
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

  async #takeDetour(cluster: Cluster, deadlineAt: number): Promise<void> {
    const { state, moves, logger } = this.#ports;
    for (const { partition } of moves.advancing()) this.#detours.prolong(partition);
    const stalled = moves.stalled();
    const detour = this.#detours.next(cluster, stalled);
    if (detour === undefined) return;
    const { partition } = detour;
    const cause = stalled.find(({ record }) => record.partition === partition)?.obstacle.detail;
    logger.warn({ partition, cause }, 'giving up the destination of a stalled replica move');
    const written = await this.#begin(detour, deadlineAt, state.moves.get(partition)?.revision);
    if (written === 'written') moves.reset(partition);
  }

  /**
   * Groups that are copied within a second come first, so that they do not lack a replica for as long as a large copy
   * takes. Each move that stalls holds a slot for a while, so those that will probably stall too come last.
   */
  #promisingFirst(cluster: Cluster, targets: readonly Target[]): readonly Target[] {
    if (targets.length === 0) return targets;
    const suspects = this.#ports.moves.stalled().flatMap(({ obstacle }) => obstacle.destination ?? []);
    const isDoubtful = (target: Target): boolean => {
      const holders = placementOf(cluster, target.partition);
      const lacksMajority = 2 * holders.filter(cluster.isUp).length <= holders.length;
      return lacksMajority || destinationsOf(cluster, target).some((nodeId) => suspects.includes(nodeId));
    };
    const isLarge = ({ partition }: Target): boolean =>
      cluster.bytesOf(partition) > this.#ports.config.placement.moveBytesPerSecondMax;
    const promising = targets.filter((target) => !isDoubtful(target));
    return [
      ...promising.filter((target) => !isLarge(target)),
      ...promising.filter(isLarge),
      ...targets.filter(isDoubtful),
    ];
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
        this.#lackingSpace.delete(partition);
        slots -= 1;
        await this.#begin(target, deadlineAt);
        continue;
      }
      if (!this.#lackingSpace.has(partition)) {
        logger.warn(
          { partition, nodes },
          'a partition depends on one zone or host until these nodes have more disk space',
        );
      }
      this.#lackingSpace.set(partition, { nodes, until: clock.monotonicMs() + spaceRecheckMs });
    }
  }

  /** The balancing moves that need not wait for a split. */
  #balancing(cluster: Cluster): readonly Target[] {
    const { splits, state } = this.#ports;
    const planned = this.pending(cluster).filter((target) => !state.moves.has(target.partition) && !isRequired(target));
    const fresh = this.#promisingFirst(cluster, planned);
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
    const { config, moves } = this.#ports;
    return Math.max(0, config.placement.movesMax - moves.advancing().length);
  }

  /** `revision` is that of the move that the plan took to be in flight. It may end or change at any time. */
  async #begin({ partition, target, reason }: Target, deadlineAt: number, revision = 0): Promise<Written> {
    const { writer, clock, logger } = this.#ports;
    const record: MoveRecord = { partition, target, reason, sinceMs: Math.floor(clock.wallMs()) };
    logger.info({ partition, target, reason }, 'starting a replica move');
    return writer.write([{ type: 'put', record: { type: 'move', record }, revision }], deadlineAt);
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
