/** One queue with the workers and producers of today and of the newest release. */
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { queue } from '../../src/libraries/queue/queue.ts';
import { startCluster, type ClusterOptions } from '../start-cluster.ts';
import { all } from '../client/support/intercepted.ts';
import { work } from '../libraries/queue/queue-workers.ts';
import { seed } from '../seed.ts';
import { load, workingTree } from './support/builds.js';
import { bothBuilds, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();
const patience = { timeout: 240_000, interval: 500 };

test(
  'jobs commit once or are cancelled, keys keep their order, and a schedule goes on',
  { timeout: 600_000 },
  async () => {
    const { cluster, store } = await start({ partitions: 3 });
    const servers = cluster.nodes.map(({ url }) => url).join(',');
    const apps = [workingTree, release].map((build, index) => new Application(`app${index}`, build, servers));
    async function progress(): Promise<void> {
      const before = await Promise.all([store.count('done/'), store.count('done/tick')]);
      await expect.poll(() => store.count('done/'), patience).toBeGreaterThan(before[0] + 8);
      await expect.poll(() => store.count('done/tick'), patience).toBeGreaterThan(before[1]);
    }
    await progress();
    await apps[0]!.kill().then(progress);
    const node = await cluster.mostLeading();
    await node.kill().then(progress);
    await node.restart();
    await Promise.all(apps.map((app) => app.kill())).then(progress);
    await expect.poll(() => store.count('cancelled/'), patience).toBeGreaterThan(3);
    await store.set('stop', '');
    // A count is not atomic: it can miss the schedule's job on its way to another partition, and count another instead.
    await expect.poll(() => all(store.scan('jobs/jobs/', { consistency: 'snapshot' })), patience).toHaveLength(1);
    expect(apps.flatMap(({ exitCodes }) => exitCodes)).toEqual([]);

    const keys = await all(store.scan({ consistency: 'snapshot' }));
    const under = <Value>(prefix: string) =>
      new Map(
        keys
          .filter(({ keyText }) => keyText.startsWith(prefix))
          .map(({ keyText, text }) => [keyText.slice(prefix.length), JSON.parse(text() || '0') as Value]),
      );
    const [added, done] = [under<{ key?: string; number?: number }>('added/'), under<number>('done/')];
    const ended = [...done.keys(), ...under('cancelled/').keys()];
    expect(ended.filter((id) => !id.startsWith('tick@')).toSorted()).toEqual([...added.keys()].toSorted());
    expect([new Set(ended).size, new Set(done.values())]).toEqual([ended.length, new Set([1])]);
    for (const [key, numbers] of under<number[]>('order/')) {
      const expected = [...added].flatMap(([id, job]) => (job.key === key && done.has(id) ? job.number! : []));
      expect(numbers, key).toEqual(expected.toSorted((one, other) => one - other));
    }
    const leftovers = ['jobs/dead/', 'jobs/lines/', 'jobs/blocked/'].flatMap((it) => [...under(it).keys()]);
    expect([leftovers, under('order/').size > 0, under('jobs/jobs/').size]).toEqual([[], true, 1]);
  },
);

test.each(bothBuilds)(
  'on a $name node, the other version manages the results, dead letters and schedules of that one',
  async ({ name: writer, build }) => {
    const { urls } = await startReleased(build, 2, { nodes: 1 });
    const store = connect(urls, { timeoutMs: 60_000 });
    onTestFinished(() => store.close());
    const options = { attempts: 1, keepFor: '1h' } as const;
    const released = await releasedQueue(urls[0]!, options);
    const current = queue<number>(store, 'q', options);
    const [one, other] = writer === 'released' ? [released, current] : [current, released];

    for (const n of [1, 2]) await one.add(n, { id: `${n}`, key: 'k' });
    const failing = work(one, ({ data }) => (data === 1 ? Promise.reject(new Error('no')) : 10 * data));
    expect(await other.result('2')).toBe(20);
    await failing.worker.stop();
    expect(await all(other.list({ state: 'dead' }))).toMatchObject([{ id: '1', key: 'k', error: 'no' }]);

    await one.pause();
    await one.schedule('daily', { cron: '30 2,14 * * *', timeZone: 'Europe/Berlin', data: 0 });
    expect(await other.schedules()).toMatchObject([{ name: 'daily', cron: '30 2,14 * * *', data: 0 }]);
    expect([await other.unschedule('daily'), await other.retryAll()]).toEqual([true, 1]);
    expect(await other.status()).toMatchObject({ paused: true, counts: { waiting: 1, delayed: 0, dead: 0 } });
    await other.resume();
    work(other, ({ data }) => 10 * data);
    expect(await one.result('1')).toBe(10);
    expect([await all(one.deadLetters()), await store.count('q/lines/')]).toEqual([[], 0]);
  },
);

async function releasedQueue(url: string, options = {}) {
  const client = (await load(release, 'client/connect.js')) as { connect: typeof connect };
  const library = (await load(release, 'libraries/queue/queue.js')) as { queue: typeof queue };
  const store = client.connect(url, { timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  return library.queue<number>(store, 'q', options);
}

async function start(options: ClusterOptions) {
  const cluster = await startCluster(options);
  onTestFinished(() => cluster.close());
  const store: Store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 60_000 },
  );
  onTestFinished(() => store.close());
  return { cluster, store };
}

/** A process that is restarted when it dies. */
class Application {
  /** Of the times that it ended by itself. */
  readonly exitCodes: number[] = [];
  readonly #name: string;
  readonly #words: string[];
  #starts = 0;
  #child: ChildProcess;
  #isFinished = false;

  constructor(name: string, build: string, servers: string) {
    this.#name = name;
    this.#words = [build, servers, String(seed)];
    this.#child = this.#start();
    onTestFinished(() => {
      this.#isFinished = true;
      return this.kill();
    });
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await once(this.#child, 'exit');
  }

  #start(): ChildProcess {
    const program = fileURLToPath(new URL('support/queue-app.js', import.meta.url));
    this.#starts += 1;
    return fork(program, [...this.#words, `${this.#name}.${this.#starts}`], { execArgv: [] }).on('exit', (code) => {
      if (code !== null) this.exitCodes.push(code);
      if (!this.#isFinished) this.#child = this.#start();
    });
  }
}
