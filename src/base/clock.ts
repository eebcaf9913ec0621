/** Time as a port, so that the simulator can supply it. */

/** Milliseconds. */
export interface Clock {
  /** Only differences mean anything. */
  monotonicMs(): number;
  /** Wall time since 1970. For showing to people and for the first log time of a new partition; safety never rests on it. */
  wallMs(): number;
  /** Calls back once, not before `delayMs`; returns how to cancel. */
  after(delayMs: number, callback: () => void): () => void;
}
