/** Clearing a queue that is in use, and the order in which dead letters are listed and retried. */
import { randomUUID } from 'node:crypto';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Store, type Tx } from '../../../src/client/connect.ts';
import { QueueAdmin } from '../../../src/libraries/queue/jobs/admin.ts';
import { sortedDeadLettersMax } from '../../../src/libraries/queue/jobs/dead-letters.ts';
import { put, QueueKeys } from '../../../src/libraries/queue/jobs/layout.ts';
import { queue, type JobPage, type Queue } from '../../../src/libraries/queue/queue.ts';
import { portOf } from '../../../src/libraries/queue/store-port.ts';
import { startCluster } from '../../start-cluster.ts';
import { all, changedBeforeCommit, gate, intercepted } from '../../client/support/intercepted.ts';
import { work } from './queue-workers.ts';

const keys = new QueueKeys('q');
const events = (length: number) => Array.from({ length }, (_, n) => `event-${n + 1}`);
const idsOf = (list: readonly { id: string }[]) => list.map(({ id }) => id);
const line = async () =>
  (await all(store.scan(`${keys.shardOf('k').key('lines', 'k')}/`))).map((place) => place.json());

let root: Store;
let store: Store;
let jobs: Queue<number>;
beforeAll(async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 2 });
  root = connect(cluster.nodes[0]!.url, { timeoutMs: 60_000 });
  return () => root.close().finally(() => cluster.close());
});
beforeEach(() => {
  store = root.namespace(`${randomUUID()}/`);
  jobs = queue<number>(store, 'q', { attempts: 1 });
});

/** The same queue, but `change` happens before its first call of this method. */
function interrupted(method: 'page' | 'transaction', change: () => unknown): Queue<number> {
  let changing: Promise<unknown> | undefined;
  const interceptor = (send: () => unknown) => (changing ??= Promise.resolve(change())).then(send);
  return queue<number>(intercepted(store, { [method]: interceptor }), 'q');
}

function advanceClock(ms: number): void {
  const atMs = Date.now() + ms;
  const clock = vi.spyOn(Date, 'now').mockReturnValue(atMs);
  onTestFinished(() => clock.mockRestore());
}

async function failJobs(count: number): Promise<void> {
  const { worker, started } = work(jobs, () => Promise.reject(new Error('no')));
  await started(count);
  await worker.stop();
}

/** In the format of version 0.4. Three fail in each millisecond, and their line starts again after every nine. */
async function storeDeadLetters(ids: readonly string[]): Promise<void> {
  const writes = ids.flatMap((id, at) => {
    const failedAt = new Date(Date.UTC(2026, 0) + Math.floor(at / 3)).toISOString();
    const state = { attempts: 1, crashes: 0, chain: { key: 'k', place: (at % 9) + 1 }, error: 'no', failedAt };
    return [put(keys.shardOf(id).key('jobs', id), '0'), put(keys.shardOf(id).key('dead', id, true), state)];
  });
  while (writes.length > 0) await store.batch(writes.splice(0, 1000));
}

describe('clear', () => {
  it('of delayed jobs leaves the ordinary jobs that are added meanwhile', async () => {
    await jobs.add(0, { delay: '1h' });
    const clearing = interrupted('page', () => {
      advanceClock(1000);
      return Promise.all([jobs.add(1), jobs.add(2, { key: 'k' })]);
    });
    expect([await clearing.clear({ state: 'delayed', retries: false }), await jobs.counts()]).toMatchObject([
      1,
      { waiting: 2 },
    ]);
  });

  it('of delayed jobs leaves one that has become due since it was listed', async () => {
    await jobs.add(0, { delay: '1h' });
    expect(await interrupted('transaction', () => advanceClock(3_600_000)).clear({ state: 'delayed' })).toBe(0);
  });

  it.each([
    ['waiting', 0],
    ['delayed', '1h'],
  ])('of delayed jobs leaves a job that it has unblocked, which is then %s', async (state, delay) => {
    // The shard of b is cleared before that of a.
    await jobs.add(0, { id: 'b', key: 'k', delay: '1h' });
    await jobs.add(0, { id: 'a', key: 'k', delay });
    expect([await jobs.clear({ state: 'delayed' }), await jobs.get('a')]).toMatchObject([1, { state }]);
  });

  it('of delayed jobs leaves the jobs without a delay, however slow its clock is', async () => {
    await storeDeadLetters(['retried']);
    await jobs.retry('retried');
    for (const id of ['first', 'unblocked']) await jobs.add(0, { id, key: 'other' });
    await jobs.cancel('first');
    await Promise.all([jobs.add(0, { delay: '1h' }), jobs.add(1)]);
    advanceClock(-600_000);
    expect(await jobs.clear({ state: 'delayed' })).toBe(1);
  });

  it('of delayed jobs takes one that had no delay, but now waits for a retry', async () => {
    await jobs.add(0);
    jobs = queue<number>(store, 'q', { attempts: 2, backoff: '1h' });
    await failJobs(1);
    expect(await jobs.clear({ state: 'delayed', retries: true })).toBe(1);
  });

  it('of delayed jobs leaves one that waits for a retry by default', async () => {
    await jobs.add(0, { id: 'failed' });
    jobs = queue<number>(store, 'q', { attempts: 2, backoff: '1h' });
    await failJobs(1);
    await jobs.add(1, { delay: '1h' });
    await expect(jobs.clear({ state: 'waiting', retries: false } as never)).rejects.toThrow('only to delayed');
    expect(await jobs.clear({ state: 'delayed' })).toBe(1);
    expect(await jobs.get('failed')).toMatchObject({ state: 'delayed' });
  });

  it('of delayed jobs can allow for a slow clock, which the jobs of version 0.4 need', async () => {
    await jobs.add(0, { delay: '1h' });
    await store.set(keys.shardOf('old').waiting('old', Date.now()), '{}');
    advanceClock(-600_000);
    expect(await new QueueAdmin(portOf(store), keys, String).clear('delayed', { clockLagMs: 600_000 })).toBe(1);
  });

  it('says how far it came if it fails', async () => {
    await Promise.all(['a', 'b'].map((id) => jobs.add(0, { id })));
    const controller = new AbortController();
    const transaction = (send: () => Promise<unknown>) => send().finally(() => controller.abort());
    const clearing = queue(intercepted(store, { transaction }), 'q').clear({
      state: 'waiting',
      signal: controller.signal,
    });
    await expect(clearing).rejects.toMatchObject({ code: 'aborted', outcome: 'unknown', deleted: 1 });
  });

  it('of waiting jobs leaves one that has become delayed since it was listed', async () => {
    await jobs.add(0, { id: 'a', key: 'k' });
    await jobs.add(0, { id: 'b', key: 'k', delay: '1h' });
    expect(await interrupted('transaction', () => jobs.cancel('a')).clear({ state: 'waiting' })).toBe(0);
  });

  it('of dead letters leaves one that is retried between its read and the commit', async () => {
    await storeDeadLetters(['a']);
    const overtaken = changedBeforeCommit(store, () => jobs.retry('a'));
    expect(await queue(overtaken, 'q').clear({ state: 'dead' })).toBe(0);
    expect(await jobs.get('a')).toMatchObject({ state: 'waiting' });
  });

  it('of dead letters leaves one that has been retried since it was listed', async () => {
    await storeDeadLetters(['a', 'b']);
    expect(await interrupted('transaction', () => jobs.retry('a')).clear({ state: 'dead' })).toBe(1);
    expect(await jobs.get('a')).toMatchObject({ state: 'waiting' });
  });
});

