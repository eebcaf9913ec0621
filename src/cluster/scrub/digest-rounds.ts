/**
 * Schedules the comparisons of the groups that this node leads, and acts on their results. One round runs at a time,
 * for the partition that is most overdue. Rounds do not involve Raft, so a quiesced group stays quiesced.
 */
import { unreachable } from '../../base/assert.ts';
import type { ScrubConfig } from '../../config/config.ts';
import type { Logger } from '../../base/logger.ts';
import type { LogIndex, ReplicaId } from '../../core/raft/types.ts';
import { digestDiffersRpc, type DigestDiffers } from './digest-messages.ts';
import { DigestRound, type LedGroup, type OwnDigestJob, type RoundOutcome } from './digest-round.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Replica } from '../replica/replica.ts';
import { reasonOf } from './digest-jobs.ts';
import { tryCall, type Caller } from '../../network/rpc/rpc.ts';

export interface DigestRoundsOptions {
  readonly clock: Clock;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  readonly limits: ScrubConfig;
  readonly logger: Logger;
  readonly request: Caller['request'];
  /** The replicas on this node that believe that they lead. */
  readonly led: () => readonly Replica[];
  readonly takeOwn: (replica: Replica, index: LogIndex) => OwnDigestJob | 'busy' | 'passed';
  /** The local leader differs from a majority. `transferees` are the nodes of that majority. */
  readonly onLeaderDiffers: (replica: Replica, transferees: readonly NodeId[], reason: string) => Promise<void>;
  /** Called on a bug. */
  readonly onFailure: (error: unknown) => void;
}

interface Due {
  /** Monotonic ms. */
  comparedAt: number;
  notBefore: number;
}

type Compared = Extract<RoundOutcome, { type: 'compared' }>;

/** The interval between checks for newly led partitions, as a fraction of `everyMs`. */
const checkFraction = 1 / 20;
/** A round that missed some members is repeated after this fraction of `everyMs`. */
const incompleteFraction = 1 / 8;

export class DigestRounds {
  readonly #options: DigestRoundsOptions;
  readonly #due = new Map<PartitionId, Due>();
  #round: DigestRound | undefined;
  #cancelCheck: () => void = () => undefined;
  #stopped = false;

  constructor(options: DigestRoundsOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#options.limits.everyMs > 0) this.#checkAfter(0);
  }

  /** Abandons the round in progress. */
  stop(): void {
    this.#stopped = true;
    this.#cancelCheck();
    this.#round?.cancel();
  }

  /** Records a round completed by any leader, so that a new leader does not repeat it at once. */
  compared(partition: PartitionId): void {
    this.#due.set(partition, { comparedAt: this.#options.clock.monotonicMs(), notBefore: -Infinity });
  }

  forget(partition: PartitionId): void {
    this.#due.delete(partition);
  }

  #checkAfter(delayMs: number): void {
    if (this.#stopped) return;
    this.#cancelCheck = this.#options.clock.after(delayMs, () => this.#check());
  }

