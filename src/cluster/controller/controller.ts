/**
 * The controller runs on the metadata group's leader. It admits and removes nodes, and places replicas and leaders.
 *
 * Each pass compares the current state (the metadata records, the groups' configurations, node reachability) with the
 * desired state and takes one step. Events affect only the timing of passes, and a successor needs nothing from this
 * controller's memory.
 *
 * Safety: in each term the controller first reads its own group, so it has applied every earlier controller's writes
 * before it decides anything. Each of its writes compares the revisions that it read.
 */
import { sleep } from '../../base/clock.ts';
import type { Config } from '../../config/config.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { labelsAtAdmission } from '../addresses/label-edits.ts';
import { LabelRecorder } from '../addresses/label-recorder.ts';
import { recordAddresses } from '../addresses/record-addresses.ts';
import { memberNodes } from '../map/partition-map.ts';
import type { StatusReports } from '../admin/status.ts';
import type {
  ChangeOptions,
  ClusterChange,
  ClusterChangeOutcome,
  NodeAddition,
  Operations,
  WaitingChange,
} from '../admin/change-types.ts';
import type { LocalReplicas } from '../routing/local-replicas.ts';
import { Admission, type AdmissionPorts } from './members/admission.ts';
import { BackgroundSteps } from './background-steps.ts';
import { LeaderBalancer } from './leaders/leader-balancer.ts';
import { MoveStarter } from './moves/move-starter.ts';
import { PartitioningGoal } from './splits/partitioning-goal.ts';
import { Partitioning, type PartitioningPorts } from './splits/partitioning.ts';
import { removeFromGroup, type LeaveResponse, type LeaveRequest } from './members/replica-removal.ts';
import { Moves, type MovesPorts } from './moves/moves.ts';
import {
  isRequired,
  planForFactor,
  refusalToSetFactor,
  singleCopyRisks,
  type Cluster,
  type Target,
} from './moves/placements.ts';
import { describePlan, withSurvival } from './moves/plan-survival.ts';
import { Plans } from './moves/plans.ts';
import { notWritten } from './outcomes.ts';
import { Removals } from './members/removals.ts';
import type { Revocations } from './members/revocations.ts';
import { metadataPartition } from '../map/records.ts';
import { cancelSplits } from './splits/split-cancel.ts';
import { Splits, type SplitsPorts } from './splits/splits.ts';
import { TeamsGoal, type TeamsGoalPorts } from './moves/teams-goal.ts';
import { waitingChanges } from './waiting.ts';
import type { RecordChange } from '../metadata/writer.ts';
import { LevelRaiser, type LevelRaiserPorts } from '../features/level-raiser.ts';

export interface ControllerPorts
  extends
    Omit<AdmissionPorts, 'limits'>,
    Omit<MovesPorts, 'limits' | 'confirm' | 'isUp' | 'map'>,
    Pick<TeamsGoalPorts, 'hasBootstrapped'>,
    Pick<PartitioningPorts, 'largeTags' | 'splitDelay'> {
  readonly transport: AdmissionPorts['transport'] & Pick<Transport, 'linked'>;
  readonly config: Pick<Config, 'placement' | 'raft' | 'storage'>;
  readonly splitHost: SplitsPorts['splitHost'] & PartitioningPorts['splitHost'];
  readonly levels: AdmissionPorts['levels'] & LevelRaiserPorts['levels'];
  readonly levelExchange: LevelRaiserPorts['levelExchange'];
  readonly revocations: Pick<Revocations, 'revoke'>;
  readonly replicas: Pick<LocalReplicas, 'leader' | 'execute'>;
  /** Fetches the replica status of every node that responds. */
  readonly reports: () => Promise<StatusReports>;
  /** Called if a pass throws, which is a bug: a step must handle every expected failure. */
  readonly onFailure: (error: unknown) => void;
}

/** An arbitrary key. Reading it confirms leadership, and that all earlier commits have been applied. */
const confirmingKey = Buffer.from('?');

