/**
 * Chooses the node for a watch. The leader of its keys is preferred, because a follower learns of a commit one message
 * later. Once a leader reports that it serves many watches, or if it is far, the near nodes take turns instead.
 *
 * A burst of watches delays the probes of the other nodes, so a crowded node can seem to be the only near one. Its
 * watches would never leave it. Nodes that seem a little farther therefore take turns too while any node is crowded.
 *
 * A crowded node asks a few of its watches at a time to move to a quieter node. They do if that one is about as near.
 *
 * Everything here is a hint: any node can serve any watch.
 */
import { performance } from 'node:perf_hooks';
import type { WatchedKeys } from '../calls/starting-watches.ts';
import type { Nodes } from '../routing/nodes.ts';
import type { Routing } from '../routing/routing.ts';

/** How long a node counts as crowded, and a leader that did not take a watch is not preferred. */
const avoidMs = 10_000;

export interface WatchChoice {
  readonly node: string;
  /** The node was chosen as the leader, and not in its turn. */
  readonly isPreferred: boolean;
}

export class WatchPlacement {
  readonly #routing: Routing;
  readonly #nodes: Nodes;
  readonly #avoidedUntilMs = new Map<string, number>();
  #crowdedUntilMs = 0;

  constructor(routing: Routing, nodes: Nodes) {
    this.#routing = routing;
    this.#nodes = nodes;
  }

  choose({ type, bytes }: WatchedKeys, except: ReadonlySet<string>): WatchChoice {
    const { leaders } = this.#routing;
    const leader = type === 'key' ? leaders.leaderOfKey(bytes) : leaders.leaderOfPrefix(bytes);
    if (leader !== undefined && !except.has(leader) && this.#mayPrefer(leader, except))
      return { node: leader, isPreferred: true };
    const isCrowded = performance.now() < this.#crowdedUntilMs;
    const node = isCrowded ? this.#nodes.nextNearby(except) : this.#nodes.next(except);
    if (this.#nodes.count > 1) this.#routing.prober.onRequest(node);
    return { node, isPreferred: false };
  }

  /** The address to which a watch at `current` should move, now that `current` has named another node as the leader. */
  destination(current: string, leaderId: string): string | undefined {
    const leader = this.#routing.leaders.urlOf(leaderId);
    if (leader === undefined) void this.#routing.loader.maybeLoad(current);
    return leader !== undefined && leader !== current && this.#mayPrefer(leader) ? leader : undefined;
  }

  /** Like `destination`, for a node that serves fewer watches. If it is unknown so far, a later call may accept it. */
  quieterDestination(current: string, nodeId: string): string | undefined {
    const node = this.#routing.leaders.urlOf(nodeId);
    if (node === undefined) void this.#routing.loader.maybeLoad(current);
    if (node === undefined || node === current || !this.#routing.isUsableOrProbe(node)) return undefined;
    if (this.#nodes.isNearby(node)) return node;
    // The node may have been busy when it was measured, and a store that only watches has no calls to start probes.
    this.#routing.prober.onRequest(current);
    return undefined;
  }

  avoid(leader: string): void {
    // Otherwise, clients that have one watch each would all continue with the same node.
    if (!this.#isAvoided(leader)) this.#nodes.randomizeRoundRobin();
    this.#avoidedUntilMs.set(leader, performance.now() + avoidMs);
    this.#routing.probeAll();
  }

  /** A node serves many watches. */
  onCrowded(): void {
    this.#crowdedUntilMs = performance.now() + avoidMs;
  }

  #mayPrefer(leader: string, except: ReadonlySet<string> = new Set()): boolean {
    if (this.#nodes.hasShortcutTo(leader, except)) return false;
    return !this.#isAvoided(leader) && this.#routing.isUsableOrProbe(leader);
  }

  #isAvoided(node: string): boolean {
    return performance.now() < (this.#avoidedUntilMs.get(node) ?? 0);
  }
}
