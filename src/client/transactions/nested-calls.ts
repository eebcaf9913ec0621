/**
 * Refuses a call on the store from inside a transaction's function. Such a read is not validated at the commit, and such
 * a write outlives a rollback and is repeated when the function runs again.
 *
 * The function runs in an async context, which everything that it starts inherits.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { invalidArgument } from '../flotilla-error.ts';

/** A timer that the function has set keeps the context, and may call the store once the function has settled. */
interface FunctionRun {
  hasSettled: boolean;
  /** The first call that was refused. */
  refusal?: Error;
}

export class NestedCalls {
  readonly #context = new AsyncLocalStorage<FunctionRun | undefined>();

  /**
   * Runs a transaction's function. Safety: it fails with a refusal even if the function has caught that, because the
   * function may have taken the error for a missing key, or gone on without a write.
   */
  async run<Result>(work: () => Result | PromiseLike<Result>): Promise<Result> {
    const run: FunctionRun = { hasSettled: false };
    try {
      const result = await this.#context.run(run, work);
      if (run.refusal !== undefined) throw run.refusal;
      return result;
    } finally {
      run.hasSettled = true;
    }
  }

  /** Throws `invalid_argument` inside a transaction's function. `call` and `instead` are as in "store.get" and "tx.get". */
  check(call: string, instead: string): void {
    const run = this.#currentRun();
    if (run === undefined) return;
    const refusal = invalidArgument(
      `${call} was called inside a transaction's function, but would not be part of the transaction. Use ${instead}. ` +
        'To make the call outside on purpose, as in a cache or loader that other callers share, wrap it in ' +
        'store.outsideTransaction(() => …).',
    );
    run.refusal ??= refusal;
    throw refusal;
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
