/** `flotilla queue`, and what `flotilla doctor` says about queues. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { QueueKeys } from '../../src/libraries/queue/jobs/layout.ts';
import { queue, type Queue } from '../../src/libraries/queue/queue.ts';
import { open } from '../../src/embedded/open.ts';
import { startCluster, type SecureTestCluster } from '../start-cluster.ts';
import { all, gate } from '../client/support/intercepted.ts';
import { runInProcess } from './in-process.ts';
import { run, type Finished } from './program.ts';

let cluster: SecureTestCluster;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 4, secure: true });
  store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 30_000 });
  writeFileSync(join(cluster.dataRoot, 'trusted.pem'), cluster.ca);
});
afterAll(() => Promise.all([store.close(), cluster.close()]));

interface Setting {
  readonly token?: string;
  readonly input?: string;
  readonly isTerminal?: boolean;
}

function flotilla(
  words: readonly string[],
  { token = cluster.token, input = '', isTerminal }: Setting = {},
): Promise<Finished> {
  const environment = {
    FLOTILLA_SERVER: cluster.nodes[0]!.url,
    FLOTILLA_CA: join(cluster.dataRoot, 'trusted.pem'),
    FLOTILLA_TOKEN: token,
    ...(isTerminal && { NODE_OPTIONS: '--import=data:text/javascript,process.stdin.isTTY=process.stdout.isTTY=true' }),
  };
  const options = { environment, input, detached: true };
  return (isTerminal === true ? run : runInProcess)([...words, '--timeout', '30s'], options);
}

async function json(words: readonly string[], setting?: Setting): Promise<unknown[]> {
  const { stdout } = await flotilla([...words, '--json'], setting);
  return JSON.parse(`[${stdout.trimEnd().replaceAll('\n', ',')}]`) as unknown[];
}

/** Each job fails with this error, and becomes a dead letter. */
async function addDeadLetters(own: Store, name: string, ids: string[], error: Error): Promise<Queue<unknown>> {
  const jobs = queue(own, name, { attempts: 1 });
  for (const id of ids) await jobs.add({ note: error.message }, { id });
  await using _worker = jobs.work(() => Promise.reject(error), { onError: () => undefined });
  await expect.poll(async () => (await jobs.counts()).dead).toBe(ids.length);
  return jobs;
}

it('adds, lists, shows and cancels jobs', async () => {
  const mail = queue(store, 'mail');
  const first = await flotilla(['queue', 'add', 'mail', '-'], { input: '{"to":"ada"}' });
  expect([first.code, first.stderr]).toEqual([0, '']);
  expect((await flotilla(['queue', 'jobs', 'mial'])).stderr).toContain('is empty, or does not exist yet');
  const id = first.stdout.trim();
  const later = ['queue', 'add', 'mail', '2', '--id', 'later', '--delay', '2100-01-01T01:00+01:00'];
  expect(await flotilla(later)).toEqual({ code: 0, stdout: 'later\n', stderr: '' });
  expect(await flotilla(later)).toMatchObject({ code: 4, stdout: '' });
  expect(await json([...later.with(3, '3'), '--replace'])).toEqual([{ id: 'later', added: true }]);
  expect(await json(['queue', 'jobs', 'mail'])).toMatchObject([
    { id, state: 'waiting', data: { to: 'ada' } },
    { id: 'later', state: 'delayed', data: 3, dueAt: '2100-01-01T00:00:00.000Z' },
  ]);
  expect((await flotilla(['queue', 'show', 'mail', id])).stdout).toMatch(
    /^state: +waiting$[^]*^data: +\{"to":"ada"\}$/m,
  );

  const cancelled = await flotilla(['queue', 'cancel', 'mail', id, 'none']);
  expect(cancelled).toEqual({ code: 3, stdout: 'cancelled 1 job\n', stderr: 'flotilla: there is no job "none"\n' });
  expect([await mail.get(id), (await flotilla(['queue', 'show', 'mail', id])).code]).toEqual([undefined, 3]);
});

