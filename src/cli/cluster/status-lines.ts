/** Formats the output of `flotilla status`. */
import { describeLink, type BrokenLink } from '../../topology/broken-links.ts';
import { summarizeRoundTrips } from '../../topology/round-trip-text.ts';
import type { NodeStatus, ReplicationStatus } from '../../client/connect.ts';
import { escapeField } from '../terminal/escape.ts';
import { oneWord, table } from '../terminal/table.ts';
import type { FullStatus } from './read-status.ts';
import { describeOutOfSync } from './groups.ts';
import { metadataLines } from './lines.ts';

export interface MeasuredStatus extends FullStatus {
  readonly nodes: readonly (NodeStatus & { readonly roundTripsMs?: Readonly<Record<string, number>> | undefined })[];
}

/** `empty` names the members that run without data. */
export function statusLines(
  status: MeasuredStatus,
  links: readonly BrokenLink[] = [],
  empty: readonly string[] = [],
): string[] {
  const { name, nodes, partitions, replication, survival, leaderZones } = status;
  const up = nodes.filter(({ state }) => state === 'up').length;
  // Removed nodes are listed but not counted.
  const members = nodes.filter(({ state }) => state !== 'removed').length;
  const leaderless = partitions.filter(({ leader }) => leader === null).map(({ id }) => id);
  const restoring = partitions.filter((partition) => partition.restoring === true);
  const outOfSync = describeOutOfSync(status);
  return [
    `cluster ${name}: ${up} of ${members} nodes up, ${partitions.length} ${partitions.length === 1 ? 'partition' : 'partitions'}`,
    ...nodeTable(status).map((line) => `  ${line}`),
    ...(leaderless.length === 0 ? [] : [`without a leader: partitions ${leaderless.join(', ')}`]),
    ...missingNodes(partitions, empty),
    ...(empty.length === 0 ? [] : [`${haveNoData(empty)}. For the next step, run: flotilla doctor`]),
    ...links.map(describeLink),
    ...cutOffWarning(nodes, links),
    ...(outOfSync === undefined ? [] : [outOfSync]),
    ...(leaderZones === undefined ? [] : [`leader zones: ${escapeField(leaderZones.join(', '))}`]),
    ...metadataSummary(status),
    `fault tolerance: ${escapeField(survival.summary)}`,
    ...(replication.pending === 0 ? [] : [replicationLine(replication)]),
    ...singleCopyWarning(status),
    ...(restoring.length === 0 ? [] : restoreLines(restoring)),
  ];
}

function nodeTable({ nodes }: MeasuredStatus): string[] {
  const hasZones = nodes.some(({ labels }) => labels['zone'] !== undefined);
  const hasRoundTrips = nodes.some(({ roundTripsMs }) => roundTripsMs !== undefined);
  const rows = nodes.map(({ nodeId, state, http, embedded, leads, replicas, labels, roundTripsMs }) => [
    nodeId,
    state,
    embedded === true ? 'embedded' : http,
    String(leads),
    String(replicas),
    ...(hasZones ? [oneWord(labels['zone'] ?? '')] : []),
    summarizeRoundTrips(roundTripsMs ?? {}, nodes).join(', '),
  ]);
  const optional = [...(hasZones ? ['zone'] : []), ...(hasRoundTrips ? ['round trips'] : [])];
  return table([['node', 'state', 'API', 'leads', 'replicas', ...optional], ...rows]);
}

/** The table counts only partitions, so a node with 0 replicas may still be needed. No line if every node has one. */
function metadataSummary({ nodes, metadata }: FullStatus): string[] {
  const problems = metadataLines(metadata);
  const members = nodes.filter(({ state }) => state !== 'removed');
  const holders = members.filter(({ holdsMetadata }) => holdsMetadata === true).map(({ nodeId }) => nodeId);
  if (problems.length > 0 || holders.length === members.length) return problems;
  return [`replicas of the metadata group: ${holders.join(', ')}`];
}

export function haveNoData(nodeIds: readonly string[]): string {
  return `${nodeIds.join(', ')} ${nodeIds.length === 1 ? 'is running but has' : 'are running but have'} no data`;
}

/** Names the nodes that the partitions without a leader wait for, except the `running` ones. No line if there are none. */
export function missingNodes(partitions: FullStatus['partitions'], running: readonly string[] = []): string[] {
  const replicas = partitions.flatMap((partition) => (partition.leader === null ? partition.replicas : []));
  const ids = new Set(replicas.filter(({ state }) => state === 'unreachable').map(({ nodeId }) => nodeId));
  for (const nodeId of running) ids.delete(nodeId);
  return ids.size === 0 ? [] : [`${[...ids].sort().join(', ')} ${ids.size === 1 ? 'is' : 'are'} unreachable`];
}

function restoreLines(closed: FullStatus['partitions']): string[] {
  const isCounted = closed.every(({ keys }) => keys !== undefined);
  const imported = isCounted ? `, ${closed.reduce((sum, { keys = 0 }) => sum + keys, 0)} keys imported` : '';
  return [
    `restore in progress: ${closed.length} partitions closed to clients${imported}`,
    '  If it was interrupted, run "flotilla restore" again, or "flotilla restore --abort".',
  ];
}

export function replicationLine({ target, achieved, pending }: ReplicationStatus): string {
  const rest = pending === 0 ? '' : `, ${pending} ${pending === 1 ? 'partition' : 'partitions'} to go`;
  return `replication factor: target ${target}, achieved ${achieved}${rest}`;
}

/** A second node adds no copy, and neither does a third if the factor was chosen. That is easy to overlook. */
export function singleCopyWarning(status: FullStatus): string[] {
  const { nodes, replication } = status;
  const up = nodes.filter(({ state }) => state === 'up').length;
  if (replication.target !== 1 || up < 2) return [];
  return [`warning: data has one copy, although ${up} nodes are up. ${threeCopiesAdvice(status)}`];
}

/** How a cluster with the replication factor 1 gets three copies. */
export function threeCopiesAdvice({ nodes, replication }: FullStatus): string {
  const staying = nodes.filter(({ state }) => state !== 'removed' && state !== 'draining');
  const up = staying.filter(({ state }) => state === 'up');
  const grow = staying.length === 2 ? 'Add a third node' : 'Grow to three nodes';
  if (replication.auto === true) {
    if (staying.length < 3) return `${grow}, and the replication factor rises to 3 by itself.`;
    if (up.length < 3) return 'Once three nodes are up, the replication factor rises to 3 by itself.';
    return 'The replication factor rises to 3 by itself. If it does not, see why with: flotilla replicas 3 --dry-run';
  }
  if (staying.length < 3) return `${grow}, then run: flotilla replicas 3`;
  return `${up.length < 3 ? 'Once three nodes are up' : 'To keep three copies'}, run: flotilla replicas 3`;
}

/** A node that can dial none of the others reports them as down. */
function cutOffWarning(nodes: readonly NodeStatus[], links: readonly BrokenLink[]): string[] {
  const isDown = (id: string): boolean => nodes.some(({ nodeId, state }) => nodeId === id && state === 'down');
  const running = [...new Set(links.flatMap(({ to }) => to.filter(isDown)))];
  if (running.length === 0) return [];
  return [
    `this report is incomplete: ask ${running.join(' or ')} instead, which it shows as down but which is running`,
  ];
}
