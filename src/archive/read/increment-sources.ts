/** Holds the arguments of `applyIncrements` from the moment of the call, although they are read much later. */
import { HeldSource } from '../../client/held-source.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';

export class IncrementSources {
  readonly base: HeldSource;
  readonly increments: HeldSource[] = [];
  /** Why the list of increments could not be read. */
  readonly #failure: { readonly error: unknown } | undefined;

  /** Never throws. `release` must follow. */
  constructor(base: unknown, increments: unknown) {
    this.base = new HeldSource(base);
    try {
      if (!isList(increments)) {
        // A single stream must be released too.
        this.increments.push(new HeldSource(increments));
        throw invalidArgument('Pass the increments as an array, as in applyIncrements(base, [monday, tuesday]).');
      }
      for (const source of increments) this.increments.push(new HeldSource(source));
    } catch (error) {
      this.#failure = { error };
    }
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
    for (const source of [this.base, ...this.increments]) source.throwIfFailed();
  }

  release(): void {
    for (const source of [this.base, ...this.increments]) source.release();
  }
}

function isList(value: unknown): value is Iterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.iterator in value && !ArrayBuffer.isView(value);
}
