/** Limits the requests in flight to each node. A request gets its timeout and headers only after it has waited here. */
import { WaitQueue, type WaitLimits } from './wait-queue.ts';

interface ConnectionPermits {
  taken: number;
  readonly waiting: WaitQueue<true>;
}

export class ConnectionLimiter {
  readonly perNode: number;
  readonly #pools = new Map<string, ConnectionPermits>();

  constructor(perNode: number) {
    this.perNode = perNode;
  }

  isAnyFree(node: string): boolean {
    return this.#poolOf(node).taken < this.perNode;
  }

  areMostFree(node: string): boolean {
    return 2 * this.#poolOf(node).taken < this.perNode;
  }

  /** Takes a connection if one is free, and returns whether it did. The caller must give it back. */
  maybeTake(node: string): boolean {
    const pool = this.#poolOf(node);
    if (pool.taken === this.perNode) return false;
    pool.taken += 1;
    return true;
  }

  /** Resolves to false if none became free in time, or the store was closed. */
  take(node: string, waitLimits: WaitLimits): Promise<boolean> {
    return this.maybeTake(node) ? Promise.resolve(true) : this.#poolOf(node).waiting.wait(true, waitLimits);
  }

  giveBack(node: string): void {
    const pool = this.#poolOf(node);
    if (pool.waiting.wakeNext() === undefined) pool.taken -= 1;
  }

  close(): void {
    for (const { waiting } of this.#pools.values()) waiting.clear();
  }

  #poolOf(node: string): ConnectionPermits {
    const known = this.#pools.get(node);
    if (known !== undefined) return known;
    const pool = { taken: 0, waiting: new WaitQueue<true>() };
    this.#pools.set(node, pool);
    return pool;
  }
}
