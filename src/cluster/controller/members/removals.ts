/** Drains nodes, removes them once they hold no replica, and lets removed ones return. */
import type { Logger } from '../../../base/logger.ts';
import { nameGroup } from '../../../topology/replication.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { joinedNodeRecord } from '../../addresses/record-addresses.ts';
import type { ChangeOptions, ClusterChangeOutcome, BlockReason } from '../../admin/change-types.ts';
import type { StatusReports } from '../../admin/status.ts';
import type { LiveMap } from '../../map/live-map.ts';
import { anyStart, mayReturn, type MoveRecord, type NodeRecord, type Revised } from '../../map/records.ts';
import type { Joins } from './joins.ts';
import { BlockedNodes } from './blocked-nodes.ts';
import type { MoveTracker } from '../moves/move-tracker.ts';
import type { MovesPorts } from '../moves/moves.ts';
import { notWritten, withoutMoves } from '../outcomes.ts';
import { groupsOn, placementOf, refusalToRemove, type Cluster } from '../moves/placements.ts';
import { describePlan } from '../moves/plan-survival.ts';
import { removeUnlistedMember } from './unlisted-learners.ts';

export interface RemovalsPorts extends Pick<MovesPorts, 'members' | 'state' | 'writer' | 'clock'> {
  readonly map: LiveMap;
  readonly moves: MoveTracker;
  readonly joins: Pick<Joins, 'isWaiting'>;
  readonly cluster: () => Cluster;
  /** How long the controller has been unable to reach the node. Negative if it can. */
  readonly downMs: (nodeId: NodeId) => number;
  /** `placement.removalDelayMs`. */
  readonly delayMs: number;
  /** The deadline of a step that begins now. */
  readonly deadline: () => number;
  /** Whether this node leads the metadata group and has applied everything that was committed before the call. */
  readonly confirm: (deadlineAt: number) => Promise<boolean>;
  readonly reports: () => Promise<StatusReports>;
  readonly logger: Logger;
}

/** Long enough for a restart. A drained node has no replica to wait for, so it does not get `replaceDownAfterMs`. */
const drainedDownMsMax = 30_000;

export class Removals {
  readonly blockedNodes: BlockedNodes;
  readonly #ports: RemovalsPorts;
  /** The nodes whose drain was proposed with an unknown outcome, so that it may still be committed. */
  readonly #unconfirmed = new Set<NodeId>();
  /** When this controller first saw each draining node without replicas, by its id and the revision of its record. */
  #emptySinceMs = new Map<string, number>();

  constructor(ports: RemovalsPorts) {
    this.#ports = ports;
    this.blockedNodes = new BlockedNodes(ports.clock);
  }

  async remove(nodeId: NodeId, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { map, state, writer } = this.#ports;
    const cluster = this.#ports.cluster();
    const [node, known] = [map.node(nodeId), state.nodes.get(nodeId)];
    if (known !== undefined && mayReturn(known.record)) return this.#setNonce(known, '', { dryRun, deadlineAt });
    if (node === undefined || node.standing === 'removed') {
      return { type: 'not_found', detail: `There is no node named ${nodeId} in this cluster.` };
    }
    const refused = node.standing === 'joining' ? undefined : refusalToRemove(cluster, nodeId);
    if (refused !== undefined) return { type: 'refused', detail: refused };
    const plan = describePlan(cluster, { balance: false, leaving: nodeId });
    if (dryRun || node.standing === 'draining') return { type: 'accepted', plan };
    const { http, peer, labels, weight } = node;
    const standing = node.standing === 'joining' ? 'removed' : 'draining';
    const record: NodeRecord = {
      nodeId,
      http,
      peer,
      labels,
      weight,
      standing,
      stay: map.membershipOf(nodeId),
      nonce: '',
    };
    const put = { type: 'put', record: { type: 'node', record }, revision: known?.revision ?? 0 } as const;
    if ((await writer.write([put], deadlineAt)) === 'written') return { type: 'accepted', plan };
    this.#unconfirmed.add(nodeId);
    return notWritten;
  }

