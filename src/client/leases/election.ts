/** Leader election: a lock whose holder publishes a value. */
import { abortedRefusal, onAbort } from '../abort.ts';
import { optionCheckers } from '../arguments/arguments.ts';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';
import type { Mirror } from '../watch/mirror.ts';
import type { CallOptions } from '../options.ts';
import type { MirrorOptions } from '../options/watch.ts';
import type { LockFollower } from './idle-locks.ts';
import type { Lock } from './lock.ts';
import { namingGrant } from './missing-grant.ts';
import { Observation } from './observation.ts';
import type { LockHolder, LockInfo, LockOptions, WaitOptions } from '../options/leases.ts';

/** The store's calls, bound to the election's name and TTL. */
export interface ElectionSource {
  /** Ends the observers without an error. */
  readonly draining: AbortSignal;
  readonly lock: (options: LockOptions) => Promise<Lock>;
  readonly inspect: (options: CallOptions) => Promise<LockInfo>;
  /** Mirrors the keys of the candidates. */
  readonly mirror: (options: MirrorOptions) => Promise<Mirror>;
  readonly follow: () => LockFollower;
}

interface Campaign {
  readonly stop: AbortController;
  readonly won: Promise<Lock>;
  /** Set once the campaign is won. */
  lock?: Lock;
}

/** Created by `store.election`. It is at most one candidate at a time. */
export class Election implements AsyncDisposable {
  readonly name: string;
  readonly #source: ElectionSource;
  readonly #observers = new Set<AbortController>();
  #campaign: Campaign | undefined;

  /** Use `store.election`. */
  constructor(name: string, source: ElectionSource) {
    this.name = name;
    this.#source = source;
  }

  /**
   * Waits until this candidate is the leader, and returns the lock that it holds. Candidates lead in the order in which
   * they campaigned. Once the lock's `signal` has aborted, the candidate may campaign again.
   *
   * @example
   * ```ts
   * const election = store.election('scheduler');
   * const lock = await election.campaign('worker-1');
   * try {
   *   await lock.set('{scheduler}/plan', 'nightly'); // Fails if this process has lost the leadership.
   * } finally {
   *   await election.resign();
   * }
   * ```
   */
  async campaign(value = '', options: WaitOptions = {}): Promise<Lock> {
    optionCheckers.campaign.check(options);
    if (typeof value !== 'string') throw invalidArgument("Pass the candidate's value as a string, before the options.");
    const previous = this.#campaign;
    if (previous !== undefined && previous.lock?.signal.aborted !== true) {
      throw invalidArgument('This election is already campaigning or leading. Call resign() first.');
    }
    // The previous lock may be lost only by this process's clock, and would then block the queue until it expires.
    void previous?.lock?.[Symbol.asyncDispose]();
    const { stop, stopListening } = following(options.signal);
    const campaign: Campaign = { stop, won: this.#source.lock({ ...options, value, signal: stop.signal }) };
    this.#campaign = campaign;
    try {
      campaign.lock = await campaign.won;
      // It resigned just as it won, and `resign` releases the lock.
      if (this.#campaign !== campaign) throw new FlotillaError(abortedRefusal(stop.signal));
      return campaign.lock;
    } catch (error) {
      if (this.#campaign === campaign) this.#campaign = undefined;
      throw error;
    } finally {
      stopListening?.();
    }
  }

  /**
   * Gives up the leadership, or ends a waiting campaign with the error `aborted`. Otherwise it does nothing.
   *
   * @example
   * ```ts
   * const election = store.election('scheduler');
   * await election.campaign('worker-1');
   * await election.resign();
   * console.log(await election.leader()); // => undefined
   * ```
   */
  async resign(options: CallOptions = {}): Promise<void> {
    optionCheckers.resign.check(options);
    const campaign = this.#campaign;
    if (campaign === undefined) return;
    this.#campaign = undefined;
    campaign.stop.abort();
    const lock = campaign.lock ?? (await campaign.won.catch(() => undefined));
    await lock?.release(options);
  }

  /**
   * Returns the current leader, or undefined if there is no candidate.
   *
   * @example
   * ```ts
   * const election = store.election('scheduler');
   * console.log(await election.leader()); // => undefined
   * await election.campaign('worker-1');
   * console.log((await election.leader())?.value); // => worker-1
   * await election.resign();
   * ```
   */
  async leader(options: CallOptions = {}): Promise<LockHolder | undefined> {
    return (await this.#source.inspect(options)).holder;
  }

  /**
   * Yields the current leader and then each new one, with undefined while there is no candidate. A slow consumer skips
   * to the latest. Ends when the loop exits or `signal` aborts.
   *
   * @example
   * ```ts
   * const election = store.election('scheduler');
   * await election.campaign('worker-1');
   * for await (const leader of election.observe()) {
   *   console.log(leader?.value ?? 'no leader'); // => worker-1
   *   break; // A real program keeps observing.
   * }
   * await election.resign();
   * ```
   */
  observe(options: CallOptions = {}): AsyncIterable<LockHolder | undefined> {
    optionCheckers.observe.check(options);
    const left = new AbortController();
    const leaders = this.#leaders(options, left);
    let hasStarted = false;
    const iterator: AsyncIterableIterator<LockHolder | undefined> = {
      [Symbol.asyncIterator]: () => iterator,
      next: () => {
        if (!hasStarted && !left.signal.aborted) {
          // This ignores a drain that has begun already, so a later observer fails with `closed`.
          const stopListening = onAbort(this.#source.draining, () => left.abort());
          onAbort(left.signal, stopListening);
        }
        hasStarted = true;
        return leaders.next();
      },
      return: () => {
        // A generator's own `return` would wait for the next leader.
        left.abort();
        return leaders.return();
      },
    };
    return iterator;
  }

  /**
   * Resigns and ends the observers at the end of an `await using` scope. Never rejects.
   *
   * @example
   * ```ts
   * {
   *   await using election = store.election('scheduler');
   *   await election.campaign('worker-1');
   * }
   * console.log(await store.election('scheduler').leader()); // => undefined
   * ```
   */
  [Symbol.asyncDispose](): Promise<void> {
    for (const observer of this.#observers) observer.abort();
    return this.resign().catch(() => undefined);
  }

  async *#leaders(options: CallOptions, stop: AbortController): AsyncGenerator<LockHolder | undefined, void> {
    const { stopListening } = following(options.signal, stop);
    this.#observers.add(stop);
    const { signal } = stop;
    const follower = this.#source.follow();
    // Not in `finally`, which does not run while the consumer holds a value.
    const cleanUp = (): void => {
      follower.leave();
      stopListening?.();
      this.#observers.delete(stop);
    };
    if (signal.aborted) return cleanUp();
    onAbort(signal, cleanUp);
    try {
      const mirror = (): Promise<Mirror> => this.#source.mirror({ ...options, signal });
      const observation = new Observation({ follower, mirror, signal, timeoutMs: options.timeoutMs });
      for (;;) yield await observation.next();
    } catch (error) {
      if (!stop.signal.aborted) throw namingGrant(error, 'read', follower.prefix);
    } finally {
      stop.abort();
    }
  }
}

/** Makes `stop` abort when `signal` does. */
function following(
  signal: AbortSignal | null | undefined,
  stop = new AbortController(),
): { readonly stop: AbortController; readonly stopListening: (() => void) | undefined } {
  if (signal?.aborted === true) stop.abort(signal.reason);
  return { stop, stopListening: signal ? onAbort(signal, () => stop.abort(signal.reason)) : undefined };
}
