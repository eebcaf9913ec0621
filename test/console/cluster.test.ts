/** What the console concludes from the cluster's state and history. */
import { describe, expect, it } from 'vitest';
import type { ClusterEvent, Member, NodeStats, Partition, Replica, Sample } from '../../src/console/api/types.ts';
import { healthOf } from '../../src/console/cluster/health.ts';
import { joinSamples, outagesOf, pointsOf } from '../../src/console/cluster/samples.ts';
import { burstsOf } from '../../src/console/overview/bursts.ts';

describe('health', () => {
  function line(states: Member['state'][], changes: Partial<Replica>[] = [], stats: NodeStats[] = []): string {
    const nodes = states.map((state, n) => ({
      nodeId: `n${n + 1}`,
      http: '',
      peer: '',
      labels: {},
      state,
      leads: 0,
      replicas: 1,
    }));
    const replicas = [0, 1, 2].map((n): Replica => {
      const progress = { matchIndex: 1, lag: 0 };
      const state = states[n] === 'down' ? 'unreachable' : 'ok';
      return { nodeId: `n${n + 1}`, role: n === 0 ? 'leader' : 'follower', ...progress, state, ...changes[n] };
    });
    const counters = { epoch: 1, incarnation: 1, term: 1, commitIndex: 1, appliedIndex: 1 };
    const partition: Partition = { id: 1, range: [0, 1], leader: 'n1', ...counters, replicas };
    const metadata = { ...partition, id: 0, replicas: replicas.slice(0, 1) };
    const { label, reason } = healthOf({ nodes, partitions: [partition], metadata, stats, nowMs: 0 });
    return `${label}: ${reason}`;
  }
  const up: Member['state'][] = ['up', 'up', 'up'];

  it('is good while nodes come and go, and a new replica catches up', () => {
    expect(line(['up', 'draining', 'joining', 'removed'], [{}, { lag: 5 }, { role: 'learner', lag: 9000 }])).toBe(
      'Healthy: 1 of 3 nodes up, 1 joining, 1 draining; every partition has a leader',
    );
  });

  it('names the node that is down, and is unavailable without a quorum even if a leader still reports itself', () => {
    expect(line(['up', 'up', 'down'])).toBe('Degraded: n3 is down; 2 of 3 nodes up');
    expect(line(['up', 'down', 'down'])).toBe(
      'Unavailable: the only partition is without a leader or a quorum; n2 and n3 are down; 1 of 3 nodes up',
    );
  });

  it('names failed and lagging replicas, a nearly full disk and an expiring certificate', () => {
    expect(line(up, [{}, { state: 'in_doubt' }, { lag: 5000 }])).toContain(
      'Degraded: 1 replica quarantined on n2; 1 replica catching up on n3',
    );
    const disk = { freeBytes: 2 ** 29, totalBytes: 2 ** 40 };
    const certificate = { expiresAt: new Date(3 * 86_400_000).toISOString() };
    expect(line(up, [], [{ id: 'n1', reachable: true, disk, certificate }])).toContain(
      'Degraded: n1 has only 512 MiB of disk free; the certificate of n1 expires within 3 days',
    );
  });

  it('names a link that works in one direction only', () => {
    expect(line(up, [], [{ id: 'n3', reachable: true, missingConnections: { to: ['n1'], from: [] } }])).toBe(
      'Degraded: n3 cannot connect to n1, although the other direction works; 3 of 3 nodes up',
    );
  });

  it('names a stalled transaction, but not a recent one', () => {
    const lineAt = (oldestMs: number) =>
      line(up, [], [{ id: 'n1', reachable: true, transactions: { conflicts: 5, unresolved: 1, oldestMs } }]);
    expect(lineAt(2000)).toContain('Healthy');
    expect(lineAt(60_000)).toContain('Degraded: a transaction on n1 has been unresolved for 60 s');
  });
});

