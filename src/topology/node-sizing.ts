/** How many nodes and partitions suit a server. `init`, `doctor` and docs/operations/sizing.md share this rule. */
import { partitionsMax } from './replication.ts';

/** A saturated node fills one core with its event loop, and up to another with compactions, I/O and garbage collection. */
export const coresPerNode = 2;
/** Every further node makes batches smaller and adds peers, so advice stops here, however large the server is. */
export const advisedNodesPerHostMax = 8;
/** With several partitions per node, every node leads some, and a lost node's load spreads over the others. */
export const partitionsPerNode = 4;
/** A store on its way to three copies has three nodes before it can have three replicas, and splits cannot be undone. */
export const unsplitNodesMin = 3;
/** What each node needs besides cores, as a phrase. */
export const needsOfANode = '1 to 2 GiB of memory and an open file limit of 32,768';

/** The count to which `auto` splits for these nodes, once the store is large or busy. */
export function autoCountFor({ nodes, factor }: { readonly nodes: number; readonly factor: number }): number {
  return nodes > Math.max(factor, unsplitNodesMin) ? Math.min(partitionsMax, partitionsPerNode * nodes) : 1;
}

/** The most nodes that can be saturated at once on this many cores. */
export function nodesThatFit(cores: number): number {
  return Math.floor(cores / coresPerNode);
}

export function advisedNodesPerHost(cores: number): number {
  return Math.max(1, Math.min(nodesThatFit(cores), advisedNodesPerHostMax));
}
