/** Counts the reads that a snapshot, or one run of a transaction's function, is waiting for. */
import process from 'node:process';

/** As it was when this module was loaded, because the fake timers of an application's tests may replace it. */
const nextTick = process.nextTick.bind(process);

/** Called from a microtask, this resolves once no other is left, before any I/O or timer. */
export function afterMicrotasks(): Promise<void> {
  return new Promise((resolve) => nextTick(resolve));
}

export class ReadsInFlight {
  #count = 0;
  #onIdle: (() => void) | undefined;

  isIdle(): boolean {
    return this.#count === 0;
  }

  /** Counts `read` until it ends, and returns it. */
  add<Result>(read: Promise<Result>): Promise<Result> {
    this.#count += 1;
    read.then(this.#end, this.#end);
    return read;
  }

  /** Resolves when the last read in flight ends. There must be one. */
  idle(): Promise<void> {
    return new Promise((resolve) => (this.#onIdle = resolve));
  }

  readonly #end = (): void => {
    this.#count -= 1;
    if (this.#count === 0) this.#onIdle?.();
  };
}
