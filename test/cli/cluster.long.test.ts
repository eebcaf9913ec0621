/** The cluster management commands, mostly against a scripted node. */
import { afterEach, describe, expect, it } from 'vitest';
import type { ErrorCode } from '../../src/api/errors.ts';
import { startFront } from '../server/http/start-front.ts';
import { ok, refusal, startStub, type Script, type StubNode } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';
import { run, type Finished } from './program.ts';
import { clusterBody, progress } from './status-bodies.ts';

const toClose: StubNode[] = [];
afterEach(async () => {
  for (const one of toClose.splice(0)) await one.close();
});

/** Runs the command against a node with this script, and also returns the node's requests. */
async function flotilla(words: readonly string[], script: Script): Promise<Finished & { readonly asked: string[] }> {
  const node = await startStub(script);
  toClose.push(node);
  const finished = await runInProcess([...words, '--server', node.url]);
  const asked = node.requests.map(({ method, url, body }) => `${method} ${url.pathname}${url.search} ${body}`.trim());
  return { ...finished, asked };
}

const done = { code: 0, stderr: '' };
const plan = {
  moves: [
    { partition: 3, from: 'n1', to: 'n4', bytes: 2048 },
    { partition: 4, from: null, to: 'n4', bytes: 999_950 },
    { partition: 5, from: 'n2', to: null, bytes: 7 },
  ],
  replicas: 2,
  bytes: 1_001_998,
  fraction: 0.25,
  ideal: 0.2,
  risks: ['zone a has one node'],
};
const planText =
  'partition 3: n1 -> n4, 2.0 kB\n' +
  'partition 4: add a replica on n4, 1.0 MB\n' +
  'partition 5: remove the replica on n2\n' +
  '2 replicas move, 1.0 MB: 25.0% of all replicas; the minimum is 20.0%.\n' +
  'risk: zone a has one node\n';
const planned: Script = () => ({ ...ok({ plan }), status: 202 });

const add = ['node', 'add', 'n4', '--http', 'http://h:1', '--peer', 'h:2'];

