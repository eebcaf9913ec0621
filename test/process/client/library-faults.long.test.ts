/** Collections and queues keep their promises while nodes and application processes are killed, and partitions stall. */
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import type { BuildState } from '../../../src/libraries/collections/build-state.ts';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { indexKeys } from '../../../src/libraries/collections/layout.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { shardOfId } from '../../../src/libraries/queue/jobs/layout.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import { startCluster, type ClusterOptions, type SecureTestCluster, type TestCluster } from '../../start-cluster.ts';
import { all, gate, intercepted } from '../../client/support/intercepted.ts';
import { seededRandom } from '../../seed.ts';

const random = seededRandom('applications');

const patience = { timeout: 180_000, interval: 250 };
const range = (length: number) => Array.from({ length }, (_, n) => n);

interface World {
  readonly cluster: TestCluster;
  readonly store: Store;
  readonly apps: Applications;
  /** Resolves once the applications have added and completed some more jobs. */
  readonly progress: () => Promise<void>;
}

/** Each runs while the applications write and work, and the indexes are checked after it. */
const faults: Record<string, (world: World) => Promise<unknown>> = {
  'kill an application': ({ apps }) => apps.kill(1),
  'kill the leading node': async ({ cluster, apps, progress }) => {
    const node = await cluster.mostLeading();
    await node.kill().then(progress);
    await apps.whileSlow(() => node.restart());
  },
  'freeze an application beyond its lease': async ({ apps, store }) => {
    const [frozen] = apps.running;
    frozen!.kill('SIGSTOP');
    const pids = async () => (await all(store.scan('jobs/workers/'))).map((key) => key.json<{ pid: number }>().pid);
    await apps.whileSlow(() => expect.poll(pids, patience).not.toContain(frozen!.pid));
    frozen!.kill('SIGCONT');
  },
  'kill all applications': ({ apps }) => apps.kill(Infinity),
  'kill all nodes': ({ cluster }) => Promise.all(cluster.nodes.map((node) => node.restart())),
  'kill a node and an application while the cluster grows': async ({ cluster, store, apps }) => {
    await apps.whileSlow(() => cluster.addNode());
    await vi.waitFor(() => store.cluster.setPartitions({ count: 8 }), patience);
    const partitioning = () => store.cluster.partitioning();
    await expect.poll(async () => (await partitioning()).count, { ...patience, interval: 50 }).toBeGreaterThan(3);
    const node = await cluster.mostLeading();
    await Promise.all([node.kill(), apps.kill(1)]);
    await apps.whileSlow(async () => {
      await node.restart();
      await expect.poll(partitioning, patience).toMatchObject({ count: 8, splits: [] });
      const replicas = async () => (await store.status()).nodes.map((each) => each.replicas);
      await expect.poll(async () => Math.min(...(await replicas())), patience).toBeGreaterThanOrEqual(5);
    });
  },
};

test('indexes agree with their records, and jobs end once, through every fault', { timeout: 600_000 }, async () => {
  const { cluster, store } = await start({ partitions: 3 });
  // These records are older than the indexes, which the applications build while they write.
  const older = range(300).map((n) => ({ email: `old${n}`, team: 't0', age: n, seen: new Date() }));
  await Promise.all(older.map((user, n) => store.setJson(`users/records/u${n}`, user)));
  const apps = new Applications(cluster, 'writer', 2);
  async function progress(): Promise<void> {
    const [added, done] = [apps.acknowledged.length, await store.count('done/')];
    await expect.poll(() => apps.acknowledged.length, patience).toBeGreaterThan(added + 10);
    await expect.poll(() => store.count('done/'), patience).toBeGreaterThan(done + 5);
  }
  await progress();
  for (const [name, fault] of Object.entries(faults)) {
    await fault({ cluster, store, apps, progress });
    await progress();
    await apps.whileFrozen(() => checkIndexes(store, name));
  }
  const builds = async () => (await all(store.scan('users/builds/'))).map(({ json }) => json());
  await apps.whileSlow(() => expect.poll(builds, patience).toEqual([{ built: true }, { built: true }]));
  await apps.become('worker');
  await drained(store);
  expect(await checkIndexes(store, 'the end')).toBe(2);
  const kinds = await checkJobs(store);
  expect(apps.acknowledged.filter((id) => !kinds.has(id))).toEqual([]);
  expect([new Set(kinds.values()).size, apps.failures]).toEqual([3, []]);
});

