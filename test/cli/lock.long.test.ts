/** `flotilla lease`, `lock`, `locks` and `elect`, as a user runs them. */
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../start-cluster.ts';
import { runInProcess } from './in-process.ts';
import { start, type Running } from './program.ts';

const waitLimits = { timeout: 60_000, interval: 50 };
let cluster: TestCluster;
let store: Store;
const started: Running[] = [];
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 2 });
  store = connect(cluster.nodes[0]!.url);
});
afterEach(() => started.splice(0).forEach(({ child }) => child.kill('SIGKILL')));
afterAll(async () => {
  await store.close();
  await cluster.close();
});

/** `finished` waits for stdout to close, so it also shows that no process of the command is left. */
function flotilla(...words: string[]): Running {
  const running = start(words, { environment: { FLOTILLA_SERVER: cluster.nodes[0]!.url } });
  started.push(running);
  return running;
}
const ran = (...words: string[]) => flotilla(...words).finished;
const inProcess = (...words: string[]) => runInProcess([...words, '--server', cluster.nodes[0]!.url]);
const holderOf = async (name: string) => (await store.locks.get(name)).holder;
const waiting = (name: string) => vi.waitUntil(async () => (await store.locks.get(name)).waiters === 1, waitLimits);

describe('lease', () => {
  it('grants, attaches, shows, renews and revokes', async () => {
    const id = (await inProcess('lease', 'grant', '1m')).stdout.trim();
    expect(await inProcess('put', 'k', 'v', '--lease', id)).toMatchObject({ code: 0 });
    const shown = await inProcess('lease', 'get', id, '--keys', '--json');
    expect(JSON.parse(shown.stdout)).toMatchObject({ id, ttlMs: 60_000, keys: [{ key: 'k' }] });
    const renewing = flotilla('lease', 'keepalive', id);
    await renewing.prints(/renewing/);
    renewing.child.kill('SIGINT');
    expect(await renewing.finished).toMatchObject({ code: 0, stderr: '' });
    expect((await inProcess('lease', 'list')).stdout).toContain(`${id}  60s`);
    expect(await inProcess('lease', 'revoke', id)).toMatchObject({ code: 0, stdout: 'revoked\n' });
    expect(await store.get('k')).toBeUndefined();
    for (const verb of ['get', 'revoke', 'keepalive']) expect(await ran('lease', verb, id)).toMatchObject({ code: 3 });
  });
});

describe('lock', () => {
  it('passes the token and the arguments as they are, and returns the exit code', async () => {
    const script = 'echo "$FLOTILLA_LOCK_NAME $FLOTILLA_LOCK_TOKEN $FLOTILLA_LOCK_KEY" "$@"; exit 42';
    const result = await ran('lock', 'run', '--', 'sh', '-c', script, 'sh', '$HOME; *', '--json', '-v', '--');
    expect(result).toMatchObject({ code: 42, stderr: '' });
    expect(result.stdout).toMatch(/^run \d+ locks\/\{run\}\/\S+ \$HOME; \* --json -v --\n$/);
    expect(await holderOf('run')).toBeUndefined();
  });

  it('reports a command that cannot run, and a flag that might belong to it', async () => {
    const missing = await ran('lock', 'run', '--', 'echo hello');
    expect([missing.code, missing.stderr]).toEqual([127, expect.stringContaining('without a shell')]);
    expect(await ran('lock', 'run', '--', '/')).toMatchObject({ code: 126 });
    expect(await holderOf('run')).toBeUndefined();
    expect(await ran('lock', 'run', 'echo', '--json')).toMatchObject({ code: 2, stdout: '' });
  });

  it('does not run the command while the lock is held, and leaves the queue on Ctrl-C', async () => {
    const holder = flotilla('lock', 'held', '--value', 'me');
    const [token] = await holder.prints(/\d+/);
    expect(await ran('lock', 'held', '--try', '--', 'echo', 'ran')).toMatchObject({ code: 4, stdout: '' });
    expect(await ran('lock', 'held', '--wait', '50ms', '--', 'echo', 'ran')).toMatchObject({ code: 4, stdout: '' });
    const waiter = flotilla('lock', 'held', '--', 'echo', 'ran');
    await waiting('held');
    waiter.child.kill('SIGINT');
    expect(await waiter.finished).toEqual({ code: 130, stdout: '', stderr: '' });
    expect((await ran('locks')).stdout).toMatch(new RegExp(`^held +${token} +\\S+ +0 +me$`, 'm'));
    holder.child.kill('SIGTERM');
    expect(await holder.finished).toMatchObject({ code: 0 });
    expect(await holderOf('held')).toBeUndefined();
  });

  it('forwards signals, and holds the lock until the command exits', async () => {
    const script =
      "process.on('SIGINT', () => console.log('interrupted')); setInterval(() => {}, 1e6); console.log('up')";
    const running = flotilla('lock', 'signals', '--', process.execPath, '-e', script);
    await running.prints(/up/);
    running.child.kill('SIGINT');
    await running.prints(/interrupted/);
    expect(await holderOf('signals')).toBeDefined();
    running.child.kill('SIGTERM');
    expect(await running.finished).toMatchObject({ code: 143 });
    expect(await holderOf('signals')).toBeUndefined();
  });

  it('stops the command and its children when the lock is lost, even if they ignore SIGTERM', async () => {
    const script = '(trap "" TERM; echo up; exec sleep 600) & wait';
    const running = flotilla('lock', 'lost', '--ttl', '6s', '--', 'sh', '-c', script);
    await running.prints(/up/);
    await store.leases.revoke((await holderOf('lost'))!.lease);
    const { code, stderr } = await running.finished;
    expect([code, stderr]).toEqual([75, expect.stringContaining('Lock "lost" was lost.')]);
  });

  it('exits with 75 if the lock was broken just before the command ended', async () => {
    const running = flotilla(
      'lock',
      'broken',
      '--ttl',
      '1h',
      '--',
      'sh',
      '-c',
      'trap "exit 0" USR1; echo up; while :; do sleep 0.1; done',
    );
    await running.prints(/up/);
    await store.leases.revoke((await holderOf('broken'))!.lease);
    running.child.kill('SIGUSR1');
    const { code, stderr } = await running.finished;
    expect([code, stderr]).toEqual([75, expect.stringContaining('Lock "broken" was lost.')]);
  });

  it('takes the command with it when it is killed', async () => {
    const running = flotilla(
      'lock',
      'killed',
      '--',
      'sh',
      '-c',
      'trap "echo up" WINCH; sleep 600 & while :; do wait; done',
    );
    // Signals are forwarded only once the watchdog knows the command.
    await vi.waitUntil(() => running.child.kill('SIGWINCH') && running.stdout().includes('up'), waitLimits);
    running.child.kill('SIGKILL');
    expect(await running.finished).toMatchObject({ code: null });
  });
});

describe('elect', () => {
  it('hands the leadership to the next candidate, which an observer sees', async () => {
    expect(await ran('elect', 'vote')).toMatchObject({ code: 3 });
    const observer = flotilla('elect', 'vote', '--observe');
    await observer.prints(/^\n/);
    const first = flotilla('elect', 'vote', 'a');
    await observer.prints(/a\n/);
    const second = flotilla('elect', 'vote', 'b');
    await waiting('vote');
    expect(await ran('elect', 'vote')).toMatchObject({ code: 0, stdout: 'a\n' });
    first.child.kill('SIGINT');
    await second.prints(/\d+/);
    await observer.prints(/b\n/);
    observer.child.kill('SIGINT');
    expect(await observer.finished).toEqual({ code: 0, stdout: '\na\nb\n', stderr: '' });
  });
});
