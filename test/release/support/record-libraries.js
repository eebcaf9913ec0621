/** The steps of `record.js` that create what the libraries and embedded stores have stored since version 0.4. */
import assert from 'node:assert/strict';
import Keyv6 from 'keyv-6';
import { z } from 'zod';
import { load } from './builds.js';
import { until } from './record-level-2.js';

export const albumsDefinition = {
  schema: z.object({
    label: z.object({ code: z.string() }),
    tags: z.array(z.string()),
    tracks: z.array(z.object({ title: z.string(), length: z.number() })),
  }),
  indexes: /** @type {const} */ ({
    code: { fields: ['label.code'], unique: true },
    tag: { fields: ['tags'], multiEntry: true },
    title: { fields: ['tracks.title'], multiEntry: true, unique: true },
    // Version 0.4 indexed the number of tracks.
    trackLength: { fields: ['tracks.length'], multiEntry: true },
    // The types refuse this path, but JavaScript can use it.
    tagCount: { fields: [/** @type {any} */ ('tags.length')] },
  }),
};

export const albumRecords = {
  single: { label: { code: 'S-1' }, tags: ['jazz'], tracks: [{ title: 'One', length: 200 }] },
  double: {
    label: { code: 'D/{2}' },
    tags: ['jazz', 'live', 'jazz'],
    tracks: [
      { title: 'Two', length: 200 },
      { title: 'Three', length: 300 },
    ],
  },
  empty: { label: { code: 'E-0' }, tags: [], tracks: [] },
};

/** Version 0.5 left records out of these indexes, which hold the size of an array that `multiEntry` does not expand. */
export const postsDefinition = {
  // The types refuse these paths, but JavaScript can use them.
  schema: /** @type {z.ZodType<Record<string, string | number>>} */ (z.any()),
  indexes: /** @type {const} */ ({
    popular: { fields: ['tags', 'likes.length'], multiEntry: true },
    replies: { fields: ['comments.replies.length'], multiEntry: true },
  }),
};

export const tasksDefinition = {
  schema: z.object({ owner: z.string().optional(), due: z.number().nullish() }),
  indexes: /** @type {const} */ ({
    ownerDue: { fields: ['owner', 'due'] },
    slot: { fields: ['owner', 'due'], unique: true },
  }),
};

/** Version 0.9 leaves a record out of an index if it lacks one of the fields. */
export const taskRecords = {
  dated: { owner: 'ada', due: 1 },
  undated: { owner: 'ada' },
  'undated-too': { owner: 'ada' },
  cleared: { owner: 'ada', due: null },
  unowned: { due: 2 },
};

/** This index is announced to the writers, and never built. */
export const handlesDefinition = {
  schema: z.object({ handle: z.string() }),
  indexes: /** @type {const} */ ({ handle: { fields: ['handle'], unique: true } }),
};

/** Longer than a cluster allows, so it is stored under its hash. */
export const longKey = 'long/'.repeat(400);

/** The dead letters of one key, in the order in which they were added. Their shards are in another order. */
export const deadIds = [1, 2, 3, 4, 5, 6].map((n) => `event-${n}`);

export const schedules = {
  cron: { cron: '* * * * * *', timeZone: 'Europe/Berlin', data: 'cron' },
  daily: { cron: '30 2,14 * * *', timeZone: 'Europe/Berlin', data: 'daily' },
  interval: { every: '1s', data: 'interval' },
};

/** A TTL that outlasts the recording's use, because an embedded store counts the time during which it is closed. */
export const lifeMs = 3000 * 86_400_000;

export async function writeLibraries(build, store) {
  const { collection } = await load(build, 'libraries/collections/collection.js');
  const albums = collection(store, 'albums', albumsDefinition);
  await albums.buildIndexes();
  for (const [id, album] of Object.entries(albumRecords)) await albums.insert(id, album);
  const posts = collection(store, 'posts', postsDefinition);
  await posts.buildIndexes();
  await posts.insert('liked', { tags: ['js', 'raft'], likes: ['a', 'b'], comments: [{ replies: ['c'] }] });
  const tasks = collection(store, 'tasks', tasksDefinition);
  await tasks.buildIndexes();
  for (const [id, task] of Object.entries(taskRecords)) await tasks.insert(id, task);
  await collection(store, 'handles', { schema: handlesDefinition.schema }).insert('older', { handle: 'older' });
  await collection(store, 'handles', handlesDefinition).insert('newer', { handle: 'newer' });

  const { queue } = await load(build, 'libraries/queue/queue.js');
  await writeKeyedJobs(queue(store, 'keyed', { attempts: 1 }));
  await writeResult(queue(store, 'results', { keepFor: `${lifeMs}ms` }));
  for (const [name, options] of Object.entries(schedules)) await queue(store, 'scheduled').schedule(name, options);
  await queue(store, 'paused').pause();
  await queue(store, 'paused').add('held', { id: 'held' });

  const { KeyvFlotilla } = await load(build, 'libraries/adapters/keyv.js');
  const bare = new Keyv6(new KeyvFlotilla(store));
  for (const key of ['plain', 'fe80::1']) await bare.set(key, key);
  await bare.set('fe80::2', 'fe80::2', lifeMs);
  await new Keyv6(new KeyvFlotilla(store), { namespace: 'fe80' }).set('3', 'in a namespace');
  assert.equal(await store.count('keyv/%/'), 2);
  await new Keyv6(new KeyvFlotilla(store.namespace('hashed/')), { namespace: 'cache' }).set(longKey, 'long');

  // The second limiter finds a counter of another window, and counts under a key of its own.
  const { FlotillaRateLimitStore } = await load(build, 'libraries/adapters/express-rate-limit.js');
  for (const [windowMs, hits] of [
    [lifeMs, 1],
    [lifeMs - 1, 2],
  ]) {
    const limits = new FlotillaRateLimitStore(store, { prefix: 'windows/' });
    limits.init({ windowMs });
    for (let hit = 0; hit < hits; hit += 1) await limits.increment('client');
  }
  assert.equal(await store.count('windows/'), 2);
}

/** Each key holds the wall time at which it expires. Only the directory's clock mark keeps that true. */
export async function writeDeadlines(store) {
  for (let n = 0; n < 8; n += 1) await store.set(`deadline/${n}`, `${Date.now() + lifeMs}`, { ttl: lifeMs / 1000 });
}

async function writeKeyedJobs(jobs) {
  for (const id of deadIds) await jobs.add(id, { id, key: 'dead' });
  const error = new Error('status 503', { cause: new RangeError('too busy') });
  const worker = jobs.work(() => Promise.reject(error), { onError: () => undefined });
  await until(async () => (await jobs.counts()).dead === deadIds.length);
  await worker.stop();

  for (const id of ['line-1', 'line-2', 'line-3', 'line-4']) await jobs.add(id, { id, key: 'line/{%}' });
  // This leaves a gap in the line.
  await jobs.cancel('line-2');
  await jobs.add('delayed', { id: 'delayed', key: 'later', delay: new Date('2200-01-01') });
  await jobs.add('blocked', { id: 'blocked', key: 'later' });
}

async function writeResult(jobs) {
  await jobs.add(21, { id: 'doubled' });
  const worker = jobs.work(({ data }) => ({ answer: 2 * data }));
  await jobs.result('doubled');
  await worker.stop();
}
