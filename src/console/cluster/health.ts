/** Sums up the cluster's state in one line. */
import { brokenLinks, describeLink } from '../../topology/broken-links.ts';
import { layoutOf, outOfSync } from '../../topology/status-layout.ts';
import { describePartitions, nameZones, survivalOf } from '../../topology/survival.ts';
import type { Member, NodeStats, Partition, Replica } from '../api/types.ts';
import { formatBytes, formatDuration, formatNames, plural } from '../format.ts';
import { describeTolerance } from './tolerance.ts';

export interface Health {
  readonly tone: 'good' | 'warn' | 'bad' | 'neutral';
  readonly label: string;
  readonly reason: string;
  /** After a failure: what clients can still do. */
  readonly service?: string | undefined;
  /** After a failure: what another one would do, and what the operator should do. */
  readonly advice?: string | undefined;
}

export interface HealthInput {
  readonly nodes: readonly Member[];
  readonly partitions: readonly Partition[];
  /** Partition 0. */
  readonly metadata: Partition;
  /** Empty for a token that may not read them. */
  readonly stats: readonly NodeStats[];
  readonly nowMs: number;
}

/** Under load, a healthy follower is always some entries behind. */
const lagEntriesMax = 1000;
/** Twice the default of `storage.diskFreeBytesMin`, below which writes are rejected. */
export const diskFreeBytesLow = 2 * 1024 ** 3;
/** Leaders resolve an abandoned transaction within seconds, unless one of its partitions is unavailable. */
const transactionStalledMs = 10_000;
const certificateWarningMs = 14 * 86_400_000;

export const isFailed = ({ state }: Replica): boolean => state !== 'ok' && state !== 'snapshot';
export const isLagging = ({ state, lag }: Replica): boolean => state === 'snapshot' || lag > lagEntriesMax;

/**
 * Undefined unless the replica is running and has answered the current leader. A new leader starts each follower's
 * `matchIndex` at 0, so until then `lag` is only a lower bound.
 */
export function knownLag({ leader }: Partition, { state, matchIndex, lag }: Replica): number | undefined {
  return leader !== null && state === 'ok' && (matchIndex > 0 || lag === 0) ? lag : undefined;
}

/** A leader that has just lost its followers still reports itself for an election timeout. */
export function isUnavailable({ leader, replicas }: Partition): boolean {
  const voters = replicas.filter(({ role }) => role !== 'learner');
  return leader === null || 2 * voters.filter(({ state }) => state !== 'unreachable').length <= voters.length;
}

function hasFailure(input: HealthInput): boolean {
  return downNodes(input.nodes).length > 0 || allReplicas(input).some(isFailed) || syncProblems(input).length > 0;
}

function allGroups({ partitions, metadata }: HealthInput): readonly Partition[] {
  return [...partitions, metadata];
}

function allReplicas(input: HealthInput): Replica[] {
  return allGroups(input).flatMap(({ replicas }) => replicas);
}

export function isDown({ state, unreachable }: Member): boolean {
  return state === 'down' || unreachable === true;
}

export function downNodes(nodes: readonly Member[]): string[] {
  return nodes.filter(isDown).map(({ nodeId }) => nodeId);
}

export function needsAttention(partition: Partition): boolean {
  if (isUnavailable(partition) || outOfSync(partition).length > 0) return true;
  return partition.replicas.some((replica) => isFailed(replica) || isLagging(replica));
}

export function healthOf(input: HealthInput): Health {
  const { nodes, partitions } = input;
  const count = (state: Member['state']): number => nodes.filter((node) => node.state === state).length;
  const changing = (['joining', 'draining'] as const).flatMap((state) =>
    count(state) ? `, ${count(state)} ${state}` : [],
  );
  const members = `${count('up')} of ${plural(nodes.length - count('removed'), 'node')} up${changing.join('')}`;
  const problems = [...replicationProblems(input), ...syncProblems(input), ...resourceProblems(input)];
  const unavailable = partitions.filter(isUnavailable).length;
  if (unavailable > 0) {
    const lost = `${describePartitions(unavailable, partitions.length)}${partitions.length === 1 ? ' is' : ''} without a leader or a quorum`;
    const reason = [lost, ...problems, members].join('; ');
    return {
      tone: 'bad',
      label: 'Unavailable',
      reason,
      service: describeService(input),
      advice: outageAdvice(downNodes(nodes)),
    };
  }
  if (problems.length > 0) {
    const advice = hasFailure(input) ? `${describeTolerance(layoutOf(input))} ${failureAdvice(input)}` : undefined;
    const service = hasFailure(input) ? describeService(input) : undefined;
    return { tone: 'warn', label: 'Degraded', reason: [...problems, members].join('; '), service, advice };
  }
  return { tone: 'good', label: 'Healthy', reason: `${members}; every partition has a leader` };
}