test('a job that kills its worker every time becomes a dead letter, and the others complete', async () => {
  const { cluster, store } = await start({ nodes: 1, partitions: 2 });
  const jobs = queue<string>(store, 'jobs');
  for (const [id, kind] of ['poison', 'plain', 'plain', 'plain'].entries()) {
    await jobs.add(kind, { id: String(id) });
    await store.set(`added/${id}`, kind);
  }
  const apps = new Applications(cluster, 'worker', 1);
  await drained(store);
  await checkJobs(store);
  const error = expect.stringContaining('crashed') as string;
  expect(await all(jobs.deadLetters())).toMatchObject([{ data: 'poison', attempts: 4, error }]);
  expect(apps.failures).toEqual([]);
});

test('while some partitions are stuck, old and new workers run the jobs of the others', async () => {
  const { cluster, store } = await start({ replicationFactor: 1, partitions: 6 });
  const stuck = cluster.nodes[2]!;
  const shardKeys = range(16).map((shard) => `{jobs.${shard.toString(16)}}`);
  const leaders = await Promise.all(shardKeys.map(async (key) => (await store.cluster.locate(key)).leader));
  const ids = range(60).map(String);
  const isHealthy = (id: string) => leaders[shardOfId(id)] !== stuck.nodeId;
  const healthy = ids.filter(isHealthy);
  expect([healthy.length > 10, healthy.length < 55]).toEqual([true, true]);
  const jobs = queue<null>(store, 'jobs', { backoff: 0 });
  const ran = new Set<string>();
  const mayRun = gate();
  const work = () => jobs.work(({ id }) => mayRun.opened.then(() => ran.add(id)), { onError: () => undefined });
  await Promise.all(ids.map((id) => jobs.add(null, { id })));
  const early = work();
  await expect.poll(() => store.count('jobs/active/')).toBeGreaterThan(0);

  stuck.pause();
  mayRun.open();
  await expect.poll(() => healthy.filter((id) => !ran.has(id)), patience).toEqual([]);
  await early.stop();
  await using _late = work();
  for (const id of ids
    .map((each) => `later ${each}`)
    .filter(isHealthy)
    .slice(0, 2)) {
    await vi.waitFor(() => jobs.add(null, { id }), patience);
    await expect.poll(() => ran.has(id), patience).toBe(true);
  }
  stuck.resume();
  await expect.poll(() => store.count('jobs/jobs/'), patience).toBe(0);
  expect(ran.size).toBe(ids.length + 2);
});

describe('on one node with tokens', () => {
  let cluster: SecureTestCluster;
  let admin: Store;
  beforeAll(async () => {
    cluster = await startCluster({ nodes: 1, partitions: 4, secure: true });
    admin = connect(cluster.nodes[0]!.url, { token: cluster.token, tls: { ca: cluster.ca }, timeoutMs: 30_000 });
  });
  afterAll(async () => {
    await admin.close();
    await cluster.close();
  });

  test('a worker polls once its watch is silent, as it is after a partition has been stuck for long', async () => {
    async function* watch(_: unknown, __: string, { signal }: { signal: AbortSignal }) {
      yield { type: 'bookmark' };
      await once(signal, 'abort');
    }
    let scans = 0;
    const page = (send: () => Promise<unknown>) => send().finally(() => (scans += 1));
    const jobs = queue<null>(intercepted(admin, { watch, page }), 'jobs');
    await using _worker = jobs.work(() => undefined);
    await expect.poll(() => scans).toBeGreaterThanOrEqual(2);
    await jobs.add(null);
    await expect.poll(() => admin.count('jobs/jobs/')).toBe(0);
  });

  test('a token for the prefix of a namespace is enough, and a worker reports a missing grant', async () => {
    await admin.auth.putRole('shop', { read: ['shop/users/', 'shop/mail/'], write: ['shop/users/', 'shop/mail/'] });
    const { token } = await admin.auth.createToken({ name: 'shop', roles: ['shop'] });
    await using root = connect(cluster.nodes[0]!.url, { token, tls: { ca: cluster.ca } });
    const store = root.namespace('shop/');
    const email = { fields: ['email'], unique: true } as const;
    const users = collection(store, 'users', { schema: z.object({ email: z.string() }), indexes: { email } });
    await users.buildIndexes();
    await users.insert('ada', { email: 'new' }, { ttl: '1h' });
    const mail = queue<string>(store, 'mail');
    await mail.add('ada');
    const errors: unknown[] = [];
    const onError = (error: unknown) => errors.push(error);
    await using _worker = mail.work((job) => job.commit((tx) => users.in(tx).update(job.data, { email: 'sent' })), {
      onError,
    });
    await expect.poll(() => users.by('email').get('sent')).toMatchObject({ id: 'ada' });
    expect([await mail.counts(), await all(mail.deadLetters()), errors]).toMatchObject([{ active: 0 }, [], []]);
    await users.dropIndex(email);
    await using _other = queue(store, 'other').work(() => undefined, { onError });
    await expect.poll(() => errors[0]).toMatchObject({ code: 'forbidden' });
  });

  test('a token for one queue is enough to operate it', async () => {
    const clientWith = async (name: string, write: string[]) => {
      await admin.auth.putRole(name, { read: ['mail/'], write });
      const { token } = await admin.auth.createToken({ name, roles: [name] });
      return connect(cluster.nodes[0]!.url, { token, tls: { ca: cluster.ca } });
    };
    await using operator = await clientWith('operator', ['mail/']);
    const mail = queue(operator, 'mail');
    for (const id of ['a', 'b', 'c']) await mail.add(id, { id, key: 'k' });
    await mail.schedule('nightly', { cron: '@daily' });
    await mail.pause();
    expect([await mail.cancel('b'), await mail.cancel('a'), await mail.retryAll()]).toEqual([true, true, 0]);

    await using viewer = await clientWith('viewer', []);
    const seen = queue(viewer, 'mail');
    expect(await Promise.all([seen.get('c'), seen.status(), seen.workers(), seen.schedules()])).toMatchObject([
      { state: 'waiting' },
      { paused: true },
      [],
      [{ name: 'nightly' }],
    ]);
    expect([await mail.clear({ state: 'waiting' }), await mail.unschedule('nightly')]).toEqual([1, true]);
  });
});

