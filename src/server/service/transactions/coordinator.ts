/**
 * Runs a transaction that spans partitions by two-phase commit. The node that received it coordinates, and keeps no
 * durable state. The lowest partition is the transaction's home. Each step is a log entry
 * (`core/kv/commands/two-phase.ts`):
 *
 * 1. The home prepares its share, which gives the transaction its id. Preparing locks the share's keys, stores an
 *    intent, and reports whether the comparisons hold and what each branch would return.
 * 2. The other partitions prepare. If all comparisons hold, the transaction's ranges are validated (`ranges.ts`).
 * 3. The home decides: it replaces its intent by a commit record, writes its share, and records the response for
 *    retries. The client gets the response now.
 * 4. The other partitions write their shares and unlock, and the home then forgets the transaction (`resolver.ts`).
 *
 * Safety: a participant releases an intent only if the home's intent is gone without a commit, or will never be
 * decided. So if the decision finds the home's intent, every lock is still held. That entry is the serialization point.
 * It lies between the request and its response, and reads wait for locks, which makes transactions strictly
 * serializable.
 *
 * A transaction without an `otherwise` ends at its first failed comparison, since it then neither reads nor writes
 * anything else. That keeps the losers of an optimistic race out of the queue.
 *
 * An attempt waits for locks only in ascending order of partitions, so no cycle forms. With several other partitions,
 * the first attempt prepares them in parallel and does not wait.
 *
 * The deadline never leaves keys locked. The coordinator releases the intents that it knows of. If the response to a
 * prepare is late, the intent's timeout ends with the deadline, and its leader releases it.
 */
import { sleep } from '../../../base/clock.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import { transactionReadBytesMax } from '../../../core/kv/commands/transaction.ts';
import { readBytesOf, type Prepare } from '../../../core/kv/commands/two-phase.ts';
import { isReplay } from '../../../core/kv/idempotency.ts';
import type { Decision, TransactionId } from '../../../core/kv/intents.ts';
import type { Dedup } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { stalledMs } from '../../../cluster/replica/write/lock-queue.ts';
import type { ServicePorts } from '../backend.ts';
import type { RangesOutcome, Validation } from './ranges.ts';
import { Resolver } from './resolver.ts';
import { combineShares, type PreparedShare, type Share } from './shares.ts';

export interface SpanningTransaction {
  /** At least two, or one with `validate`. */
  readonly shares: readonly Share[];
  /** Compares the transaction's ranges, if it has any. Safety: call it only while every share is prepared. */
  readonly validate?: ((validation: Validation) => Promise<RangesOutcome>) | undefined;
  readonly dedup: Dedup | undefined;
  readonly deadlineAt: number;
  readonly failOnStall?: boolean | undefined;
}

interface Attempt extends SpanningTransaction {
  readonly isParallel: boolean;
  /** How long its partitions wait for this coordinator. */
  readonly timeoutMs: number;
}

type Done = Extract<KvOutcome, { type: 'done' }>;

/** The attempt has not committed and never will. `outcome` is the response if no time is left for another. */
interface Retry {
  readonly type: 'retry';
  readonly outcome: KvOutcome;
  /** A key that it could not wait for within the timeout of its locks. */
  readonly lockedKey?: Uint8Array | undefined;
}

interface Prepared {
  readonly type: 'share';
  readonly share: PreparedShare;
  readonly outcome: Done;
  readonly tookMs: number;
}

/** Bounds how long a dead coordinator keeps keys locked. An attempt that outlives it is followed by a longer one. */
const firstTimeoutMs = 2000;
const retryDelayMs = 10;
/** An attempt needs at least this long. */
const attemptMsMin = 150;
/** An intent outlasts the deadline by this long, so that a decision made just in time still finds it. */
const timeoutSlackMs = 50;
/** A decision gets at least this long, even beyond the deadline. Giving up on it would leave the outcome unknown. */
const decideMsMin = 150;

export class Coordinator {
  readonly counts = { committed: 0, retried: 0, failed: 0, unknown: 0 };
  readonly resolver: Resolver;
  readonly #ports: ServicePorts;
  /** A moving average of how long a decision takes. */
  #decideMs: number | undefined;

