/**
 * The bootstrap list in the canonical form that the initial members agree on. Each stores it, and it alone determines
 * the initial partition map, so the format is frozen: version 1 means exactly the placement of `map/partition-map.ts`.
 */
import { initialFactor, partitionsMax, replicationFactors } from '../../topology/replication.ts';
import { withScheme } from '../../api/url-scheme.ts';
import type { BootstrapConfig, InitialMemberConfig } from '../../config/config.ts';
import { compareText } from '../placement/ring.ts';

const formatVersion = 1;
const nodeIdPattern = /^[A-Za-z0-9._-]{1,64}$/;
/**
 * `auto` is stored as one partition and this label on the first member. No configured label can have this name.
 */
const autoLabel = '_auto';
/**
 * An automatic factor that begins at 1 is stored in the same way. A list that was written before 0.9 never has this label.
 */
const autoFactorLabel = '_autoFactor';

/** Whether the cluster begins with one copy only because it has too few nodes for more. */
export function beginsBelowAutoFactor(bootstrap: BootstrapConfig): boolean {
  return bootstrap.replicationFactor === 'auto' && initialFactor(bootstrap) === 1;
}

/** Validates a bootstrap section, and returns one line per problem. */
export function bootstrapProblems(bootstrap: BootstrapConfig): readonly string[] {
  const { partitions, nodes } = bootstrap;
  const replicationFactor = initialFactor(bootstrap);
  const problems: string[] = [];
  if (partitions !== 'auto' && (!Number.isInteger(partitions) || partitions < 1 || partitions > partitionsMax)) {
    problems.push(`partitions is ${partitions}: expected a whole number from 1 to ${partitionsMax}, or auto`);
  }
  if (!replicationFactors.includes(replicationFactor)) {
    problems.push(
      `replicationFactor is ${replicationFactor}: expected 1, 3, 5 or 7 (an even number tolerates no more failures)`,
    );
  } else if (nodes.length < replicationFactor) {
    problems.push(`replicationFactor is ${replicationFactor}, but only ${nodes.length} initial members are listed`);
  }
  for (const { nodeId } of nodes) {
    if (nodeIdPattern.test(nodeId)) continue;
    problems.push(`node id ${JSON.stringify(nodeId)}: expected 1 to 64 of A-Z, a-z, 0-9, ".", "_", "-"`);
  }
  problems.push(...repeated(nodes, 'nodeId'), ...repeated(nodes, 'peer'), ...repeated(nodes, 'http'));
  return problems;
}

function repeated(nodes: readonly InitialMemberConfig[], field: 'nodeId' | 'peer' | 'http'): readonly string[] {
  return [...new Set(nodes.map((node) => node[field]))].flatMap((value) => {
    const sharing = nodes.filter((node) => node[field] === value).map(({ nodeId }) => nodeId);
    if (sharing.length === 1) return [];
    return field === 'nodeId'
      ? [`nodeId ${value} is listed ${sharing.length} times`]
      : [`${field} ${value} is used by several nodes: ${sharing.join(', ')}`];
  });
}

/** The bootstrap section as canonical JSON: the same text whatever the order of nodes, labels or fields. */
export function encodeBootstrapList(bootstrap: BootstrapConfig): string {
  const isAuto = bootstrap.partitions === 'auto';
  const marks = {
    ...(isAuto && { [autoLabel]: '' }),
    ...(beginsBelowAutoFactor(bootstrap) && { [autoFactorLabel]: '' }),
  };
  const nodes = bootstrap.nodes
    .toSorted((a, b) => compareText(a.nodeId, b.nodeId))
    .map(({ nodeId, peer, http, labels }, at) => {
      const marked = at === 0 ? { ...labels, ...marks } : labels;
      return { nodeId, peer, http, labels: sortedLabels(marked ?? {}) };
    });
  return JSON.stringify({
    version: formatVersion,
    partitions: isAuto ? 1 : bootstrap.partitions,
    replicationFactor: initialFactor(bootstrap),
    nodes,
  });
}

function sortedLabels(labels: Readonly<Record<string, string>>): readonly (readonly [string, string])[] {
  return Object.entries(labels).toSorted(([a], [b]) => compareText(a, b));
}

export type ParsedBootstrapList =
  | { readonly type: 'founding'; readonly bootstrap: BootstrapConfig }
  | { readonly type: 'unreadable'; readonly reason: string };

