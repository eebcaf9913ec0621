/** Says how many more node failures the cluster survives. The group with the fewest spare voters decides. */
import type { Member, Partition } from '../api/types.ts';
import { formatCount, plural } from '../format.ts';

interface ToleranceInput {
  readonly nodes: readonly Member[];
  /** All are available. */
  readonly partitions: readonly Partition[];
  /** Partition 0, if it is known. */
  readonly metadata?: Partition | undefined;
}

export function describeTolerance({ nodes, partitions, metadata }: ToleranceInput): string {
  const running = new Set(
    nodes.flatMap(({ nodeId, state }) => (state === 'down' || state === 'removed' ? [] : nodeId)),
  );
  const groups = partitions.map((partition) => votersOf(partition, running));
  const metadataSpare = metadata === undefined ? Infinity : votersOf(metadata, running).spare;
  if (metadataSpare < 0) return 'The metadata group has lost its quorum.';

  const fragile = groups.filter(({ spare }) => spare <= 0);
  if (fragile.length > 0) {
    const stopped = [...running].map((node) => fragile.filter(({ working }) => working.includes(node)).length);
    if (stopped.every((count) => count === partitions.length)) return 'One more node failure stops the cluster.';
    const most = formatCount(Math.max(...stopped));
    return `One more node failure can stop ${most} of ${plural(partitions.length, 'partition')}.`;
  }
  if (metadataSpare === 0) return 'One more node failure can stop the metadata group.';
  const survived = Math.min(metadataSpare, ...groups.map(({ spare }) => spare));
  return `Every partition survives ${plural(survived, 'more node failure')}.`;
}

/** `spare` is the number of working voters beyond a majority. */
function votersOf({ replicas }: Partition, running: ReadonlySet<string>): { working: string[]; spare: number } {
  const voters = replicas.filter(({ role }) => role !== 'learner');
  const working = voters
    .filter(({ nodeId, state }) => running.has(nodeId) && (state === 'ok' || state === 'snapshot'))
    .map(({ nodeId }) => nodeId);
  return { working, spare: working.length - (Math.floor(voters.length / 2) + 1) };
}
