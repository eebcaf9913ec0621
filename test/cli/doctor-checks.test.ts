/** What `flotilla doctor` concludes from what it observes. `tools.long.test.ts` runs it against real nodes. */
import { describe, expect, it } from 'vitest';
import { diagnose } from '../../src/cli/doctor/run.ts';
import { throughTunnel } from '../../src/cli/doctor/observe.ts';
import type { Observation } from '../../src/cli/doctor/observation.ts';
import type { Probe } from '../../src/cli/session/readiness-probe.ts';
import type { NodeStats, NodeStatus, ReplicaStatus, UpgradeStatus } from '../../src/client/connect.ts';
import { FlotillaError } from '../../src/client/flotilla-error.ts';
import { duplicateAdvice } from '../../src/storage/directory/duplicate-marker.ts';

const [GiB, dayMs, nowMs] = [1024 ** 3, 86_400_000, 1_900_000_000_000];
const ids = ['n1', 'n2', 'n3'];
const storage = { cachedKeysMax: 5_000_000, tables: 10, openTablesMax: 5000 };
const fsyncs = (...counts: number[]) => ({ seconds: { bounds: [0.005, 0.05, 0.25, 1], counts } });
const expiring = (days: number) => ({ expiresAt: new Date(nowMs + days * dayMs) });
const failure = (code: FlotillaError['code']) =>
  new FlotillaError({ code, detail: 'No.', outcome: 'not_applied', retryable: false });

const partitioning = { count: 1, target: 1, auto: false, splits: [] };
const auth = { required: true, adminTokens: 1, expiring: [] };
const withToken = (days: number, admin: boolean) => ({ ...auth, expiring: [{ id: 'abc', admin, ...expiring(days) }] });

/** How n2 and the one partition differ from a healthy cluster. */
interface Changes {
  readonly node?: Partial<NodeStatus>;
  readonly probe?: Probe;
  readonly stats?: Partial<Record<keyof NodeStats, unknown>>;
  readonly replica?: Partial<ReplicaStatus>;
  readonly partition?: object;
  readonly pending?: number;
  readonly target?: number;
  /** On every node. */
  readonly auth?: object;
  readonly all?: Partial<Observation>;
}

function observation(changes: Changes): Observation {
  const each = <Item>(make: (id: string) => Item, change: object | undefined): Item[] =>
    ids.map((id) => ({ ...make(id), ...(id === 'n2' && change) }));
  const node = { labels: {}, state: 'up', leads: 1, replicas: 1, holdsMetadata: true } as const;
  const replica = { role: 'follower', matchIndex: 1, lag: 0, state: 'ok' } as const;
  const replicas = each((nodeId) => ({ nodeId, ...replica }), changes.replica);
  const partition = { id: 1, range: [0, 1], leader: 'n1', term: 1, commitIndex: 1, appliedIndex: 1 } as const;
  const figures = {
    reachable: true,
    version: '0.9.0',
    timeMs: nowMs,
    disk: { freeBytes: 50 * GiB, totalBytes: 100 * GiB },
    descriptors: { open: 100, limit: 65_536 },
    storage,
    certificate: expiring(100),
    auth: { ...auth, ...changes.auth },
    fsync: fsyncs(990, 5, 4, 1, 0),
  };
  return {
    status: {
      clusterId: 'c',
      name: 'test',
      nodes: each(
        (nodeId) => ({ nodeId, http: `https://${nodeId}.test`, peer: `${nodeId}.peer:1`, ...node }),
        changes.node,
      ),
      partitions: [{ ...partition, replicas, ...changes.partition }],
      metadata: { ...partition, id: 0, replicas: ids.map((nodeId) => ({ nodeId, ...replica })) },
      replication: { target: changes.target ?? 3, achieved: 3, pending: changes.pending ?? 0 },
      survival: { nodes: 1, zones: [], summary: '' },
    },
    probes: new Map(ids.map((id) => [id, (id === 'n2' && changes.probe) || { nodeId: id, reasons: [], warnings: [] }])),
    stats: each((id) => ({ id, ...figures }), changes.stats),
    upgrade: { state: 'finalized' } as UpgradeStatus,
    history: { intervalMs: 5000, samples: [], partitions: [], missing: [] },
    partitioning,
    progress: { operations: [], partitioning, waiting: [] },
    statsTookMs: 10,
    nowMs,
    ...changes.all,
  };
}

