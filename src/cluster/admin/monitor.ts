/**
 * Collects statistics, history and events from all members. Each responds without involving a Raft group, so polling
 * needs no leader and wakes no quiesced partition. A call takes at most `statusTimeoutMs`.
 */
import { historyLimits } from '../../api/limits.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';
import { joinStateRpc } from '../features/join-state.ts';
import type { EventLog } from './event-log.ts';
import { eventsRpc, mergeEvents, onLocalClock, type ClusterEvent } from './events.ts';
import type { HistoryBuffer } from './history-buffer.ts';
import { historyRpc, mergeHistories, type ClusterHistory, type NodeHistory } from './history.ts';
import { statsRpc, type NodeMeasurements, type NodeStats } from './node-stats.ts';
import type { SpaceFigures } from './space-figures.ts';

export interface MonitorPorts {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'nodes' | 'partition'>;
  readonly transport: Pick<Transport, 'request'>;
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly statusTimeoutMs: number;
  readonly events: Pick<EventLog, 'recent'>;
  readonly space: Pick<SpaceFigures, 'current'>;
  /** These two are undefined where nothing is measured, as in the simulator. */
  readonly figures: () => NodeMeasurements | undefined;
  readonly samples: Pick<HistoryBuffer, 'recent'> | undefined;
}

export class ClusterMonitor {
  readonly #ports: MonitorPorts;

  constructor(ports: MonitorPorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    server.register(statsRpc, async () => (await this.#ownFigures()) ?? null);
    server.register(historyRpc, ({ lastMs }) => this.#ports.samples?.recent(lastMs) ?? null);
    server.register(eventsRpc, ({ limit }) => {
      const reportedAtMs = Math.floor(this.#ports.clock.wallMs());
      return this.#ports.events.recent(limit).map((observation) => ({ ...observation, reportedAtMs }));
    });
  }

  stats(): Promise<readonly NodeStats[]> {
    return Promise.all(memberNodes(this.#ports.map).map(({ nodeId }) => this.#statsOf(nodeId)));
  }

  async history(lastMs: number): Promise<ClusterHistory> {
    const { map, clock } = this.#ports;
    const nowMs = clock.wallMs();
    // The oldest interval may start up to two intervals earlier, because both ends of the period are rounded.
    const spanMs = lastMs + 2 * historyLimits.intervalMs;
    const reports = memberNodes(map).map(async ({ nodeId: id }) => {
      const history = await this.historyOf(id, spanMs);
      return { id, history, receivedAtMs: clock.wallMs() };
    });
    const merged = mergeHistories(await Promise.all(reports), nowMs, lastMs);
    // The child of an abandoned split had load, and no longer exists.
    const partitions = merged.partitions.filter(({ id }) => map.partition(id as PartitionId) !== undefined);
    return { ...merged, partitions };
  }

  /** Undefined if the node does not respond, or measures nothing. */
  async historyOf(id: NodeId, lastMs: number): Promise<NodeHistory | undefined> {
    const { nodeId, transport, statusTimeoutMs, samples } = this.#ports;
    if (id === nodeId) return samples?.recent(lastMs);
    return (await tryCall(transport, id, historyRpc, { lastMs }, statusTimeoutMs)) ?? undefined;
  }

  async events(limit: number): Promise<readonly ClusterEvent[]> {
    const { nodeId: self, map, transport, clock, statusTimeoutMs, events } = this.#ports;
    const sentAtMs = clock.wallMs();
    const reports = memberNodes(map).map(async ({ nodeId }) => {
      if (nodeId === self) return [nodeId, events.recent(limit)] as const;
      const reported = await tryCall(transport, nodeId, eventsRpc, { limit }, statusTimeoutMs);
      return [nodeId, onLocalClock(reported ?? [], { sentAtMs, receivedAtMs: clock.wallMs() })] as const;
    });
    return mergeEvents(new Map(await Promise.all(reports)), limit);
  }

  async #ownFigures(): Promise<NodeMeasurements | undefined> {
    const figures = this.#ports.figures();
    if (figures?.disk === undefined) return figures;
    return { ...figures, space: await this.#ports.space.current(figures.disk.freeBytes) };
  }

  async #statsOf(id: NodeId): Promise<NodeStats> {
    const { nodeId, transport, clock, statusTimeoutMs } = this.#ports;
    if (id === nodeId) return { id, reachable: true, figures: await this.#ownFigures() };
    const deadlineAt = clock.monotonicMs() + statusTimeoutMs;
    const figures = await tryCall(transport, id, statsRpc, null, statusTimeoutMs);
    if (figures) return { id, reachable: true, figures };
    // A node that is joining or starting serves `join.state`, which distinguishes it from an unreachable one.
    const remainingMs = Math.floor(deadlineAt - clock.monotonicMs());
    const state = remainingMs > 0 ? await tryCall(transport, id, joinStateRpc, null, remainingMs) : undefined;
    return {
      id,
      reachable: state !== undefined,
      ...(state?.phase === 'joining' && { noData: true }),
      figures: undefined,
    };
  }
}