const { bavail, bsize } = statfsSync(tmpdir());
/** The largest reserve that a node accepts. A disk with more free space cannot be made to look full. */
const reserveBytesMax = 2 ** 40;

test.runIf(bavail * bsize < reserveBytesMax)(
  'on a full disk, a backlog can be cleared, or run with a lower reserve',
  async () => {
    const { cluster, store } = await start({ nodes: 1, partitions: 2 });
    const node = cluster.nodes[0]!;
    async function restartWith(diskFreeBytesMin: number): Promise<void> {
      const file = `${node.dataDir}.json`;
      const config = JSON.parse(readFileSync(file, 'utf8')) as { storage?: object };
      const storage = { ...config.storage, diskFreeBytesMin, diskFreeBytesStop: 0 };
      writeFileSync(file, JSON.stringify({ ...config, storage }));
      await node.restart();
    }
    const [unwanted, wanted] = [queue<number>(store, 'unwanted'), queue<number>(store, 'wanted')];
    await Promise.all(range(20).map((n) => unwanted.add(n, { id: `${n}`, ...(n < 10 && { key: 'k' }) })));
    await Promise.all([
      unwanted.add(0, { delay: '1h', key: 'later' }),
      unwanted.add(0, { key: 'later' }),
      wanted.add(0),
    ]);
    await restartWith(reserveBytesMax);
    const refusal = () => store.set('k', '', { timeoutMs: 500 }).catch((error: unknown) => error);
    await expect.poll(refusal, patience).toMatchObject({ code: 'disk_full' });
    await using _worker = wanted.work(() => undefined, { onError: () => undefined });

    expect([await unwanted.clear({ state: 'waiting' }), await unwanted.clear({ state: 'delayed' })]).toEqual([21, 1]);
    expect([await store.count('unwanted/'), await store.count('wanted/jobs/')]).toEqual([0, 1]);
    await restartWith(0);
    await expect.poll(() => store.count('wanted/jobs/'), patience).toBe(0);
  },
);

async function start(options: ClusterOptions) {
  const cluster = await startCluster({ ...options, failover: true });
  onTestFinished(() => cluster.close());
  const store = connect(
    cluster.nodes.map(({ url }) => url),
    options.replicationFactor === 1 ? {} : { timeoutMs: 30_000 },
  );
  onTestFinished(() => store.close());
  return { cluster, store };
}

function drained(store: Store): Promise<void> {
  const living = async () => (await store.count('jobs/jobs/')) - (await store.count('jobs/dead/'));
  return expect.poll(living, patience).toBe(0);
}

/**
 * Returns the number of built indexes. The records that a build has visited have their entries. Its first pass may add
 * outdated entries, so while it runs, only the entries that its second pass has visited must have a record.
 */