/** Without the check of hosts, which repeats a lack of redundancy and has its own tests. */
function problems(changes: Changes): string[] {
  const findings = diagnose(observation(changes)).filter(({ check }) => check !== 'hosts');
  return findings.flatMap((finding) =>
    finding.level === 'ok' ? [] : `${finding.level} ${finding.check}: ${finding.message} | ${finding.advice}`,
  );
}

/** Leaders are together, and n1's event loop had these utilizations. `leader` leads a second partition. */
function together(shares: readonly number[], leader = 'n1'): Changes {
  const { status, stats } = observation({});
  const total = { operationsPerSecond: 1, errorsPerSecond: 0, memoryBytes: 1 };
  const samples = shares.map((eventLoopUtilization) => {
    return { at: new Date(nowMs), total, nodes: [{ id: 'n1', ...total, eventLoopUtilization }], unreachable: [] };
  });
  return {
    all: {
      status: { ...status, partitions: [...status.partitions, { ...status.partitions[0]!, id: 2, leader }] },
      stats: (stats as NodeStats[]).map((node) => ({ ...node, leaders: 'together' })),
      history: { intervalMs: 5000, samples, partitions: [], missing: [] },
    },
  };
}

const fullMinute = Array<number>(12).fill(0.95);
const refused = { error: 'refused' };
const dead = { probe: refused, stats: { reachable: false } };
const ready = { nodeId: 'n2', reasons: [], warnings: [] };
const alone = [{ nodeId: 'n1', role: 'leader', state: 'ok', lag: 0 }];

