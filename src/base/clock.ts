/** The source of time. The simulator and tests supply their own. */
export interface Clock {
  /** Only differences between readings are meaningful. */
  monotonicMs(): number;
  /** Milliseconds since 1970. It can jump, so consensus never depends on it. */
  wallMs(): number;
  /** Calls back once, no earlier than `delayMs` from now. Returns a function that cancels the timer. */
  after(delayMs: number, callback: () => void): () => void;
}

export function sleep(clock: Pick<Clock, 'after'>, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.after(delayMs, resolve));
}
