/** Reads the input of `survivalOf` from a cluster's status, as any release reports it. */
import type { Voters } from './group-survival.ts';
import type { SurvivalLayout, LayoutNode } from './survival.ts';

interface ReportedGroup {
  readonly leader?: string | null;
  readonly replicas: readonly { readonly nodeId: string; readonly role: string; readonly state: string }[];
  readonly quorum?: ReportedQuorum | undefined;
}

interface ReportedQuorum {
  readonly voters: readonly string[];
  readonly outgoingVoters?: readonly string[] | undefined;
  readonly inSync: readonly string[];
  readonly cuts: readonly (readonly string[])[];
}

interface ReportedCluster {
  readonly nodes: readonly (Pick<LayoutNode, 'nodeId' | 'labels'> & { readonly state: string })[];
  readonly partitions: readonly ReportedGroup[];
  readonly metadata?: ReportedGroup | undefined;
}

export function layoutOf({ nodes, partitions, metadata }: ReportedCluster): SurvivalLayout {
  const members = nodes.filter(({ state }) => state !== 'removed');
  return {
    nodes: members.map(({ nodeId, labels, state }) => {
      return { nodeId, labels, isDown: state === 'down', isDraining: state === 'draining' };
    }),
    partitions: partitions.map(votersOf),
    metadata: metadata && votersOf(metadata),
  };
}

/** A voter that is receiving a snapshot is not healthy, because it acknowledges no write until it has finished. */
export function votersOf({ leader, replicas, quorum }: ReportedGroup): Voters & Required<Pick<Voters, 'healthy'>> {
  const isLeaderless = leader === null;
  if (quorum !== undefined) {
    const { voters, outgoingVoters: outgoing, inSync: healthy, cuts } = quorum;
    return { voters, outgoing, healthy, cuts, isLeaderless };
  }
  const voters = replicas.filter(({ role }) => role !== 'learner');
  return {
    voters: voters.map(({ nodeId }) => nodeId),
    healthy: voters.filter(({ state }) => state === 'ok').map(({ nodeId }) => nodeId),
    isLeaderless,
  };
}

/** The nodes of the voters that run, but to which the leader does not replicate. */
export function outOfSync({ replicas, quorum }: ReportedGroup): string[] {
  if (quorum === undefined) return [];
  const { voters, outgoingVoters = [], inSync } = quorum;
  const running = replicas.filter(({ state }) => state === 'ok').map(({ nodeId }) => nodeId);
  return running.filter((nodeId) => [...voters, ...outgoingVoters].includes(nodeId) && !inSync.includes(nodeId));
}
