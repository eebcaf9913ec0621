/** The stores for Express: their methods, then the real middleware in two application processes while a node is killed. */
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import type { SessionData } from 'express-session';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { FlotillaRateLimitStore } from '../../../src/libraries/adapters/express-rate-limit.ts';
import { FlotillaSessionStore } from '../../../src/libraries/adapters/express-session.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

let cluster: TestCluster;
let store: Store;
const urls = (): string[] => cluster.nodes.map(({ url }) => url);
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, partitions: 3 });
  store = connect(urls(), { timeoutMs: 30_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

function sessionsAt(prefix: string, options = {}, client = store) {
  const sessions = new FlotillaSessionStore(client, { prefix, ...options });
  return {
    get: promisify(sessions.get.bind(sessions)),
    load: promisify(sessions.load.bind(sessions)),
    set: promisify<string, SessionData, unknown>(sessions.set.bind(sessions)),
    touch: promisify<string, SessionData, unknown>(sessions.touch.bind(sessions)),
    destroy: promisify<string, unknown>(sessions.destroy.bind(sessions)),
    all: promisify(sessions.all.bind(sessions)),
    length: promisify(sessions.length.bind(sessions)),
    clear: promisify<unknown>(sessions.clear.bind(sessions)),
  };
}

const data = (user: string, expires: Date | null = null) => ({ user, cookie: { originalMaxAge: null, expires } });
const hourMs = 3_600_000;
const inHours = (hours: number): Date => new Date(Date.now() + hours * hourMs);
const hoursLeft = async (key: string): Promise<number> =>
  Math.round(((await store.get(key))!.expiresAt!.getTime() - Date.now()) / hourMs);

describe('the session store', () => {
  it('lists, counts and clears the sessions of its prefix, whatever their ids', async () => {
    const [sessions, others] = [sessionsAt('list/'), sessionsAt('list/2/')];
    const ids = ['', '%7B', '{a}', 'a/b', 'ä', '__proto__', ...Array.from({ length: 300 }, (_, n) => `id${n}`)];
    await Promise.all([...ids, 'gone'].map((id) => sessions.set(id, data(id))));
    await others.set('other', data('other'));
    await sessions.destroy('gone');
    expect(await sessions.all()).toEqual(Object.fromEntries(ids.map((id) => [id, data(id)])));
    expect(await sessions.length()).toBe(ids.length);
    await sessions.clear();
    await sessions.set('id7', data('again'));
    expect([await sessions.length(), await sessions.get('id7'), await others.length()]).toEqual([0, null, 1]);
  });

  it('expires a session with its cookie or after ttl, and a touch renews only the cookie', async () => {
    const sessions = sessionsAt('ttl/', { ttl: 7200 });
    await sessions.set('a', data('ada'));
    expect(await hoursLeft('ttl/live/{a}')).toBe(2);
    await sessions.set('a', data('ada', inHours(5)));
    expect(await hoursLeft('ttl/live/{a}')).toBe(5);
    const renewed = inHours(9);
    await sessions.touch('a', data('stale', renewed));
    expect(await hoursLeft('ttl/live/{a}')).toBe(9);
    expect(await sessions.get('a')).toMatchObject({ user: 'ada', cookie: { expires: renewed.toISOString() } });
    await sessions.set('a', data('ada', inHours(1e6)));
    expect(await hoursLeft('ttl/live/{a}')).toBe(87_600);
    await sessions.set('a', data('ada', inHours(-1)));
    await expect.poll(() => sessions.get('a')).toBeNull();
  });

  it('ends a session at its deadline although its TTL lasts', async () => {
    const sessions = sessionsAt('paused/');
    await Promise.all(['a', 'b'].map((id) => sessions.set(id, data('ada', inHours(1)))));
    // As after downtime, the stored deadlines have passed and the TTLs have not.
    const deadline = inHours(-1);
    const overdue = JSON.stringify(data('ada', deadline));
    const contentType = `application/json; expires=${deadline.getTime()}`;
    await store.set('paused/live/{a}', overdue, { keepTtl: true, contentType });
    // As it was stored before version 0.9.
    await store.set('paused/live/{b}', overdue, { ttl: '3h' });
    await store.set('paused/expiry/{b}', '', { ttl: '1h' });
    expect([await sessions.get('a'), Object.keys((await sessions.all())!)]).toEqual([null, []]);
  });

  it('does not revive a session from a copy in another process, or by a touch', async () => {
    const [here, there] = [sessionsAt('copy/'), sessionsAt('copy/')];
    await here.set('a', data('ada'));
    await here.destroy('a');
    await there.set('a', data('ada'));
    await there.touch('a', data('ada'));
    expect(await here.get('a')).toBeNull();
  });

  it('does not revive a session that was loaded or saved, even after its tombstone has expired', async () => {
    const sessions = sessionsAt('late/');
    const saved = data('ada');
    await sessions.set('a', saved);
    const held = [saved, (await sessions.get('a'))!, (await sessions.load('a'))!, (await sessions.all())!['a']!];
    await sessions.destroy('a');
    expect((await store.delete('late/destroyed/{a}')).deleted).toBe(true);
    for (const session of held) {
      await sessions.set('a', session);
      expect(await sessions.get('a')).toBeNull();
    }
    await sessions.set('b', saved);
    expect(await sessions.get('b')).toEqual(saved);
  });

  it('applies overlapping saves of one session in order, also after a failed one', async () => {
    const sessions = sessionsAt('order/');
    const session = data('');
    const saves = ['x'.repeat(2 ** 21), 'x'.repeat(500_000), 'last'].map((user) =>
      sessions.set('a', Object.assign(session, { user })),
    );
    expect((await Promise.allSettled(saves)).map(({ status }) => status)).toEqual([
      'rejected',
      'fulfilled',
      'fulfilled',
    ]);
    expect(await sessions.get('a')).toEqual(data('last'));
  });

  it('reports a failure to the callback, or else as a warning', async () => {
    const closed = connect(urls());
    await closed.close();
    await expect(sessionsAt('closed/', {}, closed).get('a')).rejects.toMatchObject({ code: 'closed' });
    const warned = once(process, 'warning');
    new FlotillaSessionStore(closed).destroy('a');
    expect(await warned).toMatchObject([{ code: 'closed' }]);
  });
});

describe('the rate limit store', () => {
  function limiter(prefix: string, windowMs = hourMs): FlotillaRateLimitStore {
    const hits = new FlotillaRateLimitStore(store, { prefix });
    hits.init({ windowMs });
    return hits;
  }

  it('counts a burst exactly, and resets one client or all of its own', async () => {
    const [hits, others] = [limiter('burst/'), limiter('other/')];
    const counts = await Promise.all(Array.from({ length: 2000 }, () => hits.increment('a')));
    expect(new Set(counts.map(({ totalHits }) => totalHits)).size).toBe(2000);
    expect(await hoursLeft('burst/a')).toBe(1);
    await Promise.all([hits.increment('b'), others.increment('b'), hits.decrement('a')]);
    expect(await hits.get('a')).toEqual({ totalHits: 1999, resetTime: expect.any(Date) as Date });
    await hits.resetKey('a');
    expect([await hits.get('a'), await hits.get('b')]).toMatchObject([undefined, { totalHits: 1 }]);
    await hits.resetAll();
    expect([await hits.get('b'), await others.get('b')]).toMatchObject([undefined, { totalHits: 1 }]);
  });

  it('ends a window although the hits continue', async () => {
    const hits = limiter('window/', 500);
    await hits.increment('a');
    await expect.poll(async () => (await hits.increment('a')).totalHits).toBe(1);
  });

  it('gives no credit for a decrement without a hit', async () => {
    const hits = limiter('credit/');
    await hits.decrement('a');
    expect(await hits.get('a')).toBeUndefined();
    await hits.increment('a');
    await Promise.all([hits.decrement('a'), hits.decrement('a'), hits.decrement('a')]);
    await hits.increment('a');
    expect((await hits.increment('a')).totalHits).toBe(2);
  });

  it('takes any client key', async () => {
    const hits = limiter('keys/');
    const keys = ['', '::1', '\ud800', 'x'.repeat(5000), 'x'.repeat(5001), 7 as unknown as string];
    for (const key of keys) expect((await hits.increment(key)).totalHits).toBe(1);
  });
});

it.each<[RegExp, () => unknown]>([
  [/must be a store/, () => new FlotillaSessionStore('localhost:7001' as never)],
  [/Await it first/, () => new FlotillaRateLimitStore(Promise.resolve(store) as never)],
  [/no option "client"/, () => new FlotillaSessionStore(store, { client: store } as never)],
  [/prefix must be/, () => new FlotillaRateLimitStore(store, { prefix: '' })],
  [/Invalid ttl "soon"/, () => new FlotillaSessionStore(store, { ttl: 'soon' })],
  [/windowMs must be/, () => new FlotillaRateLimitStore(store).init({ windowMs: 0 })],
])('a bad argument is refused: %s', (message, create) => expect(create).toThrow(message));

describe('the middleware in two application processes', () => {
  const children: ChildProcess[] = [];
  let ports: number[];
  beforeAll(async () => {
    const start = async (): Promise<number> => {
      const child = fork(new URL('express-app.js', import.meta.url), [urls().join()], { execArgv: [] });
      children.push(child);
      return ((await once(child, 'message')) as [number])[0];
    };
    ports = await Promise.all([start(), start()]);
  });
  afterAll(() => children.forEach((child) => child.kill()));

  const request = (app: number, path: string, cookie = ''): Promise<Response> =>
    fetch(`http://127.0.0.1:${ports[app % 2]}${path}`, { headers: { cookie } });
  const json = async (app: number, path: string, cookie = ''): Promise<unknown> =>
    (await request(app, path, cookie)).json();
  const cookieOf = (response: Response): string => response.headers.get('set-cookie')!.split(';')[0]!;
  async function logIn(): Promise<string> {
    const response = await request(0, '/visit');
    expect(await response.json()).toBe(1);
    return cookieOf(response);
  }

  it.each(['loaded', 'new'])('keeps a %s session destroyed when a slower request saves it', async (kind) => {
    const known = kind === 'loaded' ? await logIn() : undefined;
    const slow = await request(0, known === undefined ? '/slow?save' : '/slow', known);
    const cookie = known ?? cookieOf(slow);
    expect(await json(1, '/peek', cookie)).toBe(1);
    expect(await json(1, '/logout', cookie)).toBe('out');
    // The request may outlast the tombstone.
    expect(await store.deletePrefix('session/destroyed/')).toEqual({ deleted: 1 });
    await json(0, '/release');
    expect(await slow.json()).toBe('done');
    expect(await json(1, '/peek', cookie)).toBe(0);
  });

  it('loses no session write and counts each request once while a node is killed', async () => {
    const cookies = await Promise.all(Array.from({ length: 6 }, logIn));
    const { partition } = await store.cluster.locate('rate-limit/127.0.0.1');
    const leader = await vi.waitUntil(() => cluster.leaderOf(partition), { timeout: 60_000 });
    const statuses: number[] = [];
    const used = new Set<unknown>();
    let killed: Promise<void> | undefined;
    const browse = async (cookie: string): Promise<void> => {
      for (let visits = 2; visits < 12; visits += 1) {
        expect(await json(visits, '/visit', cookie)).toBe(visits);
        const response = await request(visits, '/limited');
        if (response.ok) used.add(await response.json());
        if (statuses.push(response.status) === 15) killed = leader.kill();
      }
    };
    await Promise.all(cookies.map(browse));
    await killed;
    expect(statuses.toSorted((a, b) => a - b)).toEqual([
      ...Array<number>(40).fill(200),
      ...Array<number>(20).fill(429),
    ]);
    expect(used.size).toBe(40);
    expect((await store.get('rate-limit/127.0.0.1'))!.text()).toBe('60');
  });
});
