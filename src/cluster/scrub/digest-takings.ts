/**
 * Digests that this node takes of its replicas' states, for itself or for a leader elsewhere: one at a time, as each holds back LevelDB's merging
 * and shares one rate. What came of the last one of each partition is kept: a replica that is told that it differs believes that only of
 * a digest which it took itself.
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
  refusedDigest,
  type DigestBeginAnswer,
  type DigestDiffers,
  type DigestDiffersAnswer,
  type DigestEnd,
  type DigestEndAnswer,
  type DigestId,
  type DigestRefused,
  type DigestResultAnswer,
} from './digest-messages.ts';
import { DigestTaking } from './digest-taking.ts';
import { isMajority } from './digest-verdict.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Replica } from '../replica/replica.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

export interface DigestTakingsOptions {
  readonly clock: Clock;
  readonly limits: ScrubConfig;
  readonly storage: Pick<Storage, 'trapState'>;
  readonly replica: (partition: PartitionId) => Replica | undefined;
  /** A leader has compared all replicas of the partition. */
  readonly onCompared: (partition: PartitionId) => void;
  /** The replica here holds something else than a majority. */
  readonly onDiffers: (partition: PartitionId, reason: string) => void;
  readonly onFailure: (error: unknown) => void;
}

interface Taken {
  readonly replicaId: ReplicaId;
  readonly taking: DigestTaking;
}

interface UnderWay {
  readonly partition: PartitionId;
  readonly taking: DigestTaking;
  /** Nobody has asked for it for a while. */
  cancelTimer: () => void;
}

export class DigestTakings {
  readonly #options: DigestTakingsOptions;
  readonly #rate: ByteRate;
  readonly #newest = new Map<PartitionId, Taken>();
  #underWay: UnderWay | undefined;
  #stopped = false;

  constructor(options: DigestTakingsOptions) {
    const { clock, limits } = options;
    this.#options = options;
    this.#rate = new ByteRate(clock, { bytesPerSecondMax: limits.bytesPerSecondMax, burstBytes: limits.pieceBytes });
  }

