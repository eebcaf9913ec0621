/**
 * Records the moves that the plan calls for, up to `placement.movesMax`. Required moves, such as repairs and drains,
 * wait for no split. Moves that only improve the balance give way to splits. Nothing gives way to a stalled split or
 * move. A move starts only if it fits on the disks (`space/`).
 */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Config } from '../../../config/config.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { BlockReason } from '../../admin/change-types.ts';
import type { MoveRecord } from '../../map/records.ts';
import { Detours } from './detours.ts';
import { firstHop } from './first-hop.ts';
import type { MoveTracker } from './move-tracker.ts';
import {
  allPartitions,
  destinationsOf,
  isRequired,
  isUrgent,
  mayRedirect,
  placementOf,
  type Cluster,
  type PlacementTarget,
} from './placements.ts';
import type { Plans } from './plans.ts';
import type { MetadataState } from '../../metadata/state.ts';
import type { MoveSpace } from '../space/move-space.ts';
import type { Splits } from '../splits/splits.ts';
import type { MetadataWriter, Written } from '../../metadata/writer.ts';

export interface MoveStarterPorts {
  readonly state: Pick<MetadataState, 'moves'>;
  readonly space: MoveSpace;
  readonly plans: Plans;
  readonly moves: Pick<MoveTracker, 'advancing' | 'stalled' | 'reset'>;
  readonly splits: Pick<Splits, 'advancing'>;
  readonly writer: MetadataWriter;
  readonly config: Pick<Config, 'placement'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Every split shifts the quotas a little. Meanwhile only a node with less than this part of its quota gets replicas. */
const underfilledShare = 3 / 4;

export class MoveStarter {
  readonly #ports: MoveStarterPorts;
  readonly #detours: Detours;

  constructor(ports: MoveStarterPorts) {
    this.#ports = ports;
    this.#detours = new Detours(ports.clock);
  }

