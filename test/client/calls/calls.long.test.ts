/** Transactions, updates, namespaces, JSON values and signals, against a real node or an embedded store. */
import { describe, expect, it } from 'vitest';
import type { Entry, Store, WatchChange } from '../../../src/client/connect.ts';
import { useStore } from '../support/store-setup.ts';

let store: Store;
const setup = useStore({ nodes: 1, partitions: 4 }, (current) => (store = current));

const textOf = async (key: string) => (await store.get(key))?.text();
const failed = { code: 'precondition_failed', outcome: 'not_applied' };

async function all<Item>(items: AsyncIterable<Item>, count = Infinity): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) if (found.push(item) === count) break;
  return found;
}

/** Expiry times are converted to wall time for each response, so they differ slightly. */
function expectSameExpiry(entry: { readonly expiresAt: Date | undefined } | undefined, expiresAt: Date | undefined) {
  expect(Math.abs(entry!.expiresAt!.getTime() - expiresAt!.getTime())).toBeLessThan(600_000);
}

describe('txn', () => {
  it('runs the branch that the comparisons select', async () => {
    const transaction = {
      compare: [{ key: '{t}a', etag: null }],
      then: [
        { op: 'put', key: '{t}a', value: Uint8Array.of(255), ttl: '1h' },
        { op: 'increment', key: '{t}n', by: 2 },
        { op: 'delete', key: '{t}none' },
      ],
      else: [
        { op: 'get', key: '{t}n' },
        { op: 'get', key: '{t}none' },
      ],
    } as const;
    expect(await store.txn(await Promise.resolve(transaction))).toMatchObject({
      succeeded: true,
      results: [{ type: 'put', created: true }, { type: 'increment', value: '2' }, { deleted: false }],
    });
    expect(await store.txn(transaction)).toMatchObject({
      succeeded: false,
      results: [{ entry: { value: Buffer.from('2') } }, { type: 'get', entry: undefined }],
    });
    const { etag, revision, value } = (await store.get('{t}a'))!;
    const holds = async (test: object) => (await store.txn({ compare: [{ key: '{t}a', ...test }] })).succeeded;
    expect(await Promise.all([{ etag }, { revision }, { value }, { exists: true }].map(holds))).not.toContain(false);
    expect(await Promise.all([{ etag: '"1-1"' }, { revision: 0 }, { value: '' }].map(holds))).not.toContain(true);
    expect(await store.txn({})).toEqual({ succeeded: true, results: [] });
  });

  it('applies once per idempotency key, and nothing if it fails', async () => {
    const count = { op: 'increment', key: '{u}n' } as const;
    await store.txn({ then: [count] }, { idempotencyKey: 'txn-once' });
    await store.txn({ then: [count] }, { idempotencyKey: 'txn-once' });
    await store.set('{u}word', 'abc');
    await expect(store.txn({ then: [count, { op: 'increment', key: '{u}word' }] })).rejects.toMatchObject({
      code: 'not_an_integer',
      outcome: 'not_applied',
    });
    const spread = Array.from({ length: 30 }, (_, i) => ({ op: 'delete', key: `spread${i}` }) as const);
    expect(await textOf('{u}n')).toBe('1');
    expect((await store.txn({ then: [count, ...spread] })).results).toHaveLength(31);
    expect(await textOf('{u}n')).toBe('2');
  });
});

