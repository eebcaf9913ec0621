/**
 * A promise that reports whether anything waits for it. `await` calls `then` on an instance of a subclass.
 *
 * Safety: the instance itself never settles, and `then` hands over to the source. Nothing can therefore get the result
 * without being reported.
 */
export class ObservedPromise<Result> extends Promise<Result> {
  static override readonly [Symbol.species] = Promise;
  readonly #source: Promise<Result>;
  readonly #onObserved: (wantsValue: boolean) => void;

  /**
   * Calls `onObserved` for each handler. `wantsValue` is false for a `catch`, and the call is repeated if something then
   * waits for that `catch`. An error that nothing waits for is not reported as unhandled.
   */
  constructor(source: Promise<Result>, onObserved: (wantsValue: boolean) => void) {
    super(ignore);
    this.#source = source;
    this.#onObserved = onObserved;
    source.catch(ignore);
  }

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<Value = Result, Recovered = never>(
    onValue?: ((value: Result) => Value | PromiseLike<Value>) | null,
    onError?: ((error: unknown) => Recovered | PromiseLike<Recovered>) | null,
  ): Promise<Value | Recovered> {
    const wantsValue = typeof onValue === 'function';
    this.#onObserved(wantsValue);
    const next = this.#source.then(onValue, onError);
    return wantsValue ? next : new ObservedPromise(next, this.#onObserved);
  }
}

function ignore(): void {}
