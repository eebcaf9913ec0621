/** The reasons that can block several kinds of cluster change, each with its remedy. */
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { BlockReason } from '../admin/change-types.ts';
import type { Cluster } from './moves/placements.ts';
import type { DiskSurvey } from './space/disk-survey.ts';

const namedNodesMax = 5;

export function nodeDown(nodes: readonly NodeId[]): BlockReason {
  return {
    cause: 'node_down',
    detail: `${nodesAre(nodes)} down or unreachable`,
    remedy: `Start ${nameNodes(nodes)}, or repair the network.`,
  };
}

export function lowOnSpace(nodes: readonly NodeId[]): BlockReason {
  return {
    cause: 'disk_space',
    detail: `${nodesAre(nodes)} low on disk space`,
    remedy: `Free disk space on ${nameNodes(nodes)}.`,
  };
}

/** `missingBytes` is 0 for a node that is only known to be low. */
export function lacksSpace(missingBytes: ReadonlyMap<NodeId, number>, disks: DiskSurvey | undefined): BlockReason {
  const nodes = [...missingBytes.keys()];
  const needs = [...missingBytes].map(([nodeId, bytes]) => {
    if (bytes <= 0) return lowOnSpace([nodeId]).detail;
    const neighbours = disks?.sharing(nodeId).filter((other) => other !== nodeId) ?? [];
    const where = neighbours.length === 0 ? '' : ` on the file system that it shares with ${nameNodes(neighbours)}`;
    return `${nodeId} needs ${Math.ceil(bytes / 2 ** 20)} MiB more free disk space${where}`;
  });
  return {
    cause: 'disk_space',
    detail: needs.join(', and '),
    remedy: `Free disk space on ${nameNodes(nodes)}, or add a node. The change then continues by itself.`,
  };
}

export function noLeader({ map, isUp }: Pick<Cluster, 'map' | 'isUp'>, partition: PartitionId): BlockReason {
  const holders = map.partition(partition)?.replicas.map(({ nodeId }) => nodeId) ?? [];
  const down = holders.filter((nodeId) => !isUp(nodeId));
  const manual = 'If a majority of the replicas is lost, see docs/operations/recovery.md#a-partition-has-no-leader.';
  if (down.length === 0) {
    const remedy = `Check the network between ${nameNodes(holders)}. ${manual}`;
    return { cause: 'no_leader', detail: 'no leader responds', remedy };
  }
  const { detail, remedy } = nodeDown(down);
  return { cause: 'no_leader', detail: `no leader responds, and ${detail}`, remedy: `${remedy} ${manual}` };
}

/** A reason about which only the log of one node says more. */
export function unexplained(detail: string, nodeId: NodeId): BlockReason {
  return { cause: 'other', detail, remedy: `Read the log of ${nodeId}.` };
}

/** For example "n1 is", or "n1 and n2 are". */
export function nodesAre(nodes: readonly NodeId[]): string {
  return `${nameNodes(nodes)} ${nodes.length === 1 ? 'is' : 'are'}`;
}

export function nameNodes(nodes: readonly NodeId[]): string {
  const names: string[] = nodes.slice(0, namedNodesMax);
  const last = nodes.length > namedNodesMax ? `${nodes.length - namedNodesMax} more` : (names.pop() ?? '');
  return names.length === 0 ? last : `${names.join(', ')} and ${last}`;
}