  constructor(ports: ServicePorts) {
    this.#ports = ports;
    this.resolver = new Resolver(ports);
  }

  /** Returns the same kinds of outcome as a single-partition transaction. */
  async run(transaction: SpanningTransaction): Promise<KvOutcome> {
    const { backend, clock } = this.#ports;
    const { deadlineAt, failOnStall } = transaction;
    let timeoutMs = firstTimeoutMs;
    for (let isParallel = transaction.shares.length > 2; ; isParallel = false) {
      const startedAt = clock.monotonicMs();
      const ended = await this.#attempt({ isParallel, timeoutMs, ...transaction });
      if (ended.type !== 'retry') return this.#counted(ended);
      if (clock.monotonicMs() + attemptMsMin >= deadlineAt) return this.#counted(ended.outcome);
      const key = ended.lockedKey;
      if (key !== undefined || clock.monotonicMs() - startedAt > timeoutMs / 2) timeoutMs *= 2;
      if (key !== undefined) {
        // A read waits for the key while this transaction holds no lock.
        const options = { route: 'forward', hops: 0, deadlineAt } as const;
        const read = await backend.execute({ type: 'read', key, failOnStall }, options);
        if (read.type !== 'value') return this.#counted(read.type === 'conflict' ? read : ended.outcome);
      } else if (!isParallel) await sleep(clock, retryDelayMs);
      this.counts.retried += 1;
    }
  }

