/** A condition, selector or lease that is undefined by accident, as in `ifMatch: entry?.etag`, would widen the call. */
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { checkOperation, optionCheckers, partCheckers } from '../../../src/client/arguments/arguments.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startStub, written, type StubNode } from '../support/stub-node.ts';

let node: StubNode;
let store: Store;
beforeAll(async () => {
  node = await startStub(() => written);
  store = connect(node.url, { timeoutMs: 500 });
});
afterEach(() => expect(node.requests).toEqual([]));
afterAll(async () => {
  await store.close();
  await node.close();
});

const unset = undefined as never;
const key = 'key';
const put = { op: 'put', key, value: '' } as const;

it.each<[string, () => unknown]>([
  ['ifMatch', () => store.set(key, '', { ifMatch: unset })],
  ['ifMatch', () => store.setJson(key, 1, { ifMatch: unset, ifNoneMatch: unset })],
  ['ifMatch', () => store.delete(key, { ifMatch: unset })],
  ['ifMatch', () => store.increment(key, 2, { ifMatch: unset })],
  ['ifMatch', () => store.touch(key, 5, { ifMatch: unset })],
  ['ifMatch', () => store.batch([put, { op: 'delete', key, ifMatch: unset }])],
  ['ifMatch', () => store.txn({ then: [{ ...put, ifMatch: unset } as never] })],
  ['ifMatch', () => store.update(key, () => '', { ifMatch: unset } as never)],
  ['ifMatch', () => store.transaction((tx) => tx.set(key, '', { ifMatch: unset } as never))],
  ['ifNoneMatch', () => store.set(key, '', { ifNoneMatch: unset })],
  ['compare', () => store.txn({ compare: unset, then: [put] })],
  ['etag', () => store.txn({ compare: [{ key, exists: true, etag: unset }], then: [put] })],
  ['revision', () => store.txn({ compare: [{ key, exists: true, revision: unset }], then: [put] })],
  ['value', () => store.txn({ compare: [{ key, exists: true, value: unset }], then: [put] })],
  ['lease', () => store.set(key, '', { lease: unset })],
  ['lease', () => store.update(key, () => '', { lease: unset })],
  ['lease', () => store.batch([{ ...put, lease: unset }])],
  ['lease', () => store.transaction((tx) => tx.setJson(key, 1, { lease: unset }))],
  ['by', () => store.increment(key, unset)],
  ['by', () => store.increment(key, { by: unset })],
  ['by', () => store.transaction((tx) => tx.increment(key, unset))],
  ['prefix', () => store.scan(unset)],
  ['prefix', () => store.scan(unset, { limit: 5 })],
  ['prefix', () => store.scan({ prefix: unset })],
  ['prefix', () => store.namespace('n/').scan(unset)],
  ['prefix', () => store.page(unset)],
  ['prefix', () => store.count(unset)],
  ['prefix', () => store.transaction((tx) => tx.scan(unset))],
  ['prefix', () => store.watch(unset)],
  ['prefix', () => store.watchCursor({ prefix: unset })],
  ['prefix', () => store.locks.list({ prefix: unset })],
  ['key', () => store.watch({ key: unset })],
  ['key', () => store.watchCursor({ key: unset, prefix: unset })],
  ['start', () => store.scan({ start: unset })],
  ['start', () => store.scan('logs/', { start: unset, reverse: true })],
  ['end', () => store.scan('logs/', { end: unset })],
  ['end', () => store.count({ start: 'a', end: unset })],
  ['partition', () => store.cluster.cancelSplits({ partition: unset })],
])('refuses an undefined %s in %s', async (name, call) => {
  await expect(async () => call()).rejects.toMatchObject({
    code: 'invalid_argument',
    outcome: 'not_applied',
    detail: expect.stringContaining(`, ${name} is undefined. `) as string,
  });
});

it('accepts undefined where it has one meaning, or another option makes up for it', () => {
  expect(() => {
    optionCheckers.set.check({ ttl: unset, ifMatch: '*', ifNoneMatch: unset, idempotencyKey: unset, signal: unset });
    checkOperation('batch', { ...put, ifMatch: unset, ifNoneMatch: '*' });
    partCheckers.comparison.check({ key, exists: false, etag: unset });
    optionCheckers.page.check({ cursor: unset, after: unset, limit: unset });
    optionCheckers.scan.check({ prefix: 'logs/', start: unset });
    optionCheckers.scan.check({ prefix: 'logs/', end: unset, reverse: true });
    optionCheckers.watch.check({ key, prefix: unset, from: unset });
    store.scan();
    store.scan('');
    store.scan({});
    store.watch();
  }).not.toThrow();
});
