/** Tells whether a move, a split or a change of members is getting anywhere. */
import type { Clock } from '../../base/clock.ts';

/** Measures of progress by name, such as the bytes that a node has received. Higher is further. */
export type Marks = Readonly<Record<string, number>>;

/** Work that has come no further for this long is stalled, and other work stops giving way to it. */
export const stalledAfterMs = 30_000;

export class StallDetector {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #peaks = new Map<string, number>();
  #advancedAt: number;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
    this.#advancedAt = clock.monotonicMs();
  }

  /** The time since the work last came further. */
  get idleMs(): number {
    return this.#clock.monotonicMs() - this.#advancedAt;
  }

  get isStalled(): boolean {
    return this.idleMs >= stalledAfterMs;
  }

  /** Only a new mark or a new peak counts, because a copy that keeps starting over is getting nowhere. */
  observe(marks: Marks): void {
    for (const [name, value] of Object.entries(marks)) {
      if (value <= (this.#peaks.get(name) ?? -Infinity)) continue;
      this.#peaks.set(name, value);
      this.#advancedAt = this.#clock.monotonicMs();
    }
  }
}
