import type { Store } from '../../../src/client/connect.ts';

/**
 * Whether no replica is moving or is about to. An empty list of operations does not show that: a new cluster of six nodes
 * or more regroups into teams shortly after it has formed, and the list is also empty before that and between two moves.
 */
export async function hasNoMovesLeft(store: Store): Promise<boolean> {
  // A plan takes the moves in flight as finished, so it is read first. It omits teams while a node is unreachable,
  // which it reports as a risk.
  const { moves, risks } = await store.cluster.rebalance({ dryRun: true });
  if (moves.length > 0 || risks.length > 0) return false;
  return (await store.cluster.operations()).length === 0;
}
