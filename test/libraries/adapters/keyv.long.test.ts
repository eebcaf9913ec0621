/** `flotilla/keyv` on a node process: Keyv's own suite, and the cases that it omits. */
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import Keyv from 'keyv';
import * as vitest from 'vitest';
import { KeyvFlotilla, type KeyvFlotillaOptions } from '../../../src/libraries/adapters/keyv.ts';
import { connect, FlotillaError, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { loadKeyv, packageNames } from './versions.ts';

const { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } = vitest;

let cluster: TestCluster;
let client: Store;
const stores: KeyvFlotilla[] = [];

function newStore(options: KeyvFlotillaOptions = {}): KeyvFlotilla {
  const urls = cluster.nodes.map(({ url }) => url);
  const store = new KeyvFlotilla(urls, { timeoutMs: 30_000, ...options });
  stores.push(store);
  return store;
}

const newKeyv = (namespace: string, options = {}) =>
  new Keyv(newStore(), { namespace, throwOnErrors: true, ...options });

async function entriesOf(keyv: Keyv): Promise<unknown[]> {
  const entries: unknown[] = [];
  for await (const entry of keyv.iterator!(undefined)) entries.push(entry);
  return entries;
}

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 3 });
  client = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
});
// The suite does not await all its writes. Disconnecting does, so none reaches the next test.
afterEach(() => Promise.all(stores.splice(0).map((store) => store.disconnect())));
afterAll(async () => {
  await client.close();
  await cluster.close();
});

describe('@keyv/test-suite', () => {
  beforeEach((context) => context.expect.hasAssertions());
  describe('core', () => keyvTestSuite(vitest, Keyv, newStore));
  // One test passes the same adapter to two namespaces. That is refused, because `clear` could not tell them apart.
  class KeyvWithOwnAdapter extends Keyv {
    constructor(options: object) {
      super({ ...options, store: newStore() });
    }
  }
  describe('iterator', () => keyvIteratorTests(vitest, KeyvWithOwnAdapter, newStore));

  it('has run all its tests', ({ task, expect }) => {
    const tests = task.suite!.tasks.flatMap((group) => (group.type === 'suite' ? group.tasks : []));
    expect(tests.map(({ result }) => result?.state)).toEqual(Array(42).fill('pass'));
  });
});

describe('namespaces', () => {
  it.each([true, false])('do not overlap, whatever their names (useKeyPrefix: %s)', async (useKeyPrefix) => {
    const names = ['', 'a', 'ab', 'a:b', 'a/', 'a%2F', '/', '{a}', '{', 'ä'];
    const all = names.map((name) => newKeyv(name, { useKeyPrefix }));
    const keys = ['', 'k', 'b:k', '/k'];
    await Promise.all(all.flatMap((keyv, index) => keys.map((key) => keyv.set(key, index))));
    for (const [index, keyv] of all.entries()) {
      expect(await keyv.get(keys), names[index]).toEqual(keys.map(() => index));
      expect(await entriesOf(keyv), names[index]).toHaveLength(keys.length);
      await keyv.clear();
      expect(await entriesOf(keyv), names[index]).toEqual([]);
    }
  });

  it('keep the documented layout, in which a name is never a tag', async () => {
    await newKeyv('{x}/%').set('k', 1);
    expect((await client.get('keyv/%7Bx%7D%2F%25/{x}/%:k'))?.text()).toBe('{"value":1}');
  });

  it('are an option of Keyv, not of the store', () => {
    expect(() => newStore({ namespace: 'a' } as KeyvFlotillaOptions)).toThrow('Pass the namespace to Keyv');
  });
});

