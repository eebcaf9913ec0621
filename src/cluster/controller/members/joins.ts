/**
 * Adds nodes, each independently: contact it, register it as `joining`, remove its former replicas from their groups,
 * send it the join approval, and start a rebalance.
 *
 * Safety: a former member with an empty directory has forgotten the votes and acknowledged entries of all its replicas,
 * so it must never use their ids again. Each group therefore first commits a configuration without the node, by a
 * majority of the other voters. The node is then approved with those configurations as tombstones, so it never creates
 * a replica with an id issued until then, even if a deposed leader still addresses one. Its new start counts exceed all
 * those of its previous membership, so peers cannot mistake the wiped node for a stale copy, or the reverse.
 */
import { nameGroup } from '../../../topology/replication.ts';
import type { Logger } from '../../../base/logger.ts';
import { tooOldToJoin } from '../../../network/transport/oldest-peer.ts';
import { removalNotice } from '../../../network/transport/removal-notice.ts';
import { isSameAddress } from '../../../api/url-scheme.ts';
import type { PlacementConfig } from '../../../config/config.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import type { IdentityStore } from '../../../core/ports/identity.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import type { GroupMembers } from '../../admin/group-members.ts';
import { isUnanswered } from '../../routing/leader-calls.ts';
import type { LiveMap } from '../../map/live-map.ts';
import type { NodeAddition, BlockReason } from '../../admin/change-types.ts';
import { BackgroundSteps } from '../background-steps.ts';
import { BlockedNodes } from './blocked-nodes.ts';
import { joinApprovalRpc, type Tombstone } from './join-messages.ts';
import { joinStateRpc, type JoinState } from '../../features/join-state.ts';
import { nodeDown, noLeader, unexplained } from '../block-reasons.ts';
import { allPartitions, groupsOn, placementOf, placementWithout } from '../moves/placements.ts';
import { memberNodes, onlyCopiesOn } from '../../map/partition-map.ts';
import {
  baseStartCount,
  levelKey,
  mayReturn,
  type MoveRecord,
  type NodeRecord,
  type Revised,
} from '../../map/records.ts';
import type { MetadataState } from '../../metadata/state.ts';
import { removeUnlistedMember } from './unlisted-learners.ts';
import type { MetadataWriter, RecordChange } from '../../metadata/writer.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import { tooOld, type NodeLevels } from '../../features/node-levels.ts';

export interface JoinsPorts {
  readonly nodeId: NodeId;
  readonly map: LiveMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly members: GroupMembers;
  readonly levels: Pick<NodeLevels, 'report'>;
  readonly identity: Pick<IdentityStore, 'authPromised'>;
  readonly clock: Clock;
  readonly transport: Pick<Transport, 'request' | 'connected' | 'isTooOld'>;
  /** Connects to a node that is not in the map yet. `undefined` drops that connection. */
  readonly contact: (nodeId: NodeId, peer: string | undefined) => void;
  readonly limits: Pick<PlacementConfig, 'stepTimeoutMs' | 'contactTimeoutMs' | 'stepMs'>;
  readonly cluster: { readonly clusterId: () => string; readonly clusterName: string; readonly founding: string };
  readonly logger: Logger;
}

export interface JoinRefusal {
  readonly refused: string;
  /** The refusal may be temporary, as with a name that does not resolve yet or a network fault. */
  readonly mayPass?: true;
}

/** `revision` is that of the node's record before the check. If it has changed, the node may have joined. */
export interface CheckedNode {
  readonly state: JoinState;
  readonly revision: number;
  /** The revision of the level record against which the node was checked. */
  readonly levelRevision: number;
}

function taken(nodeId: NodeId): string {
  return `the name ${nodeId} is already used by a member`;
}

function mustUpgrade(nodeId: NodeId, detail: string): BlockReason {
  return { cause: 'other', detail, remedy: `Upgrade ${nodeId}.` };
}

const concurrentViewsMax = 16;

export class Joins {
  readonly blockedNodes: BlockedNodes;
  readonly #ports: JoinsPorts;
  readonly #steps = new BackgroundSteps<NodeId>();

  constructor(ports: JoinsPorts) {
    this.#ports = ports;
    this.blockedNodes = new BlockedNodes(ports.clock);
  }

