/** The calls that sessions and rate limits make on their store, and the rules that let them omit others. */
import { promisify } from 'node:util';
import type { SessionData } from 'express-session';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { FlotillaRateLimitStore } from '../../../src/libraries/adapters/express-rate-limit.ts';
import { FlotillaSessionStore } from '../../../src/libraries/adapters/express-session.ts';
import { SimulatedStore } from './simulated-store.ts';

let simulated: SimulatedStore;
beforeEach(() => {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2030, 0) });
  simulated = new SimulatedStore();
});
afterEach(() => void vi.useRealTimers());

async function callsOf(work: () => Promise<unknown>): Promise<string[]> {
  const methods: string[] = [];
  simulated.before = (method) => methods.push(method);
  await work();
  simulated.before = () => {};
  return methods;
}

function newSessions() {
  const store = new FlotillaSessionStore(simulated.client, { ttl: '4s' });
  return {
    get: promisify(store.get.bind(store)),
    set: promisify<string, SessionData, unknown>(store.set.bind(store)),
    touch: promisify<string, SessionData, unknown>(store.touch.bind(store)),
    destroy: promisify<string, unknown>(store.destroy.bind(store)),
  };
}

describe.each([
  { cookie: 'a deadline', expires: () => new Date(Date.now() + 4000) },
  { cookie: 'no deadline', expires: () => null },
])('a session whose cookie has $cookie', ({ expires }) => {
  const data = (user: string) => ({ user, cookie: { originalMaxAge: null, expires: expires() } });
  let here: ReturnType<typeof newSessions>;
  let loaded: SessionData;
  beforeEach(async () => {
    here = newSessions();
    await here.set('a', data('ada'));
    loaded = (await here.get('a'))!;
  });

  it('is saved with one write', async () => {
    expect(await callsOf(() => here.set('a', loaded))).toEqual(['set']);
  });

  it('is touched with one write, which stores no change of the loaded object', async () => {
    simulated.pass(3000);
    expect(await callsOf(() => here.touch('a', Object.assign(loaded, data('changed'))))).toEqual(['set']);
    simulated.pass(3000);
    expect(await here.get('a')).toMatchObject({ user: 'ada' });
  });

  it('is read before its touch if this process has written it since the load', async () => {
    await here.touch('a', data('ada'));
    expect(await callsOf(() => here.touch('a', data('ada')))).toEqual(['get', 'set']);
  });

  it('is renewed, and keeps the save, if another process has saved it since the load', async () => {
    await newSessions().set('a', data('saved'));
    simulated.pass(3000);
    await here.touch('a', data('ada'));
    simulated.pass(3000);
    expect(await here.get('a')).toMatchObject({ user: 'saved' });
  });

  it('is not renewed if it has ended since the load, although downtime has kept its key', async () => {
    simulated.pass(4000, { down: true });
    await here.touch('a', data('ada'));
    expect(await here.get('a')).toBeNull();
  });

  it.each(['touch', 'set'] as const)('is not revived by a %s if another process has destroyed it', async (method) => {
    await newSessions().destroy('a');
    await here[method]('a', loaded);
    expect(await here.get('a')).toBeNull();
  });

  it('is not kept in memory if it is large, or 1,000 others have been loaded since', async () => {
    for (let n = 0; n < 1000; n += 1) await here.set(`${n}`, data('bob')).then(() => here.get(`${n}`));
    await here.set('large', data('x'.repeat(20_000))).then(() => here.get('large'));
    for (const id of ['a', 'large']) expect(await callsOf(() => here.touch(id, data('')))).toEqual(['get', 'set']);
    expect(await callsOf(() => here.touch('0', data('')))).toEqual(['set']);
  });
});

describe.each([
  [3000, 86_400_000],
  [86_400_000, 3000],
  [null, 86_400_000],
  [3000, null],
])('a session whose maxAge changes from %s to %s', (before, after) => {
  const cookieOf = (maxAge: number | null) => ({
    originalMaxAge: maxAge,
    expires: maxAge === null ? null : new Date(Date.now() + maxAge),
  });
  let here: ReturnType<typeof newSessions>;
  let slow: SessionData;
  const storedMaxAge = async () => (await here.get('a'))?.cookie.originalMaxAge;
  beforeEach(async () => {
    here = newSessions();
    await here.set('a', { cookie: cookieOf(before) });
    slow = (await here.get('a'))!;
  });

  it.each(['set', 'touch'] as const)(
    'keeps what a %s elsewhere has changed when a slower request ends',
    async (method) => {
      const there = newSessions();
      await there[method]('a', Object.assign((await there.get('a'))!, { cookie: cookieOf(after) }));
      // express-session's own arithmetic can lose a millisecond.
      await here.touch('a', Object.assign(slow, { cookie: cookieOf(before && before - 1) }));
      expect(await storedMaxAge()).toBe(after);
    },
  );

  it('keeps the change of a touch that waits beside plain ones', async () => {
    const changed = Object.assign((await here.get('a'))!, { cookie: cookieOf(after) });
    await Promise.all([slow, changed, slow].map((session) => here.touch('a', session)));
    expect(await storedMaxAge()).toBe(after);
  });
});

it('a rate limit starts a window with a put, also in place of one that has ended', async () => {
  const limiter = new FlotillaRateLimitStore(simulated.client);
  limiter.init({ windowMs: 1000 });
  for (let windows = 0; windows < 2; windows += 1) {
    expect(await callsOf(() => limiter.increment('a'))).toEqual(['get', 'get', 'set']);
    expect(await callsOf(() => limiter.increment('a'))).toEqual(['get', 'increment']);
    simulated.pass(1000, { down: true });
  }
});

it('a rate limit counts every hit of a first burst, for one put in each process', async () => {
  const limiters = ['here', 'there'].map(() => new FlotillaRateLimitStore(simulated.client, { prefix: 'burst/' }));
  for (const limiter of limiters) limiter.init({ windowMs: 1000 });
  const hits = [...limiters, ...limiters].map((limiter) => () => limiter.increment('a'));
  const calls = await callsOf(() => Promise.all(hits.map((hit) => hit())));
  expect(calls.filter((method) => method !== 'get').toSorted()).toEqual(['set', 'set', 'txn', 'txn', 'txn']);
  expect(await limiters[0]!.get('a')).toMatchObject({ totalHits: 4 });
});
