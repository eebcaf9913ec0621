/**
 * Runs a node's digest jobs, for its own rounds and for remote leaders. One runs at a time, because each holds back
 * LevelDB's compaction and all share one rate limit. The latest job of each partition is kept: a replica accepts that
 * it differs only after checking the claim against a digest that it computed itself.
 */
import { unreachable } from '../../base/assert.ts';
import type { ScrubConfig } from '../../config/config.ts';
import type { LogIndex, ReplicaId } from '../../core/raft/types.ts';
import { ByteRate } from '../../base/byte-rate.ts';
import {
  digestBeginRpc,
  digestDiffersRpc,
  digestEndRpc,
  digestResultRpc,
  type DigestBeginResponse,
  type DigestDiffers,
  type DigestDiffersResponse,
  type DigestEnd,
  type DigestEndResponse,
  type DigestId,
  type DigestResultResponse,
} from './digest-messages.ts';
import { DigestJob } from './digest-job.ts';
import { isMajority } from './digest-verdict.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Replica } from '../replica/replica.ts';
import { refused, type Refused } from '../../network/rpc/refusal.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

export interface DigestJobsOptions {
  readonly clock: Clock;
  readonly limits: ScrubConfig;
  readonly storage: Pick<Storage, 'openBarrier'>;
  readonly replica: (partition: PartitionId) => Replica | undefined;
  /** A leader has compared all replicas of the partition. */
  readonly onCompared: (partition: PartitionId) => void;
  /** The local replica differs from a majority. */
  readonly onDiffers: (partition: PartitionId, reason: string) => void;
  readonly onFailure: (error: unknown) => void;
}

interface LatestJob {
  readonly replicaId: ReplicaId;
  readonly job: DigestJob;
}

interface RunningJob {
  readonly partition: PartitionId;
  readonly job: DigestJob;
  /** Cancels the timer that ends the job when its leader stops polling. */
  cancelTimer: () => void;
}

export class DigestJobs {
  readonly #options: DigestJobsOptions;
  readonly #rate: ByteRate;
  readonly #newest = new Map<PartitionId, LatestJob>();
  #running: RunningJob | undefined;
  #stopped = false;

  constructor(options: DigestJobsOptions) {
    const { clock, limits } = options;
    this.#options = options;
    this.#rate = new ByteRate(clock, { bytesPerSecondMax: limits.bytesPerSecondMax, burstBytes: limits.pieceBytes });
  }

