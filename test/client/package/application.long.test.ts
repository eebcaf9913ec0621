/** The client as applications and their tests use it, against a real node. */
import assert from 'node:assert';
import { execFile } from 'node:child_process';
import { on, once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, FlotillaError, type Entry, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

/** The built client is a second copy. */
const built = (await import(
  new URL('../../../dist/lib/index.js', import.meta.url).href
)) as typeof import('../../../src/client/connect.ts');

let cluster: TestCluster;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 4 });
  store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

const inJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

it('instanceof recognizes the errors of another copy of the client, and nothing else', () => {
  const details = { code: 'closed', detail: '', outcome: 'not_applied', retryable: false } as const;
  class Subclass extends FlotillaError {}
  expect(built.FlotillaError).not.toBe(FlotillaError);
  expect(new built.FlotillaError(details) instanceof FlotillaError).toBe(true);
  expect(new Subclass(details) instanceof built.FlotillaError).toBe(true);
  expect([new Subclass(details), new FlotillaError(details)].map((one) => one instanceof Subclass)).toEqual([
    true,
    false,
  ]);
  const others: unknown[] = [null, undefined, 'text', new Error('other'), inJson(new FlotillaError(details))];
  expect(others.filter((other) => other instanceof FlotillaError)).toEqual([]);
});

it("takes the bytes of another realm, such as a test runner's", async () => {
  const bytes = runInNewContext('Uint8Array.of(114, 101, 97, 108, 109)') as Uint8Array;
  const written = store.set(bytes, bytes);
  bytes.fill(0);
  await written;
  expect((await store.get('realm'))?.text()).toBe('realm');
});

describe('JSON.stringify', () => {
  it('writes the value of an entry as text, or else in base64', async () => {
    const { revision, etag } = await store.set('json/text', 'wörd', {
      ttl: '1h',
      contentType: 'text/plain',
    });
    await store.set('json/bytes', Buffer.of(0xff));
    const entry = await store.get('json/text');
    const fields = {
      value: 'wörd',
      revision,
      etag,
      contentType: 'text/plain',
      expiresAt: entry!.expiresAt!.toISOString(),
    };
    expect(inJson(entry)).toEqual(fields);
    expect(inJson({ ...entry, id: 7 })).toEqual({ ...fields, id: 7 });
    expect(inJson({ ...entry, value: [1] })).toEqual({ ...fields, value: [1] });
    expect(inJson(await store.get('json/bytes'))).toMatchObject({ valueBase64: '/w==' });
  });

  it('treats every other source of entries alike', async () => {
    const space = store.namespace('sources/');
    expect(inJson(await space.update('k', () => 'v'))).toMatchObject({ value: 'v' });
    expect(inJson(await space.batch([{ op: 'get', key: 'k' }]))).toMatchObject([{ entry: { value: 'v' } }]);
    expect(inJson(await space.transaction((tx) => (tx.set('k', 'v'), tx.get('k'))))).toMatchObject({ value: 'v' });
    await space.set(Buffer.of(0xff), 'w');
    expect(inJson(await space.page())).toMatchObject({ entries: [{ value: 'v' }, { keyBase64: '/w==' }] });
    await using mirror = await space.mirror('k');
    expect(inJson(mirror)).toMatchObject([{ key: 'k', value: 'v' }]);
    expect(inJson(await all(space.scan()))).toMatchObject([
      { key: 'k', value: 'v' },
      { keyBase64: '/w==', value: 'w' },
    ]);
    expect(inJson(await all(space.scan({ keysOnly: true })))).toMatchObject([{ key: 'k' }, { keyBase64: '/w==' }]);
  });
});

it('entries, keys and events have no enumerable function but text and json, so their data can be cloned', async () => {
  const space = store.namespace('cloned/');
  const from = await space.watchCursor({ prefix: '' });
  const key = Buffer.of(0xff, 0x2f, 0x61);
  await space.set(key, 'v');
  await using mirror = await space.mirror('');
  const written = await space.transaction(async (tx) => {
    tx.set(key, 'w');
    return [await tx.get(key), ...(await all(tx.scan())), ...(await all(tx.scan({ keysOnly: true })))];
  });
  const items = [
    ...written,
    await space.get(key),
    await space.update(key, () => 'v'),
    ...(await space.getMany([key, key], { atomic: true })),
    ...mirror.values(),
    ...(await all(space.scan())),
    ...(await all(space.scan({ keysOnly: true }))),
    ...(await all(space.scan({ delimiter: '/' }))),
    ...(await all(store.scan('cloned/', { keysOnly: true }))),
  ];
  await space.delete(key);
  for await (const event of space.watch({ prefix: '', from })) {
    items.push(event as never);
    if (event.type === 'delete') break;
  }
  for (const item of items) {
    const { text: _text, json: _json, ...data } = item as Partial<Entry>;
    expect(Object.keys(structuredClone(data))).toEqual(Object.keys(data));
    assert.deepStrictEqual(item, { ...item });
    expect(JSON.stringify(item)).not.toContain('"Buffer"');
  }
  const { value } = items[0] as Entry;
  assert.deepStrictEqual(value, Buffer.from('w'));
  expect(inJson([value])).toEqual([{ type: 'Buffer', data: [119] }]);
});