async function checkIndexes(store: Store, after: string): Promise<number> {
  const keys = await vi.waitFor(() => all(store.scan('users/', { consistency: 'snapshot' })), patience);
  const under = (prefix: string) => keys.filter(({ keyText }) => keyText.startsWith(prefix));
  const records = under('users/records/').map(({ keyText, json }) => ({
    key: keyText,
    id: keyText.split('/')[2]!,
    user: json<{ email: string }>(),
  }));
  expect(new Set(records.map(({ user }) => user.email)).size, after).toBe(records.length);
  const definitions = [{ fields: ['email'], unique: true }, { fields: ['team', 'age'] }] as const;
  const indexes = definitions.map((definition) => indexKeys('users', '', definition));
  return indexes.filter((index) => {
    const { built = false, position } = under(index.buildKey)[0]?.json<BuildState>() ?? {};
    const hasPassed = (pass: string, key: string) => position?.pass === pass && key <= (position.after ?? '');
    const isIndexed = (key: string) => built || position?.pass === 'entries' || hasPassed('records', key);
    const mayBeOutdated = (key: string) => !built && position !== undefined && !hasPassed('entries', key);

    const expected = records.map(({ key, id, user }) => ({ key, line: `${index.entryOf(id, user)!} "${id}"` }));
    const entries = under(index.prefix).map(({ keyText, text }) => ({ key: keyText, line: `${keyText} ${text()}` }));
    const missing = expected.filter(({ key, line }) => isIndexed(key) && !entries.some((each) => each.line === line));
    const wrong = entries.filter(
      ({ key, line }) => !mayBeOutdated(key) && !expected.some((each) => each.line === line),
    );
    expect({ missing, wrong }, after).toEqual({ missing: [], wrong: [] });
    return built;
  }).length;
}

/** Every added job has either committed once or is a dead letter, and no other job has. Returns their kinds by id. */
async function checkJobs(store: Store): Promise<Map<string, string>> {
  const read = async (prefix: string) =>
    new Map((await all(store.scan(prefix))).map(({ keyText, text }) => [keyText.slice(prefix.length), text()]));
  const [kinds, done] = [await read('added/'), await read('done/')];
  const jobs = queue<string>(store, 'jobs');
  const dead = await all(jobs.deadLetters());
  expect([...done.keys(), ...dead.map(({ id }) => id)].toSorted()).toEqual([...kinds.keys()].toSorted());
  expect([...done].filter(([id, times]) => times !== '1' || kinds.get(id) === 'hopeless')).toEqual([]);
  expect(dead.filter(({ attempts }) => attempts !== 4)).toEqual([]);
  expect(await jobs.counts()).toEqual({ waiting: 0, delayed: 0, active: 0, dead: dead.length });
  return kinds;
}

/** Application processes, each of which is restarted when it dies. */
class Applications {
  readonly running = new Set<ChildProcess>();
  readonly acknowledged: string[] = [];
  /** The exit codes of those that ended by themselves. */
  readonly failures: number[] = [];
  readonly #servers: string;
  #role: string | undefined;
  #pauseMs = 0;

  constructor(cluster: TestCluster, role: 'writer' | 'worker', count: number) {
    this.#servers = cluster.nodes.map(({ url }) => url).join(',');
    this.#role = role;
    range(count).forEach(() => this.#start());
    onTestFinished(() => this.become(undefined));
  }

  async kill(count: number): Promise<void> {
    const victims = [...this.running].slice(0, count);
    await Promise.all(victims.map((child) => (child.kill('SIGKILL'), once(child, 'close'))));
  }

  become(role: 'worker' | undefined): Promise<void> {
    this.#role = role;
    return this.kill(Infinity);
  }

  async whileFrozen(look: () => Promise<unknown>): Promise<void> {
    this.running.forEach((child) => child.kill('SIGSTOP'));
    await look();
    this.running.forEach((child) => child.kill('SIGCONT'));
  }

  /** At full speed, the writers would starve the nodes that the test waits for, and pile up jobs. */
  async whileSlow(wait: () => Promise<unknown>): Promise<void> {
    this.#pace(1000);
    await wait();
    this.#pace(0);
  }

  #pace(pauseMs: number): void {
    this.#pauseMs = pauseMs;
    // Sending fails if the process was just killed.
    for (const child of this.running) child.send(pauseMs, () => undefined);
  }

  #start(): void {
    if (this.#role === undefined) return;
    const program = fileURLToPath(new URL('../support/library-app.js', import.meta.url));
    const child = fork(program, [this.#servers, this.#role, String(random.whole(0, 2 ** 31))], {
      execArgv: [],
      stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    });
    this.running.add(child);
    this.#pace(this.#pauseMs);
    createInterface(child.stdout!).on('line', (id) => this.acknowledged.push(id));
    child.on('close', (code) => {
      this.running.delete(child);
      if (code !== null) this.failures.push(code);
      this.#start();
    });
  }
}
