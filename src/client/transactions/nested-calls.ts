/**
 * Refuses a call on the store from inside a transaction's function. Such a read is not validated at the commit, and such
 * a write outlives a rollback and is repeated when the function runs again.
 *
 * The function runs in an async context, which everything that it starts inherits. On Node.js 20 and 22 an enabled
 * `AsyncLocalStorage` slows every promise of the process, so it is enabled only while a function runs.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { invalidArgument } from '../flotilla-error.ts';

/** A timer that the function has set keeps the context, and may call the store once the function has settled. */
interface FunctionRun {
  hasSettled: boolean;
}

export class NestedCalls {
  readonly #context = new AsyncLocalStorage<FunctionRun | undefined>();
  #running = 0;

  /** Runs a transaction's function. */
  async run<Result>(work: () => Result | PromiseLike<Result>): Promise<Result> {
    const run: FunctionRun = { hasSettled: false };
    this.#running += 1;
    try {
      return await this.#context.run(run, work);
    } finally {
      run.hasSettled = true;
      this.#running -= 1;
      if (this.#running === 0) this.#context.disable();
    }
  }

  /** Throws `invalid_argument` inside a transaction's function. `call` and `instead` are as in "store.get" and "tx.get". */
  check(call: string, instead: string): void {
    if (!this.#isInside) return;
    throw invalidArgument(
      `${call} was called inside a transaction's function, but would not be part of the transaction. Use ${instead}. ` +
        `To make the call outside the transaction on purpose, wrap it in store.outsideTransaction(() => …).`,
    );
  }

  /** Runs `start`, and everything that it starts, outside any transaction's function. */
  outside<Result>(start: () => Result): Result {
    return this.#isInside ? this.#context.run(undefined, start) : start();
  }

  get #isInside(): boolean {
    return this.#running > 0 && this.#context.getStore()?.hasSettled === false;
  }
}
