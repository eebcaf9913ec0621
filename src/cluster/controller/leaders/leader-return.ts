/**
 * Returns leaders to the zones of `placement.leaderZones`. Unlike balancing, it does not wait for a stable cluster.
 *
 * Every node watches its own replicas, which costs no message, and reports when it leads in place of a preferred node.
 * Only the metadata group's leader transfers, by its own setting, so nodes with different settings cannot undo each
 * other's work. It gives up its own group last, and only to a node that will keep it.
 *
 * Safety does not depend on this module, because a transferee must still win an election.
 */
import { sleep } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import * as field from '../../../network/rpc/fields.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import { defineNotification, defineRpc } from '../../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import { metadataPartition } from '../../map/records.ts';
import type { LocalReplicas } from '../../routing/local-replicas.ts';
import type { LeaderBalancerPorts } from './leader-balancer.ts';
import type { LeaderFitness } from '../../fitness/leader-fitness.ts';
import { catchUpMsMax, keepsLeadersTogether } from './leader-host.ts';
import {
  gatherReturns,
  hasCaughtUp,
  isWorkingVoter,
  spreadReturns,
  surveyOf,
  type LeaderSurvey,
  type ReturnChoice,
} from './leader-return-plan.ts';
import { preferredNodes } from './leader-zones.ts';
import type { MetadataState } from '../../metadata/state.ts';

export interface LeaderReturnPorts extends LeaderBalancerPorts {
  readonly nodeId: NodeId;
  readonly state: Pick<MetadataState, 'moves'>;
  readonly replicas: Pick<LocalReplicas, 'leader'>;
  /** A peer that has announced its shutdown does not count as connected. */
  readonly transport: Pick<Transport, 'request' | 'linked'>;
  readonly fitness: Pick<LeaderFitness, 'unfit' | 'isSuspect' | 'transferFailed'>;
  readonly logger: Logger;
  readonly onFailure: (error: unknown) => void;
}

/** The caller leads a partition that a preferred node could lead. */
const misplacedRpc = defineNotification('leaders.misplaced', field.none);

/** Whether the node is preferred according to its own setting and map. */
const isPreferredRpc = defineRpc({ name: 'leaders.preferred', request: field.none, response: field.flag });

const checkEveryMs = 1000;
/** A survey costs one status request per node, so one that moves nothing is not repeated at once. */
const restMs = 2000;
/** Finds the leaders on nodes that report nothing because they lack the setting. */
const surveyEveryMs = 300_000;
/** A transfer takes several round trips, and pauses the writes of its partition. */
const concurrentTransfersMax = 64;

export class LeaderReturn {
  readonly #ports: LeaderReturnPorts;
  /** The preferred nodes as of the start of the current check. */
  #preferred: ReadonlySet<NodeId> = new Set();
  /** The monotonic time at which a survey is due even if this node sees no misplaced leader. */
  #surveyAt = 0;
  #cancel: () => void = () => undefined;
  #stopped = false;

  constructor(ports: LeaderReturnPorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    const { map, config, nodeId } = this.#ports;
    server.register(isPreferredRpc, () => preferredNodes(map, config.placement.leaderZones).has(nodeId));
    server.register(misplacedRpc, () => {
      this.#surveyAt = 0;
      return null;
    });
  }

