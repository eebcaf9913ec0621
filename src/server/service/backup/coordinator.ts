/** Takes cuts for the backups that this node serves, with retries, and announces successful backups to the members. */
import { memberNodes, type PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { Router } from '../../../cluster/routing/router.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { tryCall, type Caller } from '../../../network/rpc/rpc.ts';
import { RpcServer, type RpcRegistry } from '../../../network/rpc/server.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import type { BackupBackend, CutRequest, TakenCut } from './backup-service.ts';
import { Cut, restoreInProgress } from './cut.ts';
import { succeededRpc } from './messages.ts';
import type { CutSource } from './source.ts';

export interface CoordinatorPorts {
  readonly nodeId: NodeId;
  readonly map: PartitionMap;
  readonly router: Pick<Router, 'execute'>;
  readonly transport: Caller;
  readonly source: CutSource;
  readonly clock: Clock;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** 32 random hex digits. */
  readonly drawId: () => string;
}

const announceTimeoutMs = 5000;

export class BackupCoordinator implements BackupBackend {
  /** Wall time in ms of the newest successful backup known to this process, or 0. */
  succeededAt = 0;
  readonly #ports: CoordinatorPorts;
  readonly #transport: Caller;

  constructor(ports: CoordinatorPorts) {
    this.#ports = ports;
    const local = new RpcServer();
    this.register(local);
    this.#transport = {
      request: (to, kind, payload, timeoutMs) =>
        to === ports.nodeId
          ? local.onRequest(to, kind, payload, 'main')
          : ports.transport.request(to, kind, payload, timeoutMs),
    };
  }

  register(server: RpcRegistry): void {
    this.#ports.source.register(server);
    server.register(succeededRpc, ({ at }) => {
      this.succeededAt = Math.max(this.succeededAt, at);
      return null;
    });
  }

  async takeCut({ pauseMs, deadlineAt, isWanted }: CutRequest): Promise<TakenCut | Refusal> {
    const { clock, random, drawId } = this.#ports;
    for (;;) {
      const leaders = await this.#findLeaders(deadlineAt);
      if (isRefusal(leaders)) return leaders;
      const id = drawId();
      const cut = new Cut({ id, leaders, transport: this.#transport, clock });
      const failure = await cut.take(pauseMs);
      if (failure === undefined) {
        return { id, partitions: cut.partitions, page: cut.page.bind(cut), release: () => cut.release() };
      }
      cut.release();
      // Leaves writes at least two thirds of the time. The jitter separates backups that keep colliding.
      const waitMs = pauseMs * (2 + random());
      if (failure.code !== 'backup_failed' || clock.monotonicMs() + waitMs + pauseMs >= deadlineAt) return failure;
      await sleep(clock, waitMs);
      if (!isWanted()) return failure;
    }
  }

  announceSuccess(): void {
    const { map, clock } = this.#ports;
    const at = Math.floor(clock.wallMs());
    for (const { nodeId } of memberNodes(map)) {
      void tryCall(this.#transport, nodeId, succeededRpc, { at }, announceTimeoutMs);
    }
  }

  /** Reads each partition linearizably first, so that no writes are paused while some partition has no leader. */
  async #findLeaders(deadlineAt: number): Promise<ReadonlyMap<NodeId, readonly PartitionId[]> | Refusal> {
    const { map, router } = this.#ports;
    const options = { route: 'forward', hops: 0, deadlineAt } as const;
    const { partitions } = map;
    const outcomes = await Promise.all(
      partitions.map(({ id }) => router.execute({ type: 'point', partition: id, ignoresIntents: true }, options)),
    );
    // The responses name the partitions' children, which the router has added to the map.
    if (map.partitions.length > partitions.length) return this.#findLeaders(deadlineAt);
    const leaders = new Map<NodeId, PartitionId[]>();
    for (const [at, outcome] of outcomes.entries()) {
      if (outcome.type === 'restoring') return restoreInProgress;
      if (outcome.type !== 'point') {
        const detail = `Partition ${partitions[at]?.id ?? ''} has no available leader, and a backup needs them all.`;
        return refusal('no_leader', `${detail} Check "flotilla status".`);
      }
      const { nodeId, partition } = outcome.origin;
      leaders.set(nodeId, [...(leaders.get(nodeId) ?? []), partition]);
    }
    return leaders;
  }
}