describe('node add', () => {
  it('sends the node as described, prints the plan and says how to follow it', async () => {
    const labelled = [...add, '--label', 'zone=a', '--label', 'note=x=y', '--weight', '0.5'];
    const ran = await flotilla(labelled, planned);
    expect(ran).toMatchObject(done);
    expect(ran.stdout).toBe(`${planText}n4 is joining. Follow progress with: flotilla ops\n`);
    const labels = '{"zone":"a","note":"x=y"}';
    expect(ran.asked).toEqual([
      `POST /v1/cluster/nodes {"nodeId":"n4","http":"http://h:1","peer":"h:2","labels":${labels},"weight":0.5}`,
    ]);
  });

  it('only shows the plan in a dry run', async () => {
    const ran = await flotilla([...add, '--dry-run'], planned);
    expect(ran).toMatchObject(done);
    expect(ran.stdout).toBe(`${planText}Dry run: nothing was changed.\n`);
    expect(ran.asked[0]).toMatch(/^POST \/v1\/cluster\/nodes\?dry_run=true \{"nodeId":"n4",/);
  });

  it('prints the plan as JSON', async () => {
    const { stdout, code } = await flotilla([...add, '--json'], planned);
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toEqual(plan);
  });
});

describe.each(['drain', 'remove'])('node %s', (name) => {
  it('prints the plan, and says that the node is drained first', async () => {
    const ran = await flotilla(['node', name, 'n2'], planned);
    expect(ran).toMatchObject(done);
    expect(ran.stdout).toBe(
      `${planText}n2 is draining and will leave the cluster once it holds no replicas. Follow progress with: flotilla ops\n`,
    );
    expect(ran.asked).toEqual(['DELETE /v1/cluster/nodes/n2']);
    const dry = await flotilla(['node', name, 'n2', '--dry-run'], planned);
    expect(dry.stdout).toBe(`${planText}Dry run: nothing was changed.\n`);
    expect(dry.asked).toEqual(['DELETE /v1/cluster/nodes/n2?dry_run=true']);
  });
});

describe('rebalance', () => {
  it('prints the plan, and what follows it', async () => {
    const ran = await flotilla(['rebalance'], planned);
    expect(ran).toMatchObject(done);
    expect(ran.stdout).toBe(
      `${planText}Leaders are rebalanced after any moves finish. Follow progress with: flotilla ops\n`,
    );
    expect(ran.asked).toEqual(['POST /v1/cluster/rebalance']);
  });

  it('only shows the plan in a dry run', async () => {
    const ran = await flotilla(['rebalance', '--dry-run'], planned);
    expect(ran.stdout).toBe(`${planText}Dry run: nothing was changed.\n`);
    expect(ran.asked).toEqual(['POST /v1/cluster/rebalance?dry_run=true']);
  });
});

describe('a plan', () => {
  it('says so if nothing moves', async () => {
    const nothing = { moves: [], replicas: 0, bytes: 0, fraction: 0, ideal: 0, risks: [] };
    const { stdout } = await flotilla(['node', 'drain', 'n2', '--dry-run'], () => ok({ plan: nothing }));
    expect(stdout).toBe('No replica moves.\nDry run: nothing was changed.\n');
  });

  it('is truncated if it is long, except as JSON', async () => {
    const moves = Array.from({ length: 42 }, (_, partition) => ({ partition, from: 'n1', to: 'n2', bytes: 1 }));
    const long: Script = () => ok({ plan: { ...plan, moves, replicas: 42, bytes: 42 } });
    const lines = (await flotilla(['node', 'drain', 'n1', '--dry-run'], long)).stdout.split('\n');
    expect(lines.slice(39, 42)).toEqual([
      'partition 39: n1 -> n2, 1 B',
      'and 2 more',
      '42 replicas move, 42 B: 25.0% of all replicas; the minimum is 20.0%.',
    ]);
    const json = JSON.parse((await flotilla(['node', 'drain', 'n1', '--json'], long)).stdout) as typeof plan;
    expect(json.moves).toHaveLength(42);
  });
});

const nodes = [
  {
    nodeId: 'n1',
    http: 'http://h:1',
    peer: 'h:2',
    labels: { rack: '7', zone: 'a' },
    state: 'up',
    leads: 2,
    replicas: 3,
  },
  { nodeId: 'node-22', http: 'http://h:3', peer: 'h:4', labels: {}, state: 'draining', leads: 0, replicas: 1 },
];
const replicas = [
  { nodeId: 'n1', role: 'leader', matchIndex: 9, lag: 0, state: 'ok' },
  { nodeId: 'n2', role: 'follower', matchIndex: 5, lag: 4, state: 'ok' },
  { nodeId: 'n3', role: 'follower', matchIndex: 0, lag: 9, state: 'in_doubt' },
  { nodeId: 'n4', role: 'learner', matchIndex: 9, lag: 0, state: 'ok' },
];
const partition = { range: [0, 9], epoch: 1, term: 7, commitIndex: 9, appliedIndex: 9, replicas };
const partitions = [
  { ...partition, id: 1, leader: 'n1', keys: 12, bytes: 3400 },
  { ...partition, id: 2, leader: null },
];
const cluster: Script = ({ url }) => ok(url.pathname === '/v1/cluster' ? clusterBody({ nodes }) : partitions);

describe('the lists', () => {
  it('show the nodes', async () => {
    const ran = await flotilla(['node', 'ls'], cluster);
    expect(ran).toMatchObject(done);
    expect(ran.stdout).toBe(
      'node     state     API         peer  leads  replicas  labels\n' +
        'n1       up        http://h:1  h:2   2      3         rack=7 zone=a\n' +
        'node-22  draining  http://h:3  h:4   0      1\n',
    );
    expect(JSON.parse((await flotilla(['node', 'ls', '--json'], cluster)).stdout)).toEqual(nodes);
  });

  it('show the partitions and their lagging replicas', async () => {
    const ran = await flotilla(['partition', 'ls'], cluster);
    expect(ran).toMatchObject(done);
    const members = 'n1, n2 (4 behind), n3 (in doubt), n4 (learner)';
    expect(ran.stdout).toBe(
      'partition  leader  term  keys  bytes  unit  replicas\n' +
        `1          n1      7     12    3.4    kB    ${members}\n` +
        `2          none    7     ?     ?      -     ${members}\n`,
    );
    expect(JSON.parse((await flotilla(['partition', 'ls', '--json'], cluster)).stdout)).toEqual(partitions);
  });

  it('show the lag of a replica that has not answered its leader as unknown, not as the whole log', async () => {
    const silent = { role: 'follower', matchIndex: 0, lag: 9 };
    const followers = [
      { ...silent, nodeId: 'n2', state: 'ok' },
      { ...silent, nodeId: 'n3', state: 'unreachable' },
    ];
    const listed = await flotilla(['partition', 'ls'], (request) =>
      request.url.pathname === '/v1/cluster' ? cluster(request) : ok([{ ...partitions[0], replicas: followers }]),
    );
    expect(listed.stdout).toContain('n2 (lag unknown), n3 (unreachable)\n');
    const move = { partition: 3, reason: 'join', from: ['n1'], to: ['n4'], step: 'catch_up', progress: 0, lag: 9 };
    const moving = await flotilla(['ops'], () =>
      progress({ operations: [{ ...move, since: '2026-01-02T03:04:05.006Z' }] }),
    );
    expect(moving.stdout).toMatch(/catch_up +0% +unknown /);
  });

  it('show replica moves and what blocks them', async () => {
    const since = '2026-01-02T03:04:05.006Z';
    const move = { partition: 3, reason: 'join', from: ['n1'], to: ['n4'], step: 'catch_up', progress: 0.999, lag: 12 };
    const held = { ...move, partition: 12, from: [], step: 'waiting', progress: 0, since, blockedBy: 'n4 is down' };
    const moving: Script = () => progress({ operations: [{ ...move, since }, held] });
    const ran = await flotilla(['ops'], moving);
    expect(ran).toMatchObject({ ...done, asked: ['GET /v1/cluster/operations'] });
    expect(ran.stdout).toBe(
      'partition  reason  from  to  step      done  lag  since                     blocked by\n' +
        '3          join    n1    n4  catch_up  99%   12   2026-01-02T03:04:05.006Z\n' +
        '12         join    -     n4  waiting   0%    12   2026-01-02T03:04:05.006Z  n4 is down\n',
    );
    expect(JSON.parse((await flotilla(['ops', '--json'], moving)).stdout)).toEqual([{ ...move, since }, held]);
    expect((await flotilla(['ops'], () => progress({ operations: [] }))).stdout).toBe('nothing moves\n');
  });
});

describe('a drain that waits', () => {
  const texts = { subject: 'the drain of n2', detail: 'n4 is down', remedy: 'Start n4.' };
  const waiting = [{ type: 'drain', node: 'n2', partitions: [1, 2], cause: 'node_down', ...texts }];
  const blocked: Script = () => progress({ operations: [], waiting });

  it('is named by ops, in place of "nothing moves"', async () => {
    const { stdout } = await flotilla(['ops'], blocked);
    expect(stdout).toBe('the drain of n2 waits in partitions 1, 2: n4 is down\n  Start n4.\n');
    expect(JSON.parse((await flotilla(['ops', '--waiting', '--json'], blocked)).stdout)).toEqual(waiting);
  });

  it('is explained by --wait, which returns once the node is removed', async () => {
    let state = 'draining';
    const ran = await flotilla(['node', 'drain', 'n2', '--wait'], (request) => {
      const { pathname } = request.url;
      if (pathname === '/v1/cluster') return ok({ nodes: [{ nodeId: 'n2', state }] });
      if (pathname === '/v1/cluster/partitions') return ok([]);
      if (pathname !== '/v1/cluster/operations') return { ...ok({ plan }), status: 202 };
      state = 'removed';
      return progress({ operations: [], waiting });
    });
    expect(ran).toMatchObject({
      code: 0,
      stderr: 'flotilla: the drain of n2 waits in partitions 1, 2: n4 is down. Start n4.\n',
    });
    expect(ran.stdout).toContain('n2 was removed.');
  });

  it('can be cancelled', async () => {
    const words = ['node', 'drain', 'n2', '--cancel'];
    expect(await flotilla(words, planned)).toMatchObject({ ...done, asked: ['POST /v1/cluster/drains/n2/cancel'] });
  });
});

describe('several nodes', () => {
  it('are drained only if all exist', async () => {
    const words = ['node', 'drain', 'n4', 'n5'];
    const asked = ['n5?dry_run=true', 'n4', 'n5'].map((rest) => `DELETE /v1/cluster/nodes/${rest}`);
    expect(await flotilla(words, planned)).toMatchObject({ ...done, asked });
    expect(await flotilla(words, () => refusal('not_found'))).toMatchObject({ code: 3, asked: asked.slice(0, 1) });
    expect(await flotilla([...words, '--dry-run'], planned)).toMatchObject({ code: 2, asked: [] });
  });

  it('are readmitted', async () => {
    const asked = ['n4', 'n5'].map((id) => `POST /v1/cluster/nodes/${id}/readmit`);
    expect(await flotilla(['node', 'readmit', 'n4', 'n5'], planned)).toMatchObject({ ...done, asked });
  });
});

describe('node prepare-stop', () => {
  const words = ['node', 'prepare-stop', 'n1'];
  const notYet = (allStopping: boolean) => ok({ mayStop: false, allStopping, reason: 'n2 is about to stop' });
  const cluster =
    (decide: Script, { roles = ['admin'], versions = ['0.10.0', '0.9.0'] } = {}): Script =>
    (request, ...rest) => {
      const { pathname } = request.url;
      if (pathname === '/v1/auth/self') return ok({ id: 'a', name: 'a', roles, read: [], write: [], required: true });
      if (pathname !== '/v1/cluster/stats') return decide(request, ...rest);
      return ok({ nodes: versions.map((version, index) => ({ id: `n${index + 1}`, reachable: true, version })) });
    };

  it('waits until the node may stop, and gives each reason once', async () => {
    const responses = [notYet(false), notYet(true), ok({ mayStop: true, allStopping: false })];
    expect(
      await flotilla(
        words,
        cluster(() => responses.shift()!),
      ),
    ).toMatchObject({
      code: 0,
      stdout: 'n1 may stop.\n',
      stderr: 'flotilla: waiting: n2 is about to stop\n',
    });
  });

  it('asks once in a dry run, and reads no versions with a join token', async () => {
    const asked = ['GET /v1/auth/self', 'POST /v1/cluster/stops/n1/prepare?dry_run=true'];
    const script = cluster(() => notYet(false), { roles: ['join'] });
    expect(await flotilla([...words, '--dry-run'], script)).toMatchObject({ code: 4, asked });
  });

  it('refuses while another node runs a version before 0.9, but lets that node stop', async () => {
    const script = cluster(() => ok({ mayStop: true, allStopping: false }), { versions: ['0.9.0', '0.8.0'] });
    const stderr = expect.stringContaining('n2 runs a version before 0.9') as string;
    expect(await flotilla(words, script)).toMatchObject({ code: 4, stderr });
    expect(await flotilla(['node', 'prepare-stop', 'n2'], script)).toMatchObject({ code: 0 });
  });

  it('gives way to a shutdown only on request', async () => {
    const codeOf = async (allStopping: boolean, ...flags: string[]) =>
      (
        await flotilla(
          [...words, '--dry-run', ...flags],
          cluster(() => notYet(allStopping)),
        )
      ).code;
    expect([
      await codeOf(true),
      await codeOf(false, '--allow-shutdown'),
      await codeOf(true, '--allow-shutdown'),
    ]).toEqual([4, 4, 0]);
  });
});

it('a removed node is listed, but not counted as a member', async () => {
  const gone = { ...nodes[1], nodeId: 'n3', state: 'removed', replicas: 0 };
  const status: Script = ({ url }) => {
    if (url.pathname === '/v1/cluster') return ok(clusterBody({ nodes: [...nodes, gone] }));
    return url.pathname === '/v1/cluster/partitions' ? ok(partitions) : refusal('route_not_found');
  };
  const { stdout } = await flotilla(['status'], status);
  expect(stdout.split('\n')[0]).toBe('cluster x: 1 of 2 nodes up, 2 partitions');
  expect(stdout).toMatch(/^ {2}n3 +removed /m);
});

describe('a node that holds only a replica of the metadata group', () => {
  const dead = { ...nodes[1], nodeId: 'n4', state: 'down', replicas: 0, holdsMetadata: true };
  const lost = { ...replicas[1], nodeId: 'n4', state: 'unreachable' };
  const metadata = { ...partition, id: 0, leader: 'n1', replicas: [...replicas.slice(0, 2), lost] };
  const serving =
    (bodies: Record<string, object>): Script =>
    ({ url }) =>
      url.pathname in bodies ? ok(bodies[url.pathname]) : refusal('forbidden');

  it.each([
    ['status', 'stdout'],
    ['node ls', 'stderr'],
    ['partition ls', 'stderr'],
  ] as const)('is shown by "%s" on %s', async (line, stream) => {
    const script = serving({ '/v1/cluster': clusterBody({ nodes: [dead], metadata }), '/v1/cluster/partitions': [] });
    const ran = await flotilla(line.split(' '), script);
    expect(ran[stream]).toMatch(/metadata group: led by n1; .*n4 \(unreachable\)\n/);
    expect(ran.stdout.includes('metadata')).toBe(stream === 'stdout');
  });

  it('is counted by doctor', async () => {
    const script = serving({
      '/v1/cluster': clusterBody({ metadata }),
      '/v1/cluster/partitions': [{ ...partitions[0], replicas: replicas.slice(0, 2) }],
    });
    expect((await flotilla(['doctor'], script)).stdout).toContain('a replica is unavailable in the metadata group');
  });
});

it.each(['replicas 3 --wait', 'replicas --wait'])('"%s" outlasts a node that is restarting', async (line) => {
  const pending = [1, undefined, 0];
  const ran = await flotilla(line.split(' '), ({ method, url }) => {
    if (method !== 'GET') return ok({ plan });
    if (url.pathname === '/v1/cluster/operations') return progress({ operations: [], waiting: [] });
    const replicas = ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId, role: 'follower', state: 'ok' }));
    if (url.pathname !== '/v1/cluster') return ok([{ ...partitions[0], replicas }]);
    const replication = { target: 3, achieved: 3, pending: pending.shift() };
    return replication.pending === undefined
      ? refusal('shutting_down', { 'Retry-After': '30' })
      : ok(clusterBody({ nodes, replication }));
  });
  expect([ran.code, ran.stdout]).toEqual([0, expect.stringMatching(/target 3, achieved 3\n$/)]);
});