  /**
   * Makes a draining node an ordinary member again. A rebalance then returns its share of the replicas.
   *
   * Safety: this write and the removal both compare the revision of a `draining` record, so at most one of them takes
   * effect. A removed node therefore never becomes a member again with its old data and votes.
   */
  async cancel(nodeId: NodeId, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { map, writer, clock, logger, confirm } = this.#ports;
    // A deposed controller must not report that a node stays.
    if (!(await confirm(deadlineAt))) return { type: 'no_leader', detail: 'the metadata group has lost its leader' };
    const refusal = this.#refusalToCancel(nodeId);
    if (refusal !== undefined) return refusal;
    const known = joinedNodeRecord(this.#ports, nodeId);
    // A write to an unchanged record keeps an unconfirmed drain from taking effect later.
    if (known === undefined || (known.record.standing === 'up' && !this.#unconfirmed.has(nodeId)))
      return withoutMoves();
    const cluster = this.#ports.cluster();
    const revoked = cluster.isLost(nodeId) ? [] : this.#revocableMoves(nodeId);
    const plan = describePlan(afterCancel(cluster, nodeId, revoked), { balance: true });
    if (dryRun) return { type: 'accepted', plan };
    const sinceMs = Math.floor(clock.wallMs());
    const up = { type: 'node', record: { ...known.record, standing: 'up' } } as const;
    if ((await writer.write([{ type: 'put', record: up, revision: known.revision }], deadlineAt)) !== 'written')
      return this.#refusalToCancel(nodeId) ?? notWritten;
    this.#unconfirmed.delete(nodeId);
    logger.info({ peer: nodeId }, 'drain cancelled');
    // The rest only saves work. A move that is not turned back finishes, and the controller notices an imbalance itself.
    for (const { record, revision } of revoked) {
      const target = placementOf({ map, moves: new Map() }, record.partition);
      const back: MoveRecord = { partition: record.partition, target, reason: 'balance', sinceMs };
      await writer.write([{ type: 'put', record: { type: 'move', record: back }, revision }], deadlineAt);
    }
    return { type: 'accepted', plan };
  }

  #refusalToCancel(nodeId: NodeId): ClusterChangeOutcome | undefined {
    const { map } = this.#ports;
    const standing = map.node(nodeId)?.standing;
    if (standing === undefined)
      return { type: 'not_found', detail: `There is no node named ${nodeId} in this cluster.` };
    const advice = `run "flotilla node readmit ${nodeId}", and start it with an empty data directory`;
    if (standing === 'removed')
      return { type: 'refused', detail: `${nodeId} has been removed already: to bring it back, ${advice}` };
    // The operator may have disposed of a node that is shown without replicas.
    if (standing !== 'draining' || groupsOn({ map }, nodeId).length > 0) return undefined;
    return {
      type: 'refused',
      detail: `${nodeId} has given up all its replicas already: once it is removed, ${advice}`,
    };
  }

  /** Only lifts the ban. The node then joins like a wiped member, and `remove` restores the ban until it has. */
  async readmit(nodeId: NodeId, options: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { map, state } = this.#ports;
    const known = state.nodes.get(nodeId);
    if (known?.record.standing === 'removed') return this.#setNonce(known, anyStart, options);
    return map.node(nodeId) === undefined
      ? { type: 'not_found', detail: `There is no removed node named ${nodeId}. A new node needs no readmission.` }
      : { type: 'refused', detail: `${nodeId} is still a member: only a removed node can be readmitted` };
  }

  /**
   * Removes draining nodes that hold no replica, according to the directory and their own report. Peers do not talk
   * to a removed node, so it must learn first that its replicas were removed. A dead or wiped node sends no report.
   */
  async step(): Promise<void> {
    const { map, state, moves } = this.#ports;
    const draining = [...state.nodes.values()].filter(({ record }) => record.standing === 'draining');
    const empty = draining.filter(({ record: { nodeId } }) => {
      const mayIgnore = (id: PartitionId): boolean =>
        moves.isStalled(id) && !placementOf({ map, moves: state.moves }, id).includes(nodeId);
      return groupsOn({ map }, nodeId).length === 0 && moves.involving(nodeId).every(mayIgnore);
    });
    this.blockedNodes.retain(empty.map(({ record }) => record.nodeId));
    const removable = this.#pastDelay(empty);
    if (removable.length === 0) return;
    const reports = await this.#ports.reports();
    await Promise.all(
      removable.map(async (node) => this.blockedNodes.set(node.record.nodeId, await this.#removeIfDone(node, reports))),
    );
  }

  #pastDelay(empty: readonly Revised<NodeRecord>[]): Revised<NodeRecord>[] {
    const nowMs = this.#ports.clock.monotonicMs();
    const keyOf = ({ record, revision }: Revised<NodeRecord>): string => `${record.nodeId} ${revision}`;
    const sinceMs = (node: Revised<NodeRecord>): number => this.#emptySinceMs.get(keyOf(node)) ?? nowMs;
    this.#emptySinceMs = new Map(empty.map((node) => [keyOf(node), sinceMs(node)]));
    return empty.filter((node) => nowMs - sinceMs(node) >= this.#ports.delayMs);
  }

  /** Returns what the removal waits for. */
  async #removeIfDone(
    { record, revision }: Revised<NodeRecord>,
    reports: StatusReports,
  ): Promise<BlockReason | undefined> {
    const { map, moves, joins, writer, logger, downMs, deadline } = this.#ports;
    const { nodeId } = record;
    const cluster = this.#ports.cluster();
    const isDead = cluster.isLost(nodeId) || (!cluster.isUp(nodeId) && downMs(nodeId) >= drainedDownMsMax);
    const isWiped = !reports.has(nodeId) && (await joins.isWaiting(nodeId, deadline()));
    const isEmpty = reports.get(nodeId)?.length === 0 || isWiped;
    if (!isEmpty && !isDead) return this.#awaitDeletion(nodeId, reports.get(nodeId)?.[0]?.partition);
    const [moving] = moves.involving(nodeId);
    // Safety: a dead node may be a voter that a stalled move has not recorded, and its group may need it for a majority.
    if (!isEmpty && moving !== undefined) {
      const detail = `${nodeId} is down, and the move of ${nameGroup(moving)} may still need it`;
      return { cause: 'node_down', detail, remedy: `Start ${nodeId}, or remove what blocks that move.` };
    }
    // A move that ended meanwhile may have listed the node.
    if (groupsOn({ map }, nodeId).length > 0) return undefined;
    const removed = { type: 'node', record: { ...record, standing: 'removed' } } as const;
    const written = await writer.write([{ type: 'put', record: removed, revision }], deadline());
    if (written === 'written') logger.info({ peer: nodeId }, 'node drained and removed');
    return undefined;
  }

  /** `partition` is one of which the node still reports a replica. */
  async #awaitDeletion(nodeId: NodeId, partition: PartitionId | undefined): Promise<BlockReason> {
    const remedy = `Read the log of ${nodeId}, or stop it: it is removed once it has been down for 30 s.`;
    if (partition === undefined) return { cause: 'other', detail: `${nodeId} does not report its replicas`, remedy };
    await removeUnlistedMember(this.#ports, { partition, nodeId }, this.#ports.deadline());
    return { cause: 'other', detail: `${nodeId} has not deleted its replica of ${nameGroup(partition)}`, remedy };
  }

  /** The drain's moves that only replace the node, and have not changed their voters yet. */
  #revocableMoves(nodeId: NodeId): readonly Revised<MoveRecord>[] {
    const { map, state, moves } = this.#ports;
    const past = moves.status().filter(({ step }) => step === 'voters' || step === 'leave' || step === 'record');
    return [...state.moves.values()].filter(({ record: { partition, target, reason } }) => {
      const held = placementOf({ map, moves: new Map() }, partition);
      const departing = held.filter((holder) => !target.includes(holder));
      const replacesNode = departing.length === 1 && departing[0] === nodeId && target.length === held.length;
      return reason === 'drain' && replacesNode && !past.some((move) => move.partition === partition);
    });
  }

  async #setNonce(
    { record, revision }: Revised<NodeRecord>,
    nonce: string,
    { dryRun, deadlineAt }: ChangeOptions,
  ): Promise<ClusterChangeOutcome> {
    const put = { type: 'put', record: { type: 'node', record: { ...record, nonce } }, revision } as const;
    return dryRun || (await this.#ports.writer.write([put], deadlineAt)) === 'written' ? withoutMoves() : notWritten;
  }
}

/** The cluster as it will be once the node's drain and these moves are cancelled. */
function afterCancel(cluster: Cluster, nodeId: NodeId, revoked: readonly Revised<MoveRecord>[]): Cluster {
  const { map } = cluster;
  const nodes = map.nodes.map((node) => (node.nodeId === nodeId ? { ...node, standing: 'up' as const } : node));
  const { partitions, forming, metadata } = map;
  return {
    ...cluster,
    map: {
      nodes,
      partitions,
      forming,
      metadata,
      node: (id) => nodes.find((node) => node.nodeId === id),
      partition: (id) => map.partition(id),
    },
    moves: new Map([...cluster.moves].filter(([id]) => !revoked.some(({ record }) => record.partition === id))),
  };
}
