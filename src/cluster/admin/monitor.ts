/**
 * Collects statistics and events from all members. Each node responds from memory without involving a Raft group, so
 * polling needs no leader and wakes no quiesced partition. A call takes at most `statusTimeoutMs`.
 */
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';
import { joinStateRpc } from '../metadata/join-messages.ts';
import type { EventLog } from './event-log.ts';
import { eventsRpc, mergeEvents, type ClusterEvent } from './events.ts';
import { statsRpc, type NodeMeasurements, type NodeStats } from './node-stats.ts';

export interface MonitorPorts {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly transport: Pick<Transport, 'request'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly statusTimeoutMs: number;
  readonly events: Pick<EventLog, 'recent'>;
  /** Undefined where nothing is measured, as in the simulator. */
  readonly figures: () => NodeMeasurements | undefined;
}

export class ClusterMonitor {
  readonly #ports: MonitorPorts;

  constructor(ports: MonitorPorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    server.register(statsRpc, () => this.#ports.figures() ?? null);
    server.register(eventsRpc, ({ limit }) => this.#ports.events.recent(limit));
  }

  stats(): Promise<readonly NodeStats[]> {
    return Promise.all(memberNodes(this.#ports.map).map(({ nodeId }) => this.#statsOf(nodeId)));
  }

  async events(limit: number): Promise<readonly ClusterEvent[]> {
    const { nodeId: self, map, transport, statusTimeoutMs, events } = this.#ports;
    const reports = memberNodes(map).map(async ({ nodeId }) => {
      if (nodeId === self) return [nodeId, events.recent(limit)] as const;
      return [nodeId, (await tryCall(transport, nodeId, eventsRpc, { limit }, statusTimeoutMs)) ?? []] as const;
    });
    return mergeEvents(new Map(await Promise.all(reports)), limit);
  }

  async #statsOf(id: NodeId): Promise<NodeStats> {
    const { nodeId, transport, clock, statusTimeoutMs } = this.#ports;
    if (id === nodeId) return { id, reachable: true, figures: this.#ports.figures() };
    const deadlineAt = clock.monotonicMs() + statusTimeoutMs;
    const figures = await tryCall(transport, id, statsRpc, null, statusTimeoutMs);
    if (figures) return { id, reachable: true, figures };
    // Every release serves `join.state`, which distinguishes an old node from an unreachable one.
    const remainingMs = Math.floor(deadlineAt - clock.monotonicMs());
    const state = remainingMs > 0 ? await tryCall(transport, id, joinStateRpc, null, remainingMs) : undefined;
    return { id, reachable: state !== undefined, figures: undefined };
  }
}
