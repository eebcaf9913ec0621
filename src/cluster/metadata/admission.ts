/**
 * Lets nodes in, one after the other's own pace: found at its address, known by name, rid of what it was before, let in, given its share.
 *
 * Safety: a node that was a member before and comes with nothing has forgotten votes and acknowledged entries of all replicas that lived on it. So
 * first each group changes its members without it, by a majority of the others; only then is it let in, with those committed
 * configurations as tombstones: of no id that was ever given out until then does a replica come into being there, be it that a leader
 * of long ago still writes to it. And it is let in with incarnations above all of its earlier stay, so that peers take neither
 * the emptied node for an old copy, nor an old copy of its disk for the new node.
 */
import type { Logger } from '../../base/logger.ts';
import { removalNotice } from '../../base/removal-notice.ts';
import { isSameAddress } from '../../base/url-scheme.ts';
import type { PlacementConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { IdentityStore } from '../../core/ports/identity.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { GroupMembers } from '../admin/group-members.ts';
import { isUnanswered } from '../routing/leader-questions.ts';
import type { LiveMap } from '../map/live-map.ts';
import type { NodeAddition } from '../admin/change-types.ts';
import { joinAdmitRpc, joinStateRpc, type JoinState, type Tombstone } from './join-messages.ts';
import { allPartitions, placementOf, placementWithout } from './placements.ts';
import { memberNodes, onlyCopiesOn } from '../map/partition-map.ts';
import { incarnationOf, levelKey, mayReturn, type MoveRecord, type NodeRecord, type Revised } from '../map/records.ts';
import type { MetadataState } from './state.ts';
import { removeUnlistedLearner } from './unlisted-learners.ts';
import type { MetadataWriter, RecordChange } from './writer.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import { tooOld, type NodeLevels } from '../features/node-levels.ts';

export interface AdmissionPorts {
  readonly nodeId: NodeId;
  readonly map: LiveMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly members: GroupMembers;
  readonly levels: Pick<NodeLevels, 'report'>;
  readonly identity: Pick<IdentityStore, 'authPromised'>;
  readonly clock: Clock;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  /** Connects to nodes that the map does not have yet; `undefined` lets go of one. */
  readonly contact: (nodeId: NodeId, peer: string | undefined) => void;
  readonly limits: Pick<PlacementConfig, 'stepTimeoutMs' | 'contactTimeoutMs' | 'stepMs' | 'movesMax'>;
  readonly cluster: { readonly clusterId: () => string; readonly clusterName: string; readonly founding: string };
  readonly logger: Logger;
}

export type Applied = { readonly type: 'accepted' } | { readonly type: 'refused'; readonly detail: string };

export interface Unfit {
  readonly refused: string;
  /** It was only not reached: its name is not known yet, or the network has a fault. */
  readonly mayPass?: true;
}

/** `revision`: of the node's record before the node was asked. Where that has changed since, what it said may be over: it was let in. */
export interface Found {
  readonly state: JoinState;
  readonly revision: number;
  /** The revision of the level record against which the node was checked. */
  readonly levelRevision: number;
}

function taken(nodeId: NodeId): string {
  return `the name ${nodeId} is already used by a member`;
}

/** Group views are asked for so many at a time. */
const viewsAtOnce = 16;

export class Admission {
  readonly #ports: AdmissionPorts;

  constructor(ports: AdmissionPorts) {
    this.#ports = ports;
  }

  /** Looks who is there; changes nothing. */
  async check(node: NodeAddition, deadlineAt: number): Promise<Found | Unfit> {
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
    // Never away from a member that is there: whoever asks may have mistaken the name.
    const isContacted = map.node(nodeId) === undefined || !transport.connected(nodeId);
    if (isContacted) contact(nodeId, peer);
    try {
      const state = await this.#stateOf(nodeId, deadlineAt);
      if (state === undefined) {
        const advice = 'start it with --join first, and check its peer address';
        return { refused: `no node named ${nodeId} responds at ${peer}: ${advice}`, mayPass: true };
      }
      const refused = this.#refusal(node, state);
      if (refused !== undefined) return { refused };
      const [only] = state.phase === 'joining' ? onlyCopiesOn(map, nodeId) : [];
      if (only === undefined) return { state, revision, levelRevision: records.level?.revision ?? 0 };
      const advice = 'start it with its data directory, or run "flotilla recover" on the other nodes';
      return {
        refused: `${nodeId} has no data, but held the only copy of partition ${only}: ${advice}`,
        mayPass: true,
      };
    } finally {
      // From here on it is known by the map, or not at all.
      if (isContacted) contact(nodeId, undefined);
    }
  }

  #refusal({ nodeId, peer }: NodeAddition, state: JoinState): string | undefined {
    const { map, cluster } = this.#ports;
    if (state.phase === 'joining') {
      if (state.clusterName === cluster.clusterName) return this.#levelRefusal(nodeId, state);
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

  #levelRefusal(nodeId: NodeId, { levels: { supported } }: JoinState): string | undefined {
    const required = this.#requiredLevel();
    return supported < required ? tooOld(nodeId, { supported, required }) : undefined;
  }

  /** This node's own promise covers a level without a record: the initial one, or one lost in a forced recovery. */
  #requiredLevel(): number {
    const { state, levels } = this.#ports;
    return Math.max(levels.report().promised, state.level?.record.level ?? 0);
  }

  /** The node is known by name from then on, and let in step by step. */
  async begin(node: NodeAddition, { state, revision, levelRevision }: Found, deadlineAt: number): Promise<boolean> {
    const { map, state: records, writer } = this.#ports;
    const { nodeId, http, peer, labels, weight } = node;
    const known = records.nodes.get(nodeId);
    const nonce = state.phase === 'joining' ? state.nonce : (known?.record.nonce ?? '');
    const isOnItsWay = known?.record.standing === 'joining';
    // Let in already, and only not written down as that yet: its stay is what it was told.
    if (isOnItsWay && (state.phase === 'member' || (known.record.nonce === nonce && known.record.peer === peer)))
      return true;
    if ((known?.revision ?? 0) !== revision) return false;
    // A founder is written down only once something changes about it.
    const stayed = known?.record.stay ?? (map.node(nodeId) === undefined ? -1 : map.stayOf(nodeId));
    const stay = stayed + 1;
    const record: NodeRecord = { nodeId, http, peer, labels, weight, standing: 'joining', stay, nonce };
    const put: RecordChange = { type: 'put', record: { type: 'node', record }, revision };
    // Safety: a raise that began after the check may not count this node (`features/level-raiser.ts`).
    return (await writer.write([put], deadlineAt, [{ key: levelKey, revision: levelRevision }])) === 'written';
  }

  /** One step for each that is on its way in. */
  async step(): Promise<void> {
    const joining = [...this.#ports.state.nodes.values()].filter(({ record }) => record.standing === 'joining');
    for (const node of joining) await this.#stepOf(node);
  }

  async #stepOf(node: Revised<NodeRecord>): Promise<void> {
    const { clock, limits, cluster, logger, transport } = this.#ports;
    const { record } = node;
    const { nodeId, stay } = record;
    const deadlineAt = clock.monotonicMs() + limits.stepTimeoutMs;
    const wasHere = stay > 0;
    if (wasHere && !(await this.#purged(nodeId, deadlineAt))) return;
    // Nobody waits here: moves of others are stepped behind this.
    if (!transport.connected(nodeId)) return;
    const state = await this.#stateOf(nodeId, deadlineAt);
    if (state === undefined) return;
    if (state.phase === 'member') {
      // It was let in, and whoever did it was deposed before it was written down.
      if (state.clusterId === cluster.clusterId() && state.incarnation > incarnationOf(stay))
        await this.#letIn(node, deadlineAt);
      return;
    }
    if (state.nonce !== record.nonce) return this.#renew(node, state.nonce, deadlineAt);
    const tombstones = wasHere ? await this.#tombstones(nodeId, deadlineAt) : [];
    // The node may have restarted with an older build, or a raise may have begun, since it was checked.
    if (this.#levelRefusal(nodeId, state) !== undefined) return;
    if (tombstones === undefined || !(await this.#admit(record, tombstones, deadlineAt))) return;
    logger.info({ peer: nodeId, stay }, 'node admitted');
    await this.#letIn(node, deadlineAt);
  }

  /** False while some partition is held by it; moves that leave it out are begun. */
  async #purged(nodeId: NodeId, deadlineAt: number): Promise<boolean> {
    const { map, state, writer, clock, limits, members } = this.#ports;
    const holding = allPartitions({ map }).filter((id) => {
      const isThere = map.partition(id)?.replicas.some((replica) => replica.nodeId === nodeId) ?? false;
      return isThere || state.moves.has(id);
    });
    for (const id of holding) {
      const move = state.moves.get(id);
      const placement = placementOf({ map, moves: state.moves }, id);
      if (!placement.includes(nodeId)) continue;
      // As many at a time as any moves: the others wait for a later step.
      if (move === undefined && state.moves.size >= limits.movesMax) continue;
      const view = move === undefined ? undefined : await members.view(id, deadlineAt);
      if (view !== undefined && isUnanswered(view)) continue;
      const target = placementWithout(nodeId, placement, view?.configuration);
      // Whoever held it alone has lost it: there is nothing to go on from.
      if (target.length === 0) return false;
      const record: MoveRecord = { partition: id, target, reason: 'purge', sinceMs: Math.floor(clock.wallMs()) };
      await writer.write(
        [{ type: 'put', record: { type: 'move', record }, revision: move?.revision ?? 0 }],
        deadlineAt,
      );
    }
    // A move under way may have it among its members, whatever its target.
    return holding.length === 0;
  }

  /** Of all groups, as each had it committed after it was asked; undefined when one did not answer, or has the node in it. */
  async #tombstones(nodeId: NodeId, deadlineAt: number): Promise<readonly Tombstone[] | undefined> {
    const { map, members } = this.#ports;
    const waiting = allPartitions({ map }).values();
    const found: Tombstone[] = [];
    const work = async (): Promise<boolean> => {
      for (const partition of waiting) {
        const view = await members.view(partition, deadlineAt);
        if (isUnanswered(view) || !view.committed) return false;
        if ([...view.configuration.hosts.values()].includes(nodeId)) {
          await removeUnlistedLearner(this.#ports, { partition, nodeId }, deadlineAt);
          return false;
        }
        found.push({ partition, configuration: view.configuration });
      }
      return true;
    };
    const whole = await Promise.all(Array.from({ length: viewsAtOnce }, work));
    return whole.every(Boolean) ? found : undefined;
  }

  /** Another start of it is there: it counts as another stay, as nobody knows what the one before was told. */
  async #renew({ record, revision }: Revised<NodeRecord>, nonce: string, deadlineAt: number): Promise<void> {
    const renewed: NodeRecord = { ...record, nonce, stay: record.stay + 1 };
    await this.#ports.writer.write([{ type: 'put', record: { type: 'node', record: renewed }, revision }], deadlineAt);
  }

  async #admit(record: NodeRecord, tombstones: readonly Tombstone[], deadlineAt: number): Promise<boolean> {
    const { map, transport, cluster, levels, identity, logger } = this.#ports;
    const { nodeId, stay, nonce } = record;
    const admission = {
      nonce,
      clusterId: cluster.clusterId(),
      founding: cluster.founding,
      stay,
      levels: { promised: this.#requiredLevel(), active: levels.report().active },
      authPromised: identity.authPromised(),
      map: map.changesSince(0),
      tombstones,
    };
    const answer = await tryCall(transport, nodeId, joinAdmitRpc, admission, this.#left(deadlineAt));
    if (answer?.type === 'refused') logger.warn({ peer: nodeId, reason: answer.reason }, 'node rejected its admission');
    return answer?.type === 'admitted';
  }

  async #letIn({ record, revision }: Revised<NodeRecord>, deadlineAt: number): Promise<void> {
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

  /** Undefined when it can't be reached in time. */
  async #stateOf(nodeId: NodeId, deadlineAt: number): Promise<JoinState | undefined> {
    const { transport, clock, limits } = this.#ports;
    const endsAt = Math.min(deadlineAt, clock.monotonicMs() + limits.contactTimeoutMs);
    while (!transport.connected(nodeId)) {
      if (clock.monotonicMs() >= endsAt) return undefined;
      await new Promise<void>((resolve) => void clock.after(limits.stepMs, resolve));
    }
    return tryCall(transport, nodeId, joinStateRpc, null, this.#left(deadlineAt));
  }

  #left(deadlineAt: number): number {
    return Math.max(1, Math.ceil(deadlineAt - this.#ports.clock.monotonicMs()));
  }
}