describe('update', () => {
  const addOne = (entry: Entry | undefined) => String(Number(entry?.text() ?? 0) + 1);

  it('lets 32 contenders on an absent key all finish, each applied once', async () => {
    const entries = await Promise.all(Array.from({ length: 32 }, () => store.update('contended', addOne)));
    expect(new Set(entries.map((entry) => entry.text())).size).toBe(32);
    expect(await textOf('contended')).toBe('32');
  });

  it('keeps the TTL and content type unless told otherwise', async () => {
    const { expiresAt } = await store.setJson('kept', 1, { ttl: '1d' });
    const updated = await store.update('kept', addOne);
    expect(await store.get('kept')).toMatchObject({ etag: updated.etag, contentType: 'application/json' });
    expectSameExpiry(updated, expiresAt);
    expectSameExpiry(await store.update('kept', addOne, { ttl: '9d', keepTtl: true }), expiresAt);
    await store.update('kept', addOne, { keepTtl: false, contentType: 'text/plain' });
    expect(await store.get('kept')).toMatchObject({ expiresAt: undefined, contentType: 'text/plain' });
    expectSameExpiry(await store.update('kept', addOne, { ttl: '1d' }), expiresAt);
    expectSameExpiry(await store.update('kept/new', addOne, { ttl: '1d', keepTtl: true }), expiresAt);
  });

  it('keeps a TTL that was set between its read and its write', async () => {
    await store.set('touched', '1');
    const updated = await store.update('touched', async () => String((await store.touch('touched', '1d')).touched));
    expect(updated.expiresAt).toBeInstanceOf(Date);
  });

  it('deletes on null, unless the key has changed, and does nothing on undefined', async () => {
    const { etag } = await store.set('doomed', 'old');
    expect(await store.update('doomed', () => undefined)).toMatchObject({ etag });
    const seen: unknown[] = [];
    const deleted = await store.update('doomed', async (entry) => {
      if (seen.push(entry?.text()) === 1) await store.set('doomed', 'new');
      return null;
    });
    expect([deleted, seen, await textOf('doomed')]).toEqual([undefined, ['old', 'new'], undefined]);
    expect(await store.update('doomed', () => null)).toBeUndefined();
  });

  it("passes on the function's error, even a failed precondition of its own", async () => {
    let runs = 0;
    const updater = async () => (await store.set(`inner${(runs += 1)}`, '', { ifMatch: '*' })).etag;
    await expect(store.update('outer', updater)).rejects.toMatchObject(failed);
    expect(runs).toBe(1);
    await expect(store.update('outer', () => 1 as never)).rejects.toMatchObject({ code: 'invalid_argument' });
  });
});

describe('conditions and keepTtl', () => {
  it('ifMatch: null holds only for an absent key', async () => {
    await store.set('absent', 'first', { ifMatch: null });
    for (const call of [
      () => store.set('absent', 'second', { ifMatch: null }),
      () => store.delete('absent', { ifMatch: null }),
      () => store.touch('absent', 5, { ifMatch: null }),
    ]) {
      await expect(call()).rejects.toMatchObject(failed);
    }
    const operation = { op: 'put', key: 'absent/2', value: '', ifMatch: null } as const;
    expect(await store.batch([operation, operation])).toMatchObject([{ type: 'put' }, { error: failed }]);
  });

  it('apply to a single increment and touch', async () => {
    const first = await store.increment('guarded', { ifNoneMatch: '*' });
    const { etag } = await store.increment('guarded', 5, { ifMatch: first.etag });
    await expect(store.increment('guarded', { ifMatch: first.etag })).rejects.toMatchObject({ ...failed, etag });
    await expect(store.touch('guarded', 60, { ifMatch: first.etag })).rejects.toMatchObject({ ...failed, etag });
    expect(await store.get('guarded')).toMatchObject({ value: Buffer.from('6'), expiresAt: undefined });
    expect(await store.touch('guarded', 60, { ifMatch: `"1-1", ${etag}` })).toMatchObject({ touched: true });
  });

  it('keepTtl works in lone and concurrent sets, batches and transactions', async () => {
    const { expiresAt } = await store.set('session', '', { ttl: '1d' });
    const keep = () => store.set('session', '', { keepTtl: true });
    const put = { op: 'put', key: 'session', value: '', keepTtl: true } as const;
    await keep();
    await Promise.all(Array.from({ length: 20 }, keep));
    await store.batch([put]);
    await store.txn({ then: [put] });
    expectSameExpiry(await store.get('session'), expiresAt);
  });
});

it.each([true, false])('getMany reads more keys than a batch holds, in order (atomic: %s)', async (atomic) => {
  await store.batch([0, 7, 1099].map((i) => ({ op: 'put', key: `many/${i}`, value: String(i) })));
  const keys = Array.from({ length: 1100 }, (_, i) => `many/${i}`);
  const entries = await store.getMany([...keys, Buffer.from('many/7')], { timeoutMs: 30_000, atomic });
  expect(entries).toHaveLength(1101);
  expect(entries.flatMap((entry, i) => (entry ? [`${i}=${entry.text()}`] : []))).toEqual([
    '0=0',
    '7=7',
    '1099=1099',
    '1100=7',
  ]);
  expect(await store.getMany(new Set())).toEqual([]);
});

