/**
 * How every node comes by the newest partition map. Whoever leads the metadata group tells the others that there is a newer one, and
 * they ask for what they lack; besides, each node asks now and then, as a word may be lost. Only ever a directory: a map
 * that is old costs time.
 */
import type { PlacementConfig } from '../../config/config.ts';
import type { Clock } from '../../ports/clock.ts';
import type { NodeId } from '../../ports/ids.ts';
import type { Transport } from '../../ports/transport.ts';
import type { LiveMap } from './live-map.ts';
import { decodeMapChange, encodeMapChange, type MapChange } from './records.ts';
import { memberNodes } from './partition-map.ts';
import { fieldsOf, isCount } from '../../rpc/shapes.ts';
import { notification, tryCall, type Rpc } from '../../rpc/rpc.ts';
import type { RpcRegistry } from '../../rpc/server.ts';

export interface MapExchangePorts {
  readonly nodeId: NodeId;
  readonly map: LiveMap;
  readonly clock: Clock;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  readonly limits: Pick<PlacementConfig, 'mapPollMs' | 'mapTimeoutMs'>;
  /** Called as often as others are asked. */
  readonly onPoll: () => void;
}

interface AtEpoch {
  readonly epoch: number;
}

/** Fetches the records that are newer than the epoch. */
const mapSinceRpc: Rpc<AtEpoch, MapChange | null> = {
  name: 'map.since',
  decodeRequest: decodeEpoch,
  encodeResponse: (change) => change && encodeMapChange(change),
  decodeResponse: decodeMapChange,
  malformedReply: null,
};

/** Announces the epoch of the sender's map. */
const mapNewerRpc = notification('map.newer', decodeEpoch);

function decodeEpoch(payload: unknown): AtEpoch | undefined {
  const { epoch } = fieldsOf(payload);
  return isCount(epoch) ? { epoch } : undefined;
}

export class MapExchange {
  readonly #ports: MapExchangePorts;
  #stopped = false;
  #cancelPoll: () => void = () => undefined;
  /** Have a newer map, and could not be asked for it: after a start one is told before one's own connection is made. */
  readonly #unasked = new Set<NodeId>();
  /** Whom to ask next, among those that host the metadata group. */
  #turn = 0;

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

  /** Tells all others, or `only` one of them, which map this node has. */
  announce(only?: NodeId): void {
    const { map, nodeId, transport, limits } = this.#ports;
    if (this.#stopped || map.epoch === map.founding.epoch) return;
    for (const { nodeId: peer } of memberNodes(map)) {
      if (peer === nodeId || (only !== undefined && peer !== only) || !transport.connected(peer)) continue;
      void tryCall(transport, peer, mapNewerRpc, { epoch: map.epoch }, limits.mapTimeoutMs);
    }
  }

  /** The connection to it was made. */
  peerUp(peer: NodeId): void {
    if (this.#unasked.delete(peer)) void this.#ask(peer);
  }

  register(server: RpcRegistry): void {
    const { map, transport } = this.#ports;
    server.register(mapSinceRpc, ({ epoch }) => map.changesSince(epoch));
    server.register(mapNewerRpc, ({ epoch }, from) => {
      if (epoch <= map.epoch) return null;
      if (transport.connected(from)) void this.#ask(from);
      else this.#unasked.add(from);
      return null;
    });
  }

  #poll(): void {
    const { map, nodeId, transport } = this.#ports;
    const others = map.metadata.replicas.map((replica) => replica.nodeId).filter((peer) => peer !== nodeId);
    const reachable = others.filter((peer) => transport.connected(peer));
    const asked = reachable[this.#turn++ % Math.max(1, reachable.length)];
    if (asked !== undefined) void this.#ask(asked);
  }

  async #ask(peer: NodeId): Promise<void> {
    const { map, transport, limits } = this.#ports;
    // After a failure, the next poll asks again.
    const change = await tryCall(transport, peer, mapSinceRpc, { epoch: map.epoch }, limits.mapTimeoutMs);
    if (change && !this.#stopped) map.take(change);
  }
}