  #check(): void {
    const { clock, limits, led } = this.#options;
    const now = clock.monotonicMs();
    let next: { readonly replica: Replica; readonly at: number } | undefined;
    for (const replica of led()) {
      const { comparedAt, notBefore } = this.#dueOf(replica.partition, now);
      const at = Math.max(comparedAt + limits.everyMs, notBefore);
      if (next === undefined || at < next.at) next = { replica, at };
    }
    if (next !== undefined && next.at <= now) {
      this.#compare(next.replica).then(() => this.#checkAfter(0), this.#options.onFailure);
      return;
    }
    this.#checkAfter(Math.min(limits.everyMs * checkFraction, (next?.at ?? Infinity) - now));
  }

  /** An unknown last comparison is placed at random within the last `everyMs`, so that not all are due at once. */
  #dueOf(partition: PartitionId, now: number): Due {
    const known = this.#due.get(partition);
    if (known !== undefined) return known;
    const { random, limits } = this.#options;
    const due = { comparedAt: now - random() * limits.everyMs, notBefore: -Infinity };
    this.#due.set(partition, due);
    return due;
  }

  async #compare(replica: Replica): Promise<void> {
    const { clock, limits, request, takeOwn, logger } = this.#options;
    const { partition } = replica;
    const takeOwnNow = (index: LogIndex): ReturnType<typeof takeOwn> => takeOwn(replica, index);
    const group = (): LedGroup | undefined => ledGroup(replica);
    const round = new DigestRound({ clock, limits, request, group, takeOwn: takeOwnNow }, partition);
    this.#round = round;
    const outcome = await round.run();
    this.#round = undefined;
    if (this.#stopped) return;
    switch (outcome.type) {
      case 'void':
        logger.debug({ partition, reason: outcome.reason }, 'consistency check abandoned');
        this.#postpone(partition, limits.retryMs);
        return;
      case 'compared':
        this.compared(partition);
        if (outcome.leftOut.size > 0) this.#postpone(partition, limits.everyMs * incompleteFraction);
        this.#log(partition, outcome);
        await this.#act(replica, outcome);
        return;
      default:
        unreachable(outcome);
    }
  }

  /** Adds jitter of ±50%, so that two nodes whose rounds collided do not collide again. */
  #postpone(partition: PartitionId, delayMs: number): void {
    const { clock, random, limits } = this.#options;
    const notBefore = clock.monotonicMs() + delayMs * (0.5 + random());
    this.#due.set(partition, { comparedAt: notBefore - limits.everyMs, notBefore });
  }

  #log(partition: PartitionId, { verdict, group, digest, digests, leftOut, tookMs }: Compared): void {
    const { logger } = this.#options;
    const { records, bytes } = digest;
    const round = { partition, index: group.lastIndex, records, bytes, ms: tookMs, replicas: digests.length };
    const fields = leftOut.size === 0 ? round : { ...round, leftOut: Object.fromEntries(leftOut) };
    if (verdict.type !== 'differ' && digest.miscounted !== undefined) {
      logger.error(
        { ...fields, miscounted: digest.miscounted },
        "a replica's stored records do not match its counters",
      );
    }
    switch (verdict.type) {
      case 'agree':
        logger.info(fields, 'consistency check passed: all compared replicas match');
        return;
      case 'differ':
        logger.error(
          { ...fields, odd: verdict.odd, holders: verdict.holders },
          'consistency check failed: some replicas differ from the majority',
        );
        return;
      case 'split': {
        const sums = Object.fromEntries(digests.map(({ replicaId, sum }) => [replicaId, hex(sum)]));
        logger.error({ ...fields, sums }, 'consistency check failed: replicas differ and no majority agrees');
        return;
      }
      default:
        unreachable(verdict);
    }
  }

  /** Notifies the other diverged replicas first, because a leader that has diverged itself must step down. */
  async #act(replica: Replica, { verdict, group, digest }: Compared): Promise<void> {
    if (verdict.type !== 'differ') return;
    const { partition } = replica;
    const { self, term, lastIndex: index, configuration } = group;
    const { sum, holders, odd } = verdict;
    const differs = { partition, from: self, term, index, version: digest.version, sum, holders };
    const others = odd.filter((to) => to !== self);
    await Promise.all(
      others.map((to) => this.#notifyDiverged(configuration.hosts.get(to) as NodeId, { ...differs, to })),
    );
    if (!odd.includes(self)) return;
    const transferees = holders.map((holder: ReplicaId) => configuration.hosts.get(holder) as NodeId);
    await this.#options.onLeaderDiffers(replica, transferees, reasonOf(index, holders, digest.miscounted));
  }

  async #notifyDiverged(to: NodeId, differs: DigestDiffers): Promise<void> {
    const { limits, logger } = this.#options;
    const response = await tryCall(this.#options, to, digestDiffersRpc, differs, limits.askTimeoutMs);
    if (response?.type === 'believed') return;
    const { partition, to: replicaId } = differs;
    const reason = response?.reason ?? 'no response';
    logger.warn({ partition, replicaId, reason }, 'a diverged replica did not confirm its quarantine');
    // The next round will find it again.
    this.#postpone(partition, limits.retryMs);
  }
}

function ledGroup(replica: Replica): LedGroup | undefined {
  const { role, term, replicaId: self, lastIndex } = replica.status();
  if (role !== 'leader') return undefined;
  const { index: configurationIndex, configuration, committed } = replica.configuration();
  const settled = committed && configuration.votersOutgoing.length === 0;
  return { self, term, lastIndex, configuration, configurationIndex, settled };
}

function hex(sum: Uint8Array): string {
  return Buffer.from(sum).toString('hex');
}
