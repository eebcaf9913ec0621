/**
 * The calls of collections and queues within one run of a transaction's function. They buffer their writes only after
 * some reads, so a transaction that did not wait for them would commit without those writes.
 */

/** A promise that knows whether anything has awaited it. `await` calls `then` on an instance of a subclass. */
class ObservedPromise<Result> extends Promise<Result> {
  static override readonly [Symbol.species] = Promise;
  isObserved = false;

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<Value = Result, Recovered = never>(
    onValue?: ((value: Result) => Value | PromiseLike<Value>) | null,
    onError?: ((error: unknown) => Recovered | PromiseLike<Recovered>) | null,
  ): Promise<Value | Recovered> {
    this.isObserved = true;
    return super.then(onValue, onError);
  }
}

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
    const result = new ObservedPromise<Result>((resolve) => resolve(call));
    const ended: Promise<void> = result
      .catch((error: unknown) => this.#failures.push({ result, error }))
      .then(() => void this.#pending.delete(ended));
    result.isObserved = false;
    this.#pending.add(ended);
    return result;
  }

  /** Waits for all calls, including those that start meanwhile. Throws the first error that nothing has awaited. */
  async settle(): Promise<void> {
    while (this.#pending.size > 0) await Promise.all(this.#pending);
    const ignored = this.#failures.find(({ result }) => !result.isObserved);
    if (ignored !== undefined) throw ignored.error;
  }
}
