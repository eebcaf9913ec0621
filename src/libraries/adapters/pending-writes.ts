/**
 * An in-memory store applies a write when it is called, so libraries and applications do not always await one. The
 * client's concurrent calls have no order, so an adapter makes a call wait for its own pending writes of the same keys.
 */
import type { FlotillaError } from '../../client/flotilla-error.ts';
import { isOutage, notSent } from './outage.ts';

/** A write that failed in an outage, and the number of calls that had been made when it was sent. */
interface Failure {
  readonly error: FlotillaError;
  readonly callsBefore: number;
}

type Ended = Promise<Failure | undefined>;

/** A write that has not been sent, and is the last of its key. */
interface Queued {
  readonly kind: string;
  readonly latest: { call: () => Promise<void> };
  readonly result: Promise<void>;
}

export class PendingWrites {
  /** Resolves when all writes of the key so far have ended. */
  readonly #byKey = new Map<string, Ended>();
  readonly #queued = new Map<string, Queued>();
  #calls = 0;

  /** Runs `call` after the pending writes of `keys`. */
  async after<Result>(keys: readonly string[] | 'all', call: () => Promise<Result>): Promise<Result> {
    const earlier = keys === 'all' ? [...this.#byKey.values()] : this.#pendingOf(keys);
    const position = (this.#calls += 1);
    const failure = earlier.length === 0 ? undefined : await fatalFailure(earlier, position);
    if (failure !== undefined) throw notSent(failure.error);
    return call();
  }

  /** Like `after`, and makes later calls on `keys` wait for `call`. */
  write<Result>(keys: readonly string[], call: () => Promise<Result>): Promise<Result> {
    const earlier = this.#pendingOf(keys);
    const position = (this.#calls += 1);
    let failure: Failure | undefined;
    const run = async (): Promise<Result> => {
      if (earlier.length > 0) failure = await fatalFailure(earlier, position);
      if (failure !== undefined) throw notSent(failure.error);
      const callsBefore = this.#calls;
      try {
        return await call();
      } catch (error) {
        if (isOutage(error)) failure = { error, callsBefore };
        throw error;
      }
    };
    const result = run();
    const ended = (): Failure | undefined => failure;
    this.#remember(keys, result.then(ended, ended));
    return result;
  }

  /**
   * Like `write`, for a call that makes an earlier one of its `kind` needless. If that one is still queued, this one takes
   * its place and both get the same result. The queue of a busy key therefore stays short.
   */
  overwrite(key: string, kind: string, call: () => Promise<void>): Promise<void> {
    const queued = this.#queued.get(key);
    if (queued?.kind === kind) {
      queued.latest.call = call;
      return queued.result;
    }
    if (!this.#byKey.has(key)) return this.write([key], call);
    const latest = { call };
    const dequeue = (): void => {
      if (this.#queued.get(key)?.latest === latest) this.#queued.delete(key);
    };
    const result = this.write([key], () => {
      dequeue();
      return latest.call();
    }).finally(dequeue);
    this.#queued.set(key, { kind, latest, result });
    return result;
  }

  /** Makes later calls on `key` wait for a write that has already started, because it commutes with earlier ones. */
  add(key: string, write: Promise<unknown>): void {
    const ended = Promise.allSettled([this.#byKey.get(key), write]).then(() => undefined);
    this.#remember([key], ended);
  }

  #pendingOf(keys: readonly string[]): Ended[] {
    return keys.flatMap((key) => this.#byKey.get(key) ?? []);
  }

  #remember(keys: readonly string[], ended: Ended): void {
    for (const key of keys) {
      this.#byKey.set(key, ended);
      this.#queued.delete(key);
    }
    void ended.then(() => {
      for (const key of keys) if (this.#byKey.get(key) === ended) this.#byKey.delete(key);
    });
  }
}

/** A call that has waited through the whole of a failed write gives up, or an outage would add a timeout per call. */
async function fatalFailure(earlier: readonly Ended[], position: number): Ended {
  return (await Promise.all(earlier)).find((failure) => failure !== undefined && position <= failure.callsBefore);
}
