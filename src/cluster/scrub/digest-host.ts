/** A node's part in scrubbing, for all its groups: it computes digests of local state and compares replicas. */
import type { Config } from '../../config/config.ts';
import type { Logger } from '../../base/logger.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { ScrubReadings } from '../../core/ports/meters.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { Replica } from '../replica/replica.ts';
import { DigestRounds } from './digest-rounds.ts';
import { DigestJobs } from './digest-jobs.ts';
import { HistoryExchange } from './history-exchange.ts';
import { ScrubHistory } from './scrub-history.ts';
import { stepDown } from './step-down.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

export interface DigestHostOptions {
  readonly config: Pick<Config, 'scrub' | 'raft'>;
  readonly nodeId: NodeId;
  readonly storage: Pick<Storage, 'openBarrier'>;
  readonly transport: Pick<Transport, 'request'>;
  readonly clock: Clock;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  readonly logger: Logger;
  readonly replica: (partition: PartitionId) => Replica | undefined;
  readonly replicas: () => readonly Replica[];
  /** The local replica differs from a majority. If it was the leader, a leadership transfer has been attempted. */
  readonly onDiffers: (partition: PartitionId, reason: string) => void;
  readonly onFailure: (error: unknown) => void;
}

export class DigestHost {
  readonly #options: DigestHostOptions;
  readonly #jobs: DigestJobs;
  readonly #rounds: DigestRounds;
  readonly #history: ScrubHistory;
  readonly #exchange: HistoryExchange;
  #stopped = false;

  constructor(options: DigestHostOptions) {
    const { config, transport, nodeId, clock, replica: replicaOf } = options;
    const limits = config.scrub;
    const request: Transport['request'] = (...call) => transport.request(...call);
    const history = new ScrubHistory(clock, limits);
    this.#options = options;
    this.#history = history;
    this.#jobs = new DigestJobs({
      ...options,
      limits,
      onRoundEnded: (partition, report) => history.record(partition, report),
    });
    this.#rounds = new DigestRounds({
      ...options,
      limits,
      request,
      history,
      leads: (replica) => replica.leader()?.nodeId === nodeId,
      takeOwn: (replica, target) => this.#jobs.take(replica, target),
      onLeaderDiffers: (replica, transferees, reason) => this.#leaderDiffers(replica, transferees, reason),
    });
    this.#exchange = new HistoryExchange({
      ...options,
      limits,
      request,
      history,
      partitions: () => this.#partitions(),
      peersOf: (partition) =>
        [...(replicaOf(partition)?.committedConfiguration().hosts.values() ?? [])].filter(
          (host) => host !== nodeId,
        ) as NodeId[],
    });
  }

  /** Call it once Raft has started. */
  start(): void {
    this.#rounds.start();
    this.#exchange.start();
  }

  register(server: RpcRegistry): void {
    this.#jobs.register(server);
    this.#exchange.register(server);
  }

  readings(): ScrubReadings {
    return this.#history.readings(this.#partitions());
  }

  /** The local replica has ended. */
  end(partition: PartitionId): void {
    this.#jobs.end(partition);
    this.#rounds.forget(partition);
    this.#history.forget(partition);
  }

  /** Resolves once storage may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#rounds.stop();
    this.#exchange.stop();
    await this.#jobs.stop();
  }

  #partitions(): PartitionId[] {
    return this.#options.replicas().map(({ partition }) => partition);
  }

  async #leaderDiffers(replica: Replica, transferees: readonly NodeId[], reason: string): Promise<void> {
    const { clock, config, logger, onDiffers } = this.#options;
    const { partition } = replica;
    const attemptMs = config.raft.electionTicksMin * config.raft.tickMs;
    const steppedDown = await stepDown({ clock, replica, transferees, attemptMs });
    if (!steppedDown)
      logger.warn({ partition, heirs: transferees }, 'could not transfer leadership away from a diverged replica');
    // The partition may have another replica here by now.
    if (!this.#stopped && this.#options.replica(partition) === replica) onDiffers(partition, reason);
  }
}