describe('Keyv 5 and 6', () => {
  const Keyv6 = loadKeyv('keyv-6');
  beforeEach(() => client.deletePrefix('keyv/'));

  it.each([{}, { namespace: 'both' }, { namespace: 'b/{o}%' }])('share the keys of %j', async (options) => {
    const all = packageNames.keyv.map((name) => new (loadKeyv(name))(newStore(), options));
    for (const writer of all) {
      await writer.set('a:k', Buffer.of(1), 3_600_000);
      for (const reader of all) {
        expect(await reader.get('a:k')).toEqual(Buffer.of(1));
        expect(await entriesOf(reader)).toEqual([['a:k', Buffer.of(1)]]);
      }
      await writer.clear();
      for (const reader of all) expect(await reader.has('a:k')).toBe(false);
    }
  });

  it('Keyv 6 clears only its namespace', async () => {
    const all = [{}, { namespace: 'six' }, { namespace: 'six2' }].map((options) => new Keyv6(newStore(), options));
    await Promise.all(all.map((keyv, index) => keyv.set('k', index)));
    for (const [index, keyv] of all.entries()) {
      expect(await entriesOf(keyv)).toEqual([['k', index]]);
      await keyv.clear();
      expect(await keyv.get('k')).toBeUndefined();
    }
  });

  describe('Keyv 6 without a namespace has ordinary keys that contain "::"', () => {
    const keys = ['2001:db8::1', '2001:db8::2', 'fe80::', '::1', 'six::mine', 'a::b::c'];
    const keysOf = async (keyv: Keyv) => (await entriesOf(keyv)).map((entry) => (entry as string[])[0]!).toSorted();

    it.each(['iterator', 'clear'])('if %s is its first other call', async (first) => {
      const [keyv, namespaced] = [new Keyv6(newStore()), new Keyv6(newStore(), { namespace: 'six' })];
      await namespaced.set('k', 'kept');
      expect(await keysOf(namespaced)).toEqual(['k']);
      await keyv.setMany(keys.map((key) => ({ key, value: 1 })));
      if (first === 'iterator') expect(await keysOf(keyv)).toEqual(keys.toSorted());
      await keyv.clear();
      expect([await keyv.get(keys), await keysOf(keyv)]).toEqual([keys.map(() => undefined), []]);
      expect([await namespaced.get('k'), await client.count('keyv/')]).toEqual(['kept', 1]);
    });

    it('also for another process, and leaves nothing after a delete or a TTL', async () => {
      const [writer, other] = [new Keyv6(newStore()), new Keyv6(newStore())];
      for (const key of ['before::1', 'deleted::1', '10.0.0.1', 'after::1']) await writer.set(key, 1);
      await writer.set('expired::1', 1, 1);
      await writer.delete('deleted::1');
      await expect.poll(() => keysOf(other)).toEqual(['10.0.0.1', 'after::1', 'before::1']);
      await expect.poll(() => client.count('keyv/')).toBe(5);
      await other.clear();
      expect([await writer.get('before::1'), await client.count('keyv/')]).toEqual([undefined, 0]);
    });

    it('and so has the namespace "keyv", which shares its other keys', async () => {
      const keyv = new Keyv6(newStore(), { namespace: 'keyv' });
      await Promise.all([keyv.set('fe80::1', 1), new Keyv6(newStore()).set('k', 1)]);
      expect(await keysOf(new Keyv6(newStore(), { namespace: 'keyv' }))).toEqual(['fe80::1', 'k']);
    });
  });

  it('Keyv 6 keeps using the keys that version 0.2 stored for it', async () => {
    for (const key of ['old::a', 'old::b', 'old::c', 'plain']) await client.set(`keyv//${key}`, '{"value":1}');
    const [keyv, plain] = [new Keyv6(newStore(), { namespace: 'old' }), new Keyv6(newStore())];
    expect([await plain.get('plain'), await entriesOf(plain)]).toEqual([1, [['plain', 1]]]);
    await plain.clear();
    expect([await plain.get('plain'), await keyv.get(['a', 'b'])]).toEqual([undefined, [1, 1]]);
    await newKeyv('old').set('c', 'hidden');
    await keyv.set('a', 2);
    await keyv.set('new', 3);
    expect((await client.get('keyv//old::a'))?.text()).toBe('{"value":2}');
    expect(await keyv.delete('b')).toBe(true);
    expect((await entriesOf(keyv)).map(String)).toEqual(['a,2', 'c,1', 'new,3']);
    await keyv.clear();
    expect([await entriesOf(keyv), await client.count('keyv//old::')]).toEqual([[], 0]);
  });
});