it('all cluster commands work against the real HTTP server', async () => {
  const front = await startFront();
  const partitioning = { count: 1, target: 1, auto: false, splits: [] };
  front.node.operationsOutcome = () => ({ type: 'operations', operations: [], partitioning, waiting: [] });
  const at = (...words: string[]): Promise<Finished> => run([...words, '--server', front.baseUrl]);
  const ran = await Promise.all([
    at(...add, '--label', 'zone=a', '--weight', '2'),
    at('node', 'remove', 'n2', '--dry-run'),
    at('node', 'ls'),
    at('partition', 'ls'),
    at('partition', 'transfer', '1', 'n2'),
    at('ops'),
  ]);
  const absent = await at('partition', 'transfer', '9', 'n2');
  const { seenChanges } = front.node;
  await front.close();
  expect(ran).toMatchObject(ran.map(() => done));
  expect(ran[4].stdout).toBe('partition 1 is led by n2 in term 8\n');
  expect(absent).toMatchObject({ code: 3, stderr: 'flotilla: no such partition\n' });
  const node = { nodeId: 'n4', http: 'http://h:1', peer: 'h:2', labels: { zone: 'a' }, weight: 2 };
  expect(seenChanges.toSorted((one, other) => Number(one.dryRun) - Number(other.dryRun))).toMatchObject([
    { change: { type: 'add_node', node }, dryRun: false },
    { change: { type: 'remove_node', nodeId: 'n2' }, dryRun: true },
  ]);
});

