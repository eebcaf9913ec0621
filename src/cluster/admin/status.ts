/** Merges the reports of all reachable nodes into the cluster's status. It is used only for display. */
import * as v from 'valibot';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { keyHash } from '../../core/kv/key-hash.ts';
import { memberNodes, type MapNode, type PartitionMap } from '../map/partition-map.ts';
import { layoutOf } from '../../topology/status-layout.ts';
import { reportSurvival } from '../../topology/survival.ts';
import * as field from '../../network/rpc/fields.ts';
import { defineRpc } from '../../network/rpc/schema.ts';
import {
  reportedReplicaSchema,
  type ClusterStatus,
  type KeyLocation,
  type NodeState,
  type PartitionStatus,
  type ReplicaStatus,
  type ReplicationStatus,
} from './status-types.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import { quorumStatus } from './group-quorum.ts';
import { tryCall } from '../../network/rpc/rpc.ts';

/** Each node's report on its replicas. Unreachable nodes are absent. */
export type StatusReports = ReadonlyMap<NodeId, readonly ReplicaStatus[]>;

export interface StatusPorts {
  readonly nodeId: NodeId;
  readonly map: PartitionMap;
  readonly transport: Pick<Transport, 'request'>;
  /** This node's own replicas. */
  readonly local: () => readonly ReplicaStatus[];
  readonly statusTimeoutMs: number;
}

/** Queries all members in parallel. Takes at most `statusTimeoutMs`, which the transport enforces. */
export async function collectStatus(ports: StatusPorts): Promise<StatusReports> {
  const { nodeId, map, transport, local, statusTimeoutMs } = ports;
  const reports = new Map<NodeId, readonly ReplicaStatus[]>([[nodeId, local()]]);
  const others = memberNodes(map).filter((node) => node.nodeId !== nodeId);
  await Promise.all(
    others.map(async (node) => {
      const report = await tryCall(transport, node.nodeId, statusRpc, null, statusTimeoutMs);
      if (report !== undefined)
        reports.set(
          node.nodeId,
          report.map((replica) => ({ ...replica, nodeId: node.nodeId })),
        );
    }),
  );
  return reports;
}

/** The caller attributes a report to the node that it asked, whichever node the report names. */
type ReportedReplica = Omit<ReplicaStatus, 'nodeId'>;

export const statusRpc = defineRpc({
  name: 'status',
  request: field.none,
  response: v.array(reportedReplicaSchema),
  encodeResponse: encodeStatus,
});

export function encodeStatus(replicas: readonly ReportedReplica[]): unknown {
  return replicas.map((replica) => ({ ...replica, leader: replica.leader ?? null }));
}

export function metadataStatus({ metadata }: PartitionMap, reports: StatusReports): PartitionStatus {
  const own = [...reports.values()].flat().filter(({ partition }) => partition === metadata.id);
  return partitionStatus(metadata, own);
}

export function partitionStatuses(map: PartitionMap, reports: StatusReports): readonly PartitionStatus[] {
  const byPartition = new Map<PartitionId, ReplicaStatus[]>();
  for (const report of [...reports.values()].flat()) {
    const known = byPartition.get(report.partition);
    if (known === undefined) byPartition.set(report.partition, [report]);
    else known.push(report);
  }
  return map.partitions.map((partition) => partitionStatus(partition, byPartition.get(partition.id) ?? []));
}

function partitionStatus(partition: PartitionDescriptor, reports: readonly ReplicaStatus[]): PartitionStatus {
  const leader = newestClaimant(reports);
  const newest = (field: 'term' | 'commitIndex' | 'appliedIndex'): number =>
    leader?.[field] ?? Math.max(0, ...reports.map((report) => report[field]));
  const commitIndex = newest('commitIndex');
  const replicas = partition.replicas.map(({ nodeId }) => {
    const report = reports.find((candidate) => candidate.nodeId === nodeId);
    return {
      nodeId,
      role: roleOf(report, leader),
      ...(leader === undefined ? ownProgress(report, commitIndex) : progressOf(nodeId, leader)),
      state: report?.state ?? ('unreachable' as const),
    };
  });
  const quorum = quorumStatus({ listed: replicas.map(({ nodeId }) => nodeId), reports, leader });
  return {
    id: partition.id,
    range: [partition.from, partition.to],
    epoch: partition.epoch,
    incarnation: partition.generation,
    leader: leader?.nodeId ?? null,
    term: newest('term'),
    commitIndex,
    appliedIndex: newest('appliedIndex'),
    replicas,
    ...(quorum && { quorum }),
    ...(leader === undefined ? {} : { keys: leader.keys, bytes: leader.bytes }),
    ...((leader === undefined ? reports : [leader]).some(({ restoring }) => restoring) ? { restoring: true } : {}),
  };
}