export class Controller {
  readonly #ports: ControllerPorts;
  readonly #moves: Moves;
  readonly #moveStarter: MoveStarter;
  readonly #goal: PartitioningGoal;
  readonly #teams: TeamsGoal;
  readonly #splits: Splits;
  readonly #partitioning: Partitioning;
  readonly #admission: Admission;
  readonly #removals: Removals;
  readonly #background = new BackgroundSteps<'removals' | 'level'>();
  readonly #labels: LabelRecorder;
  readonly #levelRaiser: LevelRaiser;
  readonly #plans: Plans;
  readonly #leaders: LeaderBalancer;
  /** The term in which the metadata group was last read. The controller decides nothing in any other term. */
  #confirmedTerm = 0;
  /** Unreachable members, and the monotonic time at which each was first seen to be so in this term. */
  #downSince = new Map<NodeId, number>();
  #bytes: ReadonlyMap<PartitionId, number> = new Map();
  /** The last attempt to balance leaders failed, so the next one waits for the idle interval. */
  #leadersStuck = false;
  /** While splits or stalled moves keep a rebalance open, leaders are not checked again before this monotonic time. */
  #leadersCheckAt = 0;
  #lastChange: Promise<unknown> = Promise.resolve();
  #cancel: () => void = () => undefined;
  #running = false;
  #wakeRequested = false;
  #stopped = false;

