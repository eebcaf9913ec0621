/**
 * Limits the memory of concurrent reads whose size is known only afterwards. A read in flight is charged the size of
 * recent results, so many small reads run at once, but few large ones.
 *
 * The oldest and the newest waiting reader take turns. None starves, and one that arrives after a burst need not wait
 * for all of it.
 */
import type { Clock } from '../../../base/clock.ts';

export interface WatchReadSlot {
  /** The read has ended. The slot now holds the size of its result, until it is released. */
  hold(bytes: number): void;
  release(): void;
}

/** More reads at once would only make each take longer, unless they spend their time on the network. */
const nearReadsMax = 16;
const distantReadsMax = 64;
/** The estimate rises to a larger result at once, and decays by this factor with each smaller one. */
const estimateDecay = 0.8;
/** A read that takes this long is waiting for a lock or a lost node. It gives up its charge, so that others can run. */
const stuckMs = 1000;

export class ReadBudget {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #isDistant: () => boolean;
  readonly #waiting: ((slot: WatchReadSlot) => void)[] = [];
  #isTurnOfNewest = false;
  #estimateBytes: number;
  #chargedBytes = 0;
  #heldBytes = 0;

  constructor(clock: Clock, bytesMax: number, isDistant = (): boolean => false) {
    this.#isDistant = isDistant;
    this.#clock = clock;
    this.#bytesMax = bytesMax;
    this.#estimateBytes = bytesMax / 4;
  }

  /** The size of the results that have not been released. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  get isContended(): boolean {
    return this.#waiting.length > 0;
  }

  take(): Promise<WatchReadSlot> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#admit();
    });
  }

  #admit(): void {
    while (this.#waiting.length > 0 && this.#chargedBytes + this.#heldBytes < this.#bytesMax) {
      const resolve = this.#isTurnOfNewest ? this.#waiting.pop() : this.#waiting.shift();
      this.#isTurnOfNewest = !this.#isTurnOfNewest;
      resolve?.(this.#newSlot());
    }
  }

  #newSlot(): WatchReadSlot {
    const readsMax = this.#isDistant() ? distantReadsMax : nearReadsMax;
    let charged = Math.ceil(Math.max(this.#estimateBytes, this.#bytesMax / readsMax));
    let held = 0;
    this.#chargedBytes += charged;
    const resize = (bytes: number): void => {
      cancelTimer();
      this.#chargedBytes -= charged;
      this.#heldBytes += bytes - held;
      [charged, held] = [0, bytes];
      this.#admit();
    };
    const cancelTimer = this.#clock.after(stuckMs, () => resize(0));
    return {
      hold: (bytes) => {
        this.#estimateBytes = Math.max(bytes, this.#estimateBytes * estimateDecay);
        resize(bytes);
      },
      release: () => resize(0),
    };
  }
}
