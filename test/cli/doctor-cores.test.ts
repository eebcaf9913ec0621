/** When `flotilla doctor` advises more nodes on a host, and what it advises instead. */
import { expect, test } from 'vitest';
import { cores } from '../../src/cli/doctor/cores-check.ts';
import type { Observation } from '../../src/cli/doctor/observation.ts';
import { FlotillaError } from '../../src/client/flotilla-error.ts';

interface Cluster {
  /** A node's host is the first letter of its id. */
  readonly nodes?: readonly string[];
  readonly full?: readonly string[];
  readonly state?: string;
  readonly partitions?: number;
  readonly auto?: boolean;
  readonly soleLeader?: string;
  /** Operations per second, by partition. */
  readonly loads?: Readonly<Record<number, number>>;
  /** The utilization of the full nodes in each sample. */
  readonly shares?: readonly number[];
  readonly host?: { readonly cores?: number; readonly idleCores?: number };
}

const fullMinute = Array<number>(12).fill(0.95);

/** By default a1 is full, and leads partitions 1, 4, 7 and 10 of twelve that have equal loads. */
function observe(cluster: Cluster): Observation {
  const { nodes = ['a1', 'b1', 'c1'], full = ['a1'], state = 'up', shares = fullMinute } = cluster;
  const { host = { cores: 8, idleCores: 6.5 } } = cluster;
  const partitions = Array.from({ length: cluster.partitions ?? 12 }, (_, index) => ({
    id: index + 1,
    leader: cluster.soleLeader ?? nodes[index % nodes.length],
    replicas: nodes.slice(0, 3).map((nodeId) => ({ nodeId })),
  }));
  const samples = shares.map((share) => ({
    nodes: nodes.map((id) => ({ id, eventLoopUtilization: full.includes(id) ? share : 0.3, ...host })),
  }));
  const loads = partitions.map(({ id }) => ({ id, readsPerSecond: cluster.loads?.[id] ?? 100, writesPerSecond: 0 }));
  return {
    status: { nodes: nodes.map((nodeId) => ({ nodeId, state, peer: `${nodeId[0]}:7101`, labels: {} })), partitions },
    stats: [],
    partitioning: { auto: cluster.auto ?? false },
    history: { intervalMs: 5000, samples, partitions: loads, missing: [] },
  } as unknown as Observation;
}

/** Every finding has the level `ok`, which does not fail `--strict`. */
function advice(cluster: Cluster): string[] {
  const findings = cores(observe(cluster));
  expect(new Set(findings.map(({ level }) => level))).toEqual(new Set(['ok']));
  return findings.flatMap((finding) => finding.advice ?? []);
}

test('a full event loop beside idle cores gets a note', () => {
  expect(cores(observe({}))).toEqual([
    {
      level: 'ok',
      message: 'the event loop of a1 is 95% busy; a runs 1 node, with 6.5 of 8 cores idle',
      advice:
        'Add 3 nodes on a, as with "flotilla cert issue --nodes-per-host 3". A node needs 1 to 2 GiB of memory and an ' +
        'open file limit of 32,768. Then run "flotilla partition count 24", which cannot be undone. ' +
        'See docs/operations/sizing.md#add-nodes-to-a-host.',
    },
  ]);
});

test.each<[string, Cluster, RegExp[]]>([
  ['other programs use some cores', { host: { cores: 16, idleCores: 4.2 } }, [/^Add 2 nodes on a/]],
  ['the server is huge', { host: { cores: 128, idleCores: 126 } }, [/^Add 7 nodes on a/]],
  ['two full nodes share a host', { nodes: ['a1', 'a2', 'b1', 'c1'], full: ['a1', 'a2'] }, [/^Add 2 nodes on a/]],
  [
    'two hosts have a full node',
    { full: ['a1', 'b1'] },
    [/^Add 3 nodes on a.*count 36/, /^Add 3 nodes on b.*count 36/],
  ],
  ['the only node leads everything', { nodes: ['a1'] }, [/^Add 3 nodes on a.*count 16/]],
  ['there are enough partitions', { partitions: 24 }, [/^Add 3 nodes(?!.*partition count)/]],
  ['the cluster splits by itself', { auto: true }, [/^Add 3 nodes(?!.*partition count)/]],
  ['there is one partition', { partitions: 1, full: ['a1', 'b1'] }, [/^The cluster has one partition/]],
  ['one node leads everything', { soleLeader: 'a1' }, [/^a1 leads every partition\. Spread the leaders before/]],
  ['a follower of that node is full', { soleLeader: 'b1' }, [/^b1 leads every partition/]],
  ['one partition is hot', { loads: { 4: 1000 } }, [/^Most of its load is on partition 4.*flotilla top.*split 4/]],
  ['spreading would only move a hot partition', { soleLeader: 'a1', loads: { 4: 9000 } }, [/^Most of its load/]],
  ["another node's partition is hot", { loads: { 2: 9000 } }, [/^Add 3 nodes on a/]],
])('advice if %s', (_, cluster, expected) => {
  expect(advice(cluster)).toEqual(expected.map((pattern) => expect.stringMatching(pattern) as string));
});

test.each<[string, Cluster]>([
  ['no node is full', { full: [] }],
  ['the load was a burst', { shares: [...fullMinute, 0.1, 0.1] }],
  ['the history is under a minute', { shares: fullMinute.slice(1) }],
  ['the cores are busy anyway', { host: { cores: 16, idleCores: 1.9 } }],
  ['the host has three cores', { host: { cores: 3, idleCores: 2 } }],
  ["the idle cores are those of the host's other nodes", { nodes: ['a1', 'a2', 'a3', 'a4', 'b1', 'c1'] }],
  ['the node is leaving', { state: 'draining' }],
  ['the node is of a release that reports no cores', { host: {} }],
])('no advice if %s', (_, cluster) => {
  expect(advice(cluster)).toEqual([]);
});

test.each<[Cluster, string]>([
  [{ full: [] }, 'the busiest event loop is 30% busy'],
  [{ shares: [0.95] }, 'not checked: no node has a minute of history yet'],
])('without a full node, it says what was measured: %j', (cluster, message) => {
  expect(cores(observe(cluster))).toMatchObject([{ message }]);
});

test('nodes without a history do not fail --strict', () => {
  const history = new FlotillaError({ code: 'unreachable', detail: '', outcome: 'not_applied', retryable: false });
  expect(cores({ ...observe({}), history })).toMatchObject([{ level: 'ok' }]);
});