it("cancels a running job, and the next job of its key runs; shows the queue's workers and schedules", async () => {
  const orders = queue<string>(store.namespace('shop:'), 'orders');
  await orders.schedule('nightly', { cron: '30 2 1 1 *', timeZone: 'Europe/Berlin', data: 'n' });
  await orders.add('first', { id: 'first', key: 'k' });
  await flotilla(['queue', 'add', 'shop:orders', '"second"', '--key', 'k']);
  const started = gate();
  const ran: string[] = [];
  await using _worker = orders.work(
    async ({ data, signal }) => {
      ran.push(data);
      started.open();
      if (data === 'first') await once(signal, 'abort');
    },
    { concurrency: 3, onError: () => undefined },
  );
  await started.opened;
  const { stdout } = await flotilla(['queue', 'show', 'shop:orders']);
  expect(stdout).toMatch(new RegExp(`^shop:orders +1 +1 +1 +0 +- +1 +no$[^]* ${process.pid} +3$`, 'm'));
  expect(stdout).toMatch(/^nightly +30_2_1_1_\*_\(Europe\/Berlin\) +\d{4}-01-01T01:30/m);
  expect(await json(['queue', 'cancel', 'shop:orders', 'first'])).toEqual([{ queue: 'shop:orders', cancelled: 1 }]);
  await expect.poll(() => ran).toEqual(['first', 'second']);
});

it('keeps ids, data and errors as text, and retries and clears dead letters', async () => {
  const hostile = '\u001b[2J\u009b\u202e\nstate:  forged';
  const error = new Error(hostile, { cause: Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }) });
  const jobs = await addDeadLetters(store.namespace('a/'), 'dead', [hostile, 'b', 'c'], error);
  const shown = await flotilla(['queue', 'show', 'a/dead', hostile]);
  const listed = await flotilla(['queue', 'jobs', 'a/dead', '--state', 'dead']);
  expect(shown.stdout).toContain('Caused by: Error: refused (ECONNREFUSED)');
  expect([shown.stdout.match(/^state:/gm)?.length, listed.stdout.split('\n').length]).toEqual([1, 5]);
  expect((shown.stdout + listed.stdout).replaceAll('\n', '')).not.toMatch(/[\p{Cc}\u202e]/u);
  const limited = await flotilla(['queue', 'jobs', 'a/dead', '--limit', '2', '--json']);
  expect([limited.stdout.split('\n').length, limited.stderr]).toEqual([3, expect.stringContaining('more dead jobs')]);

  expect(await flotilla(['queue', 'retry', 'a/dead', 'b'])).toEqual({ code: 0, stdout: 'retried 1 job\n', stderr: '' });
  expect(await json(['queue', 'retry', 'a/dead', '--all'])).toEqual([{ queue: 'a/dead', retried: 2 }]);
  const clear = ['queue', 'clear', 'a/dead', '--state', 'waiting'];
  expect(await json([...clear, '--dry-run'])).toMatchObject([{ count: 3 }]);
  const declined = await flotilla(clear, { isTerminal: true, input: 'n\n' });
  expect([declined.code, declined.stdout]).toEqual([1, expect.stringContaining('Delete 3 waiting jobs')]);
  expect((await flotilla(clear)).stdout).toBe('deleted 3 waiting jobs\n');
  expect([await all(jobs.list({ state: 'waiting' })), await store.count('a/dead/jobs/')]).toEqual([[], 0]);
});

