/** Each Keyv lists and clears exactly its own keys, whatever its namespace and keys contain. */
import type Keyv from 'keyv';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { KeyvFlotilla } from '../../../src/libraries/adapters/keyv.ts';
import { intercepted } from '../../client/support/intercepted.ts';
import { useTemporaryStore } from '../../client/support/temporary-store.ts';
import { failure } from './simulated-store.ts';
import { loadKeyv, packageNames } from './versions.ts';

let store: Store;
useTemporaryStore((opened) => (store = opened));
beforeEach(() => store.deletePrefix('keyv/'));

/** With its own adapter, as in a process of its own. */
function newKeyv(name: string, namespace?: string, adapter = new KeyvFlotilla(store)): Keyv {
  return new (loadKeyv(name))(adapter, namespace === undefined ? {} : { namespace });
}

async function keysOf(keyv: Keyv): Promise<string[]> {
  return (await Array.fromAsync(keyv.iterator!(undefined))).map(([key]) => key as string).toSorted();
}

describe('Keyv 6 without a namespace', () => {
  it.each([['fe80::1'], ['2001:db8::1', 'a::b::c', 'fe80::']])(
    'clears %s after another process wrote it',
    async (...keys) => {
      const [writer, other] = [newKeyv('keyv-6'), newKeyv('keyv-6')];
      for (const key of keys) await writer.set(key, 1);
      expect(await keysOf(other)).toEqual(keys.toSorted());
      await other.clear();
      expect([await writer.has(keys[0]), await store.count('keyv/')]).toEqual([false, 0]);
    },
  );

  it('writes a key and its marker together', async () => {
    const refuse = () => Promise.reject(failure('forbidden'));
    const set = (send: () => unknown, key: string) => (key.startsWith('keyv/%/') ? refuse() : send());
    const txn = (send: () => unknown, body: object) => (JSON.stringify(body).includes('keyv/%/') ? refuse() : send());
    const keyv = newKeyv('keyv-6', undefined, new KeyvFlotilla(intercepted(store, { set, txn })));
    await expect(keyv.set('fe80::1', 1)).rejects.toMatchObject({ code: 'forbidden' });
    expect(await store.count('keyv/')).toBe(0);
  });

  it('keeps the stored form of such a key, whose owner is a hash of "keyv"', async () => {
    await newKeyv('keyv-6').set('fe80::1', 1);
    const entries = await Array.fromAsync(store.scan('keyv/', { metadata: true }));
    expect(entries.map(({ key, metadata }) => [key, metadata!.contentType])).toEqual([
      ['keyv/%/fe80::1', 'text/plain; charset=utf-8; owner=0433f70c073b60f8'],
      ['keyv/fe80/fe80:1', 'text/plain; charset=utf-8; owner=0433f70c073b60f8'],
    ]);
  });

  it('owns a key that it has overwritten, although a namespace can name it too', async () => {
    const [bare, named] = [newKeyv('keyv-6'), newKeyv('keyv-6', 'user')];
    await named.set('1', 'named');
    await bare.set('user::1', 'bare');
    await named.clear();
    expect([await bare.get('user::1'), await named.get('1'), await keysOf(named)]).toEqual(['bare', undefined, []]);
  });
});

describe('keys that Keyv 6 joins to similar texts stay with their namespace', () => {
  const owners: [name: string, namespace: string | undefined, keys: string[]][] = [
    ['keyv-6', undefined, ['a::1', 'a::b::2', 'five::3', '::0', 'plain']],
    ['keyv-6', 'a', ['4', ':5', 'b::6']],
    ['keyv-6', 'a:', ['7']],
    ['keyv-6', 'a::b', ['8', 'c::9']],
    ['keyv-6', '::a', ['10']],
    ['keyv', 'five', ['11', 'b::12']],
    ['keyv-6', 'five::b', ['13']],
  ];

  it.each(owners)('when %s clears %j', async (_, cleared) => {
    const all = owners.map(([name, namespace, keys]) => ({ keyv: newKeyv(name, namespace), namespace, keys }));
    await Promise.all(all.flatMap(({ keyv, keys }) => keys.map((key) => keyv.set(key, key))));
    await all.find(({ namespace }) => namespace === cleared)!.keyv.clear();
    for (const { keyv, namespace, keys } of all) {
      expect(await keysOf(keyv), namespace).toEqual(namespace === cleared ? [] : keys.toSorted());
      expect(await keyv.get(keys), namespace).toEqual(keys.map((key) => (namespace === cleared ? undefined : key)));
    }
  });
});

