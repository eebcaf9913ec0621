/** The libraries continue with what a release has stored (see `support/record-libraries.js`). */
import Keyv6 from 'keyv-6';
import { describe, expect, test } from 'vitest';
import { FlotillaRateLimitStore } from '../../src/libraries/adapters/express-rate-limit.ts';
import { KeyvFlotilla } from '../../src/libraries/adapters/keyv.ts';
import { collection } from '../../src/libraries/collections/collection.ts';
import type { Store } from '../../src/client/connect.ts';
import { queue } from '../../src/libraries/queue/queue.ts';
import { all } from '../client/support/intercepted.ts';
import { work } from '../libraries/queue/queue-workers.ts';
import { releasesFrom } from './support/builds.js';
import {
  albumRecords,
  albumsDefinition,
  deadIds,
  handlesDefinition,
  lifeMs,
  longKey,
  postsDefinition,
  schedules,
  taskRecords,
  tasksDefinition,
} from './support/record-libraries.js';
import { openRecorded, useRecordedStore } from './support/recorded-store.ts';

const idsOf = (items: readonly { id: string }[]) => items.map(({ id }) => id);

describe.each(releasesFrom('11f499e6'))('%s', (commit) => {
  let store: Store;
  useRecordedStore(commit, (opened) => (store = opened));
  const isSince = (release: string) => releasesFrom(release).includes(commit);

  // The tests share one store, so those that need an index as it was recorded come before those that build it.
  if (isSince('2c9f3268')) {
    test('the index on tracks.length works without a build', async () => {
      const albums = collection(store, 'albums', albumsDefinition);
      expect(idsOf(await all(albums.by('trackLength').list({ equals: 200 })))).toEqual(['double', 'single']);
    });

    test('a job that was running when it was unscheduled is not retried under the new schedule', async () => {
      const { runs, started } = work(queue<string>(store, 'rescheduled'), () => undefined);
      await started();
      expect(runs[0]).toMatchObject({ data: 'new', attempt: 1 });
    });
  }

  if (isSince('bb443d0b')) {
    test('the indexes on the size of an array work without a build, and no released entry stays', async () => {
      const posts = collection(store, 'posts', postsDefinition);
      expect(idsOf(await all(posts.by('popular').list({ equals: ['raft', 2] })))).toEqual(['liked']);
      expect(idsOf(await all(posts.by('replies').list({ equals: 1 })))).toEqual(['liked']);
      await posts.delete('liked');
      expect(await store.count('posts/index/')).toBe(0);
    });

    test('the shared store has the feature level at which it was created', async () => {
      expect(await store.cluster.upgradeStatus()).toMatchObject({ activeLevel: 6 });
    });
  }

  if (isSince('7a82ec71')) {
    test('the value of a commit is the result of a job whose handler was killed after it', async () => {
      expect(await store.count('committed/results/')).toBe(1);
      expect(await queue(store, 'committed', { keepFor: '1h' }).result('pending')).toBe('provisional');
    });

    test('records that lack a field of their indexes can be read and completed, and no released entry stays', async () => {
      const tasks = collection(store, 'tasks', tasksDefinition);
      expect(Object.fromEntries((await all(tasks.list())).map(({ id, value }) => [id, value]))).toEqual(taskRecords);
      await expect(tasks.update('undated', { due: 1 })).rejects.toMatchObject({ code: 'duplicate' });
      await tasks.update('undated', { due: 2 });
      expect(idsOf(await all(tasks.by('ownerDue').list({ equals: 'ada', gte: 1 })))).toEqual(['dated', 'undated']);
      for (const id of Object.keys(taskRecords)) await tasks.delete(id);
      expect([await store.count('tasks/unique/'), await store.count('tasks/index/')]).toEqual([0, 0]);
    });

    test('a unique index that was only announced binds every writer, and can be built', async () => {
      expect((await all(store.scan('handles/builds/'))).map(({ text }) => text())).toEqual(['{"built":false}']);
      const undeclared = collection(store, 'handles', { schema: handlesDefinition.schema });
      await expect(undeclared.insert('twin', { handle: 'newer' })).rejects.toMatchObject({ code: 'duplicate' });
      const handles = collection(store, 'handles', handlesDefinition);
      await expect(handles.by('handle').get('older')).rejects.toMatchObject({ code: 'index_not_built' });
      await handles.buildIndexes();
      expect(idsOf(await all(handles.by('handle').list()))).toEqual(['newer', 'older']);
    });

    test('Keyv finds and lists a key that is stored under its hash', async () => {
      const cache = new Keyv6(new KeyvFlotilla(store.namespace('hashed/')), { namespace: 'cache' });
      expect(await cache.get(longKey)).toBe('long');
      expect(await all(cache.iterator())).toEqual([[longKey, 'long']]);
    });

    test.each([
      [lifeMs, 2],
      [lifeMs - 1, 3],
    ])('a rate limiter with a window of %i ms continues its own count', async (windowMs, totalHits) => {
      const limits = new FlotillaRateLimitStore(store, { prefix: 'windows/' });
      limits.init({ windowMs });
      expect(await limits.increment('client')).toMatchObject({ totalHits });
    });
  }

  test.each(['embedded', 'shared'] as const)(
    'the TTLs of the %s store count the time since its clock mark',
    async (name) => {
      const opened = name === 'shared' ? store : await openRecorded(commit, name);
      expect(await opened.cluster.partitioning()).toMatchObject({ auto: true, count: name === 'embedded' ? 2 : 1 });
      const deadlines = await all(opened.scan('deadline/', { metadata: true }));
      expect(deadlines).toHaveLength(8);
      for (const { expiresAt, text } of deadlines)
        expect(Math.abs(expiresAt!.getTime() - Number(text()))).toBeLessThan(60_000);
    },
  );

  test('nested and array indexes work without a build', async () => {
    const albums = collection(store, 'albums', albumsDefinition);
    for (const [id, value] of Object.entries(albumRecords)) {
      expect(await albums.by('code').get(value.label.code)).toMatchObject({ id, value });
    }
    expect(idsOf(await all(albums.by('tag').list({ equals: 'jazz' })))).toEqual(['double', 'single']);
    expect(idsOf(await all(albums.by('tagCount').list()))).toEqual(['empty', 'single', 'double']);
    expect(await albums.by('title').get('Three')).toMatchObject({ id: 'double' });
    const cover = { ...albumRecords.single, label: { code: 'C-1' } };
    await expect(albums.insert('cover', cover)).rejects.toMatchObject({ code: 'duplicate' });
  });

  test('a build makes the index on tracks.length hold the lengths of tracks, and no released entry stays', async () => {
    const albums = collection(store, 'albums', albumsDefinition);
    await albums.update('single', { tracks: [{ title: 'One', length: 300 }] });
    await albums.buildIndexes();
    const withLength = async (equals: number) => idsOf(await all(albums.by('trackLength').list({ equals })));
    expect(await Promise.all([1, 2, 200, 300].map(withLength))).toEqual([[], [], ['double'], ['double', 'single']]);
    for (const id of Object.keys(albumRecords)) await albums.delete(id);
    expect([await store.count('albums/unique/'), await store.count('albums/index/')]).toEqual([0, 0]);
  });

  test('the jobs of a key run in order, and wait for a delayed one', async () => {
    const jobs = queue<string>(store, 'keyed');
    expect(await jobs.counts()).toEqual({ waiting: 4, delayed: 1, active: 0, dead: deadIds.length });
    await jobs.add('line-5', { id: 'line-5', key: 'line/{%}' });
    const { runs, started } = work(jobs, () => undefined, { concurrency: 4 });
    await started(4);
    expect(await jobs.get('blocked')).toMatchObject({ key: 'later', blocked: true });
    expect(await jobs.cancel('delayed')).toBe(true);
    await started(5);
    expect(idsOf(runs)).toEqual(['line-1', 'line-3', 'line-4', 'line-5', 'blocked']);
  });

  test('the dead letters of a key keep their errors, and are retried in their original order', async () => {
    const jobs = queue<string>(await openRecorded(commit, 'shared'), 'keyed');
    const errorDetails = { message: 'status 503', cause: { name: 'RangeError', message: 'too busy' } };
    expect(await all(jobs.list({ state: 'dead' }))).toMatchObject(
      deadIds.map(() => ({ key: 'dead', attempts: 1, errorDetails })),
    );
    expect(await jobs.clear({ state: 'waiting' })).toBe(4);
    expect(await jobs.retryAll()).toBe(deadIds.length);
    const { runs, started } = work(jobs, () => undefined, { concurrency: 4 });
    await started(deadIds.length);
    expect(idsOf(runs)).toEqual(deadIds);
  });

  test('schedules go on, are unchanged by being declared again, and can be removed', async () => {
    const jobs = queue<string>(store, 'scheduled');
    const stored = await jobs.schedules();
    expect(stored).toMatchObject([schedules.cron, schedules.daily, { everyMs: 1000, data: 'interval' }]);
    for (const [name, options] of Object.entries(schedules)) await jobs.schedule(name, options);
    expect(await jobs.schedules()).toEqual(stored);

    const { runs, worker } = work(jobs, () => undefined);
    for (const name of ['cron', 'interval']) {
      await expect.poll(() => runs.filter(({ data }) => data === name).length).toBeGreaterThan(1);
      expect(idsOf(runs)).toContain(stored.find((schedule) => schedule.name === name)!.jobId);
    }
    await worker.stop();
    for (const name of Object.keys(schedules)) expect(await jobs.unschedule(name)).toBe(true);
    expect(await store.count('scheduled/jobs/')).toBe(0);
  });

  test('a key and a schedule go on after the jobs that their killed workers were running', async () => {
    const { runs } = work(queue<string>(store, 'chained'), () => undefined);
    const attempts = (start: RegExp) =>
      runs.map(({ data, attempt }) => `${data} ${attempt}`).filter((run) => start.test(run));
    await expect.poll(() => attempts(/^(first|second)/)).toEqual(['first 2', 'second 1']);
    await expect.poll(() => attempts(/^tick/).slice(0, 2)).toEqual(['tick 2', 'tick 1']);
  });

  test('a result is kept, and a paused queue can be resumed', async () => {
    expect(await queue(store, 'results', { keepFor: '1h' }).result('doubled')).toEqual({ answer: 42 });
    const paused = queue<string>(store, 'paused');
    const { runs, started } = work(paused, () => undefined);
    await expect.poll(() => paused.workers()).toHaveLength(1);
    expect(await paused.status()).toMatchObject({ paused: true, counts: { waiting: 1 } });
    await paused.resume();
    await started();
    expect(idsOf(runs)).toEqual(['held']);
  });

  test('Keyv 6 lists and clears the keys that are marked as having no namespace', async () => {
    const bare = new Keyv6(new KeyvFlotilla(store));
    const listed = (await all(bare.iterator())).map(String);
    expect(listed.toSorted()).toEqual(['fe80::1,fe80::1', 'fe80::2,fe80::2', 'plain,plain']);
    await bare.clear();
    expect(await new Keyv6(new KeyvFlotilla(store), { namespace: 'fe80' }).get('3')).toBe('in a namespace');
    expect(await store.count('keyv/')).toBe(1);
  });
});
