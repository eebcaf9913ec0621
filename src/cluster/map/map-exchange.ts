/**
 * Spreads the partition map. The metadata leader announces a newer one, and the other nodes fetch what they lack. Each
 * node also polls, because an announcement may be lost. The map only routes, so a stale one costs only time.
 *
 * A node that was away may know no current member. The members still dial it and announce their addresses, so it dials
 * such an unlisted peer back, and takes its map if that shows the peer to be a member.
 *
 * Safety: this trusts no peer that could not already send Raft messages and requests to this node.
 * - An announcement counts only after a handshake that named this cluster (`addresses/announcements.ts`). A node of
 *   another cluster is refused, and one that waits to join names none, whatever token it has.
 * - With TLS, both handshakes need an unrevoked certificate from the cluster's CA that names the peer.
 * - A node that this map lists as removed is refused. One that joined and was removed since returns no map if it knows
 *   that. Otherwise its records are old but true, and the newer ones replace them.
 * - The peer's own record must be newer than this map. Revisions grow with a forced recovery, so a node from the lost
 *   side cannot bring its members back.
 */
import * as v from 'valibot';
import type { PlacementConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { LiveMap } from './live-map.ts';
import { decodeMapChange, encodeMapChange, type MapChange } from './records.ts';
import { memberNodes } from './partition-map.ts';
import * as field from '../../network/rpc/fields.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import { defineNotification, defineRpc } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

export interface MapExchangePorts {
  readonly nodeId: NodeId;
  readonly map: LiveMap;
  readonly clock: Clock;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  readonly limits: Pick<PlacementConfig, 'mapPollMs' | 'mapTimeoutMs'>;
  /** Called at every poll interval. */
  readonly onPoll: () => void;
}

const epochSchema = v.object({ epoch: field.count });

/** Fetches the records that are newer than the epoch. */
const mapSinceRpc = defineRpc({
  name: 'map.since',
  request: epochSchema,
  response: v.nullable(field.decodedBy(decodeMapChange)),
  encodeResponse: (change) => change && encodeMapChange(change),
  malformedReply: null,
});

/** Announces the epoch of the sender's map. */
const mapNewerRpc = defineNotification('map.newer', epochSchema);

export class MapExchange {
  readonly #ports: MapExchangePorts;
  #stopped = false;
  #cancelPoll: () => void = () => undefined;
  /** Peers that announced a newer map before this node had connected to them, as happens after a start. */
  readonly #pendingFetches = new Set<NodeId>();
  /** The number of polls so far, and of those that went to a node without the metadata group. */
  #turn = 0;
  #otherTurn = 0;

  constructor(ports: MapExchangePorts) {
    this.#ports = ports;
  }

  start(): void {
    if (this.#stopped) return;
    this.#cancelPoll = this.#ports.clock.after(this.#ports.limits.mapPollMs, () => {
      this.#ports.onPoll();
      this.#poll();
      this.start();
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelPoll();
  }

  /** Announces this node's epoch to all peers, or to `only`. */
  announce(only?: NodeId): void {
    const { map, nodeId, transport, limits } = this.#ports;
    if (this.#stopped || map.epoch === map.initial.epoch) return;
    for (const { nodeId: peer } of memberNodes(map)) {
      if (peer === nodeId || (only !== undefined && peer !== only) || !transport.connected(peer)) continue;
      void tryCall(transport, peer, mapNewerRpc, { epoch: map.epoch }, limits.mapTimeoutMs);
    }
  }

  peerUp(peer: NodeId): void {
    if (this.#pendingFetches.delete(peer) || this.#ports.map.unlistedPeers().includes(peer)) void this.#fetch(peer);
  }

  register(server: RpcRegistry): void {
    const { map, nodeId, transport } = this.#ports;
    // A removed node may know of its removal but lack earlier records, which the caller would then skip too.
    server.register(mapSinceRpc, ({ epoch }) =>
      map.node(nodeId)?.standing === 'removed' ? null : map.changesSince(epoch),
    );
    server.register(mapNewerRpc, ({ epoch }, from) => {
      if (epoch <= map.epoch) return null;
      if (transport.connected(from)) void this.#fetch(from);
      else this.#pendingFetches.add(from);
      return null;
    });
  }

  /**
   * Asks each node of the metadata group in turn, and then one other member. The group may have moved to nodes that
   * neither this node nor its former hosts know, and whose announcements may have been lost.
   */
  #poll(): void {
    const { map, nodeId, transport } = this.#ports;
    const isReachable = (peer: NodeId): boolean => peer !== nodeId && transport.connected(peer);
    for (const peer of map.unlistedPeers().filter(isReachable)) void this.#fetch(peer);
    const hosts = map.metadata.replicas.map((replica) => replica.nodeId).filter(isReachable);
    const others = memberNodes(map)
      .map((node) => node.nodeId)
      .filter((peer) => isReachable(peer) && !hosts.includes(peer));
    const roundLength = hosts.length + Math.min(1, others.length);
    if (roundLength === 0) return;
    const target = hosts[this.#turn++ % roundLength] ?? others[this.#otherTurn++ % others.length];
    void this.#fetch(target as NodeId);
  }

  async #fetch(peer: NodeId): Promise<void> {
    const { map, transport, limits } = this.#ports;
    // After a failure, the next poll asks again.
    const change = await tryCall(transport, peer, mapSinceRpc, { epoch: map.epoch }, limits.mapTimeoutMs);
    if (!change || this.#stopped) return;
    if (map.node(peer) === undefined && !this.#showsMembership(peer, change)) return map.setAnnounced(peer, undefined);
    map.merge(change);
  }

  #showsMembership(peer: NodeId, change: MapChange): boolean {
    const own = change.nodes.find(({ record }) => record.nodeId === peer);
    return own !== undefined && own.record.standing !== 'removed' && own.revision > this.#ports.map.epoch;
  }
}
