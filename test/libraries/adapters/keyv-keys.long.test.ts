/** Keyv instances that share an adapter, and keys that the cluster does not accept as they are. */
import type Keyv from 'keyv';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { KeyvFlotilla } from '../../../src/libraries/adapters/keyv.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster } from '../../start-cluster.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';
import { loadKeyv, packageNames } from './versions.ts';

let store: Store;
useTemporaryStore((opened) => (store = opened));
beforeEach(() => store.deletePrefix('keyv/'));

const keyvOn = (name: string, adapter: KeyvFlotilla, namespace: string): Keyv =>
  new (loadKeyv(name))(adapter, { namespace, throwOnErrors: true });

async function entriesOf(keyv: Keyv): Promise<Map<string, unknown>> {
  const entries = new Map<string, unknown>();
  for await (const [key, value] of keyv.iterator!(undefined)) entries.set(key as string, value);
  return entries;
}

describe('a shared adapter', () => {
  it.each([
    ['keyv', 'keyv-6'],
    ['keyv-6', 'keyv'],
  ])('of %s refuses %s, and keeps working', async (first, second) => {
    const adapter = new KeyvFlotilla(store);
    const cache = keyvOn(first, adapter, 'cache');
    expect(() => keyvOn(second, adapter, 'sessions')).toThrow('its own KeyvFlotilla');
    await cache.set('k', 1);
    expect(await store.has('keyv/cache/cache:k')).toBe(true);
    await cache.clear();
    expect(await store.count('keyv/')).toBe(0);
  });

  it.each(['keyv', 'keyv-6'])(
    'of %s clears a namespace that all instances have, which none may change',
    async (name) => {
      const adapter = new KeyvFlotilla(store);
      const [one, other] = [keyvOn(name, adapter, 'cache'), keyvOn(name, adapter, 'cache')];
      await one.set('k', 1);
      await other.clear();
      expect(await one.get('k')).toBeUndefined();
      expect(() => (other.namespace = 'sessions')).toThrow('its own KeyvFlotilla');
    },
  );
});

describe('an adapter of one Keyv', () => {
  it.each(['keyv', 'keyv-6'])('follows a change of the namespace of %s', async (name) => {
    const keyv = keyvOn(name, new KeyvFlotilla(store), 'before');
    await keyv.set('k', 1);
    keyv.namespace = 'after';
    if (name === 'keyv') expect((keyv.store as KeyvFlotilla).opts).toBeDefined();
    await keyv.set('k', 2);
    expect(await entriesOf(keyv)).toEqual(new Map([['k', 2]]));
    await keyv.clear();
    expect([await store.has('keyv/before/before:k'), await store.count('keyv/')]).toEqual([true, 1]);
  });
});

const long = 'k'.repeat(1100);
const keys = ['short', long, `${long}\n"`, 'ä'.repeat(600), 'k'.repeat(30_000), 'k'.repeat(70_000), '\ud83d', '\ud83e'];

describe.each(packageNames.keyv)('%s', (name) => {
  it.each(['', 'a namespace of the store/'])('has keys of any length, also under %j', async (prefix) => {
    const home = prefix === '' ? store : store.namespace(prefix);
    const keyv = keyvOn(name, new KeyvFlotilla(home), 'cache');
    const other = keyvOn(name, new KeyvFlotilla(home), 'other');
    expect(await keyv.get(keys)).toEqual(keys.map(() => undefined));
    await other.set(long, 'kept');
    for (const [index, key] of keys.entries()) await keyv.set(key, index, 3_600_000);
    for (const reader of packageNames.keyv.map((one) => keyvOn(one, new KeyvFlotilla(home), 'cache'))) {
      expect(await reader.get(keys)).toEqual([...keys.keys()]);
      expect(await entriesOf(reader)).toEqual(new Map(keys.map((key, index) => [key, index])));
    }
    expect([await keyv.delete(long), await keyv.delete(long), await keyv.has(long)]).toEqual([true, false, false]);
    await keyv.clear();
    expect([await other.get(long), await home.count('keyv/')]).toEqual(['kept', 1]);
    await other.clear();
  });

  it('has keys on both sides of the limit', async () => {
    const keyv = keyvOn(name, new KeyvFlotilla(store), 'n');
    const near = Array.from({ length: 12 }, (_, n) => 'k'.repeat(1010 + n));
    for (const key of near) await keyv.set(key, key.length);
    expect(await keyv.get(near)).toEqual(near.map(({ length }) => length));
    expect(await store.has('keyv/n/n:'.padEnd(1024, 'k'))).toBe(true);
  });
});

it('lists and clears a long key with "::" of a Keyv 6 without a namespace', async () => {
  const keyv = new (loadKeyv('keyv-6'))(new KeyvFlotilla(store));
  const bare = [`fe80::${long}`, `${long}::1`];
  for (const key of bare) await keyv.set(key, 1);
  expect(new Set((await entriesOf(keyv)).keys())).toEqual(new Set(bare));
  await keyv.clear();
  expect(await store.count('keyv/')).toBe(0);
});

it('keeps a long key in its ordinary place if the cluster allows that, also after the limit was raised', async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 1, settings: { limits: { keyBytesMax: 2048 } } });
  const roomy = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
  onTestFinished(() => roomy.close().then(() => cluster.close()));
  await keyvOn('keyv', new KeyvFlotilla(store), 'n').set(long, 'before');
  for await (const { key, value } of store.scan('keyv/')) await roomy.set(key, value);
  await roomy.set(`keyv/n/n:${long}2`, '{"value":"ordinary"}');

  const keyv = keyvOn('keyv', new KeyvFlotilla(roomy), 'n');
  expect(await keyv.get([long, `${long}2`])).toEqual(['before', 'ordinary']);
  await keyv.set(long, 'after');
  expect([await roomy.has(`keyv/n/n:${long}`), await roomy.count('keyv/')]).toEqual([true, 2]);
});
