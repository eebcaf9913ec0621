/** The current state of the network, for each pair of nodes and each direction. */

/** Applies to all bytes from one node to another, on any connection. */
export interface Condition {
  /** Packets are dropped silently. The data arrives once this ends, as TCP would retransmit it. */
  readonly lost: boolean;
  /** Added to the loopback latency. */
  readonly delayMs: number;
  /** The bandwidth limit, or Infinity. */
  readonly bytesPerSecond: number;
}

/** Applied once to the next bytes: flips a bit, or delivers half of them and closes the connection. */
export type Damage = 'flip' | 'cut';

const healthy: Condition = { lost: false, delayMs: 0, bytesPerSecond: Infinity };

export class Links {
  readonly #conditions = new Map<string, Condition>();
  readonly #damages = new Map<string, Damage>();
  readonly #listeners = new Set<() => void>();

  condition(from: string, to: string): Condition {
    return this.#conditions.get(`${from} ${to}`) ?? healthy;
  }

  set(from: string, to: string, change: Partial<Condition>): void {
    this.#conditions.set(`${from} ${to}`, { ...this.condition(from, to), ...change });
    this.#changed();
  }

  damageNext(from: string, to: string, damage: Damage): void {
    this.#damages.set(`${from} ${to}`, damage);
  }

  /** Returns the pending corruption for this link, and clears it. */
  takeDamage(from: string, to: string): Damage | undefined {
    const damage = this.#damages.get(`${from} ${to}`);
    this.#damages.delete(`${from} ${to}`);
    return damage;
  }

  heal(): void {
    this.#conditions.clear();
    this.#damages.clear();
    this.#changed();
  }

  /** Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #changed(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
