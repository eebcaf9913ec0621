/** Reads the input of `survivalOf` from a cluster's status, as any release reports it. */
import type { Layout, LayoutNode, Voters } from './survival.ts';

interface ReportedGroup {
  readonly replicas: readonly { readonly nodeId: string; readonly role: string; readonly state: string }[];
}

interface ReportedCluster {
  readonly nodes: readonly (Pick<LayoutNode, 'nodeId' | 'labels'> & { readonly state: string })[];
  readonly partitions: readonly ReportedGroup[];
  readonly metadata?: ReportedGroup | undefined;
}

export function layoutOf({ nodes, partitions, metadata }: ReportedCluster): Layout {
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
export function votersOf({ replicas }: ReportedGroup): Required<Voters> {
  const voters = replicas.filter(({ role }) => role !== 'learner');
  return {
    voters: voters.map(({ nodeId }) => nodeId),
    healthy: voters.filter(({ state }) => state === 'ok').map(({ nodeId }) => nodeId),
  };
}
