/** Sends the prepares and the decision of an attempt, for `coordinator.ts` and `two-rounds.ts`. */
import { stalledMs } from '../../../cluster/replica/write/lock-queue.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { Account } from '../../../cluster/scheduler/account.ts';
import { transactionReadBytesMax } from '../../../core/kv/commands/transaction.ts';
import type { Prepare, TwoPhaseStep } from '../../../core/kv/commands/two-phase-codec.ts';
import { isReplay } from '../../../core/kv/idempotency.ts';
import type { Dedup } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import type { LocalRanges, RangesOutcome, Validation } from './ranges.ts';
import { Resolver } from './resolver.ts';
import type { Branch, PreparedShare, TransactionShare } from './shares.ts';

export interface SpanningTransaction {
  readonly account?: Account | undefined;
  /** At least two, or one with `validate`. */
  readonly shares: readonly TransactionShare[];
  /** Compares the transaction's ranges, if it has any. Safety: call it only while every share is prepared. */
  readonly validate?: ((validation: Validation) => Promise<RangesOutcome>) | undefined;
  /** Only with a single share. */
  readonly localRanges?: LocalRanges | undefined;
  /** Set if the share omits the other branch (`one-branch.ts`). */
  readonly onlyBranch?: Branch;
  readonly dedup: Dedup | undefined;
  readonly deadlineAt: number;
  readonly failOnStall?: boolean | undefined;
}

export interface CommitAttempt extends SpanningTransaction {
  readonly isParallel: boolean;
  /** How long its partitions wait for this coordinator. */
  readonly timeoutMs: number;
}

type DoneOutcome = Extract<KvOutcome, { type: 'done' }>;

/** The attempt has not committed and never will. `outcome` is the response if no time is left for another. */
export interface Retry {
  readonly type: 'retry';
  readonly outcome: KvOutcome;
  /** A key that it could not wait for within the timeout of its locks. */
  readonly lockedKey?: Uint8Array | undefined;
}

interface PrepareSuccess {
  readonly type: 'share';
  readonly share: PreparedShare;
  readonly outcome: DoneOutcome;
  readonly tookMs: number;
}

interface RoundOptions extends Pick<Prepare, 'id' | 'readBytesMax' | 'waits'> {
  /** The shares of earlier rounds. */
  readonly prepared: readonly PreparedShare[];
}

interface PreparedRound {
  readonly type: 'round';
  readonly shares: readonly PreparedShare[];
  /** The time of the fastest prepare. */
  readonly tookMs: number;
}

/** An attempt needs at least this long. */
export const attemptMsMin = 150;
/** An intent outlasts the deadline by this long, so that a decision made just in time still finds it. */
const timeoutSlackMs = 50;
/** A decision gets at least this long, even beyond the deadline. Giving up on it would leave the outcome unknown. */
const decideMsMin = 150;

export class CommitSteps {
  readonly ports: ServicePorts;
  readonly resolver: Resolver;
  /** The limit on the values that a transaction reads. Its response is part of the deciding command. */
  readonly readBytesMax: number;
  /** The limit for both branches together, which a prepare returns in one message. */
  readonly triedBytesMax: number;
  /** A moving average of how long a decision takes. */
  #decideMs: number | undefined;

  constructor(ports: ServicePorts) {
    this.ports = ports;
    this.resolver = new Resolver(ports);
    this.readBytesMax = Math.min(transactionReadBytesMax, Math.floor(ports.limits.commandBytesMax / 2));
    this.triedBytesMax = 2 * this.readBytesMax;
  }

  /** Prepares the shares in parallel, dividing the read limit. If one fails, releases all of the attempt's locks. */
  async prepareRound(
    attempt: CommitAttempt,
    round: readonly TransactionShare[],
    { id, readBytesMax, waits, prepared }: RoundOptions,
  ): Promise<PreparedRound | KvOutcome | Retry> {
    const step = { id, readBytesMax: Math.floor(readBytesMax / round.length), waits, request: undefined };
    const ends = await Promise.all(round.map((share) => this.prepare(attempt, share, step)));
    const shares: PreparedShare[] = [];
    let tookMs = Infinity;
    let failure: KvOutcome | Retry | undefined;
    for (const end of ends) {
      if (end.type === 'share') {
        tookMs = Math.min(tookMs, end.tookMs);
        shares.push(end.share);
      } else if (failure === undefined || failure.type === 'retry') failure = end;
    }
    if (failure === undefined) return { type: 'round', shares, tookMs };
    // A prepare with an unknown outcome may have locked its keys. One that met a lock has not.
    const uncertain = round.filter((_, at) => {
      const end = ends[at];
      return end?.type === 'retry' && end.outcome.type !== 'conflict';
    });
    void this.resolver.release(
      id,
      [...prepared, ...shares, ...uncertain].map(({ partition }) => partition),
    );
    return failure;
  }

