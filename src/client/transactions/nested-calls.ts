/**
 * Fails a transaction whose function calls the store. Such a read is not validated at the commit, and such a write
 * outlives a rollback and is repeated when the function runs again.
 *
 * The function runs in an async context, which everything that it starts inherits. That includes a batching loader or a
 * memoized getter, whose result other requests share. A read therefore goes ahead, and only the transaction fails. A
 * write is refused as well.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { invalidArgument } from '../flotilla-error.ts';

/** One run of a transaction's function. */
export interface FunctionRun {
  /** A timer that the function has set keeps the context, and may call the store once the function has settled. */
  hasSettled: boolean;
  /**
   * The transaction's error, from the first call on the store. Safety: it holds whatever the function returns or throws,
   * and the function does not run again, because a cache could then serve the same read without a call.
   */
  refusal?: Error;
}

export class NestedCalls {
  readonly #context = new AsyncLocalStorage<FunctionRun | undefined>();

  async run<Result>(run: FunctionRun, work: () => Result | PromiseLike<Result>): Promise<Result> {
    try {
      return await this.#context.run(run, work);
    } finally {
      run.hasSettled = true;
    }
  }

  /**
   * Call it before a read. Inside a transaction's function, it fails that transaction, and returns the error. `call` and
   * `instead` are as in "store.get" and "tx.get".
   */
  noteRead(call: string, instead: string): Error | undefined {
    const run = this.#currentRun();
    if (run === undefined) return undefined;
    const refusal = invalidArgument(
      `${call} was called inside a transaction's function, but would not be part of the transaction. Use ${instead}. ` +
        'To make the call outside on purpose, as in a cache or loader that other callers share, wrap it in ' +
        'store.outsideTransaction(() => …).',
    );
    run.refusal ??= refusal;
    return refusal;
  }

  /** Like `noteRead`, for a write. It also throws the error. */
  check(call: string, instead: string): void {
    const refusal = this.noteRead(call, instead);
    if (refusal !== undefined) throw refusal;
  }

  /** Runs `start`, and everything that it starts, outside any transaction's function. */
  outside<Result>(start: () => Result): Result {
    return this.#currentRun() === undefined ? start() : this.#context.run(undefined, start);
  }

  #currentRun(): FunctionRun | undefined {
    const run = this.#context.getStore();
    return run?.hasSettled === false ? run : undefined;
  }
}
