/** The path from one node to another, which all connections between them share. */
import type { SimScheduler } from '../scheduler.ts';

/** One direction of a connection. Its bytes arrive in order, or not at all. */
export interface Stream {
  readonly queuedBytes: number;
  /** Whether anything remains to be sent, such as the end of the stream. */
  readonly hasMore: boolean;
  readonly isBlocked: boolean;
  /** Removes the next segment, and returns the function that delivers it. */
  take(bytesMax: number): () => void;
}

/** TCP tries a blocked connection again after this time. */
const retransmitMs = 200;
/** On a thin wire, a connection sends for this long before the next one has its turn. */
const segmentMs = 50;

export class Wire {
  bytesPerSecond = Infinity;
  /** Added to the delay of every segment. */
  extraMs = 0;
  /** The most that `extraMs` and `bytesPerSecond` have added to the delay of a segment so far. */
  longestAddedMs = 0;
  readonly #scheduler: SimScheduler;
  readonly #drawDelayMs: () => number;
  /** In the order of their turns. */
  readonly #ready = new Set<Stream>();
  readonly #blocked = new Set<Stream>();
  #isSending = false;
  #lastArrivalAt = 0;

  constructor(scheduler: SimScheduler, drawDelayMs: () => number) {
    this.#scheduler = scheduler;
    this.#drawDelayMs = drawDelayMs;
  }

  delayMs(): number {
    return this.#drawDelayMs() + this.extraMs;
  }

  /** Call it whenever the stream has something new to send. */
  offer(stream: Stream): void {
    if (!this.#blocked.has(stream)) this.#ready.add(stream);
    this.#send();
  }

  #send(): void {
    for (const stream of this.#ready) {
      if (this.#isSending) return;
      this.#ready.delete(stream);
      if (!stream.hasMore) continue;
      if (stream.isBlocked) this.#retryLater(stream);
      else this.#sendSegment(stream);
    }
  }

  #sendSegment(stream: Stream): void {
    const scheduler = this.#scheduler;
    const bytes = Math.min(stream.queuedBytes, Math.ceil((this.bytesPerSecond * segmentMs) / 1000));
    const sendMs = (1000 * bytes) / this.bytesPerSecond;
    this.longestAddedMs = Math.max(this.longestAddedMs, sendMs + this.extraMs);
    // The margin keeps rounding from swapping two segments.
    this.#lastArrivalAt = Math.max(this.#lastArrivalAt + 1e-6, scheduler.now() + sendMs + this.delayMs());
    scheduler.after(this.#lastArrivalAt - scheduler.now(), stream.take(bytes));
    if (stream.hasMore) this.#ready.add(stream);
    if (sendMs === 0) return;
    this.#isSending = true;
    scheduler.after(sendMs, () => {
      this.#isSending = false;
      this.#send();
    });
  }

  #retryLater(stream: Stream): void {
    this.#blocked.add(stream);
    this.#scheduler.after(retransmitMs, () => {
      this.#blocked.delete(stream);
      this.offer(stream);
    });
  }
}