it('lets the cluster expire a key, and accepts every TTL that Keyv does', async () => {
  const keyv = newKeyv('ttl');
  const ttls = { hour: 3_600_000.5, zero: 0, forever: Infinity, century: 3.2e12, past: -1, brief: 0.1 };
  for (const [key, ttl] of Object.entries(ttls)) await keyv.set(key, key, ttl);
  const expiries = async () => {
    const found: Record<string, boolean> = {};
    for await (const { key, expiresAt } of client.scan({ prefix: 'keyv/ttl/' })) {
      found[String(key).replace('keyv/ttl/ttl:', '')] = expiresAt !== undefined;
    }
    return found;
  };
  await expect.poll(expiries).toEqual({ hour: true, zero: false, forever: false, century: false });
  expect(await keyv.get(Object.keys(ttls))).toEqual(['hour', 'zero', 'forever', 'century', undefined, undefined]);
});

it('handles more keys than fit into one request', async () => {
  const keyv = newKeyv('many');
  const keys = Array.from({ length: 1100 }, (_, index) => String(index));
  expect(await keyv.setMany(keys.map((key) => ({ key, value: key })))).toEqual(keys.map(() => true));
  expect(await keyv.getMany(keys)).toEqual(keys);
  expect(await keyv.deleteMany(keys.slice(0, 50))).toBe(true);
  expect(await entriesOf(keyv)).toHaveLength(1050);
  await keyv.clear();
  expect(await entriesOf(keyv)).toEqual([]);
});

it('keeps the last entry of a key in setMany, and starts no more writes after a failure', async () => {
  const keyv = newKeyv('slices');
  expect(await keyv.setMany([1, 2, 3].map((value) => ({ key: 'k', value })))).toEqual([true, true, true]);
  expect(await keyv.get('k')).toBe(3);
  const rest = Array.from({ length: 300 }, (_, index) => ({ key: String(index), value: index }));
  const failed = keyv.setMany<unknown>([{ key: 'large', value: 'x'.repeat(2 ** 20) }, ...rest]);
  await expect(failed).rejects.toMatchObject({ code: 'value_too_large' });
  expect(await keyv.get(['254', '255'])).toEqual([254, undefined]);
  expect([await keyv.deleteMany(['k', 'k']), await keyv.deleteMany(['0', 'absent'])]).toEqual([true, false]);
});

it('rejects what it cannot store, and keeps the previous value', async () => {
  const keyv = newKeyv('limits');
  await keyv.set('k', 'kept');
  await expect(keyv.set('k', 'x'.repeat(2 ** 20))).rejects.toMatchObject({ code: 'value_too_large' });
  await expect(newKeyv('limits', { serialize: undefined }).set('k', {})).rejects.toThrow('must be a string');
  expect(await keyv.get('k')).toBe('kept');
});

it('passes its options to connect, and emits the error of a get that Keyv reports as a miss', async () => {
  expect(() => newStore({ timeoutMs: 0 })).toThrow('timeoutMs');
  const keyv = new Keyv(newStore({ clusterId: '0'.repeat(32), failFast: true }));
  const errors: unknown[] = [];
  keyv.on('error', (error) => errors.push(error));
  expect(await keyv.get('k')).toBeUndefined();
  expect(errors).toEqual([expect.any(FlotillaError)]);
});

it('finishes writes in flight before it disconnects', async () => {
  const store = newStore();
  const written = store.set('last', 'word');
  await store.disconnect();
  expect(await written).toBe(true);
  await expect(store.get('last')).rejects.toMatchObject({ code: 'closed' });
});
