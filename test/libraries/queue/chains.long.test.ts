/** What the end or removal of a job does to the next job of its key or schedule. */
import { randomUUID } from 'node:crypto';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { connect, type Store, type Tx } from '../../../src/client/connect.ts';
import { queue, type Job, type Queue } from '../../../src/libraries/queue/queue.ts';
import { startCluster } from '../../start-cluster.ts';
import { changedBeforeCommit, gate, intercepted } from '../../client/support/intercepted.ts';
import { work } from './queue-workers.ts';

const fail = () => Promise.reject(new Error('no'));

let root: Store;
let store: Store;
let jobs: Queue<string>;
beforeAll(async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 2 });
  root = connect(cluster.nodes[0]!.url);
  return () => root.close().finally(() => cluster.close());
});
beforeEach(() => {
  store = root.namespace(`${randomUUID()}/`);
  jobs = queue<string>(store, 'q', { backoff: 0 });
});

async function addToLine(...ids: string[]): Promise<void> {
  await Promise.all(ids.map((id) => jobs.add(id, { id, key: 'k' })));
}

/** Stops the first run of a transaction's function until the test has interfered. */
function interruption() {
  const reached = gate();
  const resumed = gate();
  let runs = 0;
  return {
    runs: () => runs,
    wait(): Promise<void> {
      runs += 1;
      reached.open();
      return resumed.opened;
    },
    interfere: (change: () => Promise<unknown>) => reached.opened.then(change).finally(resumed.open),
  };
}

describe('the next job of a key', () => {
  it('keeps its delay', async () => {
    const dueAt = new Date(Date.now() + 3_600_000);
    await addToLine('a');
    await jobs.add('b', { id: 'b', key: 'k', delay: dueAt });
    await jobs.cancel('a');
    expect(await jobs.get('b')).toMatchObject({ state: 'delayed', dueAt });
  });

  it.each([
    ['discard', () => jobs.discard('dead')],
    ['cancel', () => jobs.cancel('dead')],
    ['clear', () => jobs.clear({ state: 'dead' })],
    ['replace', () => jobs.add('other', { id: 'dead', replace: true })],
  ])('stays blocked when %s removes a dead letter of that key', async (_, remove) => {
    await addToLine('dead');
    const { worker, started } = work(queue(store, 'q', { attempts: 1 }), fail);
    await started();
    await worker.stop();
    await addToLine('a', 'b');
    await remove();
    expect(await jobs.get('b')).toMatchObject({ blocked: true });
  });

  it('is found after cancelled jobs without a conflict with producers', async () => {
    await addToLine('a', 'b', 'c', 'd');
    await Promise.all([jobs.cancel('b'), jobs.cancel('c')]);
    const beforeCommit = interruption();
    const transaction = (_: unknown, run: (tx: Tx) => Promise<unknown>) =>
      store.transaction((tx) => run(tx).finally(() => beforeCommit.wait()));
    work(queue<string>(intercepted(store, { transaction }), 'q'), ({ id, commit }) =>
      id === 'a' ? commit(() => undefined) : undefined,
    );
    await beforeCommit.interfere(() => Promise.all([addToLine('e'), jobs.pause()]));
    await expect.poll(() => jobs.get('a')).toBeUndefined();
    expect([beforeCommit.runs(), (await jobs.get('d'))?.blocked]).toEqual([1, undefined]);
  });

  it.each([
    ['cancelled', () => jobs.cancel('b'), ['a', 'c']],
    ['replaced', () => jobs.add('b', { id: 'b', key: 'k', replace: true }), ['a', 'c', 'b']],
  ])('can be %s during the function of a commit, which still runs once', async (_, change, order) => {
    await addToLine('a', 'b', 'c');
    const inFunction = interruption();
    const { runs, started } = work(jobs, ({ id, commit }) => id === 'a' && commit(() => inFunction.wait()));
    await inFunction.interfere(change);
    await started(order.length);
    expect([inFunction.runs(), runs.map(({ id }) => id)]).toEqual([1, order]);
  });

  it('is passed over if it is cancelled just before the commit that would unblock it', async () => {
    await addToLine('a', 'b', 'c');
    const overtaken = changedBeforeCommit(store, () => jobs.cancel('b'));
    const { runs, started } = work(queue<string>(overtaken, 'q'));
    await started(2);
    expect(runs.map(({ id }) => id)).toEqual(['a', 'c']);
  });

  /** Only the line's tail shows the change, because the place after the first job is empty again. */
  async function joinAfterGap(): Promise<void> {
    await addToLine('b', 'c');
    await jobs.cancel('b');
  }

  it('is found if it joins after a gap, just before the commit that would end the line', async () => {
    await addToLine('a');
    work(queue<string>(changedBeforeCommit(store, joinAfterGap), 'q'));
    await expect.poll(() => jobs.get('a')).toBeUndefined();
    expect((await jobs.get('c'))?.blocked).toBeUndefined();
  });

  it('is found if it joins after a gap, between the two reads of the tail', async () => {
    await addToLine('a');
    const afterRead = interruption();
    const get = (send: () => Promise<unknown>, key: string) =>
      send().finally(() => key.startsWith('q/lines/') && afterRead.wait());
    work(queue<string>(intercepted(store, { get }), 'q'));
    await afterRead.interfere(joinAfterGap);
    await expect.poll(() => jobs.get('a')).toBeUndefined();
    expect((await jobs.get('c'))?.blocked).toBeUndefined();
  });

  it('can be added by the commit, with the same id and without being awaited', async () => {
    await addToLine('a', 'b');
    await jobs.cancel('b');
    const handler = ({ data, commit }: Job<string>) =>
      data === 'a' && commit((tx) => void jobs.in(tx).add('again', { id: 'a', key: 'k' }));
    const { runs } = work(jobs, handler);
    await expect.poll(() => store.count('q/lines/')).toBe(0);
    expect(runs.map(({ data }) => data)).toEqual(['a', 'again']);
  });
});

describe('a job that is running when its schedule is removed', () => {
  const keysLeft = async () => (await store.count('q/')) - (await store.count('q/workers/'));

  it('is not retried after a failure', async () => {
    await jobs.schedule('s', { every: '1ms', data: '' });
    const inHandler = interruption();
    const { worker } = work(jobs, () => inHandler.wait().then(fail));
    await inHandler.interfere(() => jobs.unschedule('s'));
    await expect.poll(() => store.count('q/schedules/')).toBe(0);
    await worker.stop();
    expect([inHandler.runs(), await keysLeft()]).toEqual([1, 0]);
  });

  it('is not retried under a new schedule of that name, whose own jobs are', async () => {
    await jobs.schedule('s', { every: '1ms', data: 'old' });
    const inHandler = interruption();
    const { runs, started } = work(jobs, () => inHandler.wait().then(fail));
    await inHandler.interfere(async () => {
      await jobs.unschedule('s');
      for (const data of ['interim', 'new']) await jobs.schedule('s', { every: '1ms', data });
    });
    await started(3);
    expect(runs.slice(0, 3).map(({ data, attempt }) => `${data} ${attempt}`)).toEqual(['old 1', 'new 1', 'new 2']);
  });

  it('is not put back by a worker that stops', async () => {
    await jobs.schedule('s', { every: '1ms', data: '' });
    const { worker, started } = work(jobs, () => gate().opened);
    await started();
    await jobs.unschedule('s');
    await worker.stop({ timeoutMs: 0 });
    expect(await keysLeft()).toBe(0);
  });
});