it('getMany reads larger values than a transaction returns, and more keys', async () => {
  const large = ['large/1', 'large/2', 'large/3'];
  await Promise.all(large.map((key) => store.set(key, Buffer.alloc(2 ** 20))));
  const lengths = (await store.getMany([...large, 'large/none'])).map((entry) => entry?.value.length);
  expect(lengths).toEqual([2 ** 20, 2 ** 20, 2 ** 20, undefined]);
  await store.set('repeated', 'v');
  const entries = await store.getMany(Array<string>(1001).fill('repeated'));
  expect(entries.map((entry) => entry?.text())).toEqual(Array(1001).fill('v'));
});

describe('JSON values', () => {
  it('can be read from every kind of entry', async () => {
    const value = { name: 'Ada \ud800', born: [1815, null] };
    const from = await store.watchCursor('json/');
    await store.setJson('json/1', value);
    const [batched] = await store.batch([{ op: 'get', key: 'json/1' }]);
    const [event] = await all(store.watch('json/', { from }), 1);
    const entries = [
      await store.get('json/1'),
      ...(await store.getMany(['json/1', 'json/1'])),
      batched.type === 'get' ? batched.entry : undefined,
      ...(await all(store.scan('json/'))),
      event?.type === 'put' ? event : undefined,
    ];
    expect(entries.map((entry) => entry?.json<typeof value>())).toEqual(Array(6).fill(value));
    expect(event).toMatchObject({ keyText: 'json/1', contentType: 'application/json' });
  });

  it('may begin with a byte order mark, and must be UTF-8', async () => {
    const parse = async (value: string | Uint8Array) => (await store.update('parsed', () => value)).json();
    expect(await parse('\ufeff[1]\r\n')).toEqual([1]);
    for (const value of ['', '{', Uint8Array.of(0x22, 0xff, 0x22)]) {
      await expect(parse(value)).rejects.toMatchObject({ code: 'invalid_json' });
    }
  });
});