  /** Starts a job, unless one is running or the replica has applied past `index`. */
  take(replica: Pick<Replica, 'partition' | 'replicaId'>, index: LogIndex): DigestJob | 'busy' | 'passed' {
    const { clock, limits, storage, onFailure } = this.#options;
    const { partition, replicaId } = replica;
    if (this.#running !== undefined || this.#stopped) return 'busy';
    const barrier = storage.openBarrier(partition, index);
    if (barrier === undefined) return 'passed';
    const job = new DigestJob({ clock, limits, rate: this.#rate, onFailure }, index, barrier);
    const running = { partition, job, cancelTimer: () => undefined };
    this.#running = running;
    this.#newest.set(partition, { replicaId, job });
    void job.ended.then(() => this.#ended(running));
    return job;
  }

  register(server: RpcRegistry): void {
    server.register(digestBeginRpc, (id, from) => this.#refusal(id, from) ?? this.#begin(id));
    server.register(digestResultRpc, (id, from) => this.#refusal(id, from) ?? this.#result(id));
    server.register(digestEndRpc, (end, from) => this.#refusal(end, from) ?? this.#end(end));
    server.register(digestDiffersRpc, (differs, from) => this.#refusal(differs, from) ?? this.#differs(differs));
  }

  /** The local replica has ended. */
  end(partition: PartitionId): void {
    if (this.#running?.partition === partition) this.#running.job.cancel();
    this.#newest.delete(partition);
  }

  /** Resolves once no job uses storage. */
  async stop(): Promise<void> {
    this.#stopped = true;
    const job = this.#running?.job;
    job?.cancel();
    await job?.ended;
  }

  /** A request must address the replica on this node, and come from a node that may be its leader. */
  #refusal({ partition, from, to, term }: DigestId, node: NodeId): Refused | undefined {
    if (this.#stopped) return refused('the node is shutting down');
    const replica = this.#options.replica(partition);
    if (replica?.replicaId !== to || replica.removed) return refused(`replica ${to} is not on this node`);
    if (replica.hostOf(from) !== node) return refused(`replica ${from} is not hosted on ${node}`);
    const { term: current } = replica.status();
    if (term < current) return refused(`term ${term} is stale: the current term is ${current}`);
    return undefined;
  }

  #begin(id: DigestId): DigestBeginResponse {
    const { partition, to: replicaId, index } = id;
    const known = this.#jobOf(id);
    if (known !== undefined && known === this.#running?.job) return { type: 'begun' };
    // That job belongs to an abandoned round whose 'digest.end' was lost.
    if (this.#running?.partition === partition) this.#running.job.cancel();
    const job = this.take({ partition, replicaId }, index);
    if (job === 'busy' || job === 'passed') return { type: job };
    this.#keepAlive(job);
    return { type: 'begun' };
  }

  #result(id: DigestId): DigestResultResponse {
    const job = this.#jobOf(id);
    if (job === undefined) return refused(`no digest job for index ${id.index} on this node`);
    this.#keepAlive(job);
    const { status } = job;
    switch (status.type) {
      case 'reading':
        return { type: 'reading' };
      case 'failed':
        return refused(status.reason);
      case 'taken':
        return { type: 'taken', term: this.#options.replica(id.partition)?.status().term ?? 0, ...status.digest };
      default:
        return unreachable(status);
    }
  }

  #end(end: DigestEnd): DigestEndResponse {
    this.#jobOf(end)?.cancel();
    if (end.compared) this.#options.onCompared(end.partition);
    return { type: 'ended' };
  }

  #differs(differs: DigestDiffers): DigestDiffersResponse {
    const { partition, to, index, sum, version, holders } = differs;
    const status = this.#jobOf(differs)?.status;
    if (status?.type !== 'taken') return refused(`this replica has no digest of index ${index}`);
    const { digest } = status;
    if (digest.version !== version) return refused(`this node uses digest version ${digest.version}`);
    if (Buffer.compare(digest.sum, sum) === 0) return refused('this replica has the same digest');
    const { voters = [], votersOutgoing = [] } = this.#options.replica(partition)?.committedConfiguration() ?? {};
    const agreeing = voters.filter((voter) => voter !== to && holders.includes(voter));
    if (votersOutgoing.length > 0 || !isMajority(agreeing.length, voters.length)) {
      return refused(`replicas ${holders.join(', ')} are not a majority of the membership known to this node`);
    }
    this.#options.onDiffers(partition, reasonOf(index, agreeing, digest.miscounted));
    return { type: 'believed' };
  }

  #jobOf({ partition, to, index }: DigestId): DigestJob | undefined {
    const latest = this.#newest.get(partition);
    return latest?.replicaId === to && latest.job.index === index ? latest.job : undefined;
  }

  /** The leader still wants the result, so restart the idle timer. */
  #keepAlive(job: DigestJob): void {
    const running = this.#running;
    if (running?.job !== job) return;
    running.cancelTimer();
    const { clock, limits } = this.#options;
    running.cancelTimer = clock.after(limits.silenceMs, () => job.cancel());
  }

  #ended(running: RunningJob): void {
    running.cancelTimer();
    if (this.#running === running) this.#running = undefined;
  }
}

/** The human-readable reason for a quarantine. */
export function reasonOf(index: LogIndex, holders: readonly ReplicaId[], miscounted: string | undefined): string {
  const counted = miscounted === undefined ? '' : `; ${miscounted}`;
  return `its state at index ${index} differs from that of replicas ${holders.join(', ')}, which agree${counted}`;
}
