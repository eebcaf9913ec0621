/** A queue beside the earlier releases. */
import { describe, expect, test } from 'vitest';
import { findQueues } from '../../src/client/queue/jobs/discovery.ts';
import { queue } from '../../src/client/queue/queue.ts';
import { portOf } from '../../src/client/queue/store-port.ts';
import { work } from '../client/queue/queue-workers.ts';
import { all, gate } from '../client/support/intercepted.ts';
import { releasesBetweenFrom, releasesFrom } from './support/builds.js';
import {
  oldRelease,
  releasedQueue,
  start,
  testManagementBeside,
  testQueueUnderFaults,
  testReplacementBeside,
} from './support/mixed-queue.ts';
import { useRelease } from './support/upgrade.ts';

describe('all releases at once', () => testQueueUnderFaults(releasesFrom(oldRelease)));

describe('11f499e6', () => testReplacementBeside('11f499e6'));

describe.each(releasesBetweenFrom('11f499e6'))('%s', (commit) => testManagementBeside(commit));

describe(oldRelease, () => {
  useRelease(oldRelease);

  test('each version works with the jobs of the other, and the old one leaves those of a key alone', async () => {
    const { cluster, store } = await start({ nodes: 1, partitions: 2 });
    const old = await releasedQueue(oldRelease, cluster.nodes[0]!.url);
    const jobs = queue<number>(store, 'q', { attempts: 1 });

    const { id } = await old.add(1, { delay: '1h' });
    expect((await findQueues(portOf(store))).queues).toEqual([{ namespace: '', name: 'q' }]);
    expect([await jobs.get(id), await jobs.cancel(id)]).toMatchObject([{ state: 'delayed', data: 1 }, true]);

    for (const n of [2, 3]) await jobs.add(n, { id: `${n}`, key: 'k' });
    const failing = work(jobs, ({ data }) => (data === 2 ? Promise.reject(new Error('no')) : gate().opened));
    await failing.started(2);
    await failing.worker.stop({ timeoutMs: 0 });
    expect([await all(old.deadLetters()), await old.retry('2')]).toMatchObject([[{ id: '2', data: 2 }], false]);
    expect(await old.add(0, { id: '3' })).toEqual({ id: '3', added: false });

    await jobs.add(4, { id: '4' });
    const cancelled = gate();
    const { runs, errors, started, worker } = work(old, ({ commit }) => cancelled.opened.then(() => commit(() => 1)));
    await started();
    await jobs.cancel('4').then(cancelled.open);
    await worker.stop();
    expect([runs, errors]).toMatchObject([[{ data: 4 }], [{ code: 'claim_lost' }]]);
    expect(await jobs.counts()).toEqual({ waiting: 1, delayed: 0, active: 0, dead: 1 });
  });
});
