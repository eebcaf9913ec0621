/** Describes what a plan cannot place: one line per node or shortage, however many partitions it affects. */
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Draft } from './draft.ts';
import { gathersMajority, remaining } from './outcome.ts';
import { compareText } from '../placement/ring.ts';

/** The most partitions that one line names. */
const namedMax = 5;

export function problemsOf(draft: Draft): readonly string[] {
  const staying = new Map<NodeId, PartitionId[]>();
  const short: PartitionId[] = [];
  const waiting: PartitionId[] = [];
  for (const partition of draft.partitions) {
    if (gathersMajority(draft, partition)) {
      waiting.push(partition.id);
      continue;
    }
    const kept = remaining(draft, partition);
    for (const nodeId of kept) {
      staying.getOrInsert(nodeId, []).push(partition.id);
    }
    if (partition.holders.length + kept.length < draft.replicationFactor) short.push(partition.id);
  }
  const why = reason(draft);
  const lines = [...staying]
    .toSorted(([a], [b]) => compareText(a, b))
    .map(([nodeId, ids]) => `cannot move ${named(ids)} off ${nodeId}: ${why}`);
  if (short.length > 0) lines.push(`fewer than ${draft.replicationFactor} replicas of ${named(short)}: ${why}`);
  if (waiting.length > 0) lines.push(`cannot change ${named(waiting)}: one host would hold a majority`);
  return lines;
}

function reason({ takers, perHostMax }: Draft): string {
  if (takers.length === 0) return 'no node is eligible for new replicas';
  if (perHostMax !== Infinity) return 'the hosts of all eligible nodes already hold their share of the replicas';
  if (takers.length === 1) return 'the only eligible node already has a replica';
  return `each of the ${takers.length} eligible nodes already has a replica`;
}

function named(ids: readonly PartitionId[]): string {
  const names = ids.slice(0, namedMax).join(', ');
  const more = ids.length > namedMax ? ` and ${ids.length - namedMax} more` : '';
  return `${ids.length === 1 ? 'partition' : 'partitions'} ${names}${more}`;
}
