/** Takes cuts for the backups that this node serves, with retries, and announces successful backups to the members. */
import type { PartitionMark } from '../../../api/backup/position.ts';
import { backupLimits } from '../../../api/limits.ts';
import { assert } from '../../../base/assert.ts';
import { farthestMs, type DistancePorts } from '../../../cluster/map/distance.ts';
import { memberNodes, type PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { Router } from '../../../cluster/routing/router.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { tryCall, type Caller } from '../../../network/rpc/rpc.ts';
import { RpcServer, type RpcRegistry } from '../../../network/rpc/server.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import { logHoldMs } from '../watch/log-holds.ts';
import type { BackupBackend, CutRequest } from './backup-service.ts';
import type { TakenCut } from './running-backup.ts';
import { Cut, restoreInProgress } from './cut.ts';
import { storedRpc, succeededRpc, type PartitionCut } from './messages.ts';
import { NewestTime } from './newest-time.ts';
import type { CutSource } from './source.ts';

export interface BackupCoordinatorPorts {
  readonly nodeId: NodeId;
  readonly map: PartitionMap;
  readonly router: Pick<Router, 'execute'>;
  readonly transport: Caller & DistancePorts['transport'];
  readonly source: CutSource;
  /** Makes the replicas keep their logs after these indexes for `logHoldMs`. */
  readonly requestLogHolds: (indexes: ReadonlyMap<PartitionId, number>) => void;
  readonly clock: Clock;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** 32 random hex digits. */
  readonly drawId: () => string;
}

/**
 * A pause spans one round trip to the farthest leader, a commit and a ReadIndex round. Those two count double, because a
 * leader can be twice as far from its followers as this node is from either.
 */
const pauseRoundTrips = 5;
const announceTimeoutMs = 5000;
/** Further holds of the log are not renewed, which bounds the timers. */
const renewedHoldsMax = 64;

export class BackupCoordinator implements BackupBackend {
  /** Whether a continuous backup has sent this process a request. */
  isContinuousRequested = false;
  #renewedHolds = 0;
  readonly #newestBackup: NewestTime;
  readonly #newestPoint: NewestTime;
  readonly #ports: BackupCoordinatorPorts;
  readonly #transport: Caller;

  constructor(ports: BackupCoordinatorPorts) {
    this.#ports = ports;
    this.#newestBackup = new NewestTime(ports.clock);
    this.#newestPoint = new NewestTime(ports.clock);
    const local = new RpcServer();
    this.register(local);
    this.#transport = {
      request: (to, kind, payload, timeoutMs) =>
        to === ports.nodeId
          ? local.onRequest(to, kind, payload, 'main')
          : ports.transport.request(to, kind, payload, timeoutMs),
    };
  }

  /** Wall time in ms of the newest successful backup or stored point known to this process, or 0. */
  get succeededAt(): number {
    return Math.max(this.#newestBackup.read(), this.storedAt);
  }

  /** Likewise for the points of a continuous backup alone. */
  get storedAt(): number {
    return this.#newestPoint.read();
  }

  register(server: RpcRegistry): void {
    this.#ports.source.register(server);
    server.register(succeededRpc, ({ at }) => {
      // It has just succeeded, even if the sender's clock is ahead.
      this.#newestBackup.report(Math.min(at, Math.floor(this.#ports.clock.wallMs())));
      return null;
    });
    server.register(storedRpc, ({ at }) => {
      this.#newestPoint.report(at);
      return null;
    });
  }

  async takeCut({ pauseMs: askedMs, deadlineAt, isWanted }: CutRequest): Promise<TakenCut | Refusal> {
    const { clock, random } = this.#ports;
    const { pauseMsDefault } = backupLimits;
    for (;;) {
      const cut = await this.planCut(deadlineAt);
      if (isRefusal(cut)) return cut;
      const pauseMs = askedMs ?? this.defaultPauseMs();
      const startedAt = clock.monotonicMs();
      const failure = await cut.take(pauseMs);
      if (failure === undefined) {
        return {
          id: cut.id,
          partitions: cut.partitions,
          marks: this.#marksOf(cut.partitions),
          findChanges: (since) => cut.findChanges(since),
          page: cut.page.bind(cut),
          release: () => cut.release(),
        };
      }
      cut.release();
      // An attempt that fails early uses little of a long default, and resting for all of it would leave no retry.
      const pausedMs = askedMs ?? Math.min(pauseMs, Math.max(pauseMsDefault, clock.monotonicMs() - startedAt));
      // Leaves writes at least two thirds of the time. The jitter separates backups that keep colliding.
      const waitMs = pausedMs * (2 + random());
      if (failure.code !== 'backup_failed' || clock.monotonicMs() + waitMs + pausedMs >= deadlineAt) return failure;
      await sleep(clock, waitMs);
      if (!isWanted()) return failure;
    }
  }

  /** Finds the leaders for one attempt. */
  async planCut(deadlineAt: number): Promise<Cut | Refusal> {
    const { clock, drawId } = this.#ports;
    const leaders = await this.#findLeaders(deadlineAt);
    return isRefusal(leaders) ? leaders : new Cut({ id: drawId(), leaders, transport: this.#transport, clock });
  }

  defaultPauseMs(): number {
    const { pauseMsDefault, pauseMsMax } = backupLimits;
    return Math.min(pauseMsMax, pauseMsDefault + pauseRoundTrips * farthestMs(this.#ports));
  }

  holdLog(marks: readonly PartitionMark[], forMs: number): void {
    const { requestLogHolds, clock } = this.#ports;
    // The marked entry stays too, for its fingerprint.
    requestLogHolds(new Map(marks.map(({ partition, index }) => [partition as PartitionId, Math.max(0, index - 1)])));
    if (forMs <= logHoldMs || this.#renewedHolds >= renewedHoldsMax) return;
    this.#renewedHolds += 1;
    clock.after(logHoldMs / 2, () => {
      this.#renewedHolds -= 1;
      this.holdLog(marks, forMs - logHoldMs / 2);
    });
  }

  announceSuccess(): void {
    this.#announce(succeededRpc, Math.floor(this.#ports.clock.wallMs()));
  }

  announceStored(at: number): void {
    this.#announce(storedRpc, at);
  }

  noteContinuousRequest(): void {
    this.isContinuousRequested = true;
  }

  #announce(rpc: typeof succeededRpc, at: number): void {
    for (const { nodeId } of memberNodes(this.#ports.map)) {
      void tryCall(this.#transport, nodeId, rpc, { at }, announceTimeoutMs);
    }
  }

  #marksOf(partitions: readonly PartitionCut[]): readonly PartitionMark[] {
    return partitions.map(({ partition, generation, mark }) => {
      const hashFrom = this.#ports.map.partition(partition)?.from;
      assert(hashFrom !== undefined, 'a cut has only partitions of the map, which are never removed');
      return { ...mark, partition, hashFrom, generation };
    });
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
