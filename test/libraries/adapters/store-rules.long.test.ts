/** The adapters inside a transaction's function, while their store closes, and with values and options to refuse. */
import { promisify } from 'node:util';
import type { SessionData } from 'express-session';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { FlotillaRateLimitStore } from '../../../src/libraries/adapters/express-rate-limit.ts';
import { FlotillaSessionStore } from '../../../src/libraries/adapters/express-session.ts';
import { KeyvFlotilla } from '../../../src/libraries/adapters/keyv.ts';
import { FlotillaLevel } from '../../../src/libraries/adapters/level.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { loadKeyv, loadSession, packageNames } from './versions.ts';

let cluster: TestCluster;
let store: Store;
const options = { timeoutMs: 30_000 };
const url = (): string => cluster.nodes[0]!.url;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 2 });
  store = connect(url(), options);
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

const ids = Array.from({ length: 100 }, (_, n) => `id${n}`);
const data = (user: unknown) => ({ user, cookie: { originalMaxAge: null } });

function sessionsOn(on: Store, prefix: string) {
  const sessions = new FlotillaSessionStore(on, { prefix });
  return {
    get: promisify(sessions.get.bind(sessions)),
    set: promisify<string, SessionData, unknown>(sessions.set.bind(sessions)),
    touch: promisify<string, SessionData, unknown>(sessions.touch.bind(sessions)),
    length: promisify(sessions.length.bind(sessions)),
    clear: promisify<unknown>(sessions.clear.bind(sessions)),
  };
}

function limiterOn(on: Store, prefix: string): FlotillaRateLimitStore {
  const hits = new FlotillaRateLimitStore(on, { prefix });
  hits.init({ windowMs: 3_600_000 });
  return hits;
}

describe("inside a transaction's function", () => {
  it('sessions work', () =>
    store.transaction(async () => {
      const sessions = sessionsOn(store, 'inside-sessions/');
      await sessions.set('a', data('ada'));
      await sessions.touch('a', data('ada'));
      expect([await sessions.get('a'), await sessions.length()]).toEqual([data('ada'), 1]);
      await sessions.clear();
    }));

  it("a session's callback is still inside it", async () => {
    const running = store.transaction(
      () => new Promise((resolve) => new FlotillaSessionStore(store).get('a', () => resolve(store.get('k')))),
    );
    await expect(running).rejects.toMatchObject({ code: 'invalid_argument' });
  });

  it('rate limits work', () =>
    store.transaction(async () => {
      const hits = limiterOn(store, 'inside-limits/');
      for (const client of ['a', 'a', 'b']) await hits.increment(client);
      await hits.decrement('a');
      await hits.resetKey('b');
      expect([await hits.get('a'), await hits.get('b')]).toMatchObject([{ totalHits: 1 }, undefined]);
      await hits.resetAll();
    }));

  it.each(packageNames.keyv)('%s works', (name) =>
    store.transaction(async () => {
      const keyv = new (loadKeyv(name))(new KeyvFlotilla(store), { throwOnErrors: true });
      for (const key of ['a', 'b']) await keyv.set(key, 1);
      await keyv.delete('b');
      const listed: unknown[] = [];
      for await (const entry of keyv.iterator!(undefined)) listed.push(entry);
      expect([listed, await keyv.get(['a', 'b'])]).toEqual([[['a', 1]], [1, undefined]]);
      await keyv.clear();
    }),
  );

  it('Level works', () =>
    store.transaction(async () => {
      const db = new FlotillaLevel(store, { namespace: 'inside' });
      await db.batch(ids.map((key) => ({ type: 'put', key, value: key })));
      expect([await db.getMany(ids), await db.keys().all()]).toEqual([ids, ids.toSorted()]);
      await db.clear();
      await db.close();
    }));
});

