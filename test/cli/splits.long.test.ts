/** What the commands say about splits that are cancelled, abandoned, postponed or slow, against a scripted node. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { ok, refusal, startStub, type Script } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';
import { clusterBody, progress } from './status-bodies.ts';

const at = '2020-01-01T00:00:00.000Z';
const plan = { moves: [], risks: [], splits: [{ partition: 1, child: 3, bytes: 0 }] };
const running = { partition: 1, child: 3, step: 'copy', progress: 0.5, since: at };
const idle = { count: 1, target: 1, auto: false, splits: [] };
const copying = { target: 2, splits: [running] };
const ended = (child: number, cause: string) => ({ abandoned: [{ partition: 1, child, cause, at }] });
const leaderless = refusal('no_leader', { 'Retry-After': '30' });

async function flotilla(line: string, script: Script) {
  const node = await startStub(script);
  onTestFinished(() => node.close());
  const finished = await runInProcess([...line.split(' '), '--server', node.url]);
  return { ...finished, asked: node.requests.map(({ url }) => url.pathname + url.search) };
}

/** A node that reports each of the states once, and refuses further polls. */
function reporting(...states: object[]): Script {
  return ({ method, url: { pathname } }) => {
    if (method !== 'GET') return ok({ plan });
    if (pathname === '/v1/cluster') return ok(clusterBody({ name: 'shop' }));
    if (pathname === '/v1/cluster/partitions') return ok([{ id: 1, leader: 'n1', keys: 0 }]);
    if (pathname !== '/v1/cluster/operations') return refusal('route_not_found');
    const state = states.shift();
    if (state === leaderless) return leaderless;
    return state === undefined ? refusal('forbidden') : progress({ partitioning: { ...idle, ...state } });
  };
}

describe('--wait', () => {
  it.each([
    ['split 1', 'into 1 and 3 was cancelled', [copying, ended(3, 'cancelled')]],
    ['count 2', 'running out of disk space', [{ target: 2, ...ended(3, 'disk') }]],
    ['count 2', 'the target fell from 2 to 1', [idle]],
    ['count', 'into 1 and 3 was cancelled', [copying, ended(3, 'cancelled')]],
  ])('of "%s" fails with: %s', async (words, reason, states) => {
    const { code, stderr } = await flotilla(`partition ${words} --wait`, reporting(...states));
    expect([code, stderr]).toEqual([1, expect.stringContaining(reason)]);
  });

  it.each(['split 1', 'count 2', 'count', 'auto on'])(
    'of "%s" outlasts an election of the metadata group',
    async (words) => {
      const script = reporting(leaderless, leaderless, copying, leaderless, { count: 2, target: 2 });
      expect(await flotilla(`partition ${words} --wait`, script)).toMatchObject({
        code: 0,
        stderr: 'flotilla: waiting: The stub says no_leader.\n'.repeat(2),
      });
    },
  );

  it('of one split neither fails nor goes on when another is abandoned', async () => {
    const script = reporting(copying, { count: 2, target: 3, ...ended(4, 'disk') });
    expect(await flotilla('partition split 1 --wait', script)).toMatchObject({ code: 0, stderr: '' });
  });

  it('of one split also awaits another that is running', async () => {
    const other = { ...running, partition: 2, child: 4, blockedBy: 'a key is locked' };
    const script = reporting({ splits: [running] }, { splits: [other] }, { count: 4, target: 4 });
    expect(await flotilla('partition split 1 --wait', script)).toMatchObject({
      code: 0,
      stderr: 'flotilla: waiting: a key is locked\n',
    });
  });

  it('ignores a split that was abandoned earlier, and reports a reason for waiting once', async () => {
    const blocked = (free: number) => ({ target: 2, splits: [{ ...running, blockedBy: `n1 has ${free} MiB` }] });
    const states = [blocked(9), blocked(8), { count: 2, target: 2 }].map((one) => ({ ...one, ...ended(2, 'disk') }));
    const ran = await flotilla('partition count 2 --wait', reporting(...states));
    expect(ran).toMatchObject({ code: 0, stderr: 'flotilla: waiting: n1 has 9 MiB\n' });
    expect(ran.stdout).not.toContain('abandoned');
  });
});

it.each(['status', 'ops', 'partition auto on --wait'])('"%s" shows a postponed split', async (line) => {
  const { stdout } = await flotilla(line, reporting({ auto: true, notice: 'the cluster splits at noon' }));
  expect(stdout).toContain('partitions: 1, auto on\nnote: the cluster splits at noon\n');
});

it('status --json says why no split happens', async () => {
  const { stdout } = await flotilla('status --json', reporting({ auto: true, notice: 'no split is needed' }));
  expect(JSON.parse(stdout)).toMatchObject({ partitioning: { count: 1, auto: true, notice: 'no split is needed' } });
});

it('status shows a running split', async () => {
  expect((await flotilla('status', reporting(copying))).stdout).toMatch(/ 1 partition\n.*\nsplitting .*copy +50%/s);
});

it('status works without the state of the splits', async () => {
  expect(await flotilla('status', reporting())).toMatchObject({ code: 0, stderr: '' });
});

it('ops shows slowed writes and abandoned splits', async () => {
  const { stdout } = await flotilla(
    'ops',
    reporting({ splits: [{ ...running, slowsWrites: true }], ...ended(2, 'disk') }),
  );
  expect(stdout).not.toContain('nothing moves');
  expect(stdout).toContain('note: writes to partition 1 are slowed');
  expect(stdout).toContain(
    `${at}  the split of partition 1 into 1 and 2 was abandoned, because a node was running out`,
  );
});

describe('partition cancel', () => {
  it('only shows the plan in a dry run', async () => {
    const ran = await flotilla('partition cancel 3 --dry-run', () => ok({ plan: { ...plan, risks: ['auto waits'] } }));
    expect(ran.asked).toEqual(['/v1/cluster/splits/cancel?partition=3&dry_run=true']);
    expect(ran.stdout.split('\n')).toEqual([
      'partition 1: the split into 1 and 3 would be cancelled',
      'Any split that has not begun would be cancelled.',
      'note: auto waits',
      'Dry run: nothing was changed.',
      '',
    ]);
  });
});
