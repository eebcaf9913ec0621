/**
 * Runs a node's digest jobs, for its own rounds and for remote leaders. They share one rate limit and run side by side,
 * so that no leader waits for another one's round. The latest job of each partition is kept: a replica accepts that it
 * differs only after checking the claim against a digest that it computed itself.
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
import { DigestJob, type DigestTarget } from './digest-job.ts';
import type { RoundReport } from './scrub-history.ts';
import { isSameSlice } from './slices.ts';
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
  readonly onRoundEnded: (partition: PartitionId, report: RoundReport) => void;
  /** The local replica differs from a majority. */
  readonly onDiffers: (partition: PartitionId, reason: string) => void;
  readonly onFailure: (error: unknown) => void;
}

interface LatestJob {
  readonly replicaId: ReplicaId;
  readonly job: DigestJob;
  /** Cancels the timer that ends the job when its leader stops polling. */
  cancelTimer: () => void;
}

/** A leader runs one round at a time, so only a large cluster or a disk that hangs reaches this. */
const jobsMax = 8;

export class DigestJobs {
  readonly #options: DigestJobsOptions;
  readonly #rate: ByteRate;
  readonly #newest = new Map<PartitionId, LatestJob>();
  /** The jobs that still use storage. */
  readonly #running = new Set<DigestJob>();
  #stopped = false;

  constructor(options: DigestJobsOptions) {
    const { clock, limits } = options;
    this.#options = options;
    this.#rate = new ByteRate(clock, { bytesPerSecondMax: limits.bytesPerSecondMax, burstBytes: limits.pieceBytes });
  }

  /** Starts a job, unless too many are running or the replica has applied past the index. */
  take(replica: Replica, target: DigestTarget): DigestJob | 'busy' | 'passed' {
    const { clock, limits, storage, onFailure } = this.#options;
    const { partition, replicaId } = replica;
    // That job belongs to an abandoned round whose 'digest.end' was lost.
    this.#newest.get(partition)?.job.cancel();
    if (this.#running.size >= jobsMax || this.#stopped) return 'busy';
    const barrier = storage.openBarrier(partition, target.index);
    if (barrier === undefined) return 'passed';
    const appliedIndex = (): number => replica.machineState().appliedIndex;
    const job = new DigestJob({ clock, limits, rate: this.#rate, appliedIndex, onFailure }, target, barrier);
    const latest: LatestJob = { replicaId, job, cancelTimer: () => undefined };
    this.#running.add(job);
    this.#newest.set(partition, latest);
    void job.ended.then(() => {
      latest.cancelTimer();
      this.#running.delete(job);
    });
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
    this.#newest.get(partition)?.job.cancel();
    this.#newest.delete(partition);
  }

  /** Resolves once no job uses storage. */
  async stop(): Promise<void> {
    this.#stopped = true;
    for (const job of this.#running) job.cancel();
    await Promise.all([...this.#running].map(({ ended }) => ended));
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
    const replica = this.#options.replica(id.partition) as Replica;
    const isRepeated = this.#jobOf(id)?.status.type === 'reading';
    const job = isRepeated ? undefined : this.take(replica, { index: id.index, slice: id.slice });
    if (job === 'busy' || job === 'passed') return { type: job };
    this.#keepAlive(id.partition);
    return { type: 'begun' };
  }

  #result(id: DigestId): DigestResultResponse {
    const job = this.#jobOf(id);
    if (job === undefined) return refused(`no digest job for index ${id.index} on this node`);
    this.#keepAlive(id.partition);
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
    const { partition, compared, next, problem } = end;
    const job = this.#jobOf(end);
    job?.cancel();
    const tookPart = job?.status.type === 'taken';
    this.#options.onRoundEnded(partition, { reached: compared ? 'ended' : next, tookPart, problem });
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

  #jobOf({ partition, to, index, slice }: DigestId): DigestJob | undefined {
    const latest = this.#newest.get(partition);
    if (latest?.replicaId !== to) return undefined;
    const { target } = latest.job;
    return target.index === index && isSameSlice(target.slice, slice) ? latest.job : undefined;
  }

  /** The leader still wants the result, so restart the idle timer. */
  #keepAlive(partition: PartitionId): void {
    const latest = this.#newest.get(partition);
    if (latest === undefined || !this.#running.has(latest.job)) return;
    latest.cancelTimer();
    const { clock, limits } = this.#options;
    latest.cancelTimer = clock.after(limits.silenceMs, () => latest.job.cancel());
  }
}

/** The human-readable reason for a quarantine. */
export function reasonOf(index: LogIndex, holders: readonly ReplicaId[], miscounted: string | undefined): string {
  const counted = miscounted === undefined ? '' : `; ${miscounted}`;
  return `its state at index ${index} differs from that of replicas ${holders.join(', ')}, which agree${counted}`;
}
