/** One call of the handler, with its signal, its timeout and its `commit`. */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../../base/real-timers.ts';
import type { CallOptions, Lease, TransactionFunction, Tx } from '../../../client/connect.ts';
import { invalidArgument } from '../../../client/flotilla-error.ts';
import { clockedController } from '../../../client/leases/lease-signal.ts';
import { decode } from '../../common/codec.ts';
import { refusal } from '../../common/errors.ts';
import { write } from '../jobs/port.ts';
import { completion, endWithin, failure, settleResult, startNext } from './endings.ts';
import type { Claim, Completion, Ending, EndingOutcome } from './endings.ts';
import { workerLimits } from './limits.ts';
import type { Persist } from './persist.ts';
import { warnOfAbandonedHandler } from './reporter.ts';
import type { Work } from './work.ts';

export class JobAttempt {
  /** The transition that ends the attempt. Undefined if the claim has ended already, as it has after `commit`. */
  readonly ending: Promise<Ending | undefined>;
  /** Resolves when the handler has returned. If it is abandoned, that is later than `ending`, or never. */
  readonly returned: Promise<void>;
  /** The attempt has ended without its handler, after a timeout or a cancellation. */
  isAbandoned = false;
  /** A commit may have stored a pending result. */
  hasPendingResult = false;
  readonly #work: Work;
  readonly #claim: Claim;
  readonly #lease: Lease;
  readonly #controller: AbortController;
  readonly #deadlineAtMs: number;
  readonly #timer: NodeJS.Timeout | undefined;
  #cancelTimer: NodeJS.Timeout | undefined;
  #resolve: (ending: Ending | undefined) => void = () => undefined;
  #hasEnded = false;
  #hasTimedOut = false;
  /** The cause of `ending`, if that is a failure. */
  #failure: { readonly error: unknown } | undefined;
  /** The claim was cancelled, or has passed to another attempt. */
  #isLost = false;
  /** The watch has shown that it was cancelled. */
  #isCancelled = false;
  #data: unknown;
  /** What the call of the handler gave, which is usually a promise. */
  #handling: unknown;
  #hasReturned = false;
  #lastCommit: Promise<unknown> = Promise.resolve();
  #commitState: 'none' | 'sent' | 'applied' = 'none';
  /** Why the result of the commit's last run cannot be kept. */
  #commitProblem: Error | undefined;
  /** Keeps the value that the handler returned after its commit. */
  #lateCompletion: Completion | undefined;

