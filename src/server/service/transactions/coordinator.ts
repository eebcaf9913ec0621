/**
 * Runs a transaction that spans partitions by two-phase commit. The node that received it coordinates, and keeps no
 * durable state. The partition of the lowest hash is the transaction's home. Each step is a log entry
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
 * An attempt waits for locks only in ascending order of hashes, so no cycle forms. With several other partitions,
 * the first attempt prepares them in parallel and does not wait. On the home's leader, it usually also combines steps 1
 * and 3 (`two-rounds.ts`). A transaction whose keys and ranges share a partition first tries `one-entry.ts`, and
 * goes on in `one-branch.ts` if a prepare reads too much.
 *
 * The deadline never leaves keys locked. The coordinator releases the intents that it knows of. If the response to a
 * prepare is late, the intent's timeout ends with the deadline, and its leader releases it.
 */
import { sleep } from '../../../base/clock.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import { branchOf } from '../../../core/kv/commands/commit.ts';
import { readBytesOf } from '../../../core/kv/commands/trials.ts';
import type { Decision, TransactionId } from '../../../core/kv/intents.ts';
import type { Trial } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import { runEitherBranch, type OtherBranch } from './one-branch.ts';
import { attemptOneEntry } from './one-entry.ts';
import type { RangesOutcome } from './ranges.ts';
import type { Resolver } from './resolver.ts';
import {
  combineTransactionShares,
  hasFailedEarly,
  participantsOf,
  readBytesOfShares,
  type PreparedShare,
  type TransactionShare,
} from './shares.ts';
import {
  attemptMsMin,
  CommitSteps,
  tooLate,
  type CommitAttempt,
  type Retry,
  type SpanningTransaction,
} from './steps.ts';
import { attemptTwoRounds, openTwoRounds } from './two-rounds.ts';

/**
 * Bounds how long a dead coordinator keeps keys locked. The timeout doubles after an attempt that took more than half
 * of it, or that had to release its keys to wait for a locked one.
 */
const firstTimeoutMs = 2000;
/** Between distant nodes, each share adds the round trips to its leader and to a follower. */
const shareRoundTrips = 2;
const retryDelayMs = 10;

export class TransactionCoordinator {
  readonly counts = { committed: 0, retried: 0, failed: 0, unknown: 0 };
  readonly resolver: Resolver;
  /** The limit on the values that each branch may read. */
  readonly readBytesMax: number;
  readonly #ports: ServicePorts;
  readonly #steps: CommitSteps;

  constructor(ports: ServicePorts) {
    this.#ports = ports;
    this.#steps = new CommitSteps(ports);
    this.resolver = this.#steps.resolver;
    this.readBytesMax = this.#steps.readBytesMax;
  }