  /** For a round of this node. */
  take(replica: Pick<Replica, 'partition' | 'replicaId'>, index: LogIndex): DigestTaking | 'busy' | 'passed' {
    const { clock, limits, storage, onFailure } = this.#options;
    const { partition, replicaId } = replica;
    if (this.#underWay !== undefined || this.#stopped) return 'busy';
    const trap = storage.trapState(partition, index);
    if (trap === undefined) return 'passed';
    const taking = new DigestTaking({ clock, limits, rate: this.#rate, onFailure }, index, trap);
    const underWay = { partition, taking, cancelTimer: () => undefined };
    this.#underWay = underWay;
    this.#newest.set(partition, { replicaId, taking });
    void taking.ended.then(() => this.#ended(underWay));
    return taking;
  }

  register(server: RpcRegistry): void {
    server.register(digestBeginRpc, (id, from) => this.#refusal(id, from) ?? this.#begin(id));
    server.register(digestResultRpc, (id, from) => this.#refusal(id, from) ?? this.#result(id));
    server.register(digestEndRpc, (end, from) => this.#refusal(end, from) ?? this.#end(end));
    server.register(digestDiffersRpc, (differs, from) => this.#refusal(differs, from) ?? this.#differs(differs));
  }

  /** The replica here is no more. */
  end(partition: PartitionId): void {
    if (this.#underWay?.partition === partition) this.#underWay.taking.cancel();
    this.#newest.delete(partition);
  }

  /** Resolves once storage is asked for nothing any more. */
  async stop(): Promise<void> {
    this.#stopped = true;
    const taking = this.#underWay?.taking;
    taking?.cancel();
    await taking?.ended;
  }

  /** A request must address the replica on this node, and come from a node that may be its leader. */
  #refusal({ partition, from, to, term }: DigestId, node: NodeId): DigestRefused | undefined {
    if (this.#stopped) return refusedDigest('the node is shutting down');
    const replica = this.#options.replica(partition);
    if (replica?.replicaId !== to || replica.removed) return refusedDigest(`replica ${to} is not on this node`);
    if (replica.hostOf(from) !== node) return refusedDigest(`replica ${from} is not hosted on ${node}`);
    const { term: current } = replica.status();
    if (term < current) return refusedDigest(`term ${term} is stale: the current term is ${current}`);
    return undefined;
  }

  #begin(id: DigestId): DigestBeginAnswer {
    const { partition, to: replicaId, index } = id;
    const known = this.#takingOf(id);
    if (known !== undefined && known === this.#underWay?.taking) return { type: 'begun' };
    // Of a round that its leader has given up: the word of that was lost.
    if (this.#underWay?.partition === partition) this.#underWay.taking.cancel();
    const taking = this.take({ partition, replicaId }, index);
    if (taking === 'busy' || taking === 'passed') return { type: taking };
    this.#asked(taking);
    return { type: 'begun' };
  }

  #result(id: DigestId): DigestResultAnswer {
    const taking = this.#takingOf(id);
    if (taking === undefined) return refusedDigest(`no digest job for index ${id.index} on this node`);
    this.#asked(taking);
    const { standing } = taking;
    switch (standing.type) {
      case 'reading':
        return { type: 'reading' };
      case 'failed':
        return refusedDigest(standing.reason);
      case 'taken':
        return { type: 'taken', term: this.#options.replica(id.partition)?.status().term ?? 0, ...standing.digest };
      default:
        return unreachable(standing);
    }
  }

  #end(end: DigestEnd): DigestEndAnswer {
    this.#takingOf(end)?.cancel();
    if (end.compared) this.#options.onCompared(end.partition);
    return { type: 'ended' };
  }

  #differs(differs: DigestDiffers): DigestDiffersAnswer {
    const { partition, to, index, sum, version, holders } = differs;
    const standing = this.#takingOf(differs)?.standing;
    if (standing?.type !== 'taken') return refusedDigest(`this replica has no digest of index ${index}`);
    const { digest } = standing;
    if (digest.version !== version) return refusedDigest(`this node uses digest version ${digest.version}`);
    if (Buffer.compare(digest.sum, sum) === 0) return refusedDigest('this replica has the same digest');
    const { voters = [], votersOutgoing = [] } = this.#options.replica(partition)?.committedConfiguration() ?? {};
    const agreeing = voters.filter((voter) => voter !== to && holders.includes(voter));
    if (votersOutgoing.length > 0 || !isMajority(agreeing.length, voters.length)) {
      return refusedDigest(`replicas ${holders.join(', ')} are not a majority of the membership known to this node`);
    }
    this.#options.onDiffers(partition, reasonOf(index, agreeing, digest.miscounted));
    return { type: 'believed' };
  }

  #takingOf({ partition, to, index }: DigestId): DigestTaking | undefined {
    const taken = this.#newest.get(partition);
    return taken?.replicaId === to && taken.taking.index === index ? taken.taking : undefined;
  }

  /** Somebody wants it still. */
  #asked(taking: DigestTaking): void {
    const underWay = this.#underWay;
    if (underWay?.taking !== taking) return;
    underWay.cancelTimer();
    const { clock, limits } = this.#options;
    underWay.cancelTimer = clock.after(limits.silenceMs, () => taking.cancel());
  }

  #ended(underWay: UnderWay): void {
    underWay.cancelTimer();
    if (this.#underWay === underWay) this.#underWay = undefined;
  }
}

/** For people. */
export function reasonOf(index: LogIndex, holders: readonly ReplicaId[], miscounted: string | undefined): string {
  const counted = miscounted === undefined ? '' : `; ${miscounted}`;
  return `its state at index ${index} differs from that of replicas ${holders.join(', ')}, which agree${counted}`;
}
