/** How members tell a node that it was removed, and what that node tells its operator. */

export interface Removal {
  readonly nodeId: string;
  readonly clusterId: string;
  /** The revision of the node's record. A node that has a newer one has rejoined. */
  readonly revision: number;
}

/** The node must stop serving, because it has learned of its removal. */
export class NodeRemoved extends Error {
  override readonly name = 'NodeRemoved';
}

/** The reason with which a member refuses the node. Nodes parse it, so the wording is part of the peer protocol. */
export function removalNotice({ nodeId, clusterId, revision }: Removal): string {
  return `node ${nodeId} was removed from cluster ${clusterId} at revision ${revision}`;
}

/** Finds a notice anywhere in the text. */
export function findRemovalNotice(text: string): Removal | undefined {
  const [, nodeId, clusterId, revision] =
    /node (\S+) was removed from cluster (\w+) at revision (\d{1,16})/.exec(text) ?? [];
  return nodeId === undefined || clusterId === undefined
    ? undefined
    : { nodeId, clusterId, revision: Number(revision) };
}

export function removalAdvice(nodeId: string): string {
  return (
    `${nodeId} was removed from the cluster and serves nothing. Stop it. To use its id again, run ` +
    `"flotilla node readmit ${nodeId}" against a member, and start the node with an empty data directory`
  );
}