  /** Returns the same kinds of outcome as a single-partition transaction. */
  async run(transaction: SpanningTransaction): Promise<KvOutcome> {
    const direct =
      transaction.localRanges && (await attemptOneEntry(this.#ports, transaction, transaction.localRanges));
    const outcome = direct ?? (await runEitherBranch(transaction, (one) => this.#runAttempts(one)));
    this.counts[kindOf(outcome)] += 1;
    return outcome;
  }

  async #runAttempts(transaction: SpanningTransaction): Promise<KvOutcome | OtherBranch> {
    const { backend, clock, farthestMs } = this.#ports;
    const { deadlineAt, failOnStall } = transaction;
    let timeoutMs = firstTimeoutMs + shareRoundTrips * transaction.shares.length * (farthestMs?.() ?? 0);
    let issued = openTwoRounds(this.#ports, transaction);
    for (let isParallel = issued !== undefined || transaction.shares.length > 2; ; isParallel = false) {
      const startedAt = clock.monotonicMs();
      const attempt = { isParallel, timeoutMs, ...transaction };
      const ended = await (issued === undefined
        ? this.#attempt(attempt)
        : attemptTwoRounds(this.#steps, attempt, issued));
      issued = undefined;
      if (ended.type !== 'retry') return ended;
      if (clock.monotonicMs() + attemptMsMin >= deadlineAt) return ended.outcome;
      const key = ended.lockedKey;
      if (key !== undefined || clock.monotonicMs() - startedAt > timeoutMs / 2) timeoutMs *= 2;
      if (key !== undefined) {
        // A read waits for the key while this transaction holds no lock.
        const options = { route: 'forward', hops: 0, deadlineAt } as const;
        const read = await backend.execute({ type: 'read', key, failOnStall }, options);
        if (read.type !== 'value') return read.type === 'conflict' ? read : ended.outcome;
      } else if (!isParallel) await sleep(clock, retryDelayMs);
      this.counts.retried += 1;
    }
  }

  async #attempt(attempt: CommitAttempt): Promise<KvOutcome | Retry | OtherBranch> {
    const [home, ...others] = attempt.shares as [TransactionShare, ...TransactionShare[]];
    const readBytesMax = this.#steps.triedBytesMax;
    const opening = { id: { home: home.partition, revision: 0 }, readBytesMax, waits: true, request: attempt.dedup };
    const first = await this.#steps.prepare(attempt, home, opening);
    if (first.type !== 'share') return first;
    if (hasFailedEarly(first.share)) return { ...first.outcome, result: first.share.result.otherwise };

    const id = { home: home.partition, revision: first.share.result.revision };
    const prepared = [first.share];
    const waits = !attempt.isParallel;
    let stepMs = first.tookMs;
    for (const shares of waits ? others.map((share) => [share]) : [others]) {
      const unreadBytes = readBytesMax - readBytesOfShares(prepared);
      const round = await this.#steps.prepareRound(attempt, shares, { id, readBytesMax: unreadBytes, waits, prepared });
      if (round.type !== 'round') return round;
      stepMs = Math.min(stepMs, round.tookMs);
      prepared.push(...round.shares);
      if (round.shares.some(hasFailedEarly)) break;
    }
    const ranges = await this.#validate(attempt, id, prepared);
    const result = ranges.type === 'compared' ? combineTransactionShares(prepared, ranges.holds) : undefined;
    const isTooLarge = result !== undefined && readBytesOf(result) > this.#steps.readBytesMax;
    const isOtherBranch = attempt.onlyBranch === (result?.succeeded === true ? 'otherwise' : 'then');
    const hasTime = this.#steps.hasTimeToDecide(attempt, stepMs);
    if (result !== undefined && !isTooLarge && !isOtherBranch && hasTime) {
      // Safety: a failed validation is decided too, or a delayed attempt of the same request could still succeed.
      return this.#decide(attempt, id, prepared, result);
    }
    void this.resolver.release(
      id,
      prepared.map(({ partition }) => partition),
    );
    if (isTooLarge) return { ...first.outcome, result: { type: 'result_too_large' } };
    if (ranges.type !== 'compared') return ranges;
    return hasTime ? { type: 'other_branch' } : tooLate(home.partition);
  }

  /** A partition gets no longer to respond than the intents last. */
  #validate(
    { validate, deadlineAt, timeoutMs }: CommitAttempt,
    own: TransactionId,
    prepared: readonly PreparedShare[],
  ): Promise<RangesOutcome> | RangesOutcome {
    if (validate === undefined || prepared.some(({ result }) => !result.holds))
      return { type: 'compared', holds: true };
    return validate({ own, deadlineAt: Math.min(deadlineAt, this.#ports.clock.monotonicMs() + timeoutMs) });
  }

  async #decide(
    attempt: CommitAttempt,
    id: TransactionId,
    prepared: readonly PreparedShare[],
    result: Trial,
  ): Promise<KvOutcome | Retry> {
    const { resolver } = this;
    const { dedup } = attempt;
    const decision: Decision = { branch: branchOf(result), participants: participantsOf(prepared.slice(1)) };
    const partitions = decision.participants.map(({ partition }) => partition);
    // Without an idempotency key the home need not know the results.
    const recorded = dedup === undefined && result.type === 'transaction' ? { ...result, results: [] } : result;
    const step = { step: 'decide', id, decision, result: recorded } as const;
    const { outcome, deadlineAt } = await this.#steps.sendDecision(attempt, step);
    const done = outcome.type === 'done' ? outcome : undefined;
    if (done?.replayed === false && done.result.type === result.type) {
      void resolver.finish(id, decision);
      return { ...done, result };
    }
    const aborted: Retry = { type: 'retry', outcome: { type: 'conflict', partition: id.home as PartitionId } };
    if (outcome.type !== 'unknown' && outcome.type !== 'in_progress') {
      // The decision was refused, came after an abort, or found the result of another request with its idempotency key.
      void resolver.conclude(id, partitions);
      if (done?.result.type !== 'settled') return outcome;
      return done.result.state === 'committed' ? { ...done, result } : aborted;
    }
    const concluded = await resolver.conclude(id, partitions, deadlineAt);
    if (concluded?.result.state === 'committed') return { ...concluded, result };
    // Safety: without a record, the transaction may have been committed, finished and forgotten.
    return concluded?.result.state === 'released' ? aborted : outcome;
  }
}

function kindOf(outcome: KvOutcome): 'committed' | 'failed' | 'unknown' {
  if (outcome.type === 'unknown' || outcome.type === 'in_progress') return 'unknown';
  return outcome.type === 'done' && outcome.result.type === 'transaction' ? 'committed' : 'failed';
}
