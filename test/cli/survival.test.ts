/** What `doctor`, `status` and plans say about zones and distances. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { summarizeRoundTrips } from '../../src/topology/round-trip-text.ts';
import { planLines } from '../../src/cli/cluster/lines.ts';
import type { Observation } from '../../src/cli/doctor/observation.ts';
import { leaderZoneFindings } from '../../src/cli/doctor/leader-zones-check.ts';
import { zones } from '../../src/cli/doctor/zone-check.ts';
import { ok, refusal, startStub } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';
import { statusOf } from './zone-status.ts';

const spread = ['a1 b1 c1', 'a2 b2 c1'];
const crowded = ['a1 a2 b1', 'a1 b1 b2'];

it.each<[string, Parameters<typeof statusOf>, RegExp]>([
  ['no labels', [['n1 n2 n3', 'n1 n2 n3'], { n3: 'down' }], /^ok \| no node has a zone label$/],
  ['one zone', [['a1 a2 a3', 'a1 a2 a3']], /^ok \| everything runs in zone a, which must not fail$/],
  ['three zones', [spread], /^ok \| 1 node may fail, or any one of zones a, b and c$/],
  [
    'a drained zone',
    [crowded, { c1: 'removed' }],
    /^warn \| losing zone a would stop the metadata group; losing zone b would stop the only partition \| .*three zones/,
  ],
  ['a draining zone', [crowded, { c1: 'draining' }], /^warn .*Add a node in another zone/],
  [
    'a zone that is down',
    [spread, { c1: 'down' }],
    /^warn \| losing zone a or b .*up in zone c\. Start or replace c1\.$/,
  ],
  ['a zone that was rebuilt elsewhere', [crowded, { c1: 'down' }], /^warn .*up in zone c.*then move back/],
  ['a zone that has returned', [crowded, { c1: 'up' }], /^warn .*flotilla ops$/],
  ['a node that is down', [spread, { a2: 'down' }], /^warn \| losing zone b or c .*\| Start or replace a2\.$/],
  ['a quarantined replica', [spread, { a2: 'in_doubt' }], /^warn .*flotilla partition ls$/],
  ['small zones', [['a1 a2 a3 b1 c1', 'a1 a2 a3 b1 c1']], /^warn .*only 2 of the 5 replicas/],
  ['one copy', [['a1', 'b1']], /^warn .*flotilla replicas 3$/],
  ['some labels', [['a1 n1 n2', 'a1 n1 n2']], /^warn \| n1, n2 have no zone label.*labels\.zone/],
  ['an outage', [spread, { a1: 'down', b1: 'down' }], /^skip /],
])('doctor with %s', (_name, setup, expected) => {
  const findings = zones({ status: statusOf(...setup), stats: [] } as unknown as Observation);
  expect(findings.flatMap((one) => Object.values<string>(one)).join(' | ')).toMatch(expected);
});

describe('status', () => {
  async function status(groups: string[], { isMonitor = true, json = false } = {}) {
    const cluster = statusOf(groups);
    const bodies: Record<string, object> = {
      '/v1/cluster': cluster,
      '/v1/cluster/partitions': cluster.partitions.map((one) => (isMonitor ? { ...one, keys: 0 } : one)),
      '/v1/cluster/stats': {
        nodes: [{ id: 'a1', reachable: true, roundTripsMs: { a2: 0.31, b1: 12, b2: 2, c1: 80.4 } }],
      },
    };
    const node = await startStub(({ url }) =>
      url.pathname in bodies ? ok(bodies[url.pathname]) : refusal('forbidden'),
    );
    onTestFinished(() => node.close());
    return (await runInProcess(['status', '--server', node.url, ...(json ? ['--json'] : [])])).stdout;
  }

  it('shows what the cluster survives, zones and round trips', async () => {
    const text = await status(spread);
    expect(text).toMatch(/zone {2}round trips\n {2}a1 .* a +a: 0\.3 ms, b: 12 ms, c: 80 ms\n {2}a2 .* a\n/);
    expect(text).toContain('\nfault tolerance: 1 node may fail, or any one of zones a, b and c\n');
    const json: unknown = JSON.parse(await status(spread, { json: true }));
    expect(json).toHaveProperty('survival.nodes', 1);
    expect(json).toHaveProperty('nodes.0.roundTripsMs.b2', 2);
  });

  it('asks for no statistics without the monitor role', async () => {
    expect(await status(spread, { isMonitor: false })).toMatch(/replicas {2}zone\n/);
  });

  it('escapes the names of zones, and counts the nodes without one', async () => {
    const text = await status(['a1 n1 x\u202e1', 'a1 n1 x\u202e1']);
    expect(text).toContain('zones a and "x\\u202e"; 1 node has no zone\n');
    expect(text).not.toContain('\u202e');
  });
});

it('of many round trips, only the extremes are shown', () => {
  const many = Object.fromEntries(Array.from({ length: 26 }, (_, n) => [`n${n + 1}`, 26 - n]));
  expect(summarizeRoundTrips(many, [])).toEqual(['nearest n26: 1.0 ms', 'farthest n1: 26 ms']);
});

it('a plan names the metadata group, and says what will hold', () => {
  const moves = [{ partition: 0, from: 'n1', to: null, bytes: 0 }];
  const survival = { nodes: 1, zones: [], summary: 'zone \u009b may fail' };
  expect(planLines({ moves, replicas: 0, bytes: 0, fraction: 0, ideal: 0, risks: ['\u009b'], survival })).toEqual([
    'the metadata group: remove the replica on n1',
    '1 replica is removed.',
    'Afterwards, zone \\u009b may fail.',
    'risk: \\u009b',
  ]);
});

it('doctor reports a zone that is configured but not in effect, and one that has two spellings', () => {
  const status = statusOf(spread);
  Object.assign(
    status.nodes.find(({ nodeId }) => nodeId === 'a2')!,
    { labels: { zone: 'A ' } },
  );
  const stats = [{ id: 'a1', zone: 'a' }, { id: 'b1', zone: 'd' }, { id: 'c1' }];
  const [spelling, unapplied] = zones({ status, stats } as unknown as Observation).map((one) =>
    Object.values(one).join(),
  );
  expect(spelling).toContain('warn,zones a and "A " differ only in case or spaces');
  expect(unapplied).toMatch(/^warn,labels.zone is not in effect on b1,A .*applyLabels/);
});

it('doctor advises starting a leader zone whose replicas were rebuilt elsewhere', () => {
  const status = { ...statusOf(crowded, { c1: 'down' }), leaderZones: ['c'] };
  expect(JSON.stringify(leaderZoneFindings({ status, stats: [] }))).toContain('Start or replace c1.');
});
