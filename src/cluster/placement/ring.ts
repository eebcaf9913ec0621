/**
 * A consistent-hash ring (Karger et al. 1997). Each node has many points in the 32-bit space, and a hash belongs to the
 * node at the next point. Adding or removing a node moves only its own share. The points depend only on node ids and
 * weights, never on input order.
 */
import type { NodeId } from '../../core/ports/ids.ts';
import { textHash } from '../../core/kv/key-hash.ts';

export interface RingNode {
  readonly nodeId: NodeId;
  readonly labels: Readonly<Record<string, string>>;
  /** The node's relative share of replicas. Greater than 0, and normally 1. */
  readonly weight: number;
}

export interface Ring {
  /** Sorted by node id. */
  readonly nodes: readonly RingNode[];
  /** Sorted. */
  readonly points: Uint32Array;
  /** For each point, the index of its node in `nodes`. */
  readonly owners: Uint16Array;
}

/** A node of weight 1 gets `virtualNodes` points. The deviation of its share falls with the square root of that. */
export function buildRing(nodes: readonly RingNode[], virtualNodes: number): Ring {
  const sorted = nodes.toSorted((a, b) => compareText(a.nodeId, b.nodeId));
  const entries: { readonly point: number; readonly owner: number }[] = [];
  for (const [owner, node] of sorted.entries()) {
    const count = Math.max(1, Math.round(virtualNodes * node.weight));
    for (let i = 0; i < count; i++) entries.push({ point: textHash(`${node.nodeId}#${i}`), owner });
  }
  entries.sort((a, b) => a.point - b.point || a.owner - b.owner);
  return {
    nodes: sorted,
    points: Uint32Array.from(entries, ({ point }) => point),
    owners: Uint16Array.from(entries, ({ owner }) => owner),
  };
}

/**
 * Picks `count` distinct nodes clockwise from `point`, or all if the ring has fewer. Each pick prefers the node whose
 * `zone`, and then `host`, occurs least often among those already chosen.
 */
export function replicasFor(ring: Ring, point: number, count: number): readonly RingNode[] {
  const nodes = distinctFrom(ring, point);
  const waiting: RingNode[] = [];
  const chosen: RingNode[] = [];
  while (chosen.length < count) {
    let best = -1;
    let bestSharing = everySharing;
    // Stop at the first node that shares no label, which usually comes early.
    for (let i = 0; compareSharing(bestSharing, noSharing) > 0; i++) {
      if (i === waiting.length) {
        const { value: next } = nodes.next();
        if (next === undefined) break;
        waiting.push(next);
      }
      const sharing = labelSharing(waiting[i] as RingNode, chosen);
      if (compareSharing(sharing, bestSharing) >= 0) continue;
      best = i;
      bestSharing = sharing;
    }
    if (best === -1) break;
    chosen.push(...waiting.splice(best, 1));
  }
  return chosen;
}

/** How many nodes of a set share a node's zone, and how many its host. */
export interface LabelSharing {
  readonly zones: number;
  readonly hosts: number;
}

const noSharing: LabelSharing = { zones: 0, hosts: 0 };
/** Compares above any real sharing. */
const everySharing: LabelSharing = { zones: Infinity, hosts: 0 };

/** A missing label is shared with no other node. */
export function labelSharing(node: RingNode, others: readonly RingNode[]): LabelSharing {
  let zones = 0;
  let hosts = 0;
  const { zone, host } = node.labels;
  for (const other of others) {
    if (zone !== undefined && other.labels['zone'] === zone) zones++;
    if (host !== undefined && other.labels['host'] === host) hosts++;
  }
  return { zones, hosts };
}

/** Negative if `a` shares less. Compares zones first, then hosts. */
export function compareSharing(a: LabelSharing, b: LabelSharing): number {
  return a.zones - b.zones || a.hosts - b.hosts;
}

/** Compares by UTF-16 code unit, so the order does not depend on the locale. */
export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Yields every node once, clockwise from `point`. */
function* distinctFrom(ring: Ring, point: number): Generator<RingNode, undefined> {
  const seen = new Uint8Array(ring.nodes.length);
  const start = firstAtOrAfter(ring.points, point);
  let left = ring.nodes.length;
  for (let step = 0; step < ring.points.length && left > 0; step++) {
    const owner = ring.owners[(start + step) % ring.points.length] as number;
    if (seen[owner] === 1) continue;
    seen[owner] = 1;
    left--;
    yield ring.nodes[owner] as RingNode;
  }
}

/** Binary search. Returns `points.length` if all points are lower. */
function firstAtOrAfter(points: Uint32Array, point: number): number {
  let low = 0;
  let high = points.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((points[middle] as number) < point) low = middle + 1;
    else high = middle;
  }
  return low;
}
