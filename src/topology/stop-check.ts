/** Whether a cluster can do without one of its nodes now. */
import { survives, type Voters } from './group-survival.ts';
import { describeOutage, type SurvivalLayout } from './survival.ts';

/** Why the node must keep running, or undefined. Groups in which it does not vote do not depend on it. */
export function reasonNotToStop({ partitions, metadata }: SurvivalLayout, nodeId: string): string | undefined {
  const needsNode = (group: Voters): boolean =>
    allVoters(group).includes(nodeId) && !survives(group, new Set([nodeId]));
  const inPartitions = partitions.filter(needsNode);
  const inMetadata = metadata !== undefined && needsNode(metadata) ? [metadata] : [];
  const outage = describeOutage(
    { partitions: inPartitions.length, metadata: inMetadata.length > 0 },
    partitions.length,
  );
  if (outage === undefined) return undefined;
  return `${outage} would have no quorum without ${nodeId}: ${causeIn([...inPartitions, ...inMetadata], nodeId)}`;
}

/** Why no wait would help, or undefined. */
export function refusalToStop(replicationFactor: number | undefined): string | undefined {
  if (replicationFactor !== 1) return undefined;
  return 'the replication factor is 1, so a stop makes data unavailable. Accept that, or run "flotilla replicas 3" first';
}

function causeIn(groups: readonly Voters[], nodeId: string): string {
  const unhealthy = groups.flatMap((group) => allVoters(group).filter((id) => group.healthy?.includes(id) === false));
  const others = [...new Set(unhealthy)].filter((id) => id !== nodeId).sort();
  if (others.length > 0) return `${others.join(', ')} ${others.length === 1 ? 'is' : 'are'} down or not in sync`;
  if (groups.some(({ isLeaderless }) => isLeaderless)) return 'no leader is known';
  if (groups.some(({ cuts = [] }) => cuts.length > 0)) return 'a link between the other nodes is broken';
  return 'a replica has yet to be rebuilt';
}

function allVoters({ voters, outgoing = [] }: Voters): string[] {
  return [...voters, ...outgoing];
}