  /** The planned moves, except postponed ones. Those may wait for ever, so they hold up nothing. */
  pending(cluster: Cluster): readonly PlacementTarget[] {
    const { plans, space } = this.#ports;
    return space.fit(cluster, plans.targets(cluster)).filter((target) => !this.#failedDestination(cluster, target));
  }

  /** Why a planned move is put off: it does not fit on a disk, or its destination has just failed. */
  postponement(cluster: Cluster, target: PlacementTarget): BlockReason | undefined {
    const { plans, space } = this.#ports;
    return space.blockReasonFor(cluster, plans.targets(cluster), target) ?? this.#failedDestination(cluster, target);
  }

  /** Lets moves go to the destinations that have failed, because an operator has asked for them. */
  retryFailedDestinations(): void {
    this.#detours.forget((partition) => !this.#ports.state.moves.has(partition));
  }

  /** Also redirects moves in flight. Returns a required move that is waiting or advancing, if there is one. */
  async startRequired(cluster: Cluster, deadlineAt: number): Promise<PlacementTarget | undefined> {
    const { state, moves, plans, space } = this.#ports;
    space.review(cluster, [...plans.targets(cluster), ...moves.stalled().map(({ record }) => record)]);
    await this.#takeDetour(cluster, deadlineAt);
    const targets = this.pending(cluster);
    const inFlight = new Map(state.moves);
    const changed = targets.filter(
      (target) =>
        inFlight.has(target.partition) && mayRedirect(cluster, target) && firstHop(cluster, target) === undefined,
    );
    const fresh = targets.filter((target) => !inFlight.has(target.partition) && isRequired(target));
    const urgent = fresh.filter((target) => isUrgent(cluster, target));
    const separations = fresh.filter((target) => !isUrgent(cluster, target));
    const ordered = [...changed, ...this.#promisingFirst(cluster, urgent), ...separations];
    await this.#beginFitting(cluster, ordered, { inFlight, deadlineAt });
    return fresh[0] ?? moves.advancing().find(isRequired);
  }

  async startBalancing(cluster: Cluster, deadlineAt: number): Promise<void> {
    if (this.#freeSlots() === 0) return;
    const targets = this.#balancing(cluster).map((target) => firstHop(cluster, target) ?? target);
    await this.#beginFitting(cluster, targets, { inFlight: new Map(), deadlineAt });
  }

  /** Begins, in their order, the moves that fit beside those in flight. Only a redirect needs no free slot. */
  async #beginFitting(
    cluster: Cluster,
    targets: readonly PlacementTarget[],
    { inFlight, deadlineAt }: { readonly inFlight: MetadataState['moves']; readonly deadlineAt: number },
  ): Promise<void> {
    const { space } = this.#ports;
    let slots = this.#freeSlots();
    // A budget looks at every partition, and most passes start nothing.
    if (!targets.some(({ partition }) => slots > 0 || inFlight.has(partition))) return;
    const budget = space.budget(cluster);
    for (const target of targets) {
      const revision = inFlight.get(target.partition)?.revision;
      if ((revision === undefined && slots === 0) || !space.mayStart(cluster, target, budget)) continue;
      if (revision === undefined) slots -= 1;
      budget?.claim(target);
      await this.#begin(target, deadlineAt, revision);
    }
  }

  #failedDestination(cluster: Cluster, target: PlacementTarget): BlockReason | undefined {
    const mustStart = isUrgent(cluster, target) && !this.#ports.state.moves.has(target.partition);
    return mustStart ? undefined : this.#detours.blockReasonFor(cluster, target);
  }

  async #takeDetour(cluster: Cluster, deadlineAt: number): Promise<void> {
    const { state, moves, space, logger } = this.#ports;
    for (const { partition } of moves.advancing()) this.#detours.prolong(partition);
    const stalled = space.explained(cluster, moves.stalled());
    const budget = stalled.length > 0 ? space.budget(cluster) : undefined;
    const detour = budget && this.#detours.next(cluster, stalled, budget);
    if (detour === undefined) return;
    const { partition } = detour;
    const cause = stalled.find(({ record }) => record.partition === partition)?.blockReason.detail;
    logger.warn({ partition, cause }, 'giving up the destination of a stalled replica move');
    const written = await this.#begin(detour, deadlineAt, state.moves.get(partition)?.revision);
    if (written === 'written') moves.reset(partition);
  }

  /**
   * Groups that are copied within a second come first, so that they do not lack a replica for as long as a large copy
   * takes. Each move that stalls holds a slot for a while, so those that will probably stall too come last.
   */
  #promisingFirst(cluster: Cluster, targets: readonly PlacementTarget[]): readonly PlacementTarget[] {
    if (targets.length === 0) return targets;
    const { moves, space, config } = this.#ports;
    const suspects = moves.stalled().flatMap(({ blockReason }) => blockReason.destination ?? []);
    const isDoubtful = (target: PlacementTarget): boolean => {
      const holders = placementOf(cluster, target.partition);
      const lacksMajority = 2 * holders.filter(cluster.isUp).length <= holders.length;
      return lacksMajority || destinationsOf(cluster, target).some((nodeId) => suspects.includes(nodeId));
    };
    const isLarge = ({ partition }: PlacementTarget): boolean =>
      (space.survey?.totalsOf(partition).bytes ?? 0) > config.placement.moveBytesPerSecondMax;
    const promising = targets.filter((target) => !isDoubtful(target));
    return [
      ...promising.filter((target) => !isLarge(target)),
      ...promising.filter(isLarge),
      ...targets.filter(isDoubtful),
    ];
  }

  /** The balancing moves that need not wait for a split. */
  #balancing(cluster: Cluster): readonly PlacementTarget[] {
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
  async #begin({ partition, target, reason }: PlacementTarget, deadlineAt: number, revision = 0): Promise<Written> {
    const { writer, clock, logger } = this.#ports;
    const record: MoveRecord = { partition, target, reason, sinceMs: Math.floor(clock.wallMs()) };
    logger.info({ partition, target, reason }, 'starting a replica move');
    return writer.write([{ type: 'put', record: { type: 'move', record }, revision }], deadlineAt);
  }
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