it.each<[Changes, RegExp]>([
  [{ node: { state: 'down' }, probe: refused }, /^fail reachability: n2 is down .*node drain n2/],
  [{ node: { state: 'down' } }, /^fail reachability: n2 is running, but its peers .*peer:1/],
  [{ probe: refused }, /^warn reachability: n2 cannot be reached from here .*http\.advertise/],
  [{ node: { state: 'draining' }, probe: refused }, /^warn reachability: n2 cannot be reached from here .*firewall/],
  [{ node: { state: 'draining' }, ...dead }, /^warn reachability: n2 is draining and down .*\| It is removed once/],
  [{ node: { state: 'joining' }, ...dead }, /^warn reachability: n2 is joining and down .*node drain n2/],
  [{ probe: { ...ready, nodeId: 'n3' } }, /^fail reachability: .*but n3 responds there/],
  [{ probe: { ...ready, reasons: ['a', 'b'] } }, /^warn reachability: n2 is not ready: a \(and 1 more\)/],
  [
    { partition: { leader: null } },
    /^fail redundancy: no leader in the only partition.*recovery\.md#a-partition-has-no/,
  ],
  [{ partition: { leader: null }, replica: { state: 'unreachable' } }, /^fail redundancy: .*; n2 is unreachable/],
  [{ partition: { restoring: true } }, /^fail redundancy: an unfinished restore/],
  [{ partition: { replicas: alone }, target: 1 }, /^warn redundancy: data has one copy.*\| .*run: flotilla replicas 3/],
  [{ partition: { replicas: alone } }, /^warn redundancy: data has one copy.*\| See what is moving/],
  [{ replica: { state: 'in_doubt' } }, /^warn redundancy: .*one more failure stops service/],
  [{ replica: { lag: 10_001 } }, /^warn redundancy: a follower lags/],
  [{ pending: 2 }, /^warn redundancy: .*not reached in 2 partitions.*flotilla ops/],
  [{ stats: { leaders: 'together' } }, /^warn leaders: .*"together" on n2, but "spread" on n1, n3 .*same value/],
  [{ stats: { version: '0.10.0' } }, /^warn versions: 0\.9\.0 on n1, n3; 0\.10\.0 on n2/],
  [{ stats: { version: '0.8.0' } }, /^warn versions: .*cannot run beside one before 0\.9/],
  [{ all: { upgrade: { state: 'pending' } as UpgradeStatus } }, /^warn versions: .*upgrade finalize/],
  [{ stats: { certificate: expiring(13.5) } }, /^warn certificates: n2: expires in 13 days.*cert renew/],
  [{ stats: { certificate: expiring(-1) } }, /^fail certificates: n2: expired/],
  [{ node: { http: 'http://n2.test' } }, /^warn certificates: no TLS on n2/],
  [{ auth: { required: false, adminTokens: 0 } }, /^warn tokens: no token is required on n1, n2, n3/],
  [{ stats: { auth: { ...auth, required: false } } }, /^warn tokens: no token is required on n2 /],
  [{ auth: { adminTokens: 0 } }, /^warn tokens: there is no valid admin token/],
  [
    { auth: { joinToken: 'refused' } },
    /^warn tokens: the join token of n1, n2, n3 is refused .*its pod stays Terminating/,
  ],
  [{ stats: { auth: { ...auth, joinToken: 'replaced' } } }, /^warn tokens: the join token of n2 was rotated/],
  [{ stats: { auth: { ...auth, joinToken: 'unreadable' } } }, /^warn tokens: the join token of n2 cannot be read/],
  [{ auth: withToken(1 / 24, true) }, /^warn tokens: admin token abc expires in 60 minutes .*token rotate abc/],
  [{ auth: withToken(6.5, false) }, /^warn tokens: token abc expires in 6 days/],
  [{ stats: { disk: { freeBytes: 9 * GiB, totalBytes: 100 * GiB } } }, /^warn disk: n2: 9\.0 GiB of 100\.0 GiB/],
  [{ stats: { disk: { freeBytes: GiB, totalBytes: 2 * GiB } } }, /^warn disk: n2: 1\.0 GiB/],
  [{ probe: { ...ready, warnings: ['n2 is full'] } }, /^fail disk: n2 is full/],
  [{ stats: { fsync: fsyncs(980, 0, 0, 20, 0) } }, /^warn fsync: n2: median up to 5 ms, p99 up to 1,000 ms/],
  [{ stats: { fsync: fsyncs(0, 1000, 0, 0, 0) } }, /^warn fsync: n2: median up to 50 ms/],
  [{ stats: { fsync: fsyncs(900, 0, 0, 0, 100) } }, /^warn fsync: .*p99 off the scale/],
  [{ stats: { descriptors: { open: 50, limit: 1024 } } }, /^warn descriptors: n2: 50 of 1,024 .*65536/],
  [{ stats: { descriptors: { open: 40_000, limit: 65_536 } } }, /^warn descriptors: .*131072/],
  [{ stats: { storage: { ...storage, tables: 5001 } } }, /^warn capacity: n2: 5,001 tables.*LimitNOFILE/],
  [
    { stats: { storage: { ...storage, cachedKeysMax: 9 } }, partition: { keys: 10 } },
    /^warn capacity: n2: 10 keys.*storage\.headerCacheBytes/,
  ],
  [
    { stats: { diskReads: { prefetches: 10_000, readAheadBytes: 524_288 } } },
    /^warn read-ahead: n2: .*512 KiB.*blockdev/,
  ],
  [
    { stats: { overdueScrubs: { count: 3, partition: 4, ageMs: 3 * 86_400_000, cause: 'slow' } } },
    /^warn scrubs: n2: partition 4 has not been scrubbed for 3d, and 2 more .*too slowly.*scrub\.bytesPerSecondMax/,
  ],
  [
    { stats: { overdueScrubs: { count: 1, partition: 4, ageMs: 9000, cause: 'left_out', detail: 'it hangs' } } },
    /^warn scrubs: n2: .*without this node: it hangs .*disk and the network of n2/,
  ],
  [
    { stats: { overdueScrubs: { count: 1, partition: 0, ageMs: 9000, cause: 'failing', detail: 'too few' } } },
    /^warn scrubs: n2: the metadata group .*failed: too few .*majority/,
  ],
  [{ stats: { timeMs: nowMs + 5000 } }, /^warn clocks: n2 is 5 s ahead of n1.*NTP/],
])('%j gives one finding, with advice', (changes, expected) => {
  // What a fault keeps other checks from reading is tested below.
  expect(problems(changes).filter((line) => !line.startsWith('skip'))).toEqual([expect.stringMatching(expected)]);
});