  /** Contacts the node and checks whether it may join. Changes nothing. */
  async check(node: NodeAddition, deadlineAt: number): Promise<CheckedNode | JoinRefusal> {
    const { map, state: records, transport, contact, cluster, nodeId: self } = this.#ports;
    const { nodeId, peer, http } = node;
    const { record: known, revision = 0 } = records.nodes.get(nodeId) ?? {};
    if (known?.standing === 'removed' && !mayReturn(known)) {
      const notice = removalNotice({ nodeId, clusterId: cluster.clusterId(), revision });
      return { refused: `${notice}: an administrator must first run "flotilla node readmit ${nodeId}"`, mayPass: true };
    }
    const others = memberNodes(map).filter((other) => other.nodeId !== nodeId);
    const clash = others.find((other) => other.peer === peer || isSameAddress(other.http, http));
    if (clash !== undefined) {
      return { refused: `${clash.nodeId} already has the address ${clash.peer === peer ? peer : http}` };
    }
    if (nodeId === self) return { refused: taken(nodeId) };
    // Never redirect the connection of a connected member: the caller may have given the wrong node id.
    const isContacted = map.node(nodeId) === undefined || !transport.connected(nodeId);
    if (isContacted) contact(nodeId, peer);
    try {
      const state = await this.#stateOf(nodeId, deadlineAt);
      if (state === undefined) {
        if (transport.isTooOld?.(nodeId)) return { refused: tooOldToJoin(nodeId) };
        const advice = 'start it with --join first, and check its peer address';
        return { refused: `no node named ${nodeId} responds at ${peer}: ${advice}`, mayPass: true };
      }
      const refused = this.#refusal(node, state);
      if (refused !== undefined) return { refused };
      // A join would undo the administrator's decision. The drain ends without this node, as for a dead one.
      if (known?.standing === 'draining') {
        const advice = `it can join after its removal, once an administrator has run "flotilla node readmit ${nodeId}"`;
        return { refused: `${nodeId} is being drained: ${advice}`, mayPass: true };
      }
      const [only] = state.phase === 'joining' ? onlyCopiesOn(map, nodeId) : [];
      if (only === undefined) return { state, revision, levelRevision: records.level?.revision ?? 0 };
      const advice = 'start it with its data directory, or run "flotilla recover" on the other nodes';
      return {
        refused: `${nodeId} has no data, but held the only copy of ${nameGroup(only)}: ${advice}`,
        mayPass: true,
      };
    } finally {
      // From here on, only the map provides the node's address.
      if (isContacted) contact(nodeId, undefined);
    }
  }

  /** Whether the node is connected and waits to join, which means that it has no data. */
  async isWaiting(nodeId: NodeId, deadlineAt: number): Promise<boolean> {
    return this.#ports.transport.connected(nodeId) && (await this.#stateOf(nodeId, deadlineAt))?.phase === 'joining';
  }

