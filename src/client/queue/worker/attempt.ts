/** One call of the handler, with its signal, its timeout and its `commit`. */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../../base/real-timers.ts';
import type { CallOptions, Lease, TransactionFunction, Tx } from '../../connect.ts';
import { invalidArgument } from '../../flotilla-error.ts';
import { clockedController } from '../../leases/lease-signal.ts';
import { decode } from '../../library/codec.ts';
import { refusal } from '../../library/errors.ts';
import { write } from '../jobs/port.ts';
import { completion, endWithin, failure, type Claim, type Ending } from './endings.ts';
import type { Work } from './work.ts';

export class Attempt {
  /** The transition that ends the attempt. Undefined if the claim has ended already, as it has after `commit`. */
  readonly ending: Promise<Ending | undefined>;
  /** Resolves when the handler has returned. After a timeout that is later than `ending`, or never. */
  readonly returned: Promise<void>;
  hasTimedOut = false;
  readonly #work: Work;
  readonly #claim: Claim;
  readonly #controller: AbortController;
  readonly #deadlineAtMs: number;
  readonly #timer: NodeJS.Timeout | undefined;
  #resolve: (ending: Ending | undefined) => void = () => undefined;
  #hasEnded = false;
  /** The claim was cancelled, or has passed to another attempt. */
  #isLost = false;
  #data: unknown;
  #lastCommit: Promise<unknown> = Promise.resolve();
  #commitState: 'none' | 'sent' | 'applied' = 'none';

  constructor(work: Work, claim: Claim, lease: Lease, text: string) {
    const { timeoutMs } = work;
    this.#work = work;
    this.#claim = claim;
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

  #lose(): Error {
    this.#isLost = true;
    return this.abort('The job was cancelled, or has passed to another attempt.');
  }

  #end(ending: Ending | undefined): void {
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    this.#resolve(ending);
  }

  /** A handler that computes keeps the timer from firing. */
  #checkDeadline(): void {
    if (performance.now() >= this.#deadlineAtMs) this.#timeOut();
  }

  #timeOut(): void {
    if (this.#hasEnded || this.hasTimedOut) return;
    this.hasTimedOut = true;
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
      const result = await handler({ ...job, commit: this.#commit });
      // Completing the job after a commit that has failed, or is still running, would lose the commit's writes.
      await this.#lastCommit;
      this.#end(this.#commitState === 'applied' ? undefined : completion(this.#work, this.#claim, result));
    } catch (error) {
      // The timeout has been reported as the attempt's error.
      if (!this.hasTimedOut) this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    const { id, state } = this.#claim;
    const holdsClaim = !this.#hasEnded && !this.#isLost && this.#commitState !== 'applied';
    const ending = holdsClaim ? failure(this.#work, state, error) : undefined;
    this.#end(ending);
    this.#work.report(error, { id, data: this.#data, attempt: state.attempts, dead: ending?.type === 'dead' });
  }

  /** If its outcome is unknown, the attempt fails. The failure compares the claim too, so only one of the two applies. */
  readonly #commit = <Result>(run: TransactionFunction<Result>, options?: CallOptions): Promise<Result> => {
    const committing = Promise.allSettled([this.#lastCommit]).then(() => this.#complete(run, options));
    this.#lastCommit = committing;
    // The error fails the attempt, so the handler need not catch it.
    committing.catch(() => undefined);
    return committing;
  };

  async #complete<Result>(run: TransactionFunction<Result>, options: CallOptions | undefined): Promise<Result> {
    if (this.#commitState === 'applied') {
      throw invalidArgument(`Job ${this.#claim.id} is already complete. Call commit only once.`);
    }
    try {
      const result = await this.#work.store.transaction((tx) => this.#completeWithin(tx, run), options);
      this.#commitState = 'applied';
      return result;
    } catch (error) {
      this.#commitState = 'none';
      throw error;
    }
  }

  /** The job is removed first, so that the function may add another with the same id or key. */
  async #completeWithin<Result>(tx: Tx, run: TransactionFunction<Result>): Promise<Result> {
    const work = this.#work;
    this.#commitState = 'none';
    this.#checkInTime();
    if (!(await endWithin(tx, work, this.#claim, { type: 'complete' }))) throw this.#lose();
    const result = await run(tx);
    this.#checkInTime();
    const { kept } = completion(work, this.#claim, result);
    if (kept !== undefined) write(tx, [kept]);
    this.#commitState = 'sent';
    return result;
  }

  #checkInTime(): void {
    this.#checkDeadline();
    if (this.hasTimedOut) throw refusal('claim_lost', 'The attempt has timed out, so it cannot commit.');
  }
}