describe('advice', () => {
  /** A group lists its nodes by number. The first group is partition 0. */
  function health(count: number, down: string, groups: string[], changes: Record<string, Partial<Replica>> = {}) {
    const nodes = Array.from({ length: count }, (_, n): Member => {
      const state = down.includes(String(n + 1)) ? 'down' : 'up';
      return { nodeId: `n${n + 1}`, http: '', peer: '', labels: {}, state, leads: 0, replicas: 1 };
    });
    const [metadata, ...partitions] = groups.map((group, id): Partition => {
      const replicas = group.split('').map((n): Replica => {
        const state = down.includes(n) ? 'unreachable' : 'ok';
        return { nodeId: `n${n}`, role: 'follower', matchIndex: 1, lag: 0, state, ...changes[n] };
      });
      const counters = { epoch: 1, incarnation: 1, term: 1, commitIndex: 1, appliedIndex: 1 };
      return { id, range: [0, 1], leader: 'n1', ...counters, replicas };
    });
    return healthOf({ nodes, partitions, metadata, stats: [], nowMs: 0 });
  }

  const advice = (...layout: Parameters<typeof health>) => health(...layout).advice;

  it.each([
    [3, '3', ['123', '123', '123'], 'One more node failure stops the cluster.'],
    [5, '5', ['12345', '12345'], 'Every partition survives 1 more node failure.'],
    [5, '45', ['12345', '12345'], 'One more node failure stops the cluster.'],
    [7, '7', ['1234567', '1234567'], 'Every partition survives 2 more node failures.'],
    [5, '5', ['123', '125', '345', '135', '123'], 'One more node failure can stop 2 of 4 partitions.'],
    [4, '4', ['123', '124'], 'One more node failure can stop the only partition.'],
    [4, '4', ['123', '123'], 'Every partition survives 1 more node failure.'],
    [3, '3', ['1', '1', '2'], 'One more node failure can stop 1 of 2 partitions.'],
    [4, '4', ['1234', '1234'], 'One more node failure stops the cluster.'],
    [4, '4', ['124', '123'], 'One more node failure can stop the metadata group.'],
    [5, '45', ['145', '123'], 'The metadata group has lost its quorum.'],
  ])('for %i nodes, with %s down and the groups %j: %s', (count, down, groups, expected) => {
    expect(advice(count, down, groups)?.split(/(?<=\.) /)[0]).toBe(expected);
  });

  it('counts neither a learner nor a quarantined replica as a voter', () => {
    expect(advice(4, '3', ['123', '1234'], { 4: { role: 'learner' } })).toContain('can stop the only partition');
    expect(advice(3, '', ['123', '123'], { 3: { state: 'in_doubt' } })).toContain('can stop the only partition');
  });

  it('notices a failed replica of the metadata group on a node that is up', () => {
    expect(advice(4, '', ['124', '123'], { 4: { state: 'stopped' } })).toMatch('can stop the metadata group');
  });

  it.each([
    ['', ['123', '123'], undefined],
    ['3', ['123', '123'], 'All keys are still available.'],
    ['45', ['145', '123'], 'All keys are still available. Nodes, tokens and roles cannot be changed.'],
    ['45', ['123', '123', '145'], 'The keys of the other partition are still available, but listings fail.'],
    ['23', ['123', '123'], 'No key can be written, and only stale values can be read.'],
  ])('says what still works with “%s” down and the groups %j', (down, groups, expected) => {
    expect(health(5, down, groups).service).toBe(expected);
  });

  it('says what to do', () => {
    expect(advice(3, '', ['123', '123'])).toBeUndefined();
    expect(advice(3, '3', ['123', '123'])).toContain('Start or replace n3, and stop no other node until then.');
    expect(advice(3, '23', ['123', '123'])).toMatch(/^Start n2 and n3 with their data, or repair the network\./);
  });
});

it('folds a burst of elections into one row, but not their cause or an earlier election', () => {
  const events = (type: ClusterEvent['type'], seconds: number[]) =>
    seconds.map((second) => ({ at: new Date(1000 * second).toISOString(), type, detail: '' }));
  const all = [...events('election', [99, 60, 59, 59, 58]), ...events('node_down', [57, 57, 57, 57])];
  expect(burstsOf([...all, ...events('move', [9, 8])]).map(({ length }) => length)).toEqual([1, 4, 1, 1, 1, 1, 1, 1]);
});

describe('samples', () => {
  function sample(seconds: number, ids: string[], unreachable: string[] = []): Sample {
    const total = { operationsPerSecond: 0, errorsPerSecond: 0, memoryBytes: 0 };
    return {
      at: new Date(1000 * seconds).toISOString(),
      total,
      nodes: ids.map((id) => ({ id, ...total })),
      unreachable,
    };
  }

  it('are joined in order, and keep the figures of a node that has since died', () => {
    const [full, partial, completed] = [sample(10, ['n1', 'n2']), sample(15, ['n1']), sample(15, ['n1', 'n2'])];
    const joined = joinSamples([partial, full, sample(10, ['n1']), completed], 20_000);
    expect(joined).toEqual([full, completed]);
  });

  it('are dropped after half an hour, and if the clock was set back', () => {
    const [old, current, future] = [sample(5, ['n1']), sample(1000, ['n1']), sample(2000, ['n1'])];
    expect(joinSamples([old, current, future], 1_810_000)).toEqual([current]);
  });

  it('leave a gap in a plot where they are missing', () => {
    const points = pointsOf([sample(5, ['n1']), sample(10, ['n1']), sample(60, ['n1'])], 5000);
    expect(points.map((point) => point.sample && point.atMs)).toEqual([5000, 10_000, undefined, 60_000]);
  });

  it('show each outage once', () => {
    const samples = [['n3'], ['n2', 'n3'], [], ['n3']].map((lost, index) => sample(5 + 5 * index, ['n1'], lost));
    expect(outagesOf(samples, 5000)).toEqual([
      { node: 'n3', fromMs: 0, toMs: 10_000 },
      { node: 'n2', fromMs: 5000, toMs: 10_000 },
      { node: 'n3', fromMs: 15_000, toMs: 20_000 },
    ]);
  });
});
