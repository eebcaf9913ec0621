/**
 * Chooses a path for each write: a node, and either redirect or forwarding. Concurrent writes to a partition use
 * different paths while any is free. If they all waited for one stalled node, a write gap would measure the client's
 * timeout instead of the partition's unavailability.
 */
import type { TestNode } from '../../../src/testing/cluster.ts';

export type Route = 'redirect' | 'forward';

export interface Path {
  readonly node: TestNode;
  readonly route: Route;
}

const routes: readonly Route[] = ['redirect', 'forward'];

export function pathCount(nodes: number): number {
  return nodes * routes.length;
}

export class Paths {
  readonly #random: () => number;
  /** By partition, node and route. */
  readonly #taken = new Map<string, number>();

  /** `random` returns a number in [0, 1). */
  constructor(random: () => number) {
    this.#random = random;
  }

  /** Takes one of the least used paths. The caller must release it. */
  take(partition: number, nodes: readonly TestNode[]): Path {
    const all = nodes.flatMap((node) => routes.map((route): Path => ({ node, route })));
    const takenBy = all.map((path) => this.#taken.get(nameOf(partition, path)) ?? 0);
    const fewest = Math.min(...takenBy);
    const free = all.filter((_, index) => takenBy[index] === fewest);
    const path = free[Math.floor(this.#random() * free.length)];
    if (path === undefined) throw new Error('the cluster has no nodes');
    this.#taken.set(nameOf(partition, path), fewest + 1);
    return path;
  }

  release(partition: number, path: Path): void {
    const name = nameOf(partition, path);
    this.#taken.set(name, (this.#taken.get(name) ?? 0) - 1);
  }
}

function nameOf(partition: number, { node, route }: Path): string {
  return `${partition} ${node.nodeId} ${route}`;
}
