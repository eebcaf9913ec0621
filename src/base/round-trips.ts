/** Distances on the network. They only choose whom to ask and how long to wait, so safety never depends on them. */

const samplesMax = 16;
/** Smaller differences are mostly load. Acting on them would send every caller to whichever node was idle. */
const marginMs = 3;

/** The shortest of the recent round trips. Unlike a mean, it leaves out the time that messages spend in queues. */
export class RoundTrip {
  readonly #samples: number[] = [];
  #ms: number | undefined;

  /** Undefined before the first sample. */
  get ms(): number | undefined {
    return this.#ms;
  }

  add(sampleMs: number): void {
    if (this.#samples.push(sampleMs) > samplesMax) this.#samples.shift();
    this.#ms = Math.min(...this.#samples);
  }
}

/** Whether the first round trip is clearly the shorter one. An unknown one is neither shorter nor longer. */
export function isNearer(oneMs: number | undefined, otherMs: number | undefined): boolean {
  return oneMs !== undefined && otherMs !== undefined && oneMs + marginMs < otherMs;
}

/** The `nearest` candidates, then the nearest of the rest, and so on. */
export function nearestFirst<T>(candidates: readonly T[], roundTripMs: (candidate: T) => number | undefined): T[] {
  const near = nearest(candidates, roundTripMs);
  if (near.length === candidates.length) return near;
  const rest = candidates.filter((candidate) => !near.includes(candidate));
  return [...near, ...nearestFirst(rest, roundTripMs)];
}

/** The candidates that no other is clearly nearer than, in their given order. */
export function nearest<T>(candidates: readonly T[], roundTripMs: (candidate: T) => number | undefined): T[] {
  const leastMs = Math.min(...candidates.map((candidate) => roundTripMs(candidate) ?? Infinity));
  return candidates.filter((candidate) => !isNearer(leastMs, roundTripMs(candidate)));
}
