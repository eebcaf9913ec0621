/** One call of the handler, with its signal and its `commit`. */
import type { CallOptions, Lease, TransactionFunction } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { clockedController } from '../leases/lease-signal.ts';
import { decode } from '../library/codec.ts';
import { refusal } from '../library/errors.ts';
import { failure, type Claim, type Ending } from './endings.ts';
import type { Work } from './work.ts';

export class Attempt {
  readonly #work: Work;
  readonly #claim: Claim;
  readonly #controller: AbortController;
  #data: unknown;
  #lastCommit: Promise<unknown> = Promise.resolve();
  #hasCommitted = false;
  /** The claim has ended, or is being ended, without the handler. */
  #isWithdrawn = false;
  #end: (ending: Ending | undefined) => void = () => undefined;

  constructor(work: Work, claim: Claim, lease: Lease) {
    this.#work = work;
    this.#claim = claim;
    // Reading the lease's signal checks its clock, so the job's signal is right even after the process was frozen.
    this.#controller = clockedController(() => lease.signal.aborted);
  }

  /** Resolves to the transition that ends the attempt, or to undefined if the handler has committed it. */
  run(text: string): Promise<Ending | undefined> {
    return new Promise((resolve) => {
      this.#end = resolve;
      void this.#handle(text).then(resolve);
    });
  }

  /** Aborts the job's signal, and returns the reason. */
  abort(detail: string, cause?: unknown): Error {
    this.#controller.abort(refusal('claim_lost', detail, { cause }));
    return this.#controller.signal.reason as Error;
  }

  /** Ends the attempt without waiting for the handler. */
  interrupt(ending: Ending, detail: string): void {
    this.#end(ending);
    this.#withdraw(detail);
  }

  #withdraw(detail: string): Error {
    this.#isWithdrawn = true;
    return this.abort(detail);
  }

  async #handle(text: string): Promise<Ending | undefined> {
    const { schema, handler } = this.#work;
    const { shard, id, state } = this.#claim;
    try {
      this.#data = await decode(schema, shard.key('jobs', id), text);
      const { signal } = this.#controller;
      await handler({ id, data: this.#data as never, attempt: state.attempts, signal, commit: this.#commit });
      // Completing the job after a commit that has failed, or is still running, would lose the commit's writes.
      await this.#lastCommit;
      return this.#hasCommitted ? undefined : { type: 'complete' };
    } catch (error) {
      return this.#fail(error);
    }
  }

  #fail(error: unknown): Ending | undefined {
    const { id, state } = this.#claim;
    const ending = this.#hasCommitted || this.#isWithdrawn ? undefined : failure(this.#work, state, error);
    this.#work.report(error, { id, data: this.#data, attempt: state.attempts, dead: ending?.type === 'dead' });
    return ending;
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
    const { shard, id, key, etag } = this.#claim;
    if (this.#hasCommitted) throw invalidArgument(`Job ${id} is already complete. Call commit only once.`);
    const result = await this.#work.store.transaction(async (tx) => {
      if ((await tx.get(key))?.etag !== etag) throw this.#withdraw('The job has passed to another attempt.');
      tx.delete(key);
      tx.delete(shard.key('jobs', id));
      return run(tx);
    }, options);
    this.#hasCommitted = true;
    return result;
  }
}
