/**
 * The contenders of one store, by lock. A contender cannot get the lock before the store's earlier ones have left the
 * queue, so only the first few keep a request open. The others wait locally (`rest`), and only renew their leases.
 *
 * Nothing here affects who gets the lock, because a resting contender keeps its key in the cluster's queue.
 */
import { leaseLimits } from './limits.ts';
import { pause, KeyedSemaphore } from './keyed-semaphore.ts';

interface LinePosition {
  readonly revision: number;
  wake: (() => void) | undefined;
}

interface ContenderLine {
  contenders: number;
  /** The places that are known, by ascending revision. */
  readonly places: LinePosition[];
}

export class WaitingLines {
  /** The requests in flight that wait for a lock. */
  openRequests = 0;
  /** By partition. A burst of contenders starts a few at a time, and reuses the leases of those that have finished. */
  readonly starts = new KeyedSemaphore(leaseLimits.concurrentStartsMax);
  /** By lock, for requests that only join the queue. The waiters of a stuck lock must not use up the connections. */
  readonly joins = new KeyedSemaphore(leaseLimits.concurrentJoinsMax);
  readonly #lines = new Map<string, ContenderLine>();

  /** Call `leave` on the ticket when the wait ends. */
  enter(lock: string): ContenderTicket {
    const line = this.#lines.getOrInsertComputed(lock, () => ({ contenders: 0, places: [] }));
    line.contenders += 1;
    return new ContenderTicket(line, () => {
      line.contenders -= 1;
      if (line.contenders === 0) this.#lines.delete(lock);
    });
  }
}

export class ContenderTicket {
  readonly #line: ContenderLine;
  #onLeave: (() => void) | undefined;
  #place: LinePosition | undefined;

  constructor(line: ContenderLine, onLeave: () => void) {
    this.#line = line;
    this.#onLeave = onLeave;
  }

  /** Whether some contenders of the line can rest. */
  get isLineLong(): boolean {
    return this.#line.contenders > leaseLimits.activeWaiters;
  }

  get isAlone(): boolean {
    return this.#line.contenders === 1;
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

  /** Resolves when the contender is near the front, at `untilMs`, or when `signal` aborts. Returns whether it waited. */
  async rest(untilMs: number, signal: AbortSignal): Promise<boolean> {
    const place = this.#place;
    if (place === undefined || signal.aborted) return false;
    if (this.#line.places.indexOf(place) < leaseLimits.activeWaiters) return false;
    await pause(untilMs, signal, (wake) => (place.wake = wake));
    return true;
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