  #counted(outcome: KvOutcome): KvOutcome {
    this.counts[kindOf(outcome)] += 1;
    return outcome;
  }

  async #attempt(attempt: Attempt): Promise<KvOutcome | Retry> {
    const [home, ...others] = attempt.shares as [Share, ...Share[]];
    // The response is part of the deciding command.
    const readBytesMax = Math.min(transactionReadBytesMax, Math.floor(this.#ports.limits.commandBytesMax / 2));
    const opening = { id: { home: home.partition, revision: 0 }, readBytesMax, waits: true, request: attempt.dedup };
    const first = await this.#prepare(attempt, home, opening);
    if (first.type !== 'share') return first;
    if (hasFailedEarly(first.share)) return { ...first.outcome, result: first.share.result.otherwise };

    const id = { home: home.partition, revision: first.share.result.revision };
    const prepared = [first.share];
    const waits = !attempt.isParallel;
    let stepMs = first.tookMs;
    let unreadBytes = readBytesMax - bytesOf(first.share);
    for (const round of waits ? others.map((share) => [share]) : [others]) {
      const step = { id, readBytesMax: Math.floor(unreadBytes / round.length), waits, request: undefined };
      let failure: KvOutcome | Retry | undefined;
      const ends = await Promise.all(round.map((share) => this.#prepare(attempt, share, step)));
      for (const end of ends) {
        if (end.type === 'share') {
          unreadBytes -= bytesOf(end.share);
          stepMs = Math.min(stepMs, end.tookMs);
          prepared.push(end.share);
        } else if (failure === undefined || failure.type === 'retry') failure = end;
      }
      if (failure === undefined && prepared.some(hasFailedEarly)) break;
      if (failure === undefined) continue;
      // A prepare with an unknown outcome may have locked its keys.
      const uncertain = round.filter((_, at) => ends[at]?.type === 'retry');
      void this.resolver.release(
        id,
        [...prepared, ...uncertain].map(({ partition }) => partition),
      );
      return failure;
    }
    const ranges = await this.#validate(attempt, id, prepared);
    // The prepares may have waited for locks, and the average may be out of date, so the smaller one counts.
    const neededMs = 2 * Math.min(stepMs, this.#decideMs ?? Infinity);
    if (ranges.type === 'compared' && this.#ports.clock.monotonicMs() + neededMs < attempt.deadlineAt) {
      // Safety: a failed validation is decided too, or a delayed attempt of the same request could still succeed.
      return this.#decide(attempt, id, prepared, ranges.holds);
    }
    void this.resolver.release(
      id,
      prepared.map(({ partition }) => partition),
    );
    if (ranges.type !== 'compared') return ranges;
    const detail =
      'Too little time was left to commit the transaction. Retry it, with a longer timeout if this recurs.';
    return { type: 'no_leader', partition: home.partition, detail };
  }

  /** A partition gets no longer to respond than the intents last. */
  #validate(
    { validate, deadlineAt, timeoutMs }: Attempt,
    own: TransactionId,
    prepared: readonly PreparedShare[],
  ): Promise<RangesOutcome> | RangesOutcome {
    if (validate === undefined || prepared.some(({ result }) => !result.holds))
      return { type: 'compared', holds: true };
    return validate({ own, deadlineAt: Math.min(deadlineAt, this.#ports.clock.monotonicMs() + timeoutMs) });
  }

  async #prepare(
    { shares, timeoutMs: timeoutMsMax, deadlineAt, failOnStall }: Attempt,
    share: Share,
    step: Pick<Prepare, 'id' | 'readBytesMax' | 'waits' | 'request'>,
  ): Promise<Prepared | KvOutcome | Retry> {
    const { clock } = this.#ports;
    const sentAt = clock.monotonicMs();
    const leftMs = Math.max(0, Math.ceil(deadlineAt - sentAt));
    const timeoutMs = Math.min(timeoutMsMax, leftMs + timeoutSlackMs);
    const { partition, transaction } = share;
    const failsEarly = shares.every((one) => one.transaction.otherwise.length === 0);
    const prepare = { step: 'prepare', ...step, timeoutMs, failsEarly, share: transaction } as const;
    const outcome = await this.resolver.send(partition, prepare, { deadlineAt, failOnStall });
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

  async #decide(
    attempt: Attempt,
    id: TransactionId,
    prepared: readonly PreparedShare[],
    rangesHold: boolean,
  ): Promise<KvOutcome | Retry> {
    const { resolver } = this;
    const { clock } = this.#ports;
    const { dedup } = attempt;
    const sentAt = clock.monotonicMs();
    const deadlineAt = Math.max(attempt.deadlineAt, sentAt + decideMsMin);
    const result = combineShares(prepared, rangesHold);
    const decision: Decision = {
      branch: result.type === 'aborted' ? 'neither' : result.succeeded ? 'then' : 'otherwise',
      participants: prepared
        .slice(1)
        .filter((share) => !hasFailedEarly(share))
        .map(({ partition, result: { revision } }) => ({ partition, revision })),
    };
    // Without an idempotency key the home need not know the results.
    const recorded = dedup === undefined && result.type === 'transaction' ? { ...result, results: [] } : result;
    const outcome = await resolver.send(
      id.home,
      { step: 'decide', id, decision, result: recorded },
      { deadlineAt, dedup },
    );
    const done = outcome.type === 'done' ? outcome : undefined;
    const tookMs = clock.monotonicMs() - sentAt;
    if (done !== undefined) this.#decideMs = (7 * (this.#decideMs ?? tookMs) + tookMs) / 8;
    if (done?.replayed === false && done.result.type === result.type) {
      void resolver.finish(id, decision);
      return { ...done, result };
    }
    const aborted: Retry = { type: 'retry', outcome: { type: 'conflict', partition: id.home as PartitionId } };
    if (outcome.type !== 'unknown' && outcome.type !== 'in_progress') {
      // The decision was refused, came after an abort, or found the result of another request with its idempotency key.
      void resolver.conclude(id, decision);
      if (done?.result.type !== 'settled') return outcome;
      return done.result.state === 'committed' ? { ...done, result } : aborted;
    }
    const concluded = await resolver.conclude(id, decision, deadlineAt);
    if (concluded?.result.state === 'committed') return { ...concluded, result };
    // Safety: without a record, the transaction may have been committed, finished and forgotten.
    return concluded?.result.state === 'released' ? aborted : outcome;
  }
}

function hasFailedEarly({ result }: PreparedShare): boolean {
  return result.revision === 0;
}

function bytesOf({ result }: PreparedShare): number {
  return readBytesOf(result.then) + readBytesOf(result.otherwise);
}

function kindOf(outcome: KvOutcome): 'committed' | 'failed' | 'unknown' {
  if (outcome.type === 'unknown' || outcome.type === 'in_progress') return 'unknown';
  return outcome.type === 'done' && outcome.result.type === 'transaction' ? 'committed' : 'failed';
}