/** Accepts only the exact output of `encodeBootstrapList`. */
export function parseBootstrapList(text: string): ParsedBootstrapList {
  const fields = parseJson(text);
  if (!isRecord(fields)) return unreadable('it is not a JSON object');
  if (fields['version'] !== formatVersion) {
    return unreadable(`its version is ${String(fields['version'])}, but this node supports ${formatVersion}`);
  }
  const { partitions, replicationFactor, nodes } = fields;
  if (typeof partitions !== 'number' || typeof replicationFactor !== 'number' || !Array.isArray(nodes)) {
    return unreadable('partitions, replicationFactor or nodes is missing');
  }
  const members = nodes.map(parseMember);
  if (!members.every((member) => member !== undefined)) return unreadable('a node in it is malformed');
  const isMarked = (label: string): boolean => members[0]?.labels?.[label] !== undefined;
  const bootstrap: BootstrapConfig = {
    partitions: isMarked(autoLabel) ? 'auto' : partitions,
    replicationFactor: isMarked(autoFactorLabel) ? 'auto' : replicationFactor,
    nodes: members.map(withoutMarks),
  };
  const problems = bootstrapProblems(bootstrap);
  if (problems.length > 0) return unreadable(problems.join('; '));
  if (encodeBootstrapList(bootstrap) !== text) return unreadable('it is not in canonical form');
  return { type: 'founding', bootstrap };
}

function unreadable(reason: string): ParsedBootstrapList {
  return { type: 'unreadable', reason };
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function parseMember(value: unknown): InitialMemberConfig | undefined {
  if (!isRecord(value)) return undefined;
  const { nodeId, peer, http, labels } = value;
  if (typeof nodeId !== 'string' || typeof peer !== 'string' || typeof http !== 'string') return undefined;
  if (!Array.isArray(labels) || !labels.every(isLabel)) return undefined;
  return { nodeId, peer, http, labels: Object.fromEntries(labels) };
}

function withoutMarks(member: InitialMemberConfig): InitialMemberConfig {
  const { [autoLabel]: _partitions, [autoFactorLabel]: _factor, ...labels } = member.labels ?? {};
  return { ...member, labels };
}

function isLabel(value: unknown): value is [string, string] {
  return Array.isArray(value) && value.length === 2 && value.every((part) => typeof part === 'string');
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Describes the first difference between two bootstrap lists. Undefined if they agree. */
export function bootstrapListDifference(ours: string, theirs: string): string | undefined {
  if (ours === theirs) return undefined;
  const [mine, other] = [parseBootstrapList(ours), parseBootstrapList(theirs)];
  if (mine.type === 'unreadable') return `this node's bootstrap member list is invalid: ${mine.reason}`;
  if (other.type === 'unreadable') return `the peer's bootstrap member list is invalid: ${other.reason}`;
  const [a, b] = [mine.bootstrap, other.bootstrap];
  for (const field of ['partitions', 'replicationFactor'] as const) {
    if (a[field] !== b[field]) return `${field} is ${a[field]} here and ${b[field]} there`;
  }
  const there = new Map(b.nodes.map((node) => [node.nodeId, node]));
  for (const node of a.nodes) {
    const twin = there.get(node.nodeId);
    if (twin === undefined) return `initial member ${node.nodeId} is listed here but not there`;
    const difference = memberDifference(node, twin);
    if (difference !== undefined) return difference;
  }
  const here = new Set(a.nodes.map((node) => node.nodeId));
  const extra = b.nodes.find((node) => !here.has(node.nodeId));
  return `initial member ${extra?.nodeId ?? '?'} is listed there but not here`;
}

/**
 * Whether two lists agree apart from labels and URL schemes, which an operator may have changed for zones or TLS. An
 * automatic factor counts as the number with which it begins.
 */
export function describesSameCluster(ours: string, theirs: string): boolean {
  const [mine, other] = [ours, theirs].map((text) => {
    const parsed = parseBootstrapList(text);
    if (parsed.type === 'unreadable') return text;
    const nodes = parsed.bootstrap.nodes.map((node) => ({ ...node, http: withScheme(node.http, 'https'), labels: {} }));
    return encodeBootstrapList({ ...parsed.bootstrap, replicationFactor: initialFactor(parsed.bootstrap), nodes });
  });
  return mine === other;
}

function memberDifference(here: InitialMemberConfig, there: InitialMemberConfig): string | undefined {
  for (const field of ['peer', 'http'] as const) {
    if (here[field] !== there[field])
      return `${field} of ${here.nodeId} is ${here[field]} here and ${there[field]} there`;
  }
  const [ours, theirs] = [here, there].map((node) => JSON.stringify(sortedLabels(node.labels ?? {})));
  if (ours === theirs) return undefined;
  return `labels of ${here.nodeId} are ${JSON.stringify(here.labels)} here and ${JSON.stringify(there.labels)} there`;
}