  start(): void {
    if (this.#ports.config.placement.leaderZones.length > 0) this.#schedule(checkEveryMs);
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
  }

  #schedule(delayMs: number): void {
    const { clock, onFailure } = this.#ports;
    if (this.#stopped) return;
    this.#cancel = clock.after(delayMs, () => void this.#check().then((ms) => this.#schedule(ms), onFailure));
  }

  /** Resolves with the delay before the next check. */
  async #check(): Promise<number> {
    const { map, config, replicas, nodeId, clock } = this.#ports;
    this.#preferred = preferredNodes(map, config.placement.leaderZones);
    const misplacedOn = map.partitions.flatMap(({ id }) => {
      const leader = replicas.leader(id)?.nodeId;
      return leader !== undefined && this.#candidates(id, leader).length > 0 ? [leader] : [];
    });
    if (!this.#isController()) {
      this.#surveyAt = 0;
      if (misplacedOn.includes(nodeId)) this.#report();
      return checkEveryMs;
    }
    const successors = await this.#successors();
    if (misplacedOn.length === 0 && successors.length === 0 && clock.monotonicMs() < this.#surveyAt)
      return checkEveryMs;
    this.#surveyAt = clock.monotonicMs() + surveyEveryMs;
    const returned = await this.#returnLeaders(successors);
    if (returned === 0) return restMs;
    this.#ports.logger.info({ groups: returned }, 'leaders transferred to placement.leaderZones');
    return checkEveryMs;
  }

  /** A node outside the metadata group does not know its leader. A lost report is repeated at the next check. */
  #report(): void {
    const { map, transport, nodeId } = this.#ports;
    for (const { nodeId: peer } of map.metadata.replicas) {
      if (peer !== nodeId && this.#isUp(peer)) void tryCall(transport, peer, misplacedRpc, null, checkEveryMs);
    }
  }

  /** The preferred nodes that should replace `leader`, provided that they have caught up. */
  #candidates(id: PartitionId, leader: NodeId): readonly NodeId[] {
    const { map, state, fitness } = this.#ports;
    // A split's copy starts again whenever its parent's leader changes.
    if (this.#preferred.has(leader) || map.forming.some(({ parent }) => parent === id)) return [];
    const holders = map.partition(id)?.replicas.map(({ nodeId }) => nodeId) ?? [];
    // A move takes the leadership away from a replica that it removes.
    const staying = state.moves.get(id)?.record.target ?? holders;
    const available = holders.filter((node) => this.#preferred.has(node) && staying.includes(node) && this.#isUp(node));
    return available.filter((node) => !fitness.isSuspect(node));
  }

  /** The candidates for the metadata group that would neither pass it on nor ignore the zones. */
  async #successors(): Promise<readonly NodeId[]> {
    const { transport, nodeId, config } = this.#ports;
    const candidates = this.#candidates(metadataPartition, nodeId);
    const responses = await Promise.all(
      candidates.map((peer) => tryCall(transport, peer, isPreferredRpc, null, config.placement.stepTimeoutMs)),
    );
    return candidates.filter((_, index) => responses[index] === true);
  }

  /** Resolves with the number of leaders that have moved. */
  async #returnLeaders(successors: readonly NodeId[]): Promise<number> {
    const { map, config, isAuto } = this.#ports;
    const choices = await this.#caughtUpChoices();
    const isTogether = keepsLeadersTogether(map, isAuto() ? 'together' : config.placement.leaders);
    const data = choices.filter(({ id }) => id !== metadataPartition);
    const planned = [...(isTogether ? gatherReturns(data) : spreadReturns(data))];
    let returned = 0;
    while (planned.length > 0) {
      const batch = planned.splice(0, concurrentTransfersMax);
      const results = await Promise.all(batch.map(([partition, to]) => this.#maybeTransfer(partition, to)));
      if (!results.includes(true)) return returned;
      returned += results.filter(Boolean).length;
    }
    const metadata = choices.find(({ id }) => id === metadataPartition);
    const successor = metadata?.transferees.find((node) => successors.includes(node));
    if (successor !== undefined && (await this.#maybeTransfer(metadataPartition, successor))) returned += 1;
    return returned;
  }

  async #caughtUpChoices(): Promise<readonly ReturnChoice[]> {
    const { map, reports, clock } = this.#ports;
    const first = surveyOf(map, await reports());
    const wanted = [...new Set(this.#choices(first, [...this.#preferred]).flatMap(({ transferees }) => transferees))];
    if (wanted.every((node) => hasCaughtUp(node, { first, latest: first }))) return this.#choices(first, wanted);
    // Under load, a healthy follower lags a little at any one moment.
    await sleep(clock, catchUpMsMax);
    if (!this.#isController()) return [];
    const latest = surveyOf(map, await reports());
    const caughtUp = wanted.filter((node) => hasCaughtUp(node, { first, latest }));
    return this.#choices(latest, caughtUp);
  }

  #choices({ groups }: LeaderSurvey, among: readonly NodeId[]): readonly ReturnChoice[] {
    return groups.map(({ id, leader, replicas }) => {
      const voters = replicas.filter(isWorkingVoter).map(({ nodeId }) => nodeId);
      const transferees = this.#candidates(id, leader).filter((node) => among.includes(node) && voters.includes(node));
      return { id, leader, transferees };
    });
  }

  async #maybeTransfer(partition: PartitionId, to: NodeId): Promise<boolean> {
    const { transfers, fitness, clock, config } = this.#ports;
    if (!this.#isController() || !this.#isUp(to) || fitness.isSuspect(to)) return false;
    const deadlineAt = clock.monotonicMs() + config.placement.stepTimeoutMs;
    const { type } = await transfers.transfer({ partition, to, deadlineAt });
    if (type === 'not_moved' || type === 'unknown') fitness.transferFailed(to);
    return type === 'done';
  }

  #isController(): boolean {
    const { replicas, nodeId } = this.#ports;
    return !this.#stopped && replicas.leader(metadataPartition)?.nodeId === nodeId;
  }

  #isUp(node: NodeId): boolean {
    return node === this.#ports.nodeId || this.#ports.transport.linked(node);
  }
}