it('advises spreading leaders that are together on a full core', () => {
  const advice = /^warn leaders: n1 leads every partition, and its core is 95% busy .*to "spread"/;
  expect(problems(together(fullMinute))).toEqual([expect.stringMatching(advice)]);
});

it('advises a split when a single partition fills a core', () => {
  expect(problems(together(fullMinute, 'n2'))).toEqual([
    expect.stringMatching(/^warn partitions: n1 leads partition 1, and its core is 95% busy .*partition count 12/),
  ]);
});

it('advises no split that auto is about to make for a fourth node', () => {
  const { status, history } = together(fullMinute).all!;
  const nodes = [...status!.nodes, { ...status!.nodes[0]!, nodeId: 'n4' }];
  const all = { status: { ...status!, nodes }, history, partitioning: { count: 2, target: 2, auto: true, splits: [] } };
  expect(problems({ all }).filter((problem) => problem.startsWith('warn partitions'))).toEqual([]);
});

const split = { partition: 1, child: 3, step: 'copy', progress: 0, since: new Date(nowMs) } as const;

it('names each blocked split, and advises cancelling it while that is possible', () => {
  const splits = [
    { ...split, blockedBy: 'a key is locked' },
    { ...split, partition: 2, child: 4, step: 'prune', blockedBy: 'n2 lags' } as const,
  ];
  expect(problems({ all: { partitioning: { count: 3, target: 4, auto: false, splits } } })).toEqual([
    expect.stringMatching(/^warn partitions: .*a key is locked \(splitting partition 1\).*partition cancel 1"/),
    expect.stringMatching(/^warn partitions: .*n2 lags.*no longer be cancelled/),
  ]);
});

it('does not call a split that was abandoned for lack of space waiting', () => {
  const blockedBy = 'a split was abandoned for lack of disk space, so none starts by itself for 60 minutes';
  expect(problems({ all: { partitioning: { count: 1, target: 1, auto: false, splits: [], blockedBy } } })).toEqual([
    expect.stringMatching(/^warn partitions: a split was abandoned.*--dry-run/),
  ]);
});

it('does not warn of a split that is postponed, slows writes or was cancelled', () => {
  const abandoned = [{ partition: 1, child: 2, cause: 'cancelled', at: new Date(nowMs) } as const];
  const splits = [{ ...split, slowsWrites: true }];
  const partitioning = { count: 1, target: 2, auto: true, notice: 'auto waits', splits, abandoned };
  expect(problems({ all: { partitioning } })).toEqual([]);
});

it('advises switching auto off when it keeps the leaders on a full core', () => {
  const partitioning = { count: 2, target: 2, auto: true, splits: [] };
  const { status, history } = together(fullMinute).all!;
  expect(problems({ all: { status, history, partitioning } })).toEqual([
    expect.stringMatching(/^warn partitions: n1 leads every partition.*partition auto off.*partition count 12/),
  ]);
});

it.each<[string, Changes]>([
  ['a healthy cluster', {}],
  ['leaders together, with a burst of load', together([...fullMinute, 0.1, 0.1])],
  ['leaders together, with under a minute of history', together(fullMinute.slice(1))],
  ['a leader of one partition with a burst of load', together([...fullMinute, 0.1, 0.1], 'n2')],
  ['a busy node with leaders spread', { all: { ...together(fullMinute).all, stats: observation({}).stats } }],
  ['a token that lasts another week', { auth: withToken(7.5, true) }],
  ['a node that does not report tokens', { stats: { auth: undefined } }],
  ['a slow fsync among very few', { stats: { fsync: fsyncs(10, 0, 0, 1, 0) } }],
  ['clocks that were read at different times', { stats: { timeMs: nowMs + 5000 }, all: { statsTookMs: 4500 } }],
  ['a large read-ahead with data in memory', { stats: { diskReads: { prefetches: 50, readAheadBytes: 524_288 } } }],
  ['disk reads with the usual read-ahead', { stats: { diskReads: { prefetches: 1e6, readAheadBytes: 131_072 } } }],
])('%s gives none', (_, changes) => {
  expect(problems(changes)).toEqual([]);
});

it('names a change that waits, with its remedy', () => {
  const texts = { subject: 'the drain of n2', detail: 'n4 is down', remedy: 'Start n4.' };
  const waiting = [{ type: 'drain', partitions: [0, 3], cause: 'node_down', ...texts }];
  expect(problems({ all: { progress: { operations: [], partitioning, waiting } } })).toEqual([
    'warn changes: the drain of n2 waits in partition 3 and the metadata group: n4 is down | Start n4.',
  ]);
});

it('skips what needs statistics without the monitor role, and still checks the rest', () => {
  const all = { stats: failure('forbidden'), upgrade: failure('forbidden') };
  const [first, ...skipped] = problems({ all, partition: { leader: null } });
  expect(first).toMatch(/^fail redundancy/);
  expect(skipped).toEqual(Array(12).fill(expect.stringMatching(/^skip .*monitor role/)));
});

/** The one partition is healthy. The metadata group is on n4, n5 and so on. */
function withMetadata(states: readonly ReplicaStatus['state'][], leader: string | null = 'n4'): Changes {
  const { status } = observation({});
  const replicas = states.map((state, n): ReplicaStatus => {
    return { nodeId: `n${n + 4}`, role: 'follower', matchIndex: 1, lag: 0, state };
  });
  return { all: { status: { ...status, metadata: { ...status.partitions[0]!, id: 0, leader, replicas } } } };
}

it.each<[string, Changes]>([
  [
    'warn redundancy: a replica is unavailable in the metadata group; one more failure stops the metadata group',
    withMetadata(['ok', 'ok', 'unreachable']),
  ],
  [
    'fail redundancy: no leader in the metadata group; n5, n6 are unreachable',
    withMetadata(['ok', 'unreachable', 'unreachable'], null),
  ],
  ['warn redundancy: the metadata group has one copy', withMetadata(['ok'])],
])('counts the metadata group: %s', (expected, changes) => {
  expect(problems(changes)).toEqual([expect.stringContaining(expected)]);
});

it('warns that no node may fail while the metadata group has two voters', () => {
  expect(problems(withMetadata(['ok', 'ok']))).toContainEqual(
    expect.stringContaining('warn redundancy: there are only two copies of the metadata group, so neither may fail'),
  );
});

describe('a broken link', () => {
  const quorum = { voters: ids, inSync: ids, cuts: [['n2', 'n3']] };

  it('is named with its direction and the addresses to open, and so is the replica that it cuts off', () => {
    const partition = { quorum: { ...quorum, inSync: ['n1', 'n3'], cuts: [['n1', 'n2']] } };
    expect(problems({ partition, stats: { missingConnections: { to: ['n1', 'n3'], from: [] } } })).toEqual([
      expect.stringMatching(
        /^warn reachability: n2 cannot connect to n1, n3, although .* to n1.peer:1, n3.peer:1: check/,
      ),
      expect.stringMatching(/^warn redundancy: a replica is unavailable .* one more failure stops service/),
      expect.stringMatching(/^warn redundancy: n2 is out of sync in the only partition/),
    ]);
  });

  it('between two followers is named without statistics, and then no node or host may fail', () => {
    const findings = diagnose(observation({ partition: { quorum }, all: { stats: failure('forbidden') } }));
    expect(findings.filter(({ level }) => level === 'warn').map(({ message }) => message)).toEqual([
      'the link between n2 and n3 is down',
      'some replicas cannot reach each other in the only partition, so no node may fail',
      'no host may fail: losing one can stop the only partition',
    ]);
  });

  it('is not blamed for a node that is down', () => {
    const stats = ids.map((id) =>
      id === 'n2'
        ? { id, reachable: false }
        : { id, reachable: true, missingConnections: { to: ['n2'], from: ['n2'] } },
    );
    expect(problems({ node: { state: 'down' }, probe: refused, all: { stats } }).join()).not.toMatch(/link|connect/);
  });
});

describe('through a tunnel, which reaches no advertised address', () => {
  function reachability(ofSecond: Partial<NodeStats>, isUnreachable = true): string[] {
    const figures = {
      reachable: true,
      version: '0.9.0',
      routing: 'forward',
      readiness: { reasons: [], warnings: [] },
    } as const;
    const stats = ids.map((id) => ({ id, ...figures, ...(id === 'n2' && ofSecond) }));
    const probes = new Map(ids.map((id) => [id, { error: 'failed', isUnreachable }]));
    const findings = diagnose(throughTunnel(observation({ all: { stats, probes } })));
    return findings.filter(({ check }) => check === 'reachability').map(({ level, message }) => `${level} ${message}`);
  }

  it('nodes that forward are judged by their own reports', () => {
    expect(reachability({})).toEqual([expect.stringContaining('ok 3 of 3 nodes ready and reachable by forwarding')]);
    expect(reachability({ readiness: { reasons: ['it lags'], warnings: [] } })).toEqual([
      'warn n2 is not ready: it lags',
    ]);
  });

  it('redirects and wrong certificates still cause warnings', () => {
    const warnings = ids.map((id): unknown => expect.stringContaining(`warn ${id} cannot be reached from here`));
    expect([reachability({ routing: 'redirect' }), reachability({}, false)]).toEqual([warnings, warnings]);
  });
});

describe('a node that has stopped serving a duplicate cluster', () => {
  const probe = { ...ready, reasons: [duplicateAdvice('/data')] };
  const refusedByPeers = (observation({}).stats as NodeStats[]).map((node) =>
    node.id === 'n2' ? node : { ...node, otherClusters: [{ nodeId: 'n2', clusterId: 'd' }] },
  );

  it.each([
    ['while its peers remember the other cluster', { stats: refusedByPeers }],
    ['afterwards', {}],
  ])('is reported with its own reason %s', (_when, all) => {
    expect(problems({ node: { state: 'down' }, probe, all })).toEqual([
      expect.stringMatching(/^fail reachability: n2 is running, but .*created a second cluster.*--serve-duplicate/),
    ]);
  });
});

it('gives the reason of a node that its peers miss, because the network may not be the cause', () => {
  const probe = { ...ready, reasons: ['waiting for n3: the data directory was copied'] };
  expect(problems({ node: { state: 'down' }, probe })).toEqual([expect.stringContaining('directory was copied')]);
});

describe('nodes without data', () => {
  const waiting = (nodeId: string, quarantined = false): Probe => {
    const reasons = ['waiting to rejoin the cluster', 'waiting to join: no token'];
    return { nodeId, reasons, warnings: [], noData: { members: [], quarantined } };
  };
  const unreachable = { error: 'ENOTFOUND', isUnreachable: true };

  /** What n1 shows if these nodes take no part. It is of a release that blames its links to them. */
  function findings(probes: Record<string, Probe>, noData: readonly string[] = []): string {
    const base = observation({});
    const gone = Object.keys(probes);
    const nodes = base.status.nodes.map((node) =>
      gone.includes(node.nodeId) ? { ...node, state: 'down' as const } : node,
    );
    const partitions = base.status.partitions.map((partition) => ({
      ...partition,
      leader: gone.length > 1 ? null : 'n1',
      replicas: partition.replicas.map((one) =>
        gone.includes(one.nodeId) ? { ...one, state: 'unreachable' as const } : one,
      ),
    }));
    const stats = (base.stats as NodeStats[]).map(({ id, ...figures }) =>
      gone.includes(id)
        ? { id, reachable: noData.includes(id) || 'nodeId' in probes[id]!, noData: noData.includes(id) }
        : { id, ...figures, missingConnections: { to: [], from: gone.filter((other) => 'nodeId' in probes[other]!) } },
    );
    const all = {
      status: { ...base.status, nodes, partitions },
      stats,
      probes: new Map([...base.probes, ...Object.entries(probes)]),
    };
    const text = problems({ all }).join('\n');
    expect(text).not.toMatch(/firewall|cannot connect|cannot reach/);
    return text;
  }

  it('a majority needs a forced recovery', () => {
    const advice =
      /^fail reachability: n2, n3 are running but have no data.*stop n1.*recover --data <dataDir> --lost n2,n3/;
    expect(findings({ n2: waiting('n2'), n3: waiting('n3') })).toMatch(advice);
    expect(findings({ n2: unreachable, n3: unreachable }, ['n2', 'n3'])).toMatch(advice);
  });

  it('a quarantined majority is restored first', () => {
    const text = findings({ n2: waiting('n2'), n3: waiting('n3', true) });
    expect(text).toMatch(/The data of n3 is quarantined.*flotilla unquarantine/);
    expect(text).not.toContain('--lost');
  });

  it('a minority rejoins by itself, and says what keeps it', () => {
    expect(findings({ n2: waiting('n2') })).toMatch(
      /^fail .* n2 is running but has no data.*It says: waiting to join: no token/,
    );
  });

  it('no recovery is advised while a node that is down could restore the majority', () => {
    const text = findings({ n2: waiting('n2'), n3: unreachable });
    expect(text).toMatch(/n2 is running but has no data.*\n.*n3 is down/);
    expect(text).not.toContain('flotilla recover');
  });
});

it('a second cluster fails, and no link is blamed', () => {
  const otherClusters = [{ nodeId: 'n3', clusterId: 'd' }];
  expect(problems({ stats: { otherClusters, missingConnections: { to: ['n3'], from: ['n3'] } } })).toEqual([
    expect.stringContaining(
      'fail reachability: two clusters use the same addresses: this one is c, but n3 belongs to d',
    ),
  ]);
});

it('does not report 0 keys while a partition has no leader to count them', () => {
  const findings = diagnose(observation({ partition: { leader: null } }));
  expect(findings.find(({ check }) => check === 'capacity')?.message).toMatch(/^keys not counted while/);
});

describe('what was not read', () => {
  const skipped = (changes: Changes): string[] =>
    diagnose(observation(changes)).flatMap(({ level, check }) => (level === 'skip' ? check : []));
  const stats = observation({}).stats as NodeStats[];

  it('fails --strict in every check that needs the statistics of a late node', () => {
    const all = { stats: stats.map((node) => (node.id === 'n2' ? { id: 'n2', reachable: false } : node)) };
    const passed = diagnose(observation({ all })).flatMap(({ level, check }) => (level === 'ok' ? check : []));
    expect(passed).toEqual(['redundancy', 'hosts', 'partitions', 'cores', 'changes', 'queues']);
    expect(problems({ all })[0]).toMatch(/^skip reachability: n2 sent no statistics, and was not examined/);
  });

  it.each<[string, Changes, string[]]>([
    ['the free space of a node', { stats: { disk: undefined } }, ['disk']],
    ['the fsyncs of a node', { stats: { fsync: undefined } }, ['fsync']],
    ['the descriptors of a node', { stats: { descriptors: undefined } }, ['descriptors']],
    ['the certificate of a node', { stats: { certificate: undefined } }, ['certificates']],
    ['the keys of a partition', { partition: { leader: null } }, ['capacity']],
    ['the feature levels', { all: { upgrade: failure('deadline_exceeded') } }, ['versions']],
    ['the splits', { all: { partitioning: failure('no_leader') } }, ['partitions']],
    ['the history', { all: { history: failure('deadline_exceeded') } }, ['leaders', 'partitions', 'cores']],
    [
      'the history of a node',
      { all: { history: { intervalMs: 5000, samples: [], partitions: [], missing: ['n2'] } } },
      ['leaders', 'partitions', 'cores'],
    ],
  ])('is reported: %s', (_, changes, checks) => {
    expect(skipped(changes)).toEqual(checks);
  });
});