it("finds and pauses a queue with only that queue's grant", async () => {
  await queue(store, 'hidden').add(1);
  // All that version 0.3 stores for a waiting job.
  await store.set('old/billing/jobs/{billing.c}/a', '1');
  await store.set('old/billing/waiting/{billing.c}/0000000000000001/a', '{}');
  await store.auth.putRole('billing', { read: ['old/billing/'], write: ['old/billing/'] });
  const { token } = await store.auth.createToken({ name: 'billing', roles: ['billing'] });
  const counts = { waiting: 1, delayed: 0, active: 0, dead: 0 };
  expect((await flotilla(['queue', 'pause', 'old/billing'], { token })).stdout).toBe('paused\n');
  expect(await json(['queue', 'list'], { token })).toMatchObject([[{ queue: 'old/billing', counts, paused: true }]]);
  await flotilla(['queue', 'resume', 'old/billing'], { token });
  expect(await json(['queue', 'list', 'old/'])).toMatchObject([[{ queue: 'old/billing', paused: false }]]);
  expect((await flotilla(['queue', 'jobs', 'hidden'], { token })).code).toBe(6);
});

it.each([
  [['add', 'mail', '{to: ada}'], 'must be JSON'],
  [['add', 'mail', '1', '--delay', '2030-02-31T09:00Z'], 'Expected a duration'],
  [['add', 'mail', '1', '--delay', '2030-01-01T09:00'], 'Expected a duration'],
  [['add', 'mail', '1', '--replace'], '--replace needs --id'],
  [['add', 'mail/', '1'], "A queue's name"],
  [['retry', 'mail'], 'either the ids'],
  [['clear', 'mail', '--state', 'active'], 'Allowed choices'],
  [['clear', 'mail', '--state', 'waiting', '--no-retries'], 'only to --state delayed'],
])('queue %j is a usage error', async (words, message) => {
  const { code, stdout, stderr } = await flotilla(['queue', ...words]);
  expect([code, stdout, stderr]).toEqual([2, '', expect.stringContaining(message)]);
});

it('doctor names dead letters and due jobs without a worker, but no queue that is paused, waits or is worked', async () => {
  const own = store.namespace("doctor's/");
  await addDeadLetters(own, 'failed', ['a', 'b'], new Error('no'));
  const dueFor = (ms: number) => ({ delay: new Date(Date.now() - ms) });
  for (const name of ['stuck', 'paused', 'worked', 'worked']) await queue(own, name).add(1, dueFor(600_000));
  // Workers are briefly absent during any deployment.
  await queue(own, 'deploying').add(1, dueFor(5000));
  await queue(own, 'paused').pause();
  await queue(own, 'delayed').add(1, { delay: '1h' });
  const done = gate();
  await using _worker = queue(own, 'worked').work(() => done.opened);
  await expect.poll(async () => (await queue(own, 'worked').counts()).active).toBe(1);
  await store.auth.putRole('doctor', { read: ["doctor's/"] });
  const findingsOf = async (role: string) => {
    const { token } = await store.auth.createToken({ name: role, roles: [role] });
    const [report] = (await json(['doctor'], { token })) as [{ findings: { check: string }[] }];
    return report.findings.filter(({ check }) => check === 'queues');
  };
  const [reader, monitor] = await Promise.all([findingsOf('doctor'), findingsOf('monitor')]).finally(done.open);
  expect(reader).toMatchObject([
    {
      level: 'warn',
      message: "doctor's/failed: 2 dead letters",
      advice: expect.stringContaining(`'doctor'\\''s/failed'`) as string,
    },
    { level: 'warn', message: expect.stringContaining("doctor's/stuck: 1 due job and no worker") as string },
  ]);
  expect(monitor).toMatchObject([{ level: 'ok' }]);
});

it('shows a large number that another program has stored as it is', async () => {
  const shard = new QueueKeys('foreign').shardOf('a');
  await store.set(shard.key('jobs', 'a'), '{"id": 1234567890123456789,\n "to": "a b"}');
  await store.set(shard.waiting('a', 1), '{}');
  for (const words of ['show foreign a', 'show foreign a --json', 'jobs foreign', 'jobs foreign --json']) {
    expect((await flotilla(['queue', ...words.split(' ')])).stdout, words).toContain('{"id":1234567890123456789,"to"');
  }
  expect(await json(['queue', 'jobs', 'foreign'])).toMatchObject([{ id: 'a', data: { to: 'a b' } }]);
});

