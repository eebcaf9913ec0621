/**
 * Exchanges feature levels with the other members. A level never becomes inactive again, so a node may learn the active
 * level from any member of its cluster, whether or not the metadata group has a leader.
 *
 * The level does not travel with the partition map. An old node advances its map epoch past records that it drops, and
 * would never fetch them after its upgrade.
 */
import * as v from 'valibot';
import type { LimitsConfig } from '../../config/config.ts';
import type { IdentityStore, StoredLevels } from '../../core/ports/identity.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import { defineRpc } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';
import { joinStateRpc } from './join-state.ts';
import { levelReportSchema, storedLevelsSchema, type LevelReport } from './level-report.ts';
import type { NodeLevels } from './node-levels.ts';

export interface LevelExchangePorts {
  readonly identity: Pick<IdentityStore, 'identity'>;
  readonly levels: NodeLevels;
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  readonly limits: Pick<LimitsConfig, 'statusTimeoutMs'>;
  /** The identity could not be written. */
  readonly onFailure: (error: unknown) => void;
}

/** Every member, including joining ones. Undefined for a member that did not respond. */
export type MemberLevels = ReadonlyMap<NodeId, LevelReport | undefined>;

/** Asks a member to store these levels. It responds with its levels once they are durable. */
const levelRaiseRpc = defineRpc({
  name: 'level.raise',
  request: v.object({ clusterId: v.string(), levels: storedLevelsSchema }),
  response: levelReportSchema,
});

export class LevelExchange {
  readonly #ports: LevelExchangePorts;
  #stopped = false;

  constructor(ports: LevelExchangePorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    server.register(levelRaiseRpc, ({ clusterId, levels }) => {
      // A node that is not yet a member gets its levels from bootstrap or its join approval.
      if (this.#mayStore(clusterId)) this.#ports.levels.raise(levels);
      return this.#ports.levels.report();
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  /** This node may have been down or cut off when a level was activated. */
  peerUp(peer: NodeId): void {
    const { active, supported } = this.#ports.levels.report();
    if (active < supported) this.#ask(peer).catch(this.#ports.onFailure);
  }

  /** Call periodically. Sends nothing unless this node has promised a level that it does not know to be active. */
  poll(): void {
    const { active, promised } = this.#ports.levels.report();
    if (active < promised) this.survey().catch(this.#ports.onFailure);
  }

  survey(): Promise<MemberLevels> {
    return this.#fromMembers((peer) => this.#ask(peer));
  }

  /** Stores the levels on this node, and asks every other member to do the same. */
  raiseAll(levels: StoredLevels): Promise<MemberLevels> {
    const { transport, limits } = this.#ports;
    const clusterId = this.#clusterId();
    if (clusterId === undefined || this.#stopped) return this.#fromMembers(() => Promise.resolve(undefined));
    this.#ports.levels.raise(levels);
    return this.#fromMembers((peer) =>
      tryCall(transport, peer, levelRaiseRpc, { clusterId, levels }, limits.statusTimeoutMs),
    );
  }

  async #fromMembers(ask: (peer: NodeId) => Promise<LevelReport | undefined>): Promise<MemberLevels> {
    const { identity, levels, map, transport } = this.#ports;
    const self = identity.identity().nodeId;
    const reports = new Map<NodeId, LevelReport | undefined>(memberNodes(map).map(({ nodeId }) => [nodeId, undefined]));
    const peers = [...reports.keys()].filter((nodeId) => nodeId !== self && transport.connected(nodeId));
    await Promise.all(peers.map(async (peer) => reports.set(peer, await ask(peer))));
    if (reports.has(self)) reports.set(self, levels.report());
    return reports;
  }

  /** A node serves `join.state` even while it is joining. */
  async #ask(peer: NodeId): Promise<LevelReport | undefined> {
    const { transport, limits, levels } = this.#ports;
    const state = await tryCall(transport, peer, joinStateRpc, null, limits.statusTimeoutMs);
    if (state?.phase === 'member' && this.#mayStore(state.clusterId)) levels.activate(state.levels.active);
    return state?.levels;
  }

  #mayStore(clusterId: string): boolean {
    return !this.#stopped && clusterId === this.#clusterId();
  }

  #clusterId(): string | undefined {
    const { formation } = this.#ports.identity.identity();
    return formation.phase === 'formed' ? formation.clusterId : undefined;
  }
}
