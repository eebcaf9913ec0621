/** Finds the node at which a watch gets its events soonest. A follower learns of a commit one message after the leader. */
import { throughTag } from '../../../core/kv/key-hash.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { KvBackend } from '../backend.ts';
import type { WatchTarget } from './cursor.ts';

/** The node that leads more than half of the watched partitions, as far as this node knows. */
export function leaderOfWatch(backend: KvBackend, { type, bytes }: WatchTarget): NodeId | undefined {
  const key = type === 'key' ? bytes : throughTag(bytes);
  const partitions = key === undefined ? backend.partitions() : [backend.partitionOf(key)];
  const counts = new Map<NodeId, number>();
  for (const partition of partitions) {
    const leader = backend.leaderOf(partition);
    if (leader === undefined) continue;
    const count = (counts.get(leader) ?? 0) + 1;
    if (2 * count > partitions.length) return leader;
    counts.set(leader, count);
  }
  return undefined;
}
