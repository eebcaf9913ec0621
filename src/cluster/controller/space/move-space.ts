/**
 * Keeps the controller's knowledge of the disks current while replicas are to be moved, and says which of the planned
 * moves fit. The disks are measured in the background, so that a slow node does not slow the controller.
 */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { BlockReason } from '../../admin/change-types.ts';
import type { StalledMove } from '../moves/move-tracker.ts';
import { destinationsOf, type Cluster, type PlacementTarget } from '../moves/placements.ts';
import { lacksSpace } from '../block-reasons.ts';
import { DiskBudget, receiversOf, type Demand } from './disk-budget.ts';
import { DiskSurvey, type SurveyPorts } from './disk-survey.ts';
import { fitTargets, type Fitting } from './fitting.ts';

export interface MoveSpacePorts extends SurveyPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onMeasured: () => void;
  readonly onFailure: (error: unknown) => void;
}

const measureEveryMs = 5000;
/** A node that has just joined responds within this time. */
const retryMs = 250;
/** After this time a move starts without knowing its receiver's space. The receiver still keeps its reserve. */
const unmeasuredMsMax = 5000;
const claimsOnly: Demand = { copies: new Map(), needsMargin: false, yieldsToSplits: false };

export class MoveSpace {
  readonly #ports: MoveSpacePorts;
  #survey: DiskSurvey | undefined;
  /** The measurement in flight. Its result is dropped if this has changed. */
  #measuring: Promise<DiskSurvey> | undefined;
  /** This and the following are monotonic times. */
  #measuredAt = -Infinity;
  /** When each planned receiver was first missing from the survey. */
  #unmeasuredSince = new Map<NodeId, number>();
  #fitted:
    | { readonly planned: readonly PlacementTarget[]; readonly survey: DiskSurvey; readonly fitting: Fitting }
    | undefined;
  #loggedNodes = '';

  constructor(ports: MoveSpacePorts) {
    this.#ports = ports;
  }

  get survey(): DiskSurvey | undefined {
    return this.#survey;
  }

  /** Call it in each new term, because the survey is current only while `review` is called. */
  reset(): void {
    this.#survey = undefined;
    this.#measuring = undefined;
    this.#measuredAt = -Infinity;
    this.#unmeasuredSince.clear();
    this.#loggedNodes = '';
  }

  /** Call it in each pass, with the moves that are planned or stalled. */
  review(cluster: Cluster, targets: readonly PlacementTarget[]): void {
    const receivers = new Set(targets.flatMap((target) => destinationsOf(cluster, target)));
    if (receivers.size === 0) return this.reset();
    const now = this.#ports.clock.monotonicMs();
    // The alternatives to a planned receiver must be known too.
    const members = cluster.map.nodes.filter(({ nodeId, standing }) => standing === 'up' && cluster.isUp(nodeId));
    const unmeasured = members.filter(({ nodeId }) => this.#survey?.spaceOf(nodeId) === undefined);
    this.#unmeasuredSince = new Map(unmeasured.map(({ nodeId }) => [nodeId, this.#unmeasuredSince.get(nodeId) ?? now]));
    const isAwaited = unmeasured.some(({ nodeId }) => this.#isAwaited(nodeId));
    if (now >= this.#measuredAt + (isAwaited ? retryMs : measureEveryMs)) this.#measure();
  }

  /** A budget for the moves that start now. Undefined until the disks have been measured. */
  budget(cluster: Cluster): DiskBudget | undefined {
    return this.#survey && new DiskBudget(cluster, this.#survey);
  }

  mayStart(cluster: Cluster, target: PlacementTarget, budget: DiskBudget | undefined): boolean {
    const receivers = receiversOf(cluster, target);
    if (budget === undefined) return receivers.length === 0;
    return !receivers.some((nodeId) => this.#isAwaited(nodeId)) && budget.shortNodes(target, receivers).length === 0;
  }

  /** The planned moves without those that lack space, and with other receivers where that helps. */
  fit(cluster: Cluster, planned: readonly PlacementTarget[]): readonly PlacementTarget[] {
    const fitting = this.#fittingOf(cluster, planned);
    return fitting === undefined ? planned : planned.flatMap(({ partition }) => fitting.targets.get(partition) ?? []);
  }

  /** Why `fit` omits one of the planned moves. */
  blockReasonFor(
    cluster: Cluster,
    planned: readonly PlacementTarget[],
    { partition }: PlacementTarget,
  ): BlockReason | undefined {
    const fitting = this.#fittingOf(cluster, planned);
    const nodes = fitting?.targets.has(partition) === true ? undefined : fitting?.waiting.get(partition);
    if (nodes === undefined) return undefined;
    return lacksSpace(new Map(nodes.map((nodeId) => [nodeId, fitting?.missingBytes.get(nodeId) ?? 0])), this.#survey);
  }

  /**
   * Gives the missing space as the reason for each move whose receiver cannot take the rest of its copies and keep its
   * reserve. The leader reports only that the transfer fails.
   */
  explained(cluster: Cluster, stalled: readonly StalledMove[]): readonly StalledMove[] {
    const budget = stalled.length > 0 ? this.budget(cluster) : undefined;
    return stalled.map((move) => {
      const { cause, destination } = move.blockReason;
      if (destination === undefined || (cause !== 'disk_space' && cause !== 'snapshot')) return move;
      const bytes = budget?.advisedBytes(destination, claimsOnly) ?? 0;
      return bytes > 0
        ? { ...move, blockReason: { ...lacksSpace(new Map([[destination, bytes]]), this.#survey), destination } }
        : move;
    });
  }

  #isAwaited(nodeId: NodeId): boolean {
    if (this.#survey?.spaceOf(nodeId) !== undefined) return false;
    const now = this.#ports.clock.monotonicMs();
    return now - (this.#unmeasuredSince.get(nodeId) ?? now) < unmeasuredMsMax;
  }

  #measure(): void {
    if (this.#measuring !== undefined) return;
    const { clock, onMeasured, onFailure } = this.#ports;
    const measuring = DiskSurvey.take(this.#ports);
    this.#measuring = measuring;
    const keep = (survey: DiskSurvey): void => {
      if (this.#measuring !== measuring) return;
      this.#measuring = undefined;
      this.#survey = survey;
      this.#measuredAt = clock.monotonicMs();
      onMeasured();
    };
    measuring.then(keep).catch(onFailure);
  }

  /** `planned` is the same array until the plan's inputs change. */
  #fittingOf(cluster: Cluster, planned: readonly PlacementTarget[]): Fitting | undefined {
    const survey = this.#survey;
    if (survey === undefined) return undefined;
    if (this.#fitted?.planned === planned && this.#fitted.survey === survey) return this.#fitted.fitting;
    const fitting = fitTargets(planned, { cluster, budget: new DiskBudget(cluster, survey) });
    this.#fitted = { planned, survey, fitting };
    this.#log(fitting);
    return fitting;
  }

  #log({ missingBytes }: Fitting): void {
    const nodes = [...missingBytes.keys()].sort().join();
    if (nodes !== '' && nodes !== this.#loggedNodes) {
      this.#ports.logger.warn({ missingBytes: Object.fromEntries(missingBytes) }, 'replica moves wait for disk space');
    }
    this.#loggedNodes = nodes;
  }
}