describe('a namespace', () => {
  const keysOf = async (items: AsyncIterable<{ readonly key: unknown }>) => (await all(items)).map(({ key }) => key);

  it('prefixes the key of every call, and nests', async () => {
    const inner = store.namespace('{app}/').namespace(Buffer.from('é/'));
    await inner.set('set', '1');
    await inner.setJson('json', 1);
    await inner.increment('increment');
    await inner.update('update', () => '1');
    await inner.batch([{ op: 'put', key: 'batch', value: '1' }]);
    await inner.txn({ compare: [{ key: 'set', exists: false }], else: [{ op: 'put', key: 'txn', value: '1' }] });
    const names = ['batch', 'increment', 'json', 'set', 'txn', 'update'];
    expect(await keysOf(store.scan('{app}/'))).toEqual(names.map((name) => `{app}/é/${name}`));
    expect(await keysOf(inner.scan())).toEqual(names);
    expect((await inner.getMany(names)).map((entry) => entry?.text())).toEqual(names.map(() => '1'));
    expect(await inner.touch('set', 60)).toMatchObject({ touched: true });
    expect(await inner.delete('set')).toMatchObject({ deleted: true });
    expect(await inner.deletePrefix('j')).toEqual({ deleted: 1 });
    expect(await inner.get('json')).toBeUndefined();
  });

  it('scans only its own keys, whatever the bounds and encoding', async () => {
    const binary = Buffer.from([0xff]);
    const keys = ['ns', 'ns/', 'ns/a', 'ns/b', 'ns/c', Buffer.from('ns/\xff', 'latin1'), 'ns0'];
    await store.batch(keys.map((key) => ({ op: 'put', key, value: '' })));
    const space = store.namespace('ns/');
    expect(await keysOf(space.scan({ reverse: true, pageSize: 2 }))).toEqual([binary, 'c', 'b', 'a']);
    expect(await keysOf(space.scan({ limit: 1 }))).toEqual(['a']);
    expect(await keysOf(space.scan({ start: 'b', end: 'c', keysOnly: true }))).toEqual(['b']);
    expect(await all(space.scan(binary))).toMatchObject([{ key: binary, keyText: '\ufffd' }]);
    await store.namespace(binary).set('text', '');
    expect(await all(store.namespace(binary).scan())).toMatchObject([{ key: 'text', keyText: 'text' }]);
  });

  it('lists folders in order among its keys', async () => {
    const space = store.namespace('tree/');
    await space.batch(['a', 'b/1', 'b/2/x', 'c', 'd/1'].map((key) => ({ op: 'put', key, value: key })));
    const listed = await all(space.scan({ delimiter: '/', pageSize: 3 }));
    expect(listed.map((item) => ('folder' in item ? item.key : `=${item.text()}`))).toEqual(['=a', 'b/', '=c', 'd/']);
    expect(await keysOf(space.scan({ delimiter: '/', reverse: true, limit: 3 }))).toEqual(['d/', 'c', 'b/']);
    expect(await keysOf(space.scan('b/', { delimiter: '/', keysOnly: true }))).toEqual(['b/1', 'b/2/']);
  });

  it('watches only its own keys', async () => {
    const space = store.namespace('{w}/');
    const [from, fromKey] = [await space.watchCursor(), await space.watchCursor({ key: 'b' })];
    for (const key of ['{w}', '{w}/', '{w}/a', '{w}/b']) await store.set(key, '');
    await space.delete('a');
    const summary = (events: WatchChange[]) => events.map(({ type, keyText }) => `${type} ${keyText}`);
    expect(summary(await all(space.watch({ from }), 3))).toEqual(['put a', 'put b', 'delete a']);
    expect(summary(await all(space.watch({ key: 'b', from: fromKey }), 1))).toEqual(['put b']);
  });

  it('lists and mirrors only its own keys, without its prefix', async () => {
    const space = store.namespace('listed/');
    for (const key of ['listed/', 'listed/a/1', 'listed/b', 'listee']) await store.setJson(key, 1);
    expect(await all(space.watch('', { initial: true }), 3)).toMatchObject([
      { key: 'a/1' },
      { key: 'b' },
      { type: 'synced' },
    ]);
    const mirror = await space.mirror('a/');
    expect([...mirror].map(([key, { keyText, json }]) => [key, keyText, json()])).toEqual([['a/1', 'a/1', 1]]);
    const changed = new Promise((resolve) => mirror.on('change', resolve));
    await space.delete('a/1');
    expect(await changed).toMatchObject({ type: 'delete', key: 'a/1' });
    await mirror.close();
  });

  it('mirrors only its own keys', async () => {
    const space = store.namespace('mirrored/');
    await store.set('mirrored/', '');
    await space.setJson('a', 1);
    const mirror = await space.mirror('');
    await space.setJson('b', 2);
    await expect.poll(() => mirror.get('b')?.json()).toBe(2);
    expect([...mirror].map(([key, { keyText }]) => [key, keyText].join())).toEqual(['a,a', 'b,b']);
    await mirror.close();
  });

  it('ends a quiet watch at once', async () => {
    const events = store.namespace('quiet/').watch()[Symbol.asyncIterator]();
    const next = events.next();
    await events.return!();
    expect((await next).done).toBe(true);
  });

  it('shares the connection, so disposing of it closes the store', async () => {
    const own = setup.storeToClose();
    const space = own.namespace('x/');
    expect(space.cluster).toBe(own.cluster);
    await space[Symbol.asyncDispose]();
    await expect(own.get('k')).rejects.toMatchObject({ code: 'closed' });
  });
});

it('a signal ends a scan in the middle of a page', async () => {
  await store.batch(['a', 'b'].map((name) => ({ op: 'put', key: `stop/${name}`, value: '' })));
  const controller = new AbortController();
  const entries = store.scan('stop/', { signal: controller.signal })[Symbol.asyncIterator]();
  await entries.next();
  controller.abort();
  await expect(entries.next()).rejects.toMatchObject({ code: 'aborted' });
});
