/**
 * Warns once if a transaction's function calls the store instead of `tx`, which silently leaves the transaction.
 *
 * `AsyncLocalStorage` would slow every promise of the process on Node.js 20. V8's stack traces cost nothing until one is
 * taken, and list the functions that await the current one. So the function runs below a frame whose name is unique to
 * the store, and a call looks for that name. An unrelated call never finds it, and neither does one from a callback.
 */

/** A trace takes some 10 µs. After this many, only one in this many calls is checked. */
const tracesMax = 1000;
const framesMax = 50;

let instances = 0;

type Runner = <Result>(run: () => Result | PromiseLike<Result>) => Promise<Result>;

export class NestedCalls {
  /** Runs a transaction's function. */
  readonly run: Runner;
  readonly #frame = `flotillaTransaction${(instances += 1)}Function`;
  #running = 0;
  #calls = 0;
  #warned = false;
  #isSuspended = false;

  constructor() {
    const run: Runner = async (work) => {
      this.#running += 1;
      try {
        return await work();
      } finally {
        this.#running -= 1;
      }
    };
    this.run = Object.defineProperty(run, 'name', { value: this.#frame });
  }

  /** Call it at the start of a store's method. `instead` names the method of `tx`, if it has another name. */
  check(method: string, instead = method): void {
    if (this.#running > 0) this.checkCall(`store.${method}`, `tx.${instead}`);
  }

  /** Like `check`, for a call on any object. */
  checkCall(call: string, instead: string): void {
    if (this.#running === 0 || this.#warned || this.#isSuspended) return;
    this.#calls += 1;
    if ((this.#calls > tracesMax && this.#calls % tracesMax !== 0) || !stackTrace().includes(this.#frame)) return;
    this.#warned = true;
    process.emitWarning(
      `${call} was called inside a transaction's function, but is not part of the transaction. Use ${instead}.`,
      { type: 'FlotillaWarning', code: 'FLOTILLA_STORE_IN_TRANSACTION' },
    );
  }

  /** The calls that `start` makes before it returns cause no warning. */
  unchecked<Result>(start: () => Result): Result {
    const wasSuspended = this.#isSuspended;
    this.#isSuspended = true;
    try {
      return start();
    } finally {
      this.#isSuspended = wasSuspended;
    }
  }
}

function stackTrace(): string {
  const { stackTraceLimit } = Error;
  // Unlike an assignment, this does not throw under `--frozen-intrinsics`.
  Reflect.set(Error, 'stackTraceLimit', framesMax);
  const error = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return String(error.stack);
}
