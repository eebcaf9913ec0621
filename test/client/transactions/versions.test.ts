/** A program learns the versions that its transaction has written. */
import { expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { useTemporaryStore } from '../support/temporary-store.ts';

let store: Store;
useTemporaryStore((opened) => (store = opened.namespace('shop/')));

it('gives the entries of own writes the versions of the commit', async () => {
  const keys = ['order', 'orders', 'replaced counter'];
  const entries = await store.transaction((tx) => {
    tx.increment('replaced counter');
    tx.setJson('order', { paid: true });
    tx.delete('cart');
    tx.increment('orders');
    tx.set('replaced counter', '7');
    return tx.getMany(keys);
  });
  expect(JSON.stringify(entries)).toBe(JSON.stringify(await store.getMany(keys)));
  await store.set('order', '{}', { ifMatch: entries[0]!.etag });
});

it('gives no version to a value that the transaction has overwritten', async () => {
  const draft = await store.transaction(async (tx) => {
    tx.set('note', 'draft');
    const entry = await tx.get('note');
    tx.set('note', 'final');
    return entry;
  });
  expect(draft).toMatchObject({ etag: '', revision: 0 });
});

it('gives the version to an entry of a scan', async () => {
  const [entry] = await store.transaction((tx) => (tx.set('lines/1', ''), Array.fromAsync(tx.scan('lines/'))));
  expect(entry?.etag).toBe((await store.get('lines/1'))?.etag);
});

it('gives the version through a lock', async () => {
  await using lock = await store.lock('report');
  const entry = await lock.transaction((tx) => (tx.set('report', 'done'), tx.get('report')));
  expect(entry?.etag).toBe((await store.get('report'))?.etag);
});
