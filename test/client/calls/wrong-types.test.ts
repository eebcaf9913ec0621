/** A key or value of the wrong type is refused before anything is sent. */
import { afterEach, describe, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { refusal, startStub } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

afterEach(closeAll);

const wrongInputs = [undefined, null, 7, 7n, true, {}, ['k'], new Date(0), new ArrayBuffer(1), Symbol('k')] as never[];

describe.each(['', 'app/'])('in the namespace "%s"', (prefix) => {
  it.each<[string, (store: Store, wrong: never) => Promise<unknown>]>([
    ['the key of get', (store, key) => store.get(key)],
    ['a key of getMany', (store, key) => store.getMany([key])],
    ['the key of set', (store, key) => store.set(key, 'v')],
    ['the value of set', (store, value) => store.set('k', value)],
    ['the key of setJson', (store, key) => store.setJson(key, 1)],
    ['the key of update', (store, key) => store.update(key, () => 'v')],
    ['the key of delete', (store, key) => store.delete(key)],
    ['the key of increment', (store, key) => store.increment(key)],
    ['the key of touch', (store, key) => store.touch(key, '1h')],
    ['the prefix of deletePrefix', (store, key) => store.deletePrefix(key)],
    ['a key of a batch', (store, key) => store.batch([{ op: 'delete', key }])],
    ['a value of a batch', (store, value) => store.batch([{ op: 'put', key: 'k', value }])],
    ['an operation of a batch', (store, operation) => store.batch([operation])],
    ['a value of a txn', (store, value) => store.txn({ then: [{ op: 'put', key: 'k', value }] })],
    ['a comparison', (store, comparison) => store.txn({ compare: [comparison] })],
    ['the key of a comparison', (store, key) => store.txn({ compare: [{ key, exists: true }] })],
    ['the key of tx.get', (store, key) => store.transaction((tx) => tx.get(key))],
    ['the key of tx.delete', (store, key) => store.transaction((tx) => tx.delete(key))],
    ['the value of tx.set', (store, value) => store.transaction((tx) => tx.set('k', value))],
  ])('%s', async (_, call) => {
    const node = await startStub(() => refusal('forbidden'));
    toClose.push(node);
    const root = storeOf(node.url);
    const store = prefix === '' ? root : root.namespace(prefix);
    for (const wrong of wrongInputs) {
      await expect(call(store, wrong)).rejects.toMatchObject({ code: 'invalid_argument', outcome: 'not_applied' });
    }
    expect(node.requests.filter(({ url }) => url.pathname !== '/v1/sessions')).toEqual([]);
  });
});
