/** Formats nodes, partitions, plans and replica moves for the terminal. */
import { nameGroup, withGroupName } from '../../topology/replication.ts';
import { outOfSync } from '../../topology/status-layout.ts';
import type { ClusterEvent, NodeStatus, Operation, PartitionStatus, Plan, PlannedMove } from '../../client/connect.ts';
import { escapeField } from '../terminal/escape.ts';
import { oneWord, table } from '../terminal/table.ts';
import { lacksVoter } from './groups.ts';

/** About one screen. Further moves are only counted. */
const shownMovesMax = 40;

export function nodeLines(nodes: readonly NodeStatus[]): string[] {
  const rows = nodes.map(({ nodeId, state, http, peer, leads, replicas, labels }) => {
    const pairs = Object.entries(labels).map(([name, value]) => oneWord(`${name}=${value}`));
    return [nodeId, state, http, peer, String(leads), String(replicas), pairs.join(' ')];
  });
  return table([['node', 'state', 'API', 'peer', 'leads', 'replicas', 'labels'], ...rows]);
}

/** Returns no line while the group has a leader and all its voters. */
export function metadataLines(metadata: PartitionStatus): string[] {
  if (metadata.leader !== null && !lacksVoter(metadata)) return [];
  const leader = metadata.leader === null ? 'no leader' : `led by ${metadata.leader}`;
  return [`metadata group: ${leader}; replicas on ${describeReplicas(metadata)}`];
}

export function partitionLines(partitions: readonly PartitionStatus[]): string[] {
  const rows = partitions.map(({ id, leader, term, keys, bytes, ...group }) => [
    String(id),
    leader ?? 'none',
    String(term),
    keys === undefined ? '?' : String(keys),
    ...(bytes === undefined ? ['?', ''] : byteCells(bytes)),
    describeReplicas(group),
  ]);
  return table([['partition', 'leader', 'term', 'keys', 'bytes', 'unit', 'replicas'], ...rows]);
}

function describeReplicas(group: Pick<PartitionStatus, 'replicas' | 'quorum'>): string {
  return group.replicas
    .map((replica) => describeReplica(replica, outOfSync(group).includes(replica.nodeId)))
    .join(', ');
}

/** Until a replica answers the current leader, its `matchIndex` is 0 and its `lag` is only a lower bound. */
function describeReplica(
  { nodeId, role, state, matchIndex, lag }: PartitionStatus['replicas'][number],
  isOutOfSync: boolean,
): string {
  const notes = [
    ...(role === 'learner' ? ['learner'] : []),
    ...(state === 'ok' ? [] : [state.replace('_', ' ')]),
    ...(isOutOfSync ? ['out of sync'] : []),
    ...(state === 'ok' && lag > 0 ? [matchIndex === 0 ? 'lag unknown' : `${lag} behind`] : []),
  ];
  return notes.length === 0 ? nodeId : `${nodeId} (${notes.join(', ')})`;
}

export function planLines({ moves, replicas, bytes, fraction, ideal, risks, survival }: Plan): string[] {
  const shown = moves.slice(0, shownMovesMax).map(moveLine);
  const more = moves.length - shown.length;
  const sum = `${replicas === 1 ? '1 replica moves' : `${replicas} replicas move`}, ${shownBytes(bytes)}`;
  return [
    ...shown,
    ...(more === 0 ? [] : [`and ${more} more`]),
    replicas === 0
      ? withoutCopies(moves.length)
      : `${sum}: ${percent(fraction)} of all replicas; the minimum is ${percent(ideal)}.`,
    ...(survival === undefined ? [] : [`Afterwards, ${escapeField(survival.summary)}.`]),
    ...risks.map((risk) => `risk: ${escapeField(risk)}`),
  ];
}

function withoutCopies(removals: number): string {
  if (removals === 0) return 'No replica moves.';
  return removals === 1 ? '1 replica is removed.' : `${removals} replicas are removed.`;
}

function moveLine({ partition, from, to, bytes }: PlannedMove): string {
  const group = nameGroup(partition);
  const size = shownBytes(bytes);
  if (from === null) return `${group}: add a replica on ${to ?? 'no node'}, ${size}`;
  if (to === null) return `${group}: remove the replica on ${from}`;
  return `${group}: ${from} -> ${to}, ${size}`;
}

export function operationLines(operations: readonly Operation[]): string[] {
  if (operations.length === 0) return ['nothing moves'];
  const rows = operations.map(({ partition, reason, from, to, step, progress, lag, since, blockedBy = '' }) => [
    groupCell(partition),
    reason,
    from.join(','),
    to.join(','),
    step,
    `${Math.floor(progress * 100)}%`,
    step === 'catch_up' && progress === 0 ? 'unknown' : String(lag),
    since.toISOString(),
    withGroupName(blockedBy),
  ]);
  return table([['partition', 'reason', 'from', 'to', 'step', 'done', 'lag', 'since', 'blocked by'], ...rows]);
}

export function eventLines(events: readonly ClusterEvent[]): string[] {
  if (events.length === 0) return ['no recent events'];
  const rows = events.map(({ at, type, detail }) => [at.toISOString(), type, withGroupName(detail)]);
  return table([['time', 'type', 'detail'], ...rows]);
}

/** For the column "partition". */
export function groupCell(partition: number): string {
  return partition === 0 ? 'metadata' : String(partition);
}

function percent(share: number): string {
  return `${(share * 100).toFixed(1)}%`;
}

export function shownBytes(bytes: number): string {
  return byteCells(bytes).join(' ');
}

/** Decimal units, with one decimal place from 1 kB. */
export function byteCells(bytes: number): [amount: string, unit: string] {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  // 999,950 is 1.0 MB, not 1000.0 kB.
  const unit = units.findIndex((_, power) => bytes / 1000 ** power < (power === 0 ? 1000 : 999.95));
  const power = unit === -1 ? units.length - 1 : unit;
  return [(bytes / 1000 ** power).toFixed(power === 0 ? 0 : 1), units[power] ?? ''];
}
