/** The three ways in which a node reaches a partition: it serves a request, forwards it, or must first find the leader. */
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { Nodes } from './world.ts';

export const nodeRoles = ['the leader', 'a follower', 'a node without a replica'] as const;
export type NodeRole = (typeof nodeRoles)[number];

/** By the state of the node's own replica. Undefined during an election. */
export function roleOf(nodes: Nodes, name: string, partition: PartitionId): NodeRole | undefined {
  const role = nodes.node(name).replica(partition)?.status().role;
  if (role === undefined) return 'a node without a replica';
  if (role === 'leader') return 'the leader';
  return role === 'follower' ? 'a follower' : undefined;
}

/** Throws if no node has the role. */
export function nodeWithRole(nodes: Nodes, role: NodeRole, partition: PartitionId): string {
  const node = nodes.all.find(({ nodeId }) => roleOf(nodes, nodeId, partition) === role);
  if (node === undefined) throw new Error(`partition ${partition} lacks ${role}`);
  return node.nodeId;
}