describe('retryAll', () => {
  it('runs the jobs of a key in their original order, although their line was empty in between', async () => {
    for (const ids of [events(6).slice(0, 4), events(6).slice(4)]) {
      await Promise.all(ids.map((id) => jobs.add(0, { id, key: 'k' })));
      await failJobs(ids.length);
    }
    expect(await jobs.retryAll()).toBe(6);
    const { runs, started } = work(jobs);
    await started(6);
    expect(idsOf(runs)).toEqual(events(6));
  });

  it('keeps the order of more than a page of dead letters', async () => {
    await storeDeadLetters(events(1010));
    expect([await jobs.retryAll(), await line()]).toEqual([1010, events(1010)]);
  });

  it('keeps the order after a conflict with a producer', async () => {
    await storeDeadLetters(events(6));
    const hasRead = gate();
    const hasAdded = gate();
    const transaction = (_: unknown, run: (tx: Tx) => Promise<unknown>) =>
      store.transaction(async (tx) => {
        const result = await run(tx);
        hasRead.open();
        await hasAdded.opened;
        return result;
      });
    const retrying = queue(intercepted(store, { transaction }), 'q').retryAll();
    await hasRead.opened;
    await jobs.add(0, { id: 'new', key: 'k' }).finally(hasAdded.open);
    await retrying;
    expect(await line()).toEqual(['new', ...events(6)]);
  });

  it('leaves a job that has been retried and has failed again since it was listed', async () => {
    await storeDeadLetters(['a', 'b']);
    await interrupted('transaction', () => jobs.retry('a').then(() => failJobs(1))).retryAll();
    expect(await line()).toEqual(['b']);
  });
});

describe('dead letters', () => {
  async function pagedIds(read: (cursor: string | undefined) => Promise<JobPage>): Promise<string[]> {
    const ids: string[] = [];
    let cursor: string | undefined;
    do {
      const page = await read(cursor);
      ids.push(...idsOf(page.jobs));
      cursor = page.cursor;
    } while (cursor !== undefined);
    return ids;
  }

  it('are listed newest first', async () => {
    await storeDeadLetters(events(120));
    const newestFirst = events(120).reverse();
    expect(idsOf(await all(jobs.list({ state: 'dead' })))).toEqual(newestFirst);
    expect(await pagedIds((cursor) => jobs.page({ state: 'dead', limit: 40, cursor }))).toEqual(newestFirst);
  });

  it('keep their order in a loop that retries each', async () => {
    await storeDeadLetters(events(6));
    for await (const { id } of jobs.deadLetters()) await jobs.retry(id);
    expect(await line()).toEqual(events(6));
  });

  it('are paged in one order to the end, if there were too many to sort at the start', async () => {
    await storeDeadLetters(events(6));
    const counts = [sortedDeadLettersMax + 1];
    const admin = new QueueAdmin({ ...portOf(store), count: async () => counts.pop() ?? 6 }, keys, String);
    const ids = await pagedIds((cursor) => admin.page({ state: 'dead', limit: 2, cursor }));
    expect(ids).toEqual([3, 5, 4, 2, 1, 6].map((n) => `event-${n}`));
  });
});