  constructor(ports: ControllerPorts) {
    const { config } = ports;
    this.#ports = ports;
    const limits = { ...config.placement, promotionLagMax: config.raft.promotionLagMax };
    this.#moves = new Moves({
      ...ports,
      limits,
      isUp: (nodeId) => this.#cluster().isUp(nodeId),
      confirm: () => this.#confirm(),
    });
    this.#goal = new PartitioningGoal(ports);
    this.#teams = new TeamsGoal(ports, this.#goal);
    this.#splits = new Splits({ ...ports, goal: this.#goal });
    this.#admission = new Admission({ ...ports, limits: config.placement });
    const downMs = (nodeId: NodeId): number => ports.clock.monotonicMs() - (this.#downSince.get(nodeId) ?? Infinity);
    this.#removals = new Removals({
      ...ports,
      moves: this.#moves.tracker,
      admission: this.#admission,
      cluster: () => this.#cluster(),
      downMs,
      delayMs: config.placement.removalDelayMs,
      confirm: (deadlineAt) => this.#confirm(deadlineAt),
      deadline: () => this.#deadline(),
    });
    this.#labels = new LabelRecorder(ports);
    this.#levelRaiser = new LevelRaiser({ ...ports, confirm: (deadlineAt) => this.#confirm(deadlineAt) });
    this.#partitioning = new Partitioning({
      ...ports,
      levelRaiser: this.#levelRaiser,
      goal: this.#goal,
      splits: this.#splits,
    });
    this.#plans = new Plans(ports);
    this.#moveStarter = new MoveStarter({
      ...ports,
      plans: this.#plans,
      moves: this.#moves.tracker,
      splits: this.#splits,
    });
    this.#leaders = new LeaderBalancer({ ...ports, isAuto: () => this.isAuto() });
  }

  /** Call when the leader of the metadata group changes, or when the group has applied a write. */
  wake(): void {
    if (this.#stopped || !this.leads()) return;
    this.#wakeRequested = true;
    this.#schedule(0);
  }

  /** The leader of a partition on this node has changed. */
  leaderChanged(): void {
    this.#leaders.leaderChanged();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
  }

  leads(): boolean {
    const { replicas, nodeId } = this.#ports;
    return replicas.leader(metadataPartition)?.nodeId === nodeId;
  }

  /** Whether the cluster chooses its own partition count. */
  isAuto(): boolean {
    return this.#goal.record.auto;
  }

  /** Why an embedded store, whose only node is the controller, should not copy a partition of this size yet. */
  copyDelay(bytes: number): string | undefined {
    return this.#partitioning.copyDelay(bytes);
  }

  operations(): Operations {
    const partitioning = this.#partitioning.status(this.#cluster());
    return { operations: this.#moves.status(), partitioning, waiting: this.waiting() };
  }

  /** The changes that are getting nowhere. None on a follower, or before the first pass of a term. */
  waiting(): readonly WaitingChange[] {
    const { replicas, state } = this.#ports;
    if (!this.leads() || replicas.leader(metadataPartition)?.term !== this.#confirmedTerm || !state.loaded) return [];
    const cluster = this.#cluster();
    return waitingChanges({
      cluster,
      state,
      plans: this.#plans,
      moves: this.#moves.tracker,
      moveStarter: this.#moveStarter,
      splits: this.#splits,
      partitioning: this.#partitioning.status(cluster),
      joins: this.#admission.holdups.lasting(),
      removals: this.#removals.holdups.lasting(),
    });
  }

  /** Returns undefined, with nothing started, unless this node leads the metadata group. */
  async change(
    change: ClusterChange,
    { dryRun, deadlineAt }: ChangeOptions,
  ): Promise<ClusterChangeOutcome | undefined> {
    if (!this.leads() || !(await this.#isConfirmedLeader(deadlineAt))) return undefined;
    this.#bytes = bytesIn(await this.#ports.reports());
    const outcome = await this.#begin(change, { dryRun, deadlineAt });
    this.wake();
    return outcome;
  }

  /** Removes a quarantined replica from its group. Returns undefined, with nothing started, on a follower. */
  async removeReplica(request: LeaveRequest, deadlineAt: number): Promise<LeaveResponse | undefined> {
    if (!this.leads() || !(await this.#isConfirmedLeader(deadlineAt))) return undefined;
    const response = await removeFromGroup(this.#ports, request, deadlineAt);
    this.wake();
    return response;
  }

  /** Works on the raise until the level is active or the deadline passes. False, with nothing begun, on a follower. */
  async raiseLevel(level: number, deadlineAt: number): Promise<boolean> {
    const { levels, clock, config } = this.#ports;
    if (!(await this.#isConfirmedLeader(deadlineAt))) return false;
    const isActive = (): boolean => levels.active() >= level;
    while (
      !isActive() &&
      !this.#stopped &&
      clock.monotonicMs() < deadlineAt &&
      (await this.#isConfirmedLeader(deadlineAt))
    ) {
      await this.#levelRaiser.begin(level, deadlineAt);
      await this.#levelRaiser.step(deadlineAt);
      if (!isActive()) await sleep(clock, config.placement.stepMs);
    }
    return true;
  }

  #begin(change: ClusterChange, options: ChangeOptions): Promise<ClusterChangeOutcome | undefined> {
    switch (change.type) {
      case 'add_node':
        return this.#add(change.node, options);
      case 'remove_node':
        return this.#serialized(options, () => this.#removals.remove(change.nodeId, options));
      case 'cancel_drain':
        return this.#serialized(options, () => this.#removals.cancel(change.nodeId, options));
      case 'readmit_node':
        return this.#serialized(options, () => this.#removals.readmit(change.nodeId, options));
      case 'revoke_certificate':
        return this.#serialized(options, () => this.#ports.revocations.revoke(change, options));
      case 'set_replicas':
        return this.#serialized(options, () => this.#setReplicas(change.factor, options));
      case 'split_partition':
        return this.#serialized(options, () => this.#partitioning.split(change.partition, this.#cluster(), options));
      case 'set_partitions':
        return this.#serialized(options, () => this.#partitioning.set(change, this.#cluster(), options));
      case 'cancel_splits': {
        const ports = { ...this.#ports, goal: this.#goal, splits: this.#splits, bytesOf: this.#cluster().bytesOf };
        return this.#serialized(options, () => cancelSplits(ports, change.partition, options));
      }
      case 'rebalance':
        return this.#rebalance(options);
    }
  }

  /** These changes may be valid singly but not together, so each is checked after the previous write. */
  #serialized<T>({ deadlineAt }: ChangeOptions, work: () => Promise<T>): Promise<T | undefined> {
    const done = this.#lastChange.then(async () => ((await this.#isConfirmedLeader(deadlineAt)) ? work() : undefined));
    this.#lastChange = done.catch(() => undefined);
    return done;
  }

  async #add(given: NodeAddition, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const node = { ...given, labels: labelsAtAdmission(given, this.#ports.map.node(given.nodeId)) };
    const found = await this.#admission.check(node, deadlineAt);
    if ('refused' in found) {
      const { refused: detail, mayPass } = found;
      return { type: 'refused', detail, ...(mayPass && { mayPass }) };
    }
    const joining = { ...node, standing: 'up' as const };
    const moves = describePlan(this.#cluster(), { balance: true, joining });
    const plan = {
      ...moves,
      risks: [
        ...singleCopyRisks(this.#cluster(), node.nodeId),
        ...moves.risks,
        ...this.#partitioning.risksOfJoining(this.#cluster(), node.nodeId),
      ],
    };
    if (dryRun) return { type: 'accepted', plan };
    const begun = await this.#admission.begin(node, found, deadlineAt);
    return begun ? { type: 'accepted', plan } : notWritten;
  }

  /** Only records the target. The planner and the moves do the rest, starting with the metadata group. */
  async #setReplicas(factor: number, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { state, writer, logger } = this.#ports;
    const cluster = this.#cluster();
    const refused = refusalToSetFactor(cluster, factor);
    if (refused !== undefined) return { type: 'refused', detail: refused };
    const moves = withSurvival({ ...cluster, replicationFactor: factor }, planForFactor(cluster, factor));
    const splitRisks = this.#partitioning.risksOf({ ...cluster, replicationFactor: factor });
    const plan = { ...moves, risks: [...moves.risks, ...splitRisks] };
    if (dryRun) return { type: 'accepted', plan };
    // An unchanged factor is written too, so that an earlier change with an unknown outcome cannot take effect later.
    const record = { type: 'replication', record: { factor } } as const;
    const written = await writer.write(
      [{ type: 'put', record, revision: state.replication?.revision ?? 0 }],
      deadlineAt,
    );
    if (written !== 'written') return notWritten;
    logger.info({ from: cluster.replicationFactor, to: factor }, 'replication factor set');
    return { type: 'accepted', plan };
  }

  async #rebalance({ dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { state } = this.#ports;
    const plan = describePlan({ ...this.#cluster(), teams: true }, { balance: true });
    const changes = [...this.#teams.adoption(), ...(state.balance === undefined ? [this.#rebalanceStart()] : [])];
    if (!dryRun) this.#moveStarter.retryFailedDestinations();
    if (dryRun || changes.length === 0) return { type: 'accepted', plan };
    return (await this.#ports.writer.write(changes, deadlineAt)) === 'written'
      ? { type: 'accepted', plan }
      : notWritten;
  }

  #rebalanceStart(): RecordChange {
    const record = { type: 'balance', record: { sinceMs: this.#now() } } as const;
    return { type: 'put', record, revision: 0 };
  }

  #schedule(delayMs: number): void {
    if (this.#running || this.#stopped) return;
    this.#cancel();
    this.#cancel = this.#ports.clock.after(delayMs, () => void this.#run());
  }

  async #run(): Promise<void> {
    if (this.#stopped || !this.leads()) return;
    this.#running = true;
    this.#wakeRequested = false;
    try {
      await this.#pass();
    } catch (error) {
      this.#ports.onFailure(error);
    } finally {
      this.#running = false;
    }
    this.#schedule(this.#pauseMs());
  }

  #pauseMs(): number {
    const { stepMs, idleStepMs } = this.#ports.config.placement;
    return this.#wakeRequested || this.#isBusy() ? stepMs : idleStepMs;
  }

  #isBusy(): boolean {
    const { state } = this.#ports;
    const hasNodeInTransition = [...state.nodes.values()].some(
      ({ record }) => record.standing === 'joining' || record.standing === 'draining',
    );
    const movesLeaders = (state.balance !== undefined && !this.#leadersStuck) || this.#leaders.isGathering;
    const advancing = this.#moves.tracker.advancing().length + this.#splits.advancing().length;
    return advancing > 0 || movesLeaders || hasNodeInTransition;
  }

  /**
   * Each phase has its own deadline, so a phase that times out in every pass cannot starve the later ones. The steps
   * that wait for other groups or nodes run in the background.
   */
  async #pass(): Promise<void> {
    const { state, config, onFailure } = this.#ports;
    if (!(await this.#isConfirmedLeader(this.#deadline()))) return;
    this.#observeNodes();
    await this.#teams.step(this.#deadline());
    await this.#admission.startPurges(
      config.placement.movesMax - this.#moves.tracker.advancing().length,
      this.#deadline(),
    );
    this.#admission.step().catch(onFailure);
    await recordAddresses(this.#ports, this.#cluster().isUp, this.#deadline());
    await this.#labels.step(this.#deadline());
    this.#background.run('removals', () => this.#removals.step()).catch(onFailure);
    this.#background.run('level', () => this.#levelRaiser.step(this.#deadline())).catch(onFailure);
    this.#splits.step(this.#deadline());
    // Repairs come before splits, and splits before balancing, because smaller partitions balance with less copying.
    const requiredMove = await this.#moveStarter.startRequired(this.#cluster(), this.#deadline());
    const hasStalledMove = (id: PartitionId): boolean => this.#moves.tracker.isStalled(id);
    await this.#partitioning.grow(this.#cluster(), { requiredMove, hasStalledMove, deadlineAt: this.#deadline() });
    await this.#moveStarter.startBalancing(this.#cluster(), this.#deadline());
    this.#leadersStuck = false;
    this.#moves.step().catch(onFailure);
    if (this.#moves.tracker.advancing().length > 0) return;
    // Moves that wait for a split or for a stalled move do not hold up the leaders.
    const isAboutToStart = ({ partition }: Target): boolean => !state.moves.has(partition);
    if (!this.#splits.areInFlight && this.#moveStarter.pending(this.#cluster()).some(isAboutToStart)) return;
    if (this.#plans.needsRebalance(this.#cluster()))
      await this.#ports.writer.write([this.#rebalanceStart()], this.#deadline());
    else await this.#balanceLeaders();
  }

  #deadline(): number {
    return this.#ports.clock.monotonicMs() + this.#ports.config.placement.stepTimeoutMs;
  }

  /** Whether this node leads, in a term in which it has read its group. */
  async #isConfirmedLeader(deadlineAt: number): Promise<boolean> {
    const { replicas, state } = this.#ports;
    const term = replicas.leader(metadataPartition)?.term;
    if (!this.leads() || term === undefined) return false;
    if (this.#confirmedTerm !== term && (await this.#confirm(deadlineAt))) {
      this.#confirmedTerm = term;
      // A node that was down in an earlier term may have been up since.
      this.#downSince.clear();
      this.#moves.tracker.reset();
      this.#labels.reset();
      this.#partitioning.reset();
      this.#leaders.postpone();
      if (term === 1) this.#leaders.bootstrapped();
    }
    return this.#confirmedTerm === term && this.leads() && state.loaded;
  }

  async #confirm(deadlineAt = this.#deadline()): Promise<boolean> {
    const read = await this.#ports.replicas.execute(
      metadataPartition,
      { type: 'read', key: confirmingKey },
      deadlineAt,
    );
    return read.type === 'value';
  }

  #observeNodes(): void {
    const { map, clock } = this.#ports;
    const { isUp, isLost } = this.#cluster();
    const down = memberNodes(map).flatMap(({ nodeId }) => (isUp(nodeId) ? [] : [nodeId]));
    this.#downSince = new Map(down.map((nodeId) => [nodeId, this.#downSince.get(nodeId) ?? clock.monotonicMs()]));
    // Leader balancing waits for a node that may be restarting, but not for one that is lost.
    if (!down.every(isLost)) this.#leaders.postpone();
  }

  /** A rebalance ends when the leaders are balanced too, and no split or move is left. */
  async #balanceLeaders(): Promise<void> {
    const { state, writer, clock, config } = this.#ports;
    const { balance } = state;
    if (balance === undefined && !this.#leaders.isDue()) return;
    const hasMovesLeft = state.moves.size > 0 || !this.#plans.targets(this.#cluster()).every(isRequired);
    const staysOpen = this.#splits.areInFlight || hasMovesLeft;
    if (staysOpen && clock.monotonicMs() < this.#leadersCheckAt) return;
    const step = await this.#leaders.step(this.#cluster().isUp);
    this.#leadersStuck = step === 'blocked';
    if (step !== 'transferred') this.#leadersCheckAt = clock.monotonicMs() + config.placement.idleStepMs;
    if (step !== 'balanced' || balance === undefined || staysOpen) return;
    const { record, revision } = balance;
    await writer.write([{ type: 'delete', record: { type: 'balance', record }, revision }], this.#deadline());
  }

  #cluster(): Cluster {
    const { map, state, transport, nodeId, config, clock, isLow } = this.#ports;
    const { virtualNodes, replaceDownAfterMs } = config.placement;
    const isUp = (other: NodeId): boolean => other === nodeId || transport.linked(other);
    const now = clock.monotonicMs();
    return {
      map,
      moves: state.moves,
      isUp,
      isLost: (other) => !isUp(other) && now - (this.#downSince.get(other) ?? now) >= replaceDownAfterMs,
      isLow,
      replicationFactor: map.replicationFactor,
      virtualNodes,
      teams: this.#teams.isWanted,
      bytesOf: (partition) => this.#bytes.get(partition) ?? 0,
    };
  }

  #now(): number {
    return Math.floor(this.#ports.clock.wallMs());
  }
}

function bytesIn(reports: StatusReports): ReadonlyMap<PartitionId, number> {
  const bytes = new Map<PartitionId, number>();
  for (const report of [...reports.values()].flat()) {
    bytes.set(report.partition, Math.max(bytes.get(report.partition) ?? 0, report.bytes));
  }
  return bytes;
}