function describeService({ partitions, metadata }: HealthInput): string {
  const available = partitions.filter((partition) => !isUnavailable(partition)).length;
  if (available === 0) return 'No key can be written, and only stale values can be read.';
  const keys =
    available === partitions.length
      ? 'All keys are still available'
      : `The keys of the other ${available === 1 ? 'partition' : plural(available, 'partition')} are still available, but listings fail`;
  return isUnavailable(metadata) ? `${keys}. Nodes, tokens and roles cannot be changed.` : `${keys}.`;
}

function outageAdvice(down: readonly string[]): string {
  if (down.length === 0) return 'If this lasts, run “flotilla doctor”.';
  const data = down.length === 1 ? 'its data' : 'their data';
  return `Start ${formatNames(down)} with ${data}, or repair the network. If the data is lost, see Recovery in the manual.`;
}

function failureAdvice(input: HealthInput): string {
  const down = downNodes(input.nodes);
  if (down.length === 0 && syncProblems(input).length > 0) return 'Stop no node. If this lasts, run “flotilla doctor”.';
  if (down.length === 0) return 'Stop no node until the replicas run again. If this lasts, run “flotilla doctor”.';
  return `Start or replace ${formatNames(down)}, and stop no other node until then.`;
}

/** Names the zones in which every node is down, and then the other nodes that are down. */
function nodeProblems(input: HealthInput): string[] {
  const zones = survivalOf(layoutOf(input)).zones.filter(({ down }) => down);
  const inZones = downNodes(input.nodes.filter(({ labels }) => zones.some(({ zone }) => zone === labels['zone'])));
  const others = downNodes(input.nodes).filter((nodeId) => !inZones.includes(nodeId));
  const areDown = ({ length }: readonly unknown[]): string => (length === 1 ? 'is down' : 'are down');
  return [
    ...(zones.length === 0 ? [] : [`${nameZones(zones, 'and')} ${areDown(zones)} (${formatNames(inZones)})`]),
    ...(others.length === 0 ? [] : [`${formatNames(others)} ${areDown(others)}`]),
  ];
}

function replicationProblems(input: HealthInput): string[] {
  const { nodes, metadata } = input;
  const down = downNodes(nodes);
  const replicas = allReplicas(input).filter(({ nodeId }) => !down.includes(nodeId));
  const describe = (what: string, test: (replica: Replica) => boolean): string[] => {
    const found = replicas.filter(test);
    const places = formatNames([...new Set(found.map(({ nodeId }) => nodeId))]);
    return found.length === 0 ? [] : [`${plural(found.length, 'replica')} ${what} on ${places}`];
  };
  return [
    ...nodeProblems(input),
    ...(metadata.leader === null ? ['the metadata group has no leader'] : []),
    ...describe('quarantined', ({ state }) => state === 'in_doubt'),
    ...describe('not running', ({ state }) => state === 'stopped' || state === 'unreachable'),
    // A learner is expected to lag: it is the new copy of a replica that is being moved.
    ...describe('catching up', (replica) => replica.role !== 'learner' && !isFailed(replica) && isLagging(replica)),
  ];
}

/** The links that are broken between running nodes, and the running voters to which their leaders do not replicate. */
function syncProblems(input: HealthInput): string[] {
  const groups = allGroups(input);
  const places = groups.flatMap(outOfSync);
  const lagging = `${plural(places.length, 'replica')} out of sync on ${formatNames([...new Set(places)])}`;
  return [...brokenLinks(groups, input.stats).map(describeLink), ...(places.length === 0 ? [] : [lagging])];
}

function resourceProblems({ stats, nowMs }: HealthInput): string[] {
  return stats.flatMap(({ id, disk, certificate, transactions }) => {
    const validMs = certificate === undefined ? Infinity : Date.parse(certificate.expiresAt) - nowMs;
    const expiry = validMs <= 0 ? 'has expired' : `expires within ${plural(Math.ceil(validMs / 86_400_000), 'day')}`;
    return [
      ...(disk && disk.freeBytes < diskFreeBytesLow
        ? [`${id} has only ${formatBytes(disk.freeBytes)} of disk free`]
        : []),
      ...(transactions && transactions.oldestMs > transactionStalledMs
        ? [`a transaction on ${id} has been unresolved for ${formatDuration(transactions.oldestMs)}`]
        : []),
      ...(validMs < certificateWarningMs ? [`the certificate of ${id} ${expiry}`] : []),
    ];
  });
}