describe('partition transfer', () => {
  it('prints the new leader', async () => {
    const moved: Script = () => ok({ id: 3, leader: 'n2', term: 8 });
    const ran = await flotilla(['partition', 'transfer', '3', 'n2'], moved);
    expect(ran).toMatchObject({ ...done, stdout: 'partition 3 is led by n2 in term 8\n' });
    expect(ran.asked).toEqual(['POST /v1/cluster/partitions/3/leader {"nodeId":"n2"}']);
    const json = await flotilla(['partition', 'transfer', '3', 'n2', '--json'], moved);
    expect(JSON.parse(json.stdout)).toEqual({ partition: 3, leader: 'n2', term: 8 });
  });
});

describe('a refusal', () => {
  const drain = ['node', 'drain', 'n2'];
  const cases: readonly [readonly string[], ErrorCode, number][] = [
    [add, 'change_refused', 4],
    [drain, 'change_refused', 4],
    [drain, 'not_found', 3],
    [add, 'invalid_request', 2],
    [['partition', 'transfer', '77', 'n2'], 'not_found', 3],
    [['partition', 'transfer', '1', 'n9'], 'invalid_request', 2],
    [['ops', '--timeout', '20s'], 'no_leader', 5],
    [[...drain, '--timeout', '20s'], 'no_leader', 5],
    [['partition', 'transfer', '1', 'n2', '--timeout', '20s'], 'leader_not_moved', 5],
  ];
  it.each(cases)('of %j with %s gives its exit code and reason', async (words, code, exitCode) => {
    // The wait exceeds the timeout, so the command gives up at once.
    const ran = await flotilla(words, () => refusal(code, { 'Retry-After': '30' }));
    expect(ran).toMatchObject({ code: exitCode, stdout: '', stderr: `flotilla: The stub says ${code}.\n` });
  });

  it('says if the change may have been committed', async () => {
    for (const script of [() => refusal('outcome_unknown'), () => undefined]) {
      const ran = await flotilla(drain, script);
      expect(ran).toMatchObject({ code: 5, stdout: '' });
      expect(ran.stderr).toMatch(
        /^flotilla: .* The change may have been committed\. Check the cluster status before .*\n$/,
      );
      expect(ran.asked).toHaveLength(1);
    }
  });
});

