/** Drains nodes, removes them once they hold no replica, and lets removed ones return. */
import type { Logger } from '../../base/logger.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { ChangeOptions, ClusterChangeOutcome } from '../admin/change-types.ts';
import type { StatusReports } from '../admin/status.ts';
import type { LiveMap } from '../map/live-map.ts';
import { anyStart, mayReturn, type NodeRecord, type Revised } from '../map/records.ts';
import type { Admission } from './admission.ts';
import type { Moves, MovesPorts } from './moves.ts';
import { notWritten, withoutMoves } from './outcomes.ts';
import { groupsOn, placementOf, refusalToRemove, type Cluster } from './placements.ts';
import { describePlan } from './plan-survival.ts';
import { removeUnlistedMember } from './unlisted-learners.ts';

export interface RemovalsPorts extends Pick<MovesPorts, 'members' | 'state' | 'writer' | 'clock'> {
  readonly map: LiveMap;
  readonly moves: Moves;
  readonly admission: Pick<Admission, 'isWaiting'>;
  readonly cluster: () => Cluster;
  /** How long the controller has been unable to reach the node. Negative if it can. */
  readonly downMs: (nodeId: NodeId) => number;
  /** The deadline of a step that begins now. */
  readonly deadline: () => number;
  readonly reports: () => Promise<StatusReports>;
  readonly logger: Logger;
}

/** Long enough for a restart. A drained node has no replica to wait for, so it does not get `replaceDownAfterMs`. */
const drainedDownMsMax = 30_000;

export class Removals {
  readonly #ports: RemovalsPorts;

  constructor(ports: RemovalsPorts) {
    this.#ports = ports;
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
    return (await writer.write([put], deadlineAt)) === 'written' ? { type: 'accepted', plan } : notWritten;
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
    if (empty.length === 0) return;
    const reports = await this.#ports.reports();
    await Promise.all(empty.map((node) => this.#removeIfDone(node, reports)));
  }

  async #removeIfDone({ record, revision }: Revised<NodeRecord>, reports: StatusReports): Promise<void> {
    const { map, moves, admission, writer, logger, downMs, deadline } = this.#ports;
    const { nodeId } = record;
    const cluster = this.#ports.cluster();
    const isDead = cluster.isLost(nodeId) || (!cluster.isUp(nodeId) && downMs(nodeId) >= drainedDownMsMax);
    const isWiped = !reports.has(nodeId) && (await admission.isWaiting(nodeId, deadline()));
    const isEmpty = reports.get(nodeId)?.length === 0 || isWiped;
    // Safety: a dead node may be a voter that a stalled move has not recorded, and its group may need it for a majority.
    if (!isEmpty && !(isDead && moves.involving(nodeId).length === 0)) {
      const partition = reports.get(nodeId)?.[0]?.partition;
      if (partition !== undefined) await removeUnlistedMember(this.#ports, { partition, nodeId }, deadline());
      return;
    }
    // A move that ended meanwhile may have listed the node.
    if (groupsOn({ map }, nodeId).length > 0) return;
    const removed = { type: 'node', record: { ...record, standing: 'removed' } } as const;
    const written = await writer.write([{ type: 'put', record: removed, revision }], deadline());
    if (written === 'written') logger.info({ peer: nodeId }, 'node drained and removed');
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