  #refusal({ nodeId, peer }: NodeAddition, state: JoinState): string | undefined {
    const { map, cluster } = this.#ports;
    if (state.phase === 'joining') {
      if (state.clusterName === cluster.clusterName) return this.#versionRefusal(nodeId, state);
      return `${nodeId} is configured for cluster ${state.clusterName}, but this cluster is ${cluster.clusterName}`;
    }
    if (state.clusterId !== cluster.clusterId()) {
      return `${nodeId} at ${peer} belongs to another cluster, ${state.clusterId}`;
    }
    const standing = map.node(nodeId)?.standing;
    if (standing === 'joining') return undefined;
    if (standing === 'removed') return `${nodeId} was removed: it can rejoin only with an empty data directory`;
    return taken(nodeId);
  }

  #versionRefusal(nodeId: NodeId, { levels }: JoinState): string | undefined {
    const { supported } = levels;
    const required = this.#requiredLevel();
    return supported < required ? tooOld(nodeId, { supported, required }) : undefined;
  }

  /** This node's own promise covers a level without a record: the initial one, or one lost in a forced recovery. */
  #requiredLevel(): number {
    const { state, levels } = this.#ports;
    return Math.max(levels.report().promised, state.level?.record.level ?? 0);
  }

  /** Registers the node as `joining`. `step` then approves it. */
  async begin(
    node: NodeAddition,
    { state, revision, levelRevision }: CheckedNode,
    deadlineAt: number,
  ): Promise<boolean> {
    const { map, state: records, writer } = this.#ports;
    const { nodeId, http, peer, labels, weight } = node;
    const known = records.nodes.get(nodeId);
    const nonce = state.phase === 'joining' ? state.nonce : (known?.record.nonce ?? '');
    const isJoining = known?.record.standing === 'joining';
    // Already registered, or approved but not yet recorded as `up`. Its membership must not change.
    if (isJoining && (state.phase === 'member' || (known.record.nonce === nonce && known.record.peer === peer)))
      return true;
    if ((known?.revision ?? 0) !== revision) return false;
    // An initial member has no record until something about it changes.
    const previousMembership = known?.record.stay ?? (map.node(nodeId) === undefined ? -1 : map.membershipOf(nodeId));
    const stay = previousMembership + 1;
    const record: NodeRecord = { nodeId, http, peer, labels, weight, standing: 'joining', stay, nonce };
    const put: RecordChange = { type: 'put', record: { type: 'node', record }, revision };
    // Safety: a raise that began after the check may not count this node (`features/level-raiser.ts`).
    return (await writer.write([put], deadlineAt, [{ key: levelKey, revision: levelRevision }])) === 'written';
  }

  /** Starts up to `slots` moves that remove rejoining nodes from their groups. It waits for no other group. */
  async startPurges(slots: number, deadlineAt: number): Promise<void> {
    const { map, state } = this.#ports;
    let left = slots;
    for (const { record } of this.#joining().filter((node) => node.record.stay > 0)) {
      for (const id of allPartitions({ map })) {
        if (left <= 0) return;
        const placement = placementOf({ map, moves: state.moves }, id);
        if (state.moves.has(id) || !placement.includes(record.nodeId)) continue;
        if (await this.#purge(id, { target: placementWithout(record.nodeId, placement), revision: 0 }, deadlineAt))
          left -= 1;
      }
    }
  }

  /** Starts a step for each joining node whose last one has ended, and resolves when those have. */
  async step(): Promise<void> {
    const joining = this.#joining();
    this.blockedNodes.retain(joining.map(({ record }) => record.nodeId));
    const steps = joining.map((node) => {
      const { nodeId } = node.record;
      return this.#steps.run(nodeId, async () => this.blockedNodes.set(nodeId, await this.#stepOf(node)));
    });
    await Promise.all(steps);
  }

  #joining(): readonly Revised<NodeRecord>[] {
    return [...this.#ports.state.nodes.values()].filter(({ record }) => record.standing === 'joining');
  }

  /** Returns what keeps the node from being approved, other than the moves that remove it from its groups. */
  async #stepOf(node: Revised<NodeRecord>): Promise<BlockReason | undefined> {
    const { clock, limits, cluster, logger, transport } = this.#ports;
    const { record } = node;
    const { nodeId, stay } = record;
    const deadlineAt = clock.monotonicMs() + limits.stepTimeoutMs;
    const wasHere = stay > 0;
    if (wasHere && !(await this.#purged(nodeId, deadlineAt))) return undefined;
    const state = transport.connected(nodeId) ? await this.#stateOf(nodeId, deadlineAt) : undefined;
    if (state === undefined) {
      if (transport.isTooOld?.(nodeId)) return mustUpgrade(nodeId, tooOldToJoin(nodeId));
      const down = nodeDown([nodeId]);
      return { ...down, remedy: `${down.remedy} To give up on it, run "flotilla node drain ${nodeId}".` };
    }
    if (state.phase === 'member') {
      // The controller that approved the node was deposed before it recorded that.
      if (state.clusterId === cluster.clusterId() && state.incarnation > baseStartCount(stay))
        await this.#recordAsUp(node, deadlineAt);
      return unexplained(`${nodeId} runs with the data of another membership`, nodeId);
    }
    if (state.nonce !== record.nonce) {
      await this.#renew(node, state.nonce, deadlineAt);
      return unexplained(`${nodeId} keeps restarting`, nodeId);
    }
    const tombstones = wasHere ? await this.#tombstones(nodeId, deadlineAt) : [];
    // The node may have restarted with an older build, or a raise may have begun, since it was checked.
    const tooOldDetail = this.#versionRefusal(nodeId, state);
    if (tooOldDetail !== undefined) return mustUpgrade(nodeId, tooOldDetail);
    if ('cause' in tombstones) return tombstones;
    if (!(await this.#sendApproval(record, tombstones, deadlineAt)))
      return unexplained(`${nodeId} does not accept its admission`, nodeId);
    logger.info({ peer: nodeId, stay }, 'node admitted');
    await this.#recordAsUp(node, deadlineAt);
    return undefined;
  }

  /**
   * Takes the node out of the targets of moves in flight. Returns true once neither a target nor the directory lists it.
   * Any other group may still have it in its configuration, which `#tombstones` checks.
   */
  async #purged(nodeId: NodeId, deadlineAt: number): Promise<boolean> {
    const { map, state, members } = this.#ports;
    const including = [...state.moves].filter(([, { record }]) => record.target.includes(nodeId));
    const redirects = including.map(async ([id, { record, revision }]) => {
      const view = await members.view(id, deadlineAt);
      if (isUnanswered(view)) return;
      await this.#purge(
        id,
        { target: placementWithout(nodeId, record.target, view.configuration), revision },
        deadlineAt,
      );
    });
    await Promise.all(redirects);
    return including.length === 0 && groupsOn({ map }, nodeId).length === 0;
  }

  /** Returns false without a target: the node held the only replica, so the group cannot continue without it. */
  async #purge(
    partition: PartitionId,
    { target, revision }: { readonly target: readonly NodeId[]; readonly revision: number },
    deadlineAt: number,
  ): Promise<boolean> {
    const { writer, clock } = this.#ports;
    if (target.length === 0) return false;
    const record: MoveRecord = { partition, target, reason: 'purge', sinceMs: Math.floor(clock.wallMs()) };
    await writer.write([{ type: 'put', record: { type: 'move', record }, revision }], deadlineAt);
    return true;
  }

  /** Reads every group's committed configuration, unless one is unavailable or still includes the node. */
  async #tombstones(nodeId: NodeId, deadlineAt: number): Promise<readonly Tombstone[] | BlockReason> {
    const { map, members, transport, nodeId: self } = this.#ports;
    const waiting = allPartitions({ map }).values();
    const found: Tombstone[] = [];
    const work = async (): Promise<BlockReason | undefined> => {
      for (const partition of waiting) {
        const view = await members.view(partition, deadlineAt);
        if (isUnanswered(view)) {
          const blockReason = noLeader({ map, isUp: (peer) => peer === self || transport.connected(peer) }, partition);
          return { ...blockReason, detail: `in ${nameGroup(partition)}, ${blockReason.detail}` };
        }
        const isMember = [...view.configuration.hosts.values()].includes(nodeId);
        if (view.committed && isMember) await removeUnlistedMember(this.#ports, { partition, nodeId }, deadlineAt);
        if (!view.committed || isMember) {
          return unexplained(`${nameGroup(partition)} has not committed its members without ${nodeId}`, self);
        }
        found.push({ partition, configuration: view.configuration });
      }
      return undefined;
    };
    const blockReasons = await Promise.all(Array.from({ length: concurrentViewsMax }, work));
    return blockReasons.find((blockReason) => blockReason !== undefined) ?? found;
  }

  /** The node has restarted. That begins a new membership, because its previous start may have been approved. */
  async #renew({ record, revision }: Revised<NodeRecord>, nonce: string, deadlineAt: number): Promise<void> {
    const renewed: NodeRecord = { ...record, nonce, stay: record.stay + 1 };
    await this.#ports.writer.write([{ type: 'put', record: { type: 'node', record: renewed }, revision }], deadlineAt);
  }

  async #sendApproval(record: NodeRecord, tombstones: readonly Tombstone[], deadlineAt: number): Promise<boolean> {
    const { map, transport, cluster, levels, identity, logger } = this.#ports;
    const { nodeId, stay, nonce } = record;
    const approval = {
      nonce,
      clusterId: cluster.clusterId(),
      founding: cluster.founding,
      stay,
      levels: { promised: this.#requiredLevel(), active: levels.report().active },
      authPromised: identity.authPromised(),
      map: map.changesSince(0),
      tombstones,
    };
    const response = await tryCall(transport, nodeId, joinApprovalRpc, approval, this.#remainingMs(deadlineAt));
    if (response?.type === 'refused')
      logger.warn({ peer: nodeId, reason: response.reason }, 'node rejected its admission');
    return response?.type === 'admitted';
  }

  async #recordAsUp({ record, revision }: Revised<NodeRecord>, deadlineAt: number): Promise<void> {
    const { writer, state, clock } = this.#ports;
    const up: NodeRecord = { ...record, standing: 'up', nonce: '' };
    const balance = { type: 'balance', record: { sinceMs: Math.floor(clock.wallMs()) } } as const;
    await writer.write(
      [
        { type: 'put', record: { type: 'node', record: up }, revision },
        { type: 'put', record: balance, revision: state.balance?.revision ?? 0 },
      ],
      deadlineAt,
    );
  }

  /** Undefined if the node cannot be reached in time. */
  async #stateOf(nodeId: NodeId, deadlineAt: number): Promise<JoinState | undefined> {
    const { transport, clock, limits } = this.#ports;
    const endsAt = Math.min(deadlineAt, clock.monotonicMs() + limits.contactTimeoutMs);
    while (!transport.connected(nodeId)) {
      if (clock.monotonicMs() >= endsAt) return undefined;
      await sleep(clock, limits.stepMs);
    }
    return tryCall(transport, nodeId, joinStateRpc, null, this.#remainingMs(deadlineAt));
  }

  #remainingMs(deadlineAt: number): number {
    return Math.max(1, Math.ceil(deadlineAt - this.#ports.clock.monotonicMs()));
  }
}