describe('writes that were not awaited are stored', () => {
  it.each(packageNames.keyv)('before %s has disconnected', async (name) => {
    const keyv = new (loadKeyv(name))(new KeyvFlotilla(url(), options), { namespace: name });
    const writes = Promise.allSettled(ids.map((id) => keyv.set(id, 1)));
    await keyv.disconnect();
    expect(await store.count(`keyv/${name}/`)).toBe(ids.length);
    await writes;
  });

  it('before Level has closed', async () => {
    const db = new FlotillaLevel(url(), { ...options, namespace: 'closing' });
    await db.open();
    for (const id of ids) void db.put(id, '');
    await db.close();
    expect(await store.count('level/{closing}/')).toBe(ids.length);
  });

  it('before the store of the adapters has closed, also those that take several calls', async () => {
    const own = connect(url(), options);
    const [sessions, hits] = [sessionsOn(own, 'closing-sessions/'), limiterOn(own, 'closing-limits/')];
    const adapter = new KeyvFlotilla(own.namespace('closing/'));
    const writes = Promise.allSettled([
      ...['first', 'last'].flatMap((user) => [sessions.set('a', data(user)), adapter.set('k', user)]),
      ...ids.map(() => hits.increment('a')),
    ]);
    await own.close();
    expect(await sessionsOn(store, 'closing-sessions/').get('a')).toEqual(data('last'));
    const entries = await store.getMany(['closing-limits/a', 'closing/keyv//k']);
    expect(entries.map((entry) => entry?.text())).toEqual(['100', 'last']);
    await writes;
  });
});

describe('a session store', () => {
  it.each(packageNames['express-session'])('saves the rest of a session of %s that JSON cannot hold', async (name) => {
    const sessions = sessionsOn(store, `json-${name}/`);
    const { Session, Cookie } = loadSession(name) as unknown as Record<string, new (...all: unknown[]) => SessionData>;
    const session = new Session!({ sessionID: 'a' }, { cookie: new Cookie!({ maxAge: 3_600_000 }), user: 'ada' });
    await sessions.set('a', session);
    await sessions.set('a', Object.assign(session, { user: 'bob', page: NaN, done: () => 1, seen: new Set([1]) }));
    const saved = await sessions.get('a');
    expect(saved).toEqual({ cookie: expect.anything() as unknown, user: 'bob', page: null, seen: {} });
  });

  it('refuses an undefined prefix', () => {
    // @ts-expect-error The prefix must be a string.
    expect(() => new FlotillaSessionStore(store, { prefix: undefined })).toThrow('prefix is undefined');
  });
});

describe('Level', () => {
  function level(source: Store | string, given: object): FlotillaLevel {
    const db = new FlotillaLevel(source, { namespace: 'options', ...given });
    onTestFinished(() => db.close());
    return db;
  }

  it("accepts LevelDB's options, and refuses unknown ones that no hook receives", async () => {
    const tuning = { cacheSize: 1, compression: false, writeBufferSize: 1, maxOpenFiles: 1, multithreading: true };
    for (const source of [store, url()]) {
      await level(source, tuning).open();
      const cause = { code: 'invalid_argument', message: expect.stringContaining('"ttl"') as string };
      await expect(level(source, { ttl: 60 }).open()).rejects.toMatchObject({ cause });
      const withHook = level(source, { ttl: 60, namespaces: ['a'] });
      const received = new Promise((resolve) => withHook.hooks.postopen.add(async (given) => resolve(given)));
      expect(await received).toMatchObject({ ttl: 60, namespaces: ['a'] });
    }
  });

  it('does not open a namespace that has keys with errorIfExists', async () => {
    const given = { namespace: 'exists', errorIfExists: true };
    await level(store, given).put('k', 'v');
    await expect(level(store, given).open()).rejects.toMatchObject({
      code: 'LEVEL_DATABASE_NOT_OPEN',
      cause: { message: expect.stringContaining('errorIfExists') as string },
    });
  });

  it('has no limit for getMany', async () => {
    const absent = Array.from({ length: 1100 }, (_, n) => `absent${n}`);
    expect(await level(store, {}).hasMany(absent)).toEqual(absent.map(() => false));
  });

  it('reads one moment with getMany', async () => {
    const db = level(url(), { ...options, namespace: 'moment', autoBatch: false });
    const sizes = new Set<number>();
    for (let n = 0; n < 50; n += 1) {
      const batch = db.batch(ids.map((key) => ({ type: 'put', key, value: `${n}` })));
      const [values] = await Promise.all([db.getMany(ids), batch]);
      sizes.add(new Set(values).size);
    }
    expect(sizes).toEqual(new Set([1]));
  });
});

it('Keyv refuses an unknown option', () => {
  for (const source of [store, url()]) expect(() => new KeyvFlotilla(source, { table: 'x' } as never)).toThrow('table');
});
