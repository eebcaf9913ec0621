/** The calls of the session store, Keyv and the rate limiter. `loops.js` explains their form. */
import assert from 'node:assert/strict';
import { anyOf, below, checkValues, keyOf, numbersBelow, valuesOf } from '../application.js';
import { importEntry } from '../checkout.js';
import { inParallel } from '../requests.js';
import { operations as keyOperations, ownNumber, preload } from './key-calls.js';
import { timeoutMs } from './rows.js';

const hourMs = 3_600_000;
const sessionsMax = 2000;

async function connectFlotilla({ urls, checkout }) {
  return (await importEntry('.', checkout)).connect(urls, { timeoutMs });
}

async function connectRedis({ urls: [url] }) {
  return (await import('redis')).createClient({ url }).connect();
}

/** The calls that the middleware makes on a store. It passes the object from `createSession` to `touch` and `set`. */
function middlewareOn(store) {
  // Not `promisify`, which prints a warning for each call of a method that also returns a promise.
  const call = (method, ...args) =>
    new Promise((resolve, reject) => {
      void store[method](...args, (error, result) => (error ? reject(error) : resolve(result)));
    });
  return {
    load: async (id) => store.createSession({ sessionID: id }, await call('get', id)),
    touch: (id, session) => call('touch', id, session),
    save: (id, session) => call('set', id, session),
  };
}

/** Stores the row's sessions. Returns the size of their notes, and a function that picks one of a caller's ids. */
async function createSessions(client, { name, callers, keys, bytes = 256 }) {
  const { Cookie } = (await import('express-session')).default;
  const notes = valuesOf(bytes);
  const ids = numbersBelow(Math.min(keys, sessionsMax)).map((number) => `${name}-${number}`);
  await inParallel(ids, 32, (id) =>
    client.save(id, { cookie: new Cookie({ maxAge: hourMs }), visits: 0, note: anyOf(notes) }),
  );
  return { bytes, anyId: (caller) => ids[ownNumber(caller, { callers, keys: ids.length })] };
}

export const sessions = {
  clients: {
    async flotilla(target) {
      const { FlotillaSessionStore } = await importEntry('./express-session', target.checkout);
      const client = middlewareOn(new FlotillaSessionStore(await connectFlotilla(target)));
      return { ...client, remainingMs: async (id) => (await client.load(id)).cookie.maxAge };
    },

    async redis(target) {
      const { RedisStore } = await import('connect-redis');
      const redis = await connectRedis(target);
      return { ...middlewareOn(new RedisStore({ client: redis })), remainingMs: (id) => redis.pTTL(`sess:${id}`) };
    },
  },

  operations: {
    async touch(client, row) {
      const { bytes, anyId } = await createSessions(client, row);
      const request = async (id, maxAgeMs) => {
        const session = await client.load(id);
        assert.equal(session.note.length, bytes);
        session.cookie.maxAge = maxAgeMs;
        await client.touch(id, session);
      };
      return {
        call: (caller) => request(anyId(caller), hourMs),
        async verify() {
          const id = anyId(0);
          await request(id, 3 * hourMs);
          assert((await client.remainingMs(id)) > 2 * hourMs, 'a touch did not extend its session');
        },
      };
    },

    async save(client, row) {
      const { anyId } = await createSessions(client, row);
      const visits = new Map();
      return {
        async call(caller) {
          const id = anyId(caller);
          const session = await client.load(id);
          assert.equal(session.visits, visits.get(id) ?? 0);
          session.visits += 1;
          visits.set(id, session.visits);
          await client.save(id, session.touch());
        },
        async verify() {
          const [[id, count]] = visits;
          assert.equal((await client.load(id)).visits, count);
        },
      };
    },
  },
};

export const keyv = {
  clients: {
    async flotilla(target) {
      const { Keyv } = await import('keyv-6');
      const { KeyvFlotilla } = await importEntry('./keyv', target.checkout);
      const cache = new Keyv(new KeyvFlotilla(await connectFlotilla(target)), { namespace: 'bench' });
      return {
        get: (key) => cache.get(key),
        getMany: (keys) => cache.getMany(keys),
        set: (key, value) => cache.set(key, value, hourMs),
      };
    },

    async redis(target) {
      const redis = await connectRedis(target);
      return {
        get: async (key) => JSON.parse(await redis.get(key)),
        getMany: async (keys) => (await redis.mGet(keys)).map((json) => JSON.parse(json)),
        set: (key, value) => redis.set(key, JSON.stringify(value), { expiration: { type: 'PX', value: hourMs } }),
      };
    },
  },

  operations: {
    set: keyOperations.set,
    async getMany(client, row) {
      await preload(client, row);
      const anyKeys = () => numbersBelow(row.size).map(() => keyOf(below(row.keys)));
      return { call: async () => checkValues(await client.getMany(anyKeys()), row.size) };
    },
  },
};

/** Starts a window at a client's first request, and returns its count and the time that it has left. */
const hitScript = `
  local hits = redis.call('INCR', KEYS[1])
  if hits == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
  return { hits, redis.call('PTTL', KEYS[1]) }`;

export const limiter = {
  clients: {
    async flotilla(target) {
      const { FlotillaRateLimitStore } = await importEntry('./express-rate-limit', target.checkout);
      const store = new FlotillaRateLimitStore(await connectFlotilla(target));
      store.init({ windowMs: hourMs });
      return { hit: async (visitor) => (await store.increment(visitor)).totalHits };
    },

    async redis(target) {
      const redis = await connectRedis(target);
      const digest = await redis.scriptLoad(hitScript);
      const windowMs = [String(hourMs)];
      return { hit: async (visitor) => (await redis.evalSha(digest, { keys: [visitor], arguments: windowMs }))[0] };
    },
  },

  operations: {
    hit(client, { name, callers, keys }) {
      const hits = new Map();
      return {
        async call(caller) {
          // Few visitors, so that nearly all windows have begun by the end of the warm-up.
          const visitor = `${name}-${ownNumber(caller, { callers, keys: Math.min(keys, 256) })}`;
          hits.set(visitor, (hits.get(visitor) ?? 0) + 1);
          assert.equal(await client.hit(visitor), hits.get(visitor));
        },
      };
    },
  },
};