it('clears the delayed jobs that wait for a retry only on request', async () => {
  const jobs = queue(store, 'retrying', { backoff: '1h' });
  await jobs.add(1, { id: 'failed' });
  await jobs.add(2, { delay: '1h' });
  await using _worker = jobs.work(() => Promise.reject(new Error('no')), { onError: () => undefined });
  await expect.poll(() => jobs.counts()).toMatchObject({ delayed: 2 });
  const clear = ['queue', 'clear', 'retrying', '--state', 'delayed'];
  expect(await flotilla(clear)).toEqual({
    code: 0,
    stdout: 'deleted 1 delayed job\n',
    stderr: expect.stringContaining('--retries') as string,
  });
  expect(await flotilla([...clear, '--no-retries'])).toMatchObject({ code: 0, stderr: '' });
  expect(await jobs.get('failed')).toMatchObject({ state: 'delayed' });
  expect(await json([...clear, '--retries'])).toMatchObject([{ cleared: 1 }]);
});

it('reaches a queue in a namespace that ends in a digit', async () => {
  const jobs = queue(store.namespace('tenant1', { overlapping: true }), 'mail');
  await jobs.add(1, { id: 'a' });
  expect(await json(['queue', 'list', 'tenant1'])).toMatchObject([[{ queue: 'tenant1mail', counts: { waiting: 1 } }]]);
  expect(await json(['queue', 'cancel', 'tenant1mail', 'a'])).toMatchObject([{ cancelled: 1 }]);
  expect(await jobs.get('a')).toBeUndefined();
});

it('removes schedules, and continues after a missing one', async () => {
  const jobs = queue(store, 'scheduled');
  for (const name of ['hourly', 'kept']) await jobs.schedule(name, { every: '1h' });
  expect(await flotilla(['queue', 'unschedule', 'scheduled', 'typo', 'hourly'])).toEqual({
    code: 3,
    stdout: 'removed 1 schedule\n',
    stderr: 'flotilla: there is no schedule "typo"\n',
  });
  expect(await jobs.schedules()).toMatchObject([{ name: 'kept' }]);
  expect(await jobs.counts()).toMatchObject({ waiting: 0, delayed: 1 });
});

it('lists the newest dead letters first, and retries those of a key in the order given', async () => {
  const jobs = queue(store, 'ordered', { attempts: 1 });
  const ids = Array.from({ length: 6 }, (_, n) => `event-${n}`);
  for (const id of ids) await jobs.add(1, { id, key: 'k' });
  const started: string[] = [];
  const fail = ({ id }: { id: string }) => {
    started.push(id);
    throw new Error('no');
  };
  await using _worker = jobs.work(fail, { onError: () => undefined });
  await expect.poll(() => jobs.get('event-5')).toMatchObject({ state: 'dead' });
  const newest = await json(['queue', 'jobs', 'ordered', '--state', 'dead', '--limit', '2']);
  expect.soft(newest).toMatchObject([{ id: 'event-5' }, { id: 'event-4' }]);
  await flotilla(['queue', 'retry', 'ordered', ...ids]);
  await expect.poll(() => started.length).toBe(2 * ids.length);
  expect(started).toEqual([...ids, ...ids]);
});

it('works on an embedded store', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-queue-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await using embedded = await open(directory);
  const jobs = await addDeadLetters(embedded, 'mail', ['a'], new Error('no'));
  const command = async (...words: string[]) => (await run([...words, '--data', directory, '--timeout', '30s'])).stdout;
  expect(await command('queue', 'list')).toMatch(/^mail +0 +0 +0 +1 /m);
  expect(await command('doctor')).toMatch(/^WARN +queues +mail: 1 dead letter$/m);
  expect(await command('queue', 'retry', 'mail', 'a')).toBe('retried 1 job\n');
  expect(await jobs.get('a')).toMatchObject({ state: 'waiting' });
});
