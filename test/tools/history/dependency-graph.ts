/** The order that a history imposes on its transactions. A cycle means that no serial order explains the history. */
export type DependencyKind = 'write-write' | 'write-read' | 'read-write' | 'real-time';

export interface Dependency<Node> {
  readonly from: Node;
  readonly to: Node;
  readonly kind: DependencyKind;
  readonly key?: string;
}

export interface Interval {
  readonly call: number;
  /** Infinity if it may take effect at any later time. */
  readonly end: number;
}

/** Bounds the searches for a shorter cycle, each of which is linear. */
const searchesMax = 20;

export class DependencyGraph<Node> {
  readonly #outgoing = new Map<Node, Dependency<Node>[]>();

  /** Ignores a dependency of a node on itself. */
  add(dependency: Dependency<Node>): void {
    const { from, to } = dependency;
    if (from === to) return;
    const edges = this.#outgoing.get(from);
    if (edges === undefined) this.#outgoing.set(from, [dependency]);
    else edges.push(dependency);
  }

  /**
   * Adds the transitive reduction of "ended before the other began". The frontier holds the ended nodes that no other
   * ended node follows. They were all concurrent, so a node gets at most as many edges as there are clients.
   */
  addRealTime(nodes: Iterable<Node>, intervalOf: (node: Node) => Interval): void {
    const events = [...nodes].flatMap((node) => {
      const { call, end } = intervalOf(node);
      const begins = { node, at: call, ends: false };
      return end === Infinity ? [begins] : [begins, { node, at: end, ends: true }];
    });
    // Equal times count as concurrent.
    events.sort((one, other) => one.at - other.at || Number(one.ends) - Number(other.ends));
    const frontier = new Set<Node>();
    const predecessors = new Map<Node, readonly Node[]>();
    for (const { node, ends } of events) {
      if (ends) {
        for (const earlier of predecessors.get(node) ?? []) frontier.delete(earlier);
        predecessors.delete(node);
        frontier.add(node);
      } else {
        predecessors.set(node, [...frontier]);
        for (const from of frontier) this.add({ from, to: node, kind: 'real-time' });
      }
    }
  }

  /** A short cycle, in which consecutive real-time edges are merged. */
  findCycle(): readonly Dependency<Node>[] | undefined {
    const cycles = this.#anyCycle()
      .slice(-searchesMax)
      .map((node) => mergeRealTime(this.#shortestCycleThrough(node)));
    return cycles.sort((one, other) => one.length - other.length)[0];
  }

  /** Depth-first, without recursion, because a path can be as long as the history. Empty if there is no cycle. */
  #anyCycle(): Node[] {
    const states = new Map<Node, 'open' | 'done'>();
    for (const root of this.#outgoing.keys()) {
      if (states.has(root)) continue;
      states.set(root, 'open');
      const path = [{ node: root, next: 0 }];
      for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
        const edge = this.#outgoing.get(top.node)?.[top.next];
        top.next += 1;
        if (edge === undefined) {
          states.set(top.node, 'done');
          path.pop();
        } else if (states.get(edge.to) === 'open') {
          const nodes = path.map(({ node }) => node);
          return nodes.slice(nodes.indexOf(edge.to));
        } else if (!states.has(edge.to)) {
          states.set(edge.to, 'open');
          path.push({ node: edge.to, next: 0 });
        }
      }
    }
    return [];
  }

  /** Breadth-first. `start` must be on a cycle. */
  #shortestCycleThrough(start: Node): Dependency<Node>[] {
    const reachedBy = new Map<Node, Dependency<Node>>();
    const queue = [start];
    for (const node of queue) {
      if (reachedBy.has(start)) break;
      for (const edge of this.#outgoing.get(node) ?? []) {
        if (reachedBy.has(edge.to)) continue;
        reachedBy.set(edge.to, edge);
        queue.push(edge.to);
      }
    }
    const cycle: Dependency<Node>[] = [];
    for (let edge = reachedBy.get(start); edge !== undefined; edge = reachedBy.get(edge.from)) {
      cycle.push(edge);
      if (edge.from === start) break;
    }
    return cycle.reverse();
  }
}

/** Starts at a data dependency, which every cycle has, so that no run of real-time edges wraps around. */
function mergeRealTime<Node>(cycle: readonly Dependency<Node>[]): Dependency<Node>[] {
  const first = cycle.findIndex(({ kind }) => kind !== 'real-time');
  const merged: Dependency<Node>[] = [];
  for (const edge of [...cycle.slice(first), ...cycle.slice(0, first)]) {
    const last = merged.at(-1);
    if (edge.kind === 'real-time' && last?.kind === 'real-time') merged[merged.length - 1] = { ...last, to: edge.to };
    else merged.push(edge);
  }
  return merged;
}
