/** The current state of the network, for each pair of nodes and each direction. */

/** Applies to all bytes from one node to another, on any connection. */
export interface Condition {
  /** Packets are dropped silently. The data arrives once this ends, as TCP would retransmit it. */
  readonly lost: boolean;
  /** Added to the loopback latency. */
  readonly delayMs: number;
  /** The bandwidth limit, or Infinity. */
  readonly bytesPerSecond: number;
  /** What a firewall does to the connections that the first node dials, in both of their directions. */
  readonly dials: 'allowed' | 'dropped' | 'reset';
}

/** Applied once to the next bytes: flips a bit, or delivers half of them and closes the connection. */
export type Corruption = 'flip' | 'cut';

const healthy: Condition = { lost: false, delayMs: 0, bytesPerSecond: Infinity, dials: 'allowed' };

export class Links {
  readonly #conditions = new Map<string, Condition>();
  readonly #corruptions = new Map<string, Corruption>();
  readonly #listeners = new Set<() => void>();

  condition(from: string, to: string): Condition {
    return this.#conditions.get(`${from} ${to}`) ?? healthy;
  }

  set(from: string, to: string, change: Partial<Condition>): void {
    this.#conditions.set(`${from} ${to}`, { ...this.condition(from, to), ...change });
    this.#changed();
  }

  corruptNext(from: string, to: string, corruption: Corruption): void {
    this.#corruptions.set(`${from} ${to}`, corruption);
  }

  /** Returns the pending corruption for this link, and clears it. */
  takeCorruption(from: string, to: string): Corruption | undefined {
    const corruption = this.#corruptions.get(`${from} ${to}`);
    this.#corruptions.delete(`${from} ${to}`);
    return corruption;
  }

  heal(): void {
    this.#conditions.clear();
    this.#corruptions.clear();
    this.#changed();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #changed(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