describe.each(packageNames.keyv)('%s', (name) => {
  it.each(['n'.repeat(1000), 'n\ud83d'])('clears a namespace that is no valid prefix (%#)', async (start) => {
    const [keyv, other] = [newKeyv(name, start), newKeyv(name, `${start.slice(0, -1)}\ud83e`)];
    await Promise.all([keyv.set('k', 1), other.set('k', 2)]);
    expect(await keysOf(keyv)).toEqual(['k']);
    await keyv.clear();
    expect([await keyv.get('k'), await other.get('k')]).toEqual([undefined, 2]);
  });

  it.each([
    ['cache', 'sessions'],
    ['cache', undefined],
    [undefined, 'sessions'],
  ])('with the namespace %j keeps its adapter from one with %j, and keeps working', async (first, second) => {
    const adapter = new KeyvFlotilla(store);
    const [keyv, other] = [newKeyv(name, first, adapter), newKeyv(name, second)];
    await Promise.all([keyv.set('k', 1), other.set('k', 2)]);
    expect(() => newKeyv(name, second, adapter)).toThrow('its own KeyvFlotilla');
    expect(await keyv.get('k')).toBe(1);
    await keyv.clear();
    expect([await keyv.get('k'), await other.get('k')]).toEqual([undefined, 2]);
  });

  it.each(['cache', undefined])('shares an adapter within the namespace %j', async (namespace) => {
    const adapter = new KeyvFlotilla(store);
    const [one, other] = [newKeyv(name, namespace, adapter), newKeyv(name, namespace, adapter)];
    await one.set('fe80::1', 1);
    await other.clear();
    expect(await store.count('keyv/')).toBe(0);
  });

  it('clears its keys in an adapter that the application has given a namespace', async () => {
    const keyv = newKeyv(name, 'cache', Object.assign(new KeyvFlotilla(store), { namespace: 'mine' }));
    await keyv.set('k', 1);
    expect(await store.has(name === 'keyv-6' ? 'keyv/mine/cache::k' : 'keyv/cache/cache:k')).toBe(true);
    await keyv.clear();
    expect(await store.count('keyv/')).toBe(0);
  });
});

it('Keyv 6 finds and deletes many keys, also if it leaves expiry to the adapter', async () => {
  const keyv = new (loadKeyv('keyv-6'))(new KeyvFlotilla(store), { checkExpired: false } as object);
  await keyv.setMany(['a', 'fe80::1'].map((key) => ({ key, value: 1, ttl: 3_600_000 })));
  const leftMs = (await store.get('keyv/%/fe80::1'))!.expiresAt!.getTime() - Date.now();
  expect(Math.round(leftMs / 3_600_000)).toBe(1);
  expect([await keyv.has('fe80::1'), await keyv.hasMany(['a', 'b'])]).toEqual([true, [true, false]]);
  expect(await keyv.deleteMany(['fe80::1', 'b', 'a'])).toEqual([true, false, true]);
  expect(await store.count('keyv/')).toBe(0);
});

it('warns of a failed clear, which Keyv 5 resolves by default', async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warned.mockRestore());
  const fail = (): never => {
    throw failure('forbidden');
  };
  await newKeyv('keyv', 'cache', new KeyvFlotilla(intercepted(store, { scan: fail, deletePrefix: fail }))).clear();
  expect(warned.mock.calls).toMatchObject([[{ code: 'forbidden' }]]);
});