it('a mirror works with once and on of node:events', async () => {
  await using mirror = await store.mirror('events/');
  const [first, changes] = [once(mirror, 'change'), on(mirror, 'change')];
  await store.set('events/1', 'a');
  await store.delete('events/1');
  expect(await first).toMatchObject([{ type: 'put', key: 'events/1' }]);
  await changes.next();
  expect((await changes.next()).value).toMatchObject([{ type: 'delete' }]);
  await changes.return?.();
  expect(mirror.eventNames()).toEqual([]);
});

it.each([
  ['{shop}/', '%7Bshop%7D/'],
  [Buffer.of(0xff, 0x7b), '%FF%7B'],
  ['100%é/', '100%é/'],
])('the namespace %s holds locks and elections', async (prefix, encoded) => {
  const space = store.namespace(prefix);
  await space.withLock('jobs/é', async (lock) => {
    await lock.set('status', 'running');
    expect(await space.namespace('jobs/').tryLock('é')).toBeUndefined();
    expect(await store.withLock('jobs/é', () => 'free')).toBe('free');
    expect(await space.locks.list({ prefix: 'jobs/' })).toMatchObject([{ name: 'jobs/é' }]);
    expect((await store.locks.get(`${encoded}jobs/é`)).holder?.token).toBe(lock.token);
  });
  expect((await space.get('status'))?.text()).toBe('running');
  await using election = space.election('leader');
  await election.campaign('me');
  expect((await election.observe()[Symbol.asyncIterator]().next()).value).toMatchObject({ value: 'me' });
});

it('clear deletes the keys of a namespace, and nothing else does so by accident', async () => {
  await Promise.all(['clear/a/1', 'clear/a/b/2', 'clear/ab'].map((key) => store.set(key, 'v')));
  const space = store.namespace('clear/').namespace('a/');
  await expect(space.deletePrefix('')).rejects.toThrow('call clear()');
  await expect(space.clear({ gte: 'b' } as object)).rejects.toThrow('Unknown property "gte"');
  await expect(space.clear('b/' as never)).rejects.toThrow('Expected an object');
  await expect(store.clear()).rejects.toThrow('Only a namespace');
  expect(await space.clear()).toEqual({ deleted: 2 });
  expect(await all(store.scan('clear/'))).toMatchObject([{ key: 'clear/ab' }]);
});

it('getJson and has tell an absent key from null and from an empty value', async () => {
  const space = store.namespace('small/');
  await Promise.all([space.setJson('object', { a: 1 }), space.setJson('null', null), space.set('empty', '')]);
  const check = async (source: Pick<Store, 'getJson' | 'has'>): Promise<void> => {
    const values = await Promise.all(['object', 'null', 'absent'].map((key) => source.getJson(key)));
    expect(values).toStrictEqual([{ a: 1 }, null, undefined]);
    expect([await source.has('empty'), await source.has('absent')]).toEqual([true, false]);
    await expect(source.getJson('empty')).rejects.toMatchObject({ code: 'invalid_json' });
  };
  await check(space);
  await space.transaction(check);
  await expect(space.has('empty', { stale: true } as object)).rejects.toThrow('options of has');
});

it.each([
  ['the results of batch and txn have the types of their operations, and released programs compile', 'typed-results'],
  ['a wrong field, index name or job does not compile', 'library-types'],
])('%s', async (_, file) => {
  const root = fileURLToPath(new URL('../../..', import.meta.url));
  const options = '--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --lib es2023 --types node';
  const words = [...options.split(' '), `test/client/package/${file}.ts`];
  const compiled = promisify(execFile)(process.execPath, ['node_modules/@typescript/native/bin/tsc', ...words], {
    cwd: root,
  });
  expect(await compiled.catch((error: unknown) => error)).toEqual({ stdout: '', stderr: '' });
});
