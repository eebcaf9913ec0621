/**
 * Whether the other nodes have the disk space to take the replicas of a node that is lost. A repair that does not fit
 * waits, and an operator should learn that before the outage. It is only advice, because the cluster is healthy.
 *
 * The check places each member's replicas on the others, as a repair would. It ignores zones, because a repair prefers
 * any node with space to waiting.
 */
import { hostsOf, minority, spansEnoughHosts } from '../../topology/hosts.ts';
import { FlotillaError, type NodeStats, type PartitionStatus } from '../../client/connect.ts';
import { copyBytesOf, plainBytesOf, type StateTotals } from '../../cluster/snapshot/copy-size.ts';
import type { FullStatus } from '../cluster/read-status.ts';
import { note, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';

/** A replica that a repair must create. */
interface MissingReplica {
  readonly partition: PartitionStatus;
  readonly senders: readonly string[];
  readonly candidates: readonly string[];
}

type ReportedSpace = NonNullable<NodeStats['space']>;

interface Disk extends ReportedSpace {
  readonly storedShare: number;
  /** The other nodes on the same file system. */
  readonly neighbours: readonly string[];
}

/** A node that reports no space is absent. Its replicas count as uncompressed, and its disk as large enough. */
type Disks = ReadonlyMap<string, Disk>;

const MiB = 2 ** 20;

export function repairSpace({ status, stats, progress }: Observation): Finding[] {
  if (stats instanceof FlotillaError) return [];
  // A partition whose leader has not reported has no size, and the figures would be too low.
  if (status.partitions.some(({ bytes }) => bytes === undefined)) return [];
  // The check of the changes names the bytes that are missing now, and a second figure would confuse.
  const waiting = progress instanceof FlotillaError ? [] : progress.waiting;
  if (waiting.some(({ cause }) => cause === 'disk_space')) return [];
  const disks = disksOf(status, stats);
  const losses = status.nodes
    .filter(({ state }) => state === 'up' || state === 'down')
    .map(({ nodeId }) => ({ nodeId, lacking: lackingBytes(missingWithout(status, nodeId), disks) }))
    .filter(({ lacking }) => lacking.size > 0);
  if (losses.length === 0) return [];
  const needs = status.nodes.flatMap(({ nodeId }) => {
    const bytes = Math.max(...losses.map(({ lacking }) => lacking.get(nodeId) ?? 0));
    const neighbours = new Intl.ListFormat('en-GB').format(disks.get(nodeId)?.neighbours ?? []);
    const where = neighbours === '' ? '' : ` on the file system that it shares with ${neighbours}`;
    return bytes > 0 ? `${nodeId} needs ${Math.ceil(bytes / MiB)} MiB more${where}` : [];
  });
  const lost = new Intl.ListFormat('en-GB', { type: 'disjunction' }).format(losses.map(({ nodeId }) => nodeId));
  return [
    note(
      `a repair after the loss of ${lost} would wait for disk space: ${needs.join(', ')}`,
      'Enlarge these disks or add a node, or plan to replace a lost node. See docs/operations/sizing.md#space-for-a-repair.',
    ),
  ];
}

function disksOf({ partitions }: FullStatus, stats: readonly NodeStats[]): Disks {
  return new Map(
    stats.flatMap(({ id, space, disk }) => {
      if (space === undefined) return [];
      const hosted = partitions.filter(({ replicas }) => replicas.some(({ nodeId }) => nodeId === id));
      const plainBytes = hosted.reduce((sum, partition) => sum + plainBytesOf(totalsOf(partition)), 0);
      const fileSystemId = disk?.fileSystemId;
      const sharing = stats.filter((other) => fileSystemId !== undefined && other.disk?.fileSystemId === fileSystemId);
      const neighbours = sharing.map((other) => other.id).filter((other) => other !== id);
      return [[id, { ...space, storedShare: space.replicaBytes / (plainBytes || 1), neighbours }] as const];
    }),
  );
}

/** Omits the replicas that no amount of space would bring back: those without a majority, or without a candidate. */
function missingWithout({ nodes, partitions, replication }: FullStatus, lost: string): MissingReplica[] {
  const factor = replication.target;
  const members = nodes.filter(({ state }) => state !== 'removed');
  const hostOf = hostsOf(members);
  const staying = members.filter(({ state }) => state !== 'draining').map(({ nodeId }) => hostOf.get(nodeId));
  const perHostMax = spansEnoughHosts(staying, factor) ? minority(factor) : Infinity;
  const running = members.filter(({ state }) => state === 'up').map(({ nodeId }) => nodeId);
  return partitions.flatMap((partition) => {
    const holders = partition.replicas.map(({ nodeId }) => nodeId);
    const senders = holders.filter((nodeId) => nodeId !== lost);
    if (!holders.includes(lost) || senders.length >= factor || 2 * senders.length <= holders.length) return [];
    const candidates = running.filter((nodeId) => {
      const onHost = senders.filter((sender) => hostOf.get(sender) === hostOf.get(nodeId));
      return !holders.includes(nodeId) && onHost.length < perHostMax;
    });
    return candidates.length === 0 ? [] : { partition, senders, candidates };
  });
}

/** Gives each replica to the candidate with the most space left. Those with the least choice, then the largest, go first. */
function lackingBytes(missing: readonly MissingReplica[], disks: Disks): ReadonlyMap<string, number> {
  const received = new Map<string, number>();
  const leftOn = (nodeId: string): number => {
    const { spareBytes = Infinity, neighbours = [] } = disks.get(nodeId) ?? {};
    return [nodeId, ...neighbours].reduce((left, sharer) => left - (received.get(sharer) ?? 0), spareBytes);
  };
  const ordered = missing.toSorted(
    (one, other) =>
      one.candidates.length - other.candidates.length ||
      plainBytesOf(totalsOf(other.partition)) - plainBytesOf(totalsOf(one.partition)),
  );
  for (const replica of ordered) {
    const choices = replica.candidates.map((nodeId) => {
      const bytes = bytesOn(nodeId, replica, disks);
      return { nodeId, bytes, leftBytes: leftOn(nodeId) - bytes };
    });
    const best = choices.reduce((most, choice) => (choice.leftBytes > most.leftBytes ? choice : most));
    received.set(best.nodeId, (received.get(best.nodeId) ?? 0) + best.bytes);
  }
  return new Map(
    [...received.keys()].filter((nodeId) => leftOn(nodeId) < 0).map((nodeId) => [nodeId, -leftOn(nodeId)]),
  );
}

/** Any of the senders may be the leader, so the largest of their copies counts. */
function bytesOn(receiver: string, { partition, senders }: MissingReplica, disks: Disks): number {
  const totals = totalsOf(partition);
  const sizes = senders.map((sender) => {
    const disk = disks.get(sender);
    const size = disk && { bytes: disk.storedShare * plainBytesOf(totals), isCompressed: disk.compression };
    return copyBytesOf(totals, size, disks.get(receiver)?.compression === true);
  });
  return Math.max(...sizes);
}

function totalsOf({ keys = 0, bytes = 0 }: PartitionStatus): StateTotals {
  return { keys, bytes };
}