describe('a usage error', () => {
  const wrong: readonly [readonly string[], string][] = [
    [['node', 'add', 'n4', '--peer', 'h:2'], "flotilla: required option '--http <url>' not specified"],
    [['node', 'add', 'n4', '--http', 'http://h:1'], "flotilla: required option '--peer <host:port>' not specified"],
    [[...add, '--label', 'zone'], "flotilla: option '--label <name=value>' argument 'zone' is invalid."],
    [[...add, '--weight', '0'], "flotilla: option '--weight <number>' argument '0' is invalid."],
    [[...add, '--weight', '1001'], "flotilla: option '--weight <number>' argument '1001' is invalid."],
    [['node', 'drain'], "flotilla: missing required argument 'nodeId'"],
    [['partition', 'transfer', 'p1', 'n2'], "flotilla: command-argument value 'p1' is invalid for argument 'id'."],
    [['partition', 'transfer', '01', 'n2'], "flotilla: command-argument value '01' is invalid for argument 'id'."],
    [['partition', 'transfer', '1'], "flotilla: missing required argument 'nodeId'"],
    [['node', 'lss'], "flotilla: unknown command 'lss'"],
  ];
  it.each(wrong)('gives exit code 2 and sends no request: %j', async (words, message) => {
    const ran = await flotilla(words, planned);
    expect(ran).toMatchObject({ code: 2, stdout: '', asked: [] });
    expect(ran.stderr.startsWith(message)).toBe(true);
  });
});

