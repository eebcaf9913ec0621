/**
 * The contenders of one store, by lock. A contender cannot get the lock before the store's earlier ones have left the
 * queue, so only the first few keep a request open. The others rest, at no cost beyond the renewal of their leases.
 *
 * Nothing here affects who gets the lock, because a resting contender keeps its key in the cluster's queue.
 */
import { performance } from 'node:perf_hooks';
import { onAbort } from '../abort.ts';
import { leaseLimits } from './limits.ts';

interface Place {
  readonly revision: number;
  wake: (() => void) | undefined;
}

interface Line {
  contenders: number;
  /** The places that are known, by ascending revision. */
  readonly places: Place[];
  /** The requests in flight that only join the queue, and the contenders that wait to send one, in order. */
  joins: number;
  readonly joiners: Set<() => void>;
}

const timerMsMax = 2 ** 31 - 1;

export class WaitingLines {
  /** The requests in flight that wait for a lock. */
  openRequests = 0;
  readonly #lines = new Map<string, Line>();

  /** Call `leave` on the ticket when the wait ends. */
  enter(lock: string): Ticket {
    const line = this.#lines.get(lock) ?? { contenders: 0, places: [], joins: 0, joiners: new Set() };
    this.#lines.set(lock, line);
    line.contenders += 1;
    return new Ticket(line, () => {
      line.contenders -= 1;
      if (line.contenders === 0) this.#lines.delete(lock);
    });
  }
}

export class Ticket {
  readonly #line: Line;
  #onLeave: (() => void) | undefined;
  #place: Place | undefined;

  constructor(line: Line, onLeave: () => void) {
    this.#line = line;
    this.#onLeave = onLeave;
  }

  /** Whether some contenders of the line can rest. */
  get isLineLong(): boolean {
    return this.#line.contenders > leaseLimits.activeWaiters;
  }

  get hasJoiners(): boolean {
    return this.#line.joiners.size > 0;
  }

  get hasPlace(): boolean {
    return this.#place !== undefined && this.#line.places.includes(this.#place);
  }

  /** Records the revision of the contender's key, or undefined if it has none. */
  setRevision(revision: number | undefined): void {
    const line = this.#line;
    if (this.#onLeave === undefined) return;
    if (!this.hasPlace) {
      if (revision === undefined) return;
      this.#place = { revision, wake: undefined };
      line.places.splice(line.places.findLastIndex((other) => other.revision < revision) + 1, 0, this.#place);
    } else if (revision !== this.#place?.revision) {
      // An operator or a forced recovery has changed the queue, so the other places may be outdated too.
      for (const { wake } of line.places.splice(0)) wake?.();
    }
  }

  /** Resolves when the contender is near the front of the line, at `untilMs`, or when `signal` aborts. */
  async rest(untilMs: number, signal: AbortSignal): Promise<void> {
    const place = this.#place;
    if (place === undefined || signal.aborted || this.#line.places.indexOf(place) < leaseLimits.activeWaiters) return;
    await pause(untilMs, signal, (wake) => (place.wake = wake));
  }

  /**
   * Runs a request that only joins the queue. Few run at once, so that the waiters of a stuck lock do not use up the
   * store's connections. Returns undefined without running it at `untilMs`, or when `signal` aborts.
   */
  async join<Result>(untilMs: number, signal: AbortSignal, run: () => Promise<Result>): Promise<Result | undefined> {
    const line = this.#line;
    if (line.joins < leaseLimits.joinsAtOnce) line.joins += 1;
    else {
      if (signal.aborted) return undefined;
      let wake = (): void => undefined;
      await pause(untilMs, signal, (own) => line.joiners.add((wake = own)));
      // A request that ends takes the next contender out of the set, and leaves its slot to it.
      if (line.joiners.delete(wake)) return undefined;
    }
    try {
      return await run();
    } finally {
      const [next] = line.joiners;
      if (next !== undefined && line.joiners.delete(next)) next();
      else line.joins -= 1;
    }
  }

  leave(): void {
    const { places } = this.#line;
    const at = this.#place === undefined ? -1 : places.indexOf(this.#place);
    if (at !== -1) places.splice(at, 1);
    places[leaseLimits.activeWaiters - 1]?.wake?.();
    this.#onLeave?.();
    this.#onLeave = undefined;
  }
}

/** Resolves when the function passed to `register` is called, at `untilMs`, or when `signal` aborts. */
async function pause(untilMs: number, signal: AbortSignal, register: (wake: () => void) => void): Promise<void> {
  let wake = (): void => undefined;
  const woken = new Promise<void>((resolve) => (wake = resolve));
  const timer = setTimeout(wake, Math.min(Math.max(1, Math.ceil(untilMs - performance.now())), timerMsMax));
  const stopListening = onAbort(signal, wake);
  register(wake);
  await woken;
  clearTimeout(timer);
  stopListening();
}
