/**
 * The calls of collections and queues within one run of a transaction's function. They buffer their writes only after
 * some reads, so a transaction that did not wait for them would commit without those writes.
 */
import { ObservedPromise } from './observed-promise.ts';

export class IncludedCalls {
  readonly #pending = new Set<Promise<void>>();
  readonly #failures: { readonly result: { readonly isObserved: boolean }; readonly error: unknown }[] = [];

  get isPending(): boolean {
    return this.#pending.size > 0;
  }

  get hasFailed(): boolean {
    return this.#failures.length > 0;
  }

  include<Result>(call: Promise<Result>): Promise<Result> {
    const result = { isObserved: false };
    const ended: Promise<void> = call
      .catch((error: unknown) => this.#failures.push({ result, error }))
      .then(() => void this.#pending.delete(ended));
    this.#pending.add(ended);
    return new ObservedPromise(call, () => (result.isObserved = true));
  }

  /** Waits for all calls, including those that start meanwhile. Throws the first error that nothing has awaited. */
  async settle(): Promise<void> {
    while (this.#pending.size > 0) await Promise.all(this.#pending);
    const ignored = this.#failures.find(({ result }) => !result.isObserved);
    if (ignored !== undefined) throw ignored.error;
  }
}