/** A deposed leader may still claim to lead, so the claim with the highest term wins. */
function newestClaimant(reports: readonly ReplicaStatus[]): ReplicaStatus | undefined {
  const claimants = reports.filter(({ role }) => role === 'leader');
  return claimants.toSorted((a, b) => b.term - a.term)[0];
}

function roleOf(report: ReplicaStatus | undefined, leader: ReplicaStatus | undefined): ReplicaStatus['role'] {
  if (report === undefined) return 'follower';
  return report.role === 'leader' && report !== leader ? 'follower' : report.role;
}

type ReplicationProgress = Pick<PartitionStatus['replicas'][number], 'matchIndex' | 'lag'>;

function progressOf(nodeId: NodeId, leader: ReplicaStatus): ReplicationProgress {
  if (leader.nodeId === nodeId) return { matchIndex: leader.lastIndex, lag: 0 };
  const { matchIndex = 0, lagMin } = leader.followers.find((one) => one.nodeId === nodeId) ?? {};
  return { matchIndex, lag: lagMin ?? Math.max(0, leader.lastIndex - matchIndex) };
}

/**
 * Only a leader knows match indexes. Without one, each replica's commit index serves as a lower bound. An unreachable
 * replica will lack at least the next leader's first entry.
 */
function ownProgress(report: ReplicaStatus | undefined, commitIndex: number): ReplicationProgress {
  if (report === undefined) return { matchIndex: 0, lag: Math.min(1, commitIndex) };
  return { matchIndex: report.commitIndex, lag: commitIndex - report.commitIndex };
}

export interface ClusterIdentity {
  readonly clusterId: string;
  readonly name: string;
  readonly leaderZones?: readonly string[];
}

export function clusterStatus(
  { clusterId, name, leaderZones = [] }: ClusterIdentity,
  map: PartitionMap,
  reports: StatusReports,
): ClusterStatus {
  const partitions = partitionStatuses(map, reports);
  // Any token may read this status, but sizes need the monitor role.
  const { keys: _keys, bytes: _bytes, ...metadata } = metadataStatus(map, reports);
  const nodes = map.nodes.map((node) => ({
    nodeId: node.nodeId,
    http: node.http,
    peer: node.peer,
    labels: node.labels,
    state: stateOf(node, reports),
    ...((node.standing === 'joining' || node.standing === 'draining') &&
      !reports.has(node.nodeId) && { unreachable: true }),
    leads: partitions.filter(({ leader }) => leader === node.nodeId).length,
    replicas: partitions.filter(({ replicas }) => replicas.some(({ nodeId }) => nodeId === node.nodeId)).length,
    holdsMetadata: metadata.replicas.some(({ nodeId }) => nodeId === node.nodeId),
  }));
  return {
    clusterId,
    name,
    ...(leaderZones.length > 0 && { leaderZones }),
    epoch: map.epoch,
    partitions: partitions.length,
    replication: replicationStatus(map),
    nodes,
    metadata,
    survival: reportSurvival(layoutOf({ nodes, partitions, metadata })),
  };
}

export function replicationStatus({
  replicationFactor: target,
  metadata,
  partitions,
  awaitsThirdNode,
}: PartitionMap): ReplicationStatus {
  const counts = [metadata, ...partitions].map(({ replicas }) => replicas.length);
  const pending = counts.filter((count) => count !== target).length;
  return { target, achieved: Math.min(...counts), pending, ...(awaitsThirdNode === true && { auto: true }) };
}

function stateOf({ nodeId, standing }: MapNode, reports: StatusReports): NodeState {
  if (standing !== 'up') return standing;
  return reports.has(nodeId) ? 'up' : 'down';
}

/** `leaderOf` returns the leader that this node knows, without a network call. */
export function locateKey(
  map: PartitionMap,
  key: Uint8Array,
  leaderOf: (partition: PartitionId) => NodeId | undefined,
): KeyLocation {
  const hash = keyHash(key);
  const { id, replicas } = map.partitionOf(hash);
  return { hash, partition: id, leader: leaderOf(id) ?? null, replicas: replicas.map(({ nodeId }) => nodeId) };
}
