/** Checks, plans and records the changes that operators request. The controller's passes then carry them out. */
import type { Clock } from '../../base/clock.ts';
import { autoFactor } from '../../topology/replication.ts';
import { labelsAtJoin } from '../addresses/label-edits.ts';
import type { ChangeOptions, ClusterChange, ClusterChangeOutcome, NodeAddition } from '../admin/change-types.ts';
import type { Joins } from './members/joins.ts';
import { autoFactorRaise, factorAfterJoin, isRaiseDue } from './members/auto-factor.ts';
import type { MoveStarter } from './moves/move-starter.ts';
import type { PartitioningGoal } from './splits/partitioning-goal.ts';
import type { Partitioning } from './splits/partitioning.ts';
import { refusalToSetFactor, singleCopyRisks } from './moves/placements.ts';
import { describePlan, planForFactor, withSurvival } from './moves/plan-survival.ts';
import { notWritten } from './outcomes.ts';
import type { Removals } from './members/removals.ts';
import { cancelSplits } from './splits/split-cancel.ts';
import type { Splits } from './splits/splits.ts';
import type { TeamsGoal } from './moves/teams-goal.ts';
import type { RecordChange } from '../metadata/writer.ts';
import type { ControllerPorts } from './ports.ts';
import type { ClusterView } from './cluster-view.ts';

export interface RequestedChangesPorts extends ControllerPorts {
  readonly view: ClusterView;
  readonly joins: Joins;
  readonly removals: Removals;
  readonly moveStarter: MoveStarter;
  readonly teams: TeamsGoal;
  readonly partitioning: Partitioning;
  readonly goal: PartitioningGoal;
  readonly splits: Splits;
  readonly isConfirmedLeader: (deadlineAt: number) => Promise<boolean>;
}

export class RequestedChanges {
  readonly #ports: RequestedChangesPorts;
  #lastChange: Promise<unknown> = Promise.resolve();

  constructor(ports: RequestedChangesPorts) {
    this.#ports = ports;
  }

  /** Resolves with undefined, with nothing started, if this node has lost its leadership. */
  begin(change: ClusterChange, options: ChangeOptions): Promise<ClusterChangeOutcome | undefined> {
    const { removals, revocations, partitioning, view } = this.#ports;
    switch (change.type) {
      case 'add_node':
        return this.#add(change.node, options);
      case 'remove_node':
        return this.#serialized(options, () => removals.remove(change.nodeId, options));
      case 'cancel_drain':
        return this.#serialized(options, () => removals.cancel(change.nodeId, options));
      case 'readmit_node':
        return this.#serialized(options, () => removals.readmit(change.nodeId, options));
      case 'revoke_certificate':
        return this.#serialized(options, () => revocations.revoke(change, options));
      case 'set_replicas':
        return this.#serialized(options, () => this.#setReplicas(change.factor, options));
      case 'split_partition':
        return this.#serialized(options, () => partitioning.split(change.partition, view.current(), options));
      case 'set_partitions':
        return this.#serialized(options, () => partitioning.set(change, view.current(), options));
      case 'cancel_splits': {
        const ports = { ...this.#ports, bytesOf: view.current().bytesOf };
        return this.#serialized(options, () => cancelSplits(ports, change.partition, options));
      }
      case 'rebalance':
        return this.#rebalance(options);
    }
  }

  /** Call it in every pass. It takes its turn like a request, because a drain may be leaving too few nodes. */
  async maybeRaiseFactor(deadlineAt: number): Promise<void> {
    const { view, state, writer, clock, logger } = this.#ports;
    if (!isRaiseDue(view.current())) return;
    await this.#serialized({ dryRun: false, deadlineAt }, async () => {
      if (!isRaiseDue(view.current())) return;
      // The rebalance of the join may have ended already, with every leader still on the first node.
      const changes = [autoFactorRaise, ...(state.balance === undefined ? [rebalanceStart(clock)] : [])];
      if ((await writer.write(changes, deadlineAt)) !== 'written') return;
      logger.info({ from: 1, to: autoFactor }, 'replication factor raised, because the cluster has three nodes');
    });
  }

  /** These changes may be valid singly but not together, so each is checked after the previous write. */
  #serialized<T>({ deadlineAt }: ChangeOptions, work: () => Promise<T>): Promise<T | undefined> {
    const { isConfirmedLeader } = this.#ports;
    const done = this.#lastChange.then(async () => ((await isConfirmedLeader(deadlineAt)) ? work() : undefined));
    this.#lastChange = done.catch(() => undefined);
    return done;
  }

  async #add(given: NodeAddition, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { map, joins, partitioning, view } = this.#ports;
    const node = { ...given, labels: labelsAtJoin(given, map.node(given.nodeId)) };
    const splitRisks = await partitioning.risksOfJoining(view.current(), node.nodeId);
    const found = await joins.check(node, deadlineAt);
    if ('refused' in found) {
      const { refused: detail, mayPass } = found;
      return { type: 'refused', detail, ...(mayPass && { mayPass }) };
    }
    const joining = { ...node, standing: 'up' as const };
    const cluster = view.current();
    const disks =
      found.state.phase === 'joining' ? cluster.disks?.including(node.nodeId, found.state.space) : undefined;
    const replicationFactor = factorAfterJoin(cluster, joining);
    const moves = describePlan({ ...cluster, disks, replicationFactor }, { balance: true, joining });
    const plan = {
      ...moves,
      risks: [...singleCopyRisks(view.current(), node.nodeId), ...moves.risks, ...splitRisks],
    };
    if (dryRun) return { type: 'accepted', plan };
    const begun = await joins.begin(node, found, deadlineAt);
    return begun ? { type: 'accepted', plan } : notWritten;
  }

  /** Only records the target. The planner and the moves do the rest, starting with the metadata group. */
  async #setReplicas(factor: number, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { state, writer, logger, partitioning, view } = this.#ports;
    const splitRisks = await partitioning.risksOf({ ...view.current(), replicationFactor: factor });
    const cluster = view.current();
    const refused = refusalToSetFactor(cluster, factor);
    if (refused !== undefined) return { type: 'refused', detail: refused };
    const moves = withSurvival({ ...cluster, replicationFactor: factor }, planForFactor(cluster, factor));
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
    const { state, writer, clock, teams, moveStarter, view } = this.#ports;
    const plan = describePlan({ ...view.current(), teams: true }, { balance: true });
    const changes = [...teams.adoption(), ...(state.balance === undefined ? [rebalanceStart(clock)] : [])];
    if (!dryRun) moveStarter.retryFailedDestinations();
    if (dryRun || changes.length === 0) return { type: 'accepted', plan };
    return (await writer.write(changes, deadlineAt)) === 'written' ? { type: 'accepted', plan } : notWritten;
  }
}

/** The write that starts a rebalance, unless one is open. */
export function rebalanceStart(clock: Clock): RecordChange {
  const record = { type: 'balance', record: { sinceMs: Math.floor(clock.wallMs()) } } as const;
  return { type: 'put', record, revision: 0 };
}
