/** Which reads of the libraries show one instant, and what that costs, on a node with several partitions. */
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { connect, FlotillaError, type Store } from '../../src/client/connect.ts';
import { FlotillaRateLimitStore } from '../../src/libraries/adapters/express-rate-limit.ts';
import { FlotillaSessionStore } from '../../src/libraries/adapters/express-session.ts';
import { KeyvFlotilla } from '../../src/libraries/adapters/keyv.ts';
import { FlotillaLevel } from '../../src/libraries/adapters/level.ts';
import { collection } from '../../src/libraries/collections/collection.ts';
import { queue } from '../../src/libraries/queue/queue.ts';
import { all, intercepted } from '../client/support/intercepted.ts';
import { startCluster, type TestCluster } from '../start-cluster.ts';
import { failure } from './adapters/simulated-store.ts';

let cluster: TestCluster;
let root: Store;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 4 });
  root = connect(cluster.nodes[0]!.url, { timeoutMs: 60_000 });
  return () => root.close().finally(() => cluster.close());
});
beforeEach(() => void (store = root.namespace(`${randomUUID()}/`)));

const range = (length: number) => Array.from({ length }, (_, n) => n);
const named = (n: number) => String(n).padStart(4, '0');

async function metric(name: string): Promise<number> {
  const lines = (await (await fetch(`${cluster.nodes[0]!.url}/metrics`)).text()).split('\n');
  const series = lines.filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`));
  expect(series).not.toEqual([]);
  return series.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}

const expectNoViews = () => expect.poll(() => metric('flotilla_read_views'), { timeout: 20_000 }).toBe(0);

/** The names of the reads that `use` makes on its store. */
async function callsOf(use: (counted: Store) => Promise<unknown>): Promise<string[]> {
  const calls: string[] = [];
  const noting = (name: string) => [name, (send: () => unknown) => (calls.push(name), send())] as const;
  await use(intercepted(store, Object.fromEntries(['getMany', 'page', 'scan', 'snapshot', 'txn'].map(noting))));
  return calls;
}

describe('a collection', () => {
  const schema = z.object({ price: z.number(), tags: z.array(z.string()).optional() });
  const indexes = { price: { fields: ['price'] }, tag: { fields: ['tags'], multiEntry: true } } as const;
  const productsOf = (own: Store) => collection(own, 'products', { schema, indexes });
  let products: ReturnType<typeof productsOf>;
  beforeEach(() => (products = productsOf(store)).buildIndexes());

  const itemsOf = (count: number) => range(count).map((n) => ({ id: named(n), value: { price: 100 + n } }));
  const fill = (count: number) => products.insertMany(itemsOf(count));

  /** In one transaction, adds the same amount to the first and the last of the prices. */
  const raiseEnds = (count: number) =>
    store.transaction(async (tx) => {
      for (const id of [named(0), named(count - 1)]) {
        await products.in(tx).update(id, ({ price }) => ({ price: price + 1 }));
      }
    });

  it('visits each record once in a loop that raises the prices by which it lists, and releases its snapshot', async () => {
    await fill(120);
    const visited: string[] = [];
    for await (const { id, value } of products.by('price').list()) {
      visited.push(id);
      await products.update(id, { price: value.price * 1.1 });
    }
    expect(visited).toEqual(range(120).map(named));
    await expectNoViews();
  });

  it.each([
    { by: 'id', options: {} },
    { by: 'id', options: { limit: 250, onInvalid: () => {} } },
    { by: 'price', options: {} },
    { by: 'price', options: { limit: 250 } },
  ])('lists the records by $by with $options as they were at its first item', async ({ by, options }) => {
    await fill(250);
    const listed = [];
    for await (const item of (by === 'id' ? products : products.by('price')).list(options)) {
      if (listed.push(item) === 1) await raiseEnds(250);
    }
    expect(listed).toEqual(itemsOf(250));
  });

  it.each(['id', 'price'])("sees a later write in a listing by %s with consistency 'latest'", async (by) => {
    await fill(250);
    const prices: number[] = [];
    for await (const { value } of (by === 'id' ? products : products.by('price')).list({ consistency: 'latest' })) {
      if (prices.push(value.price) === 1) await raiseEnds(250);
    }
    expect([prices[0], prices.at(-1)]).toEqual([100, 350]);
  });

  describe.each([1, Infinity])('whose record moves before %d of the reads of records', (movesMax) => {
    let moving: ReturnType<typeof productsOf>;
    beforeEach(async () => {
      await products.insertMany(range(3).map((n) => ({ id: named(n), value: { price: n, tags: [`t${n}`] } })));
      let moves = 0;
      async function moveFirst(send: () => unknown): Promise<unknown> {
        if ((moves += 1) <= movesMax) await products.set(named(0), { price: moves / 10, tags: [`moved${moves}`] });
        return send();
      }
      const snapshot = async (send: () => Promise<Store>) => intercepted(await send(), { getMany: moveFirst });
      moving = productsOf(intercepted(store, { txn: moveFirst, getMany: moveFirst, snapshot }));
    });

    it('lists it', async () => {
      expect((await all(moving.by('price').list())).map(({ id }) => id)).toEqual(range(3).map(named));
    });

    it('has it on a page, whose cursor leads to the next', async () => {
      const first = await moving.by('price').page({ limit: 2 });
      const second = await products.by('price').page({ cursor: first.cursor });
      expect([...first.entries, ...second.entries].map(({ id }) => id)).toEqual(range(3).map(named));
      await expectNoViews();
    });

    it('counts it', async () => {
      expect(await moving.by('tag').count()).toBe(3);
    });
  });

  it('needs no snapshot for a short listing', async () => {
    await fill(150);
    const byPrice = (own: Store) => productsOf(own).by('price');
    expect(await callsOf((own) => all(byPrice(own).list({ limit: 10 })))).toEqual(['page', 'txn']);
    expect(await callsOf((own) => byPrice(own).page())).toEqual(['page', 'txn']);
    expect(await callsOf((own) => byPrice(own).count())).toEqual(['page']);
    expect(await callsOf((own) => all(productsOf(own).by('tag').list()))).toEqual(['page']);
    expect(await callsOf((own) => all(productsOf(own).list({ limit: 10 })))).toEqual(['scan']);
  });

  it.each(['id', 'price'])('reaches its limit by %s beyond an invalid record, and reports it once', async (by) => {
    await fill(150);
    await store.setJson(`products/records/${named(0)}`, { price: 100, tags: 7 });
    const invalid: string[] = [];
    const calls = await callsOf(async (own) => {
      const listings = by === 'id' ? productsOf(own) : productsOf(own).by('price');
      const listed = await all(listings.list({ limit: 2, onInvalid: (_, id) => invalid.push(id) }));
      expect(listed).toEqual(itemsOf(3).slice(1));
    });
    expect([invalid, calls.includes('snapshot')]).toEqual([[named(0)], false]);
  });

  it('reads more records than one transaction can, with and without snapshots', async () => {
    await fill(1010);
    const snapshot = () => Promise.reject(failure('feature_not_enabled'));
    for (const byPrice of [products, productsOf(intercepted(store, { snapshot }))].map((one) => one.by('price'))) {
      expect(await all(byPrice.list())).toEqual(itemsOf(1010));
      expect((await byPrice.page({ limit: 2000 })).entries).toEqual(itemsOf(1010));
      expect(await byPrice.count()).toBe(1010);
    }
    await expectNoViews();
  });

  it('reads a page again from a new snapshot if it has lost the first', async () => {
    await fill(3);
    let pages = 0;
    const page = (send: () => unknown) => ((pages += 1) === 1 ? Promise.reject(failure('snapshot_expired')) : send());
    const snapshot = async (send: () => Promise<Store>) => intercepted(await send(), { page });
    const txn = () => Promise.reject(failure('txn_conflict'));
    const { entries } = await productsOf(intercepted(store, { snapshot, txn })).by('price').page();
    expect([entries, pages]).toEqual([itemsOf(3), 2]);
  });

  it("omits the scan's last key from the error of a lost snapshot, because it has not listed that record", async () => {
    await fill(3);
    const cause = failure('snapshot_expired');
    async function* scan(send: () => AsyncIterable<unknown>) {
      yield* send();
      const { code, detail, outcome, retryable } = cause;
      throw new FlotillaError({ code, detail, outcome, retryable, cause, lastKey: 'products/records/0002' });
    }
    await expect(all(productsOf(intercepted(store, { scan })).list())).rejects.toBe(cause);
  });

  it('refuses an unknown consistency', async () => {
    await expect(products.count({ consistency: 'stale' as never })).rejects.toThrow('"linearizable" or "latest"');
  });
});

describe('a Level iterator', () => {
  const keys = range(250).map(named);
  const levelOn = (own: Store) => {
    const db = new FlotillaLevel(own, { namespace: 'db' });
    onTestFinished(() => db.close());
    return db;
  };
  let db: FlotillaLevel;
  beforeEach(() => (db = levelOn(store)).batch(keys.map((key) => ({ type: 'put', key, value: 'old' }))));

  it.each([false, true])('sees no write after its creation, also across seeks. Reverse: %s', async (reverse) => {
    const ordered = reverse ? keys.toReversed() : keys;
    const iterator = db.iterator({ reverse });
    await Promise.all([db.put(keys[0]!, 'new'), db.del(keys[249]!), db.clear({ gt: keys[99]!, lt: keys[160]! })]);
    for (const at of [0, 200, 98, 150, 1]) {
      iterator.seek(ordered[at]!);
      expect(await iterator.nextv(3)).toEqual(ordered.slice(at, at + 3).map((key) => [key, 'old']));
    }
    expect(await iterator.all()).toEqual(ordered.slice(4).map((key) => [key, 'old']));
    await expectNoViews();
  });

  it("with a limit sees no other database's write after a seek beyond its first page", async () => {
    const iterator = db.values({ limit: 2 });
    expect(await iterator.next()).toBe('old');
    await levelOn(store).put(keys[200]!, 'new');
    iterator.seek(keys[200]!);
    expect(await iterator.all()).toEqual(['old']);
  });

  it('takes one request and no snapshot for a short range, or for a limit that is read at once', async () => {
    const calls = await callsOf(async (own) => {
      const counted = levelOn(own);
      await counted.open();
      expect(await Array.fromAsync(counted.keys({ lt: keys[10]! }))).toEqual(keys.slice(0, 10));
      expect(await counted.keys({ limit: 10 }).all()).toEqual(keys.slice(0, 10));
      expect(await counted.keys().all()).toEqual(keys);
    });
    expect(calls).toEqual(['page', 'page', 'page']);
  });
});

describe.each([
  ['Level', (own: Store) => new FlotillaLevel(own, { namespace: 'db' })],
  ['Keyv', (own: Store) => new KeyvFlotilla(own)],
])('the getMany of %s', (_, adapterOn) => {
  const keys = range(1200).map(named);

  it.each([
    ['reads one instant', false, [undefined]],
    ['reads key by key while a member runs 0.9', true, [undefined, { atomic: false }]],
  ])('%s', async (_name, isOutdated, expected) => {
    const options: unknown[] = [];
    const getMany = (send: () => unknown, _keys: unknown, given: unknown) =>
      options.push(given) === 1 && isOutdated ? Promise.reject(failure('feature_not_enabled')) : send();
    expect(await adapterOn(intercepted(store, { getMany })).getMany(keys)).toEqual(keys.map(() => undefined));
    expect(options).toEqual(expected);
  });
});

it('lists the sessions of one instant, also those whose cookies have no deadline', async () => {
  const sessions = new FlotillaSessionStore(store);
  const session = { cookie: { originalMaxAge: null } };
  for (const id of ['a', 'b']) await promisify(sessions.set.bind(sessions))(id, session);
  async function* scan(send: () => AsyncIterable<unknown>) {
    const entries = await all(send());
    await promisify(sessions.destroy.bind(sessions))('b');
    yield* entries;
  }
  const listing = new FlotillaSessionStore(intercepted(store, { scan }));
  expect(await promisify(listing.all.bind(listing))()).toEqual({ a: session, b: session });
});

it.each(['all', 'length'] as const)('starts the %s of sessions again if its snapshot is lost', async (method) => {
  const session = { cookie: { originalMaxAge: null } };
  const ids = range(300).map(named);
  let scans = 0;
  async function* scan(send: () => AsyncIterable<unknown>) {
    yield* send();
    if ((scans += 1) === 1) throw failure('snapshot_expired');
  }
  const sessions = new FlotillaSessionStore(intercepted(store, { scan }));
  await Promise.all(ids.map((id) => promisify(sessions.set.bind(sessions))(id, session)));
  if (method === 'length') expect(await promisify(sessions.length.bind(sessions))()).toBe(ids.length);
  else expect(Object.keys((await promisify(sessions.all.bind(sessions))())!).toSorted()).toEqual(ids);
});

describe('background work looks for no instant, and so never pauses the writes of the cluster', () => {
  const counters = () => Promise.all(['flotilla_read_instants_total', 'flotilla_read_cuts_total'].map(metric));
  beforeEach(async () => {
    const before = await counters();
    return async () => expect(await counters()).toEqual(before);
  });

  it('in a busy queue', async () => {
    const jobs = queue<number>(store, 'jobs', { attempts: 1 });
    await Promise.all(range(120).map((n) => jobs.add(n)));
    let ended = 0;
    const handle = async ({ data }: { data: number }): Promise<void> => {
      ended += 1;
      if (data % 20 === 0) throw new Error('dead');
    };
    const workers = range(2).map(() => jobs.work(handle, { concurrency: 8, onError: () => {} }));
    const adds = Promise.all(range(80).map((n) => jobs.add(n, { key: `line${n % 8}` })));
    do {
      await Promise.all([jobs.counts(), jobs.page({ state: 'waiting' }), all(jobs.deadLetters())]);
    } while (ended < 200);
    await Promise.all([adds, ...workers.map((worker) => worker.stop())]);
    expect(await jobs.clear({ state: 'dead' })).toBe(10);
  });

  it('in the writes, builds and clears of a busy collection', async () => {
    const schema = z.object({ email: z.string(), age: z.number() });
    const indexes = { email: { fields: ['email'], unique: true }, age: { fields: ['age'] } } as const;
    const items = range(150).map((n) => ({ id: named(n), value: { email: `e${n}`, age: n } }));
    await collection(store, 'users', { schema }).insertMany(items, { ttl: '1h' });
    const users = collection(store, 'users', { schema, indexes });
    await expect(users.insert('new', { email: 'e7', age: 1 })).rejects.toMatchObject({ code: 'duplicate' });
    let isBuilt = false;
    const writers = range(3).map(async (writer) => {
      for (let n = 0, isLast = false; !isLast; n += 1) {
        isLast = isBuilt;
        await store.transaction(async (tx) => {
          for (const id of [writer, 100 + writer].map(named)) await users.in(tx).update(id, { age: 1000 + n });
        });
      }
    });
    await users.buildIndexes();
    await users.repairIndexes().finally(() => (isBuilt = true));
    await Promise.all(writers);
    const latest = { consistency: 'latest' } as const;
    expect(await users.by('age').count({ gte: 1000, ...latest })).toBe(6);
    expect((await users.by('age').page(latest)).entries).toHaveLength(100);
    expect([await users.count(latest), await users.clear()]).toEqual([150, 150]);
  });

  it('in the clears of the adapters', async () => {
    const limiter = new FlotillaRateLimitStore(store);
    limiter.init({ windowMs: 60_000 });
    await limiter.increment('a');
    await limiter.resetAll();
    const sessions = new FlotillaSessionStore(store);
    await promisify(sessions.clear.bind(sessions))();
    await using db = new FlotillaLevel(store, { namespace: 'db', errorIfExists: true });
    await db.put('a', 'v');
    await db.clear();
    expect([await limiter.get('a'), await db.get('a')]).toEqual([undefined, undefined]);
  });
});