  constructor(work: Work, claim: Claim, lease: Lease, text: string) {
    const { timeoutMs } = work;
    this.#work = work;
    this.#claim = claim;
    this.#lease = lease;
    this.#deadlineAtMs = performance.now() + (timeoutMs ?? Infinity);
    this.#timer = timeoutMs === undefined ? undefined : setTimeout(() => this.#timeOut(), timeoutMs);
    // Reading the lease's signal checks its clock, so the job's signal is right even after the process was frozen.
    this.#controller = clockedController(() => lease.signal.aborted || this.#checkDeadline());
    this.ending = new Promise((resolve) => (this.#resolve = resolve));
    this.returned = this.#handle(text);
  }

  /** Aborts the job's signal with `claim_lost`, and returns that error. */
  abort(detail: string, cause?: unknown): Error {
    const error = refusal('claim_lost', detail, { cause });
    this.#controller.abort(error);
    return error;
  }

  /** Ends the attempt without waiting for the handler. */
  interrupt(ending: Ending, detail: string): void {
    this.#end(ending);
    this.abort(detail);
  }

  /** The job's active key is gone. Unless the attempt has deleted it itself, the handler should stop. */
  noticeRemoval(): void {
    if (!this.#hasEnded && this.#commitState === 'none') this.#lose();
  }

  /** The job was cancelled or replaced, so even a commit that is in flight cannot apply. */
  noticeCancellation(): void {
    this.#isCancelled = true;
    if (!this.#hasEnded) this.#lose();
  }

  /** Only the store decides how a job ends: a commit or a cancellation may have come before `ending`. */
  async reportEnding(ending: Ending, outcome: EndingOutcome): Promise<void> {
    const isStored = outcome === 'stored';
    if (isStored && ending.type === 'complete' && ending.problem !== undefined) this.#work.report(ending.problem);
    if (this.#failure === undefined) return;
    if (!isStored && this.#commitState === 'sent') await Promise.allSettled([this.#lastCommit]);
    // A commit that was sent in time has succeeded, so the timeout has failed nothing.
    if (this.#hasTimedOut && this.#commitState === 'applied') return;
    this.#report(this.#failure.error, isStored && ending.type === 'dead');
  }

  /** Call it after the claim has ended, because no commit can apply then. */
  async settleResult(persist: Persist): Promise<void> {
    const { kept, problem } = this.#lateCompletion ?? { problem: this.#commitProblem };
    await persist(() => settleResult(this.#work, this.#claim, kept));
    if (problem !== undefined && this.#commitState === 'applied') this.#work.report(problem);
  }

  /** The handler keeps its slot, because it may still have effects that the next job must come after. */
  #lose(): Error {
    this.#isLost = true;
    if (!this.#hasEnded && this.#work.timeoutMs === undefined) {
      this.#cancelTimer ??= setTimeout(() => this.#abandonIfCancelled(), workerLimits.cancelledMsMax).unref();
    }
    return this.abort('The job was cancelled, or has passed to another attempt.');
  }

  /** If only the lease was lost, the handler keeps its slot, or the same job could start there while it still runs. */
  #abandonIfCancelled(): void {
    if (this.#lease.signal.aborted && !this.#isCancelled) return;
    warnOfAbandonedHandler(this.#work.keys, this.#claim.id);
    this.isAbandoned = true;
    this.#end(undefined);
  }

  #end(ending: Ending | undefined): void {
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    clearTimeout(this.#cancelTimer);
    this.#resolve(ending);
  }

  /** A handler that computes keeps the timer from firing. */
  #checkDeadline(): void {
    if (performance.now() >= this.#deadlineAtMs) this.#timeOut();
  }

  #timeOut(): void {
    if (this.#hasEnded || this.#hasTimedOut) return;
    this.#hasTimedOut = true;
    this.isAbandoned = true;
    const error = refusal(
      'deadline_exceeded',
      `The attempt did not end within its timeout of ${this.#work.timeoutMs} ms.`,
    );
    this.#fail(error);
    this.#controller.abort(error);
  }

  async #handle(text: string): Promise<void> {
    const { schema, handler } = this.#work;
    const { shard, id, state } = this.#claim;
    try {
      this.#data = await decode(schema, shard.key('jobs', id), text);
      const job = { id, data: this.#data as never, attempt: state.attempts, signal: this.#controller.signal };
      this.#handling = handler({ ...job, commit: this.#commit });
      const result = await this.#handling;
      this.#hasReturned = true;
      // Completing the job after a commit that has failed, or is still running, would lose the commit's writes.
      await this.#lastCommit;
      if (this.#commitState !== 'applied') return this.#end(completion(this.#work, this.#claim, result));
      const isLate = this.hasPendingResult && result !== undefined && !this.#hasEnded;
      if (isLate) this.#lateCompletion = completion(this.#work, this.#claim, result);
      this.#end(undefined);
    } catch (error) {
      // The timeout is the attempt's error.
      if (!this.#hasTimedOut) this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    const holdsClaim = !this.#hasEnded && !this.#isLost && this.#commitState !== 'applied';
    if (holdsClaim) {
      this.#failure = { error };
      this.#end(failure(this.#work, this.#claim.state, error));
    } else {
      this.#end(undefined);
      this.#report(error, false);
    }
  }

  #report(error: unknown, dead: boolean): void {
    const { id, state } = this.#claim;
    this.#work.report(error, { id, data: this.#data, attempt: state.attempts, dead });
  }

  /** If its outcome is unknown, the attempt fails. The failure compares the claim too, so only one of the two applies. */
  readonly #commit = <Result>(run: TransactionFunction<Result>, options?: CallOptions): Promise<Result> => {
    if (this.#hasReturned) return this.#refuseLateCommit();
    const committing = Promise.allSettled([this.#lastCommit]).then(() => this.#complete(run, options));
    this.#lastCommit = committing;
    // The error fails the attempt, so the handler need not catch it.
    committing.catch(() => undefined);
    return committing;
  };

  /** The job's completion may have been sent already. The error is reported, because nothing may await this call. */
  #refuseLateCommit(): Promise<never> {
    const error = invalidArgument(
      `The handler of job ${this.#claim.id} called commit after it had returned. Await the work that calls commit.`,
    );
    this.#report(error, false);
    const refusing = Promise.reject(error);
    refusing.catch(() => undefined);
    return refusing;
  }

  async #complete<Result>(run: TransactionFunction<Result>, options: CallOptions | undefined): Promise<Result> {
    if (this.#commitState === 'applied') {
      throw invalidArgument(`Job ${this.#claim.id} is already complete. Call commit only once.`);
    }
    try {
      const result = await this.#work.store.transaction((tx) => this.#completeWithin(tx, run), options);
      this.#commitState = 'applied';
      if (this.#commitProblem !== undefined && !this.hasPendingResult) this.#work.report(this.#commitProblem);
      return result;
    } catch (error) {
      this.#commitState = 'none';
      throw error;
    }
  }

  /**
   * The job is removed first, so that the function may add another with the same id. Its line is read last, so that a
   * job which joins or leaves the line while the function runs causes no conflict.
   */
  async #completeWithin<Result>(tx: Tx, run: TransactionFunction<Result>): Promise<Result> {
    const work = this.#work;
    this.#commitState = 'none';
    this.#checkInTime();
    if (!(await endWithin(tx, this.#claim, { type: 'complete' }))) throw this.#lose();
    const result = await run(tx);
    await startNext(tx, work, this.#claim);
    this.#checkInTime();
    // A handler that has returned the promise of this commit can have no other result.
    this.hasPendingResult ||= work.keepMs !== undefined && this.#handling !== this.#lastCommit;
    const { kept, problem } = completion(work, this.#claim, result, this.hasPendingResult);
    if (kept !== undefined) write(tx, [kept]);
    this.#commitProblem = problem;
    this.#commitState = 'sent';
    return result;
  }

  #checkInTime(): void {
    this.#checkDeadline();
    if (this.#hasTimedOut) throw refusal('claim_lost', 'The attempt has timed out, so it cannot commit.');
  }
}
