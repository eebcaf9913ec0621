/** Writes through the adapters of one build and reads through those of another, which pins the layout of their keys. */
import assert from 'node:assert/strict';
import { promisify } from 'node:util';
import Keyv from 'keyv';
import { load } from './builds.js';

/** Cookies and Keyv's values expire by the wall clock, so a recording needs long lives. */
const lifeMs = 3000 * 86_400_000;
/** Each has characters that are escaped in keys, or is long enough to be hashed. */
const sessionIds = { dated: 'dated{%}', undated: 'undated', destroyed: 'destroyed' };
const clients = ['203.0.113.7', 'long'.repeat(100)];
const namespaces = ['cache', 'a/{b}%'];

async function withAdapters(build, url, token, use) {
  const adapter = (name) => load(build, `libraries/adapters/${name}.js`);
  const options = { timeoutMs: 60_000, ...(token && { token }) };
  const store = (await load(build, 'client/connect.js')).connect(url, options);
  const sessions = new (await adapter('express-session')).FlotillaSessionStore(store, { ttl: lifeMs / 1000 });
  const limits = new (await adapter('express-rate-limit')).FlotillaRateLimitStore(store);
  limits.init({ windowMs: lifeMs });
  const { KeyvFlotilla } = await adapter('keyv');
  const caches = namespaces.map((namespace) => new Keyv(new KeyvFlotilla(url, options), { namespace }));
  const level = new (await adapter('level')).FlotillaLevel(url, { ...options, namespace: 'level' });
  const session = (method, ...words) => promisify(sessions[method]).call(sessions, ...words);
  try {
    await use({ session, limits, caches, level });
  } finally {
    await Promise.all([store.close(), level.close(), ...caches.map((cache) => cache.disconnect())]);
  }
}

export function writeThroughAdapters(build, url, token) {
  return withAdapters(build, url, token, async ({ session, limits, caches, level }) => {
    for (const [user, id] of Object.entries(sessionIds)) {
      const dated = { originalMaxAge: lifeMs, expires: new Date(Date.now() + lifeMs) };
      await session('set', id, { user, cookie: user === 'dated' ? dated : { originalMaxAge: null, expires: null } });
    }
    await session('destroy', sessionIds.destroyed);
    for (const client of [...clients, ...clients]) await limits.increment(client);
    for (const cache of caches) {
      await cache.set('lasting', { in: cache.namespace });
      await cache.set('expiring', 1, lifeMs);
    }
    await level.put('key', 'top');
    await level.sublevel('sub').put('key', 'below');
  });
}

/** Changes nothing. */
export function checkThroughAdapters(build, url, token) {
  return withAdapters(build, url, token, async ({ session, limits, caches, level }) => {
    // The tombstone refuses this save.
    await session('set', sessionIds.destroyed, { user: 'revived', cookie: { originalMaxAge: null } });
    const users = await Promise.all(Object.values(sessionIds).map(async (id) => (await session('get', id))?.user));
    assert.deepEqual(users, ['dated', 'undated', undefined]);
    assert.deepEqual(Object.keys(await session('all')).sort(), [sessionIds.dated, sessionIds.undated]);
    for (const client of clients) assert.equal((await limits.get(client))?.totalHits, 2);
    for (const cache of caches) {
      const listed = {};
      for await (const [key, value] of cache.iterator()) listed[key] = value;
      assert.deepEqual(listed, { expiring: 1, lasting: { in: cache.namespace } });
      assert.deepEqual(await cache.get('lasting'), listed.lasting);
    }
    assert.deepEqual([await level.get('key'), await level.sublevel('sub').get('key')], ['top', 'below']);
  });
}
