/** The adapters with slow calls, outages and downtime, and on the keys of earlier versions, in simulated time. */
import { performance } from 'node:perf_hooks';
import { promisify } from 'node:util';
import type { SessionData } from 'express-session';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { FlotillaRateLimitStore } from '../../../src/libraries/adapters/express-rate-limit.ts';
import { FlotillaSessionStore } from '../../../src/libraries/adapters/express-session.ts';
import { KeyvFlotilla } from '../../../src/libraries/adapters/keyv.ts';
import { failure, SimulatedStore } from './simulated-store.ts';
import { loadKeyv, packageNames } from './versions.ts';

let simulated: SimulatedStore;
let warnings: unknown[];
vi.mock('../../../src/client/connect.ts', () => ({ connect: () => simulated.client }));
beforeEach(() => {
  vi.useFakeTimers({ toFake: ['Date', 'setTimeout', 'clearTimeout'], now: Date.UTC(2030, 0) });
  vi.spyOn(performance, 'now').mockImplementation(() => Date.now());
  warnings = vi.spyOn(process, 'emitWarning').mockReturnValue().mock.calls;
  simulated = new SimulatedStore();
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Delays the next call by 50 ms, so that a later one can overtake it. */
function delayNextCall(): void {
  simulated.before = () => {
    simulated.before = () => {};
    return sleep(50);
  };
}

/** Each call retries for five seconds, as the client does. */
function startOutage(): { end: () => void } {
  let down = true;
  simulated.before = async () => {
    for (let waitedMs = 0; waitedMs < 5000; waitedMs += 100) {
      if (!down) return;
      await sleep(100);
    }
    throw failure('unreachable');
  };
  return { end: () => void (down = false) };
}

/** Lets simulated time pass until the call has ended. */
async function timed(call: Promise<unknown>): Promise<{ ms: number; value?: unknown; code?: unknown }> {
  const startedAt = Date.now();
  const ended: { ms: number }[] = [];
  void call
    .then(
      (value) => ({ value }),
      (error: unknown) => ({ code: (error as { code: unknown }).code }),
    )
    .then((result) => ended.push({ ...result, ms: Date.now() - startedAt }));
  for (let stepMs = 0; ended.length === 0; stepMs = 50) await vi.advanceTimersByTimeAsync(stepMs);
  return ended[0]!;
}

function newSessions() {
  const store = new FlotillaSessionStore(simulated.client);
  return {
    store,
    get: promisify(store.get.bind(store)),
    set: promisify<string, SessionData, unknown>(store.set.bind(store)),
    touch: promisify<string, SessionData, unknown>(store.touch.bind(store)),
    destroy: promisify<string, unknown>(store.destroy.bind(store)),
    length: promisify(store.length.bind(store)),
  };
}

function newLimiter(windowMs = 60_000): FlotillaRateLimitStore {
  const limiter = new FlotillaRateLimitStore(simulated.client, { prefix: 'rate-limit/' });
  limiter.init({ windowMs });
  return limiter;
}

const hourMs = 3_600_000;
const data = (user: string) => ({ user, cookie: { originalMaxAge: 4000, expires: new Date(Date.now() + 4000) } });

describe('sessions', () => {
  it('survive a save after touches have moved the deadline', async () => {
    const sessions = newSessions();
    await sessions.set('a', data('ada'));
    for (let second = 0; second < 5; second += 1) {
      simulated.pass(1000);
      await sessions.touch('a', data('ada'));
    }
    await sessions.set('a', (await sessions.get('a'))!);
    simulated.pass(3999);
    expect(await sessions.get('a')).toMatchObject({ user: 'ada' });
    simulated.pass(1, { down: true });
    expect([await sessions.get('a'), await sessions.length()]).toEqual([null, 0]);
  });

  /** Writes the keys again with the TTLs that they had, `gapMs` apart, as an import of an old export does. */
  async function importAfter(ms: number, keys: readonly string[], gapMs: number): Promise<void> {
    const entries = await simulated.client.getMany(keys);
    const exportedAt = Date.now();
    simulated.pass(ms);
    for (const [index, entry] of entries.entries()) {
      const ttl = `${entry!.expiresAt!.getTime() - exportedAt}ms`;
      await simulated.client.set(keys[index]!, entry!.text(), { ttl, contentType: entry!.contentType });
      simulated.pass(gapMs);
    }
  }

  const [liveKey, expiryKey] = ['session/live/{a}', 'session/expiry/{a}'];
  const forAnHour = () => ({ user: 'ada', cookie: { originalMaxAge: hourMs, expires: new Date(Date.now() + hourMs) } });

  it.each([
    ['this version', [liveKey], 0],
    ['0.8', [expiryKey, liveKey], 30_000],
    ['0.8', [liveKey, expiryKey], 600_000],
  ])('that %s saved stay ended after an import of %j, %i ms apart', async (writer, keys, gapMs) => {
    const sessions = newSessions();
    if (writer === '0.8') {
      await simulated.client.set(liveKey, JSON.stringify(forAnHour()), { ttl: '1h', contentType: 'application/json' });
      await simulated.client.set(expiryKey, '', { ttl: '1h' });
    } else await sessions.set('a', forAnHour());
    expect(await sessions.get('a')).toMatchObject({ user: 'ada' });
    await importAfter(2 * hourMs, keys, gapMs);
    for (; simulated.keys().length > 0; simulated.pass(10_000)) {
      await sessions.touch('a', forAnHour());
      expect([await sessions.get('a'), await sessions.length()]).toEqual([null, 0]);
    }
  });

  it.each(['import', 'downtime'])(
    'whose cookie has no expiry end after a day without use, despite %s',
    async (cause) => {
      const sessions = newSessions();
      const session = { user: 'ada', cookie: { originalMaxAge: null } };
      await sessions.set('a', session);
      simulated.pass(23 * hourMs);
      await sessions.touch('a', session);
      simulated.pass(23 * hourMs);
      expect(await sessions.get('a')).toEqual(session);
      if (cause === 'import') await importAfter(hourMs, [liveKey], 0);
      else simulated.pass(hourMs, { down: true });
      expect([await sessions.get('a'), await sessions.length()]).toEqual([null, 0]);
    },
  );

  it('that version 0.2 saved last as long as the TTL that it has renewed', async () => {
    const sessions = newSessions();
    await simulated.client.set(liveKey, JSON.stringify(forAnHour()), { ttl: '1h' });
    simulated.pass(hourMs / 2);
    await simulated.client.touch(liveKey, '1h');
    simulated.pass(hourMs * 0.75);
    await sessions.set('a', (await sessions.get('a'))!);
    simulated.pass(hourMs / 4 - 1);
    expect(await sessions.length()).toBe(1);
    simulated.pass(1);
    expect(await sessions.get('a')).toBeNull();
  });

  it('are not revived after their deadline if they were destroyed, however long ago', async () => {
    const sessions = newSessions();
    const session = data('ada');
    await sessions.set('a', session);
    await newSessions().destroy('a');
    for (let hour = 0; hour < 30; hour += 1) {
      simulated.pass(3_600_000);
      await sessions.set('a', Object.assign(session, data('ada')));
      expect(await sessions.get('a')).toBeNull();
    }
  });

  it('are not revived by an object from a listing, even after the tombstone has expired', async () => {
    const sessions = newSessions();
    await sessions.set('a', data('ada'));
    const listed = await promisify(sessions.store.all.bind(sessions.store))();
    await sessions.destroy('a');
    simulated.pass(30 * 3_600_000);
    await sessions.set('a', Object.assign(listed!['a']!, data('ada')));
    expect(await sessions.get('a')).toBeNull();
  });

  it('are not revived by a copy that was refused once, even after the tombstone has expired', async () => {
    const sessions = newSessions();
    const copy = data('ada');
    await sessions.destroy('a');
    await sessions.set('a', copy);
    simulated.pass(30 * 3_600_000);
    await sessions.set('a', Object.assign(copy, data('ada')));
    expect(await sessions.get('a')).toBeNull();
  });

  it.each(['save', 'destroy'])('stay destroyed if the other call precedes each write of a %s', async (overtaken) => {
    const save = () => newSessions().set('a', data('ada'));
    const destroy = () => newSessions().destroy('a');
    const [call, other] = overtaken === 'save' ? [save, destroy] : [destroy, save];
    const overtake = async (method: string) => {
      if (method === 'get') return;
      simulated.before = () => {};
      await other();
      simulated.before = overtake;
    };
    simulated.before = overtake;
    await call();
    expect(await newSessions().get('a')).toBeNull();
  });

  it('keep a save of another process that overlaps a touch', async () => {
    const [here, there] = [newSessions(), newSessions()];
    await here.set('a', data('ada'));
    simulated.before = (method) => {
      if (method === 'get') return undefined;
      simulated.before = () => {};
      return there.set('a', data('saved'));
    };
    await here.touch('a', data('ada'));
    expect(await here.get('a')).toMatchObject({ user: 'saved' });
  });

  it('are read after the pending save or destroy of this process', async () => {
    const sessions = newSessions();
    delayNextCall();
    sessions.store.set('a', data('first'));
    sessions.store.set('a', data('second'));
    expect(await timed(Promise.all([sessions.get('a'), sessions.length()]))).toMatchObject({
      value: [{ user: 'second' }, 1],
    });
    delayNextCall();
    sessions.store.destroy('a');
    expect(await timed(sessions.get('a'))).toMatchObject({ value: null });
  });

  it.each(['set', 'touch'] as const)('take two writes for a burst of %s, and keep the last', async (method) => {
    const sessions = newSessions();
    await sessions.set('a', data('ada'));
    const loaded = await Promise.all(Array.from({ length: 50 }, () => sessions.get('a')));
    const methods: string[] = [];
    simulated.before = (name) => methods.push(name);
    for (const [index, session] of loaded.entries()) session!.cookie.path = `/${index}`;
    await Promise.all(loaded.map((session) => sessions[method]('a', session!)));
    expect(methods.filter((name) => name !== 'get')).toEqual(['set', 'set']);
    expect(await sessions.get('a')).toMatchObject({ cookie: { path: '/49' } });
  });

  it('do not queue one timeout after another during an outage', async () => {
    const sessions = newSessions();
    startOutage();
    const saves = Array.from({ length: 20 }, () => sessions.set('a', data('ada')));
    expect((await timed(Promise.allSettled(saves))).ms).toBe(10_000);
  });

  it('take null for no callback', async () => {
    simulated.before = () => Promise.reject(failure('closed'));
    newSessions().store.destroy('a', null as never);
    await vi.advanceTimersByTimeAsync(0);
    expect(warnings).toHaveLength(1);
  });
});

describe('rate limits', () => {
  it.each(['decrement', 'resetKey', 'resetAll'] as const)('count a hit after a pending %s', async (method) => {
    const limiter = newLimiter();
    await limiter.increment('a');
    delayNextCall();
    void limiter[method]('a');
    expect(await timed(limiter.increment('a'))).toMatchObject({ value: { totalHits: 1 } });
  });

  it('continue a window that version 0.2 stored with only a TTL', async () => {
    await simulated.client.increment('rate-limit/a', { ttl: 60 });
    expect(await newLimiter().increment('a')).toEqual({ totalHits: 2, resetTime: new Date(Date.now() + 60_000) });
  });

  it('keep a long window while a short one with the same prefix restarts', async () => {
    const [general, logins] = [newLimiter(1000), newLimiter(60_000)];
    for (const totalHits of [1, 2, 3]) {
      expect(await general.increment('a')).toMatchObject({ totalHits: 1 });
      simulated.pass(totalHits === 2 ? 1000 : 0);
      expect(await logins.increment('a')).toMatchObject({ totalHits });
      simulated.pass(1000);
    }
    simulated.pass(60_000);
    expect(await logins.increment('a')).toMatchObject({ totalHits: 1 });
    expect(simulated.keys()).toEqual(['rate-limit/a']);
  });

  it.each([
    [1000, 60_000],
    [60_000, 1000],
  ])('use the longer window of an instance that is given %i ms and %i ms', async (firstMs, secondMs) => {
    const limiter = newLimiter(firstMs);
    limiter.init({ windowMs: secondMs });
    expect(await limiter.increment('a')).toEqual({ totalHits: 1, resetTime: new Date(Date.now() + 60_000) });
  });

  it('count each hit of a burst that restarts a window after downtime', async () => {
    await newLimiter().increment('a');
    simulated.pass(60_000, { down: true });
    const hits = await Promise.all([1, 2, 3].map(() => newLimiter().increment('a')));
    expect(hits.map(({ totalHits }) => totalHits)).toEqual([1, 2, 3]);
  });

  it('report a failed reset to a caller that awaits it, and never as an unhandled rejection', async () => {
    const limiter = newLimiter();
    simulated.before = () => Promise.reject(failure('closed'));
    void limiter.resetKey('a');
    void limiter.resetAll();
    await expect(limiter.resetKey('a')).rejects.toMatchObject({ code: 'closed' });
    await expect(limiter.decrement('a')).resolves.toBeUndefined();
    expect(warnings).toHaveLength(4);
  });
});

describe.each<[string, () => () => Promise<unknown>]>([
  ['a hit', (limiter = newLimiter()) => limiter.increment.bind(limiter, 'a')],
  ['loading a session', (sessions = newSessions()) => sessions.get.bind(undefined, 'a')],
])('%s', (_, create) => {
  it('fails at once after the first failure, until the cluster is back', async () => {
    const call = create();
    const outage = startOutage();
    expect(await timed(call())).toEqual({ code: 'unreachable', ms: 5000 });
    for (const idleMs of [0, 0, 0, 500, 7000, 0, 60_000]) {
      await vi.advanceTimersByTimeAsync(idleMs);
      const { code, ms } = await timed(call());
      expect([code, ms <= 200]).toEqual(['unreachable', true]);
    }
    outage.end();
    await vi.advanceTimersByTimeAsync(100);
    expect(await timed(call())).toHaveProperty('value');
  });

  it('succeeds as the first call after an outage that ended without traffic', async () => {
    const call = create();
    const outage = startOutage();
    await timed(call());
    await vi.advanceTimersByTimeAsync(60_000);
    outage.end();
    expect(await timed(call())).toHaveProperty('value');
  });

  it('is not refused because one call failed while others succeeded', async () => {
    const call = create();
    startOutage();
    const failed = call().catch(() => {});
    await vi.advanceTimersByTimeAsync(0);
    simulated.before = () => sleep(300);
    await timed(Promise.all([failed, call()]));
    expect(await timed(call())).toHaveProperty('value');
  });
});

describe.each(packageNames.keyv)('%s', (name) => {
  const newKeyv = () => new (loadKeyv(name))(new KeyvFlotilla('simulated'), { namespace: 'n' });

  it('applies the writes of a key in the order of the calls', async () => {
    const keyv = newKeyv();
    delayNextCall();
    await timed(Promise.all([keyv.set('k', 1), keyv.set('k', 2)]));
    expect(await keyv.get('k')).toBe(2);
  });

  it('merges queued writes of a key, but not across a delete', async () => {
    const store = new KeyvFlotilla('simulated');
    const keyv = new (loadKeyv(name))(store);
    const key = name === 'keyv-6' ? 'k' : 'keyv:k';
    const methods: string[] = [];
    simulated.before = (method) => methods.push(method);
    const set = (value: number) => store.set(key, JSON.stringify({ value }));
    await Promise.all([set(1), set(2), set(3), store.delete(key), set(4), set(5)]);
    expect([await keyv.get('k'), methods.filter((method) => method === 'set').length]).toEqual([5, 3]);
  });

  it('starts no delete for an entry that expired during downtime, which Keyv 5.0 would not await', async () => {
    const keyv = newKeyv();
    await keyv.set('k', 1, 1000);
    simulated.pass(2000, { down: true });
    const methods: string[] = [];
    simulated.before = (method) => methods.push(method);
    expect((await keyv.iterator!(undefined).next()).done).toBe(true);
    expect(methods.filter((method) => method === 'delete' || method === 'txn')).toEqual([]);
  });

  it('deletes an entry that expired during downtime, which for Keyv 6 did not exist', async () => {
    const keyv = newKeyv();
    await keyv.set('k', 1, 1000);
    simulated.pass(2000, { down: true });
    expect([await keyv.delete('k'), simulated.keys()]).toEqual([name !== 'keyv-6', []]);
  });
});