  async prepare(
    { shares, onlyBranch, timeoutMs: timeoutMsMax, deadlineAt, failOnStall, account }: CommitAttempt,
    share: TransactionShare,
    step: Pick<Prepare, 'id' | 'readBytesMax' | 'waits' | 'request'>,
  ): Promise<PrepareSuccess | KvOutcome | Retry> {
    const { clock } = this.ports;
    const sentAt = clock.monotonicMs();
    const leftMs = Math.max(0, Math.ceil(deadlineAt - sentAt));
    const timeoutMs = Math.min(timeoutMsMax, leftMs + timeoutSlackMs);
    const { partition, transaction } = share;
    // Safety: an early failure is recorded as the result, which is wrong if `otherwise` is only omitted.
    const failsEarly = onlyBranch === undefined && shares.every((one) => one.transaction.otherwise.length === 0);
    const prepare = { step: 'prepare', ...step, timeoutMs, failsEarly, share: transaction } as const;
    const outcome = await this.resolver.send(partition, prepare, { deadlineAt, failOnStall, account });
    if (outcome.type === 'conflict' && outcome.stalled !== true) {
      // After a long wait, the leader may only be checking that this coordinator is alive.
      const hasWaited = step.id.revision === 0 && clock.monotonicMs() - sentAt >= stalledMs;
      if (!step.waits || hasWaited) return { type: 'retry', outcome };
      // A participant waits no longer than the timeout. Any other conflict means that the deadline is too near.
      if (step.id.revision !== 0 && timeoutMs < leftMs) return { type: 'retry', outcome, lockedKey: outcome.key };
    }
    if (outcome.type === 'unknown' || outcome.type === 'in_progress') {
      // Nothing commits without a decision.
      const detail = `Partition ${partition} did not prepare the transaction in the ${leftMs} ms that were left: ${outcome.detail}`;
      return { type: 'retry', outcome: { type: 'no_leader', partition, detail } };
    }
    if (outcome.type !== 'done') return outcome;
    const { result, logTime } = outcome;
    if (result.type === 'prepared') {
      return {
        type: 'share',
        outcome,
        share: { result, clockOffsetMs: logTime - clock.monotonicMs(), ...share },
        tookMs: clock.monotonicMs() - sentAt,
      };
    }
    // Parallel prepares divide the read limit evenly, which may leave one of them too little.
    if (result.type === 'result_too_large')
      return step.waits ? outcome : { type: 'retry', outcome: { type: 'conflict', partition } };
    return result.type === 'rejected' ? outcome : { ...outcome, replayed: isReplay(result) };
  }

  /** A prepare may have waited for locks, and the average may be out of date, so the smaller time counts. */
  hasTimeToDecide({ deadlineAt }: CommitAttempt, prepareMs: number): boolean {
    return this.ports.clock.monotonicMs() + 2 * Math.min(prepareMs, this.#decideMs ?? Infinity) < deadlineAt;
  }

  /** Also returns the deadline that the decision was given. */
  async sendDecision(
    attempt: CommitAttempt,
    step: Extract<TwoPhaseStep, { step: 'decide' | 'commit' }>,
  ): Promise<{ readonly outcome: KvOutcome; readonly deadlineAt: number }> {
    const { clock } = this.ports;
    const sentAt = clock.monotonicMs();
    const deadlineAt = Math.max(attempt.deadlineAt, sentAt + decideMsMin);
    const outcome = await this.resolver.send(step.id.home, step, {
      deadlineAt,
      dedup: attempt.dedup,
      account: attempt.account,
    });
    const tookMs = clock.monotonicMs() - sentAt;
    if (outcome.type === 'done') this.#decideMs = (7 * (this.#decideMs ?? tookMs) + tookMs) / 8;
    return { outcome, deadlineAt };
  }
}

export function tooLate(home: PartitionId): KvOutcome {
  const detail = 'Too little time was left to commit the transaction. Retry it, with a longer timeout if this recurs.';
  return { type: 'no_leader', partition: home, detail };
}