describe('upgrade', () => {
  const n1 = { nodeId: 'n1', reachable: true, supportedLevel: 2, promisedLevel: 1, activeLevel: 1 };
  const pending = {
    state: 'pending',
    activeLevel: 1,
    supportedLevel: 2,
    features: [{ name: 'touch', level: 2, enabled: false }],
    nodes: [n1, { nodeId: 'n2', reachable: false, supportedLevel: null, promisedLevel: null, activeLevel: null }],
    blockers: ['n2 is unreachable'],
  };

  it('status shows the levels and what blocks finalizing', async () => {
    expect(await flotilla(['upgrade', 'status'], () => ok(pending))).toMatchObject({
      ...done,
      asked: ['GET /v1/cluster/upgrade'],
      stdout:
        'Feature level 1 is active. This version supports level 2.\n' +
        'node  supported  promised  active\n' +
        'n1    2          1         1\n' +
        'n2    -          -         -\n' +
        'not enabled: touch\n' +
        'blocked: n2 is unreachable\n' +
        'The upgrade is not finalized.\n',
    });
    const ready = await flotilla(['upgrade', 'status'], () => ok({ ...pending, nodes: [n1], blockers: [] }));
    expect(ready.stdout).toMatch(/Complete it with: flotilla upgrade finalize\n$/);
  });

  it('finalize prints the new status, also as JSON', async () => {
    const finalized = { ...pending, state: 'finalized', activeLevel: 2, features: [], blockers: [] };
    const ran = await flotilla(['upgrade', 'finalize', '--json'], () => ok(finalized));
    expect(ran).toMatchObject({ ...done, asked: ['POST /v1/cluster/upgrade/finalize'] });
    expect(JSON.parse(ran.stdout)).toEqual(finalized);
  });
});

describe('replicas', () => {
  const statusWith =
    (replication: object): Script =>
    ({ url }) =>
      ok(url.pathname === '/v1/cluster' ? clusterBody({ replication }) : []);

  it('shows the target and the achieved factor separately', async () => {
    const ran = await flotilla(['replicas'], statusWith({ target: 3, achieved: 1, pending: 5 }));
    expect(ran).toMatchObject({ ...done, stdout: 'replication factor: target 3, achieved 1, 5 partitions to go\n' });
  });

  it('prints the plan of a dry run', async () => {
    const ran = await flotilla(['replicas', '5', '--dry-run'], planned);
    expect(ran).toMatchObject({ ...done, stdout: `${planText}Dry run: nothing was changed.\n` });
    expect(ran.asked).toEqual(['PUT /v1/cluster/replicas?dry_run=true {"factor":5}']);
  });

  it.each(['2', '--dry-run'])('rejects "replicas %s" without contacting a node', async (word) => {
    expect(await flotilla(['replicas', word], planned)).toMatchObject({ code: 2, asked: [] });
  });
});
