/** Wrong arguments and aborted signals, for every method. None of these calls may reach a node. */
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { optionCheckers } from '../../../src/client/arguments/arguments.ts';
import { connect, FlotillaError, type Store } from '../../../src/client/connect.ts';
import { startStub, written, type StubNode } from '../support/stub-node.ts';

let node: StubNode;
let store: Store;
beforeAll(async () => {
  node = await startStub(() => written);
  store = connect(node.url);
});
afterEach(() => expect(node.requests).toEqual([]));
afterAll(async () => {
  await store.close();
  await node.close();
});

/** Bypasses the types, as a JavaScript caller can. */
const any = (value: unknown) => value as never;
const first = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();
const newNode = { nodeId: 'n4', http: 'http://127.0.0.1:1', peer: '127.0.0.1:2' };
const put = { op: 'put', key: 'k', value: 'v' } as const;

async function errorOf(call: () => unknown): Promise<FlotillaError> {
  try {
    await call();
  } catch (error) {
    expect(error).toBeInstanceOf(FlotillaError);
    return error as FlotillaError;
  }
  return expect.unreachable('the call succeeded');
}

async function expectInvalid(call: () => unknown, detail: string): Promise<void> {
  const error = await errorOf(call);
  expect(error).toMatchObject({ code: 'invalid_argument', outcome: 'not_applied' });
  expect(error.detail).toContain(detail);
}

/** These take no call options, or need a held lock; the tests of locks and transactions cover them. */
type Untested =
  | 'namespace'
  | 'txGet'
  | 'txGetMany'
  | 'txDelete'
  | 'connect'
  | 'election'
  | 'resign'
  | 'release'
  | 'fencedSet'
  | 'txSet'
  | 'txScan'
  | 'txIncrement';

const calls: Record<Exclude<keyof typeof optionCheckers, Untested>, (options: never) => unknown> = {
  get: (options) => store.get('k', options),
  getMany: (options) => store.getMany(['k'], options),
  transaction: (options) => store.transaction((tx) => tx.delete('k'), options),
  set: (options) => store.set('k', 'v', options),
  setJson: (options) => store.setJson('k', 1, options),
  update: (options) => store.update('k', () => 'v', options),
  delete: (options) => store.delete('k', options),
  increment: (options) => store.increment('k', 1, options),
  touch: (options) => store.touch('k', 5, options),
  deletePrefix: (options) => store.deletePrefix('k', options),
  batch: (options) => store.batch([put], options),
  txn: (options) => store.txn({ then: [put] }, options),
  scan: (options) => first(store.scan('k', options)),
  page: (options) => store.page('k', options),
  count: (options) => store.count('k', options),
  watch: (options) => first(store.watch('k', options)),
  mirror: (options) => store.mirror('k', options),
  watchCursor: (options) => store.watchCursor('k', options),
  lease: (options) => store.lease(options),
  keepAlive: (options) => store.leases.keepAlive('id', options),
  resume: (options) => store.leases.resume('id', options),
  getLease: (options) => store.leases.get('id', options),
  listLeases: (options) => store.leases.list(options),
  revokeLease: (options) => store.leases.revoke('id', options),
  revokeAllLeases: (options) => store.leases.revokeAll('5d41402abc4b2a76', options),
  lock: (options) => store.lock('l', options),
  tryLock: (options) => store.tryLock('l', options),
  getLock: (options) => store.locks.get('l', options),
  listLocks: (options) => store.locks.list(options),
  campaign: (options) => store.election('l').campaign('me', options),
  observe: (options) => first(store.election('l').observe(options)),
  status: (options) => store.status(options),
  backup: (options) => first(store.backup(options)),
  restore: (options) => store.restore(Buffer.alloc(0), options),
  confirmBackup: (options) => store.confirmBackup(options),
  abortRestore: (options) => store.abortRestore(options),
  addNode: (options) => store.cluster.addNode(newNode, options),
  cancelDrain: (options) => store.cluster.cancelDrain('n3', options),
  prepareStop: (options) => store.cluster.prepareStop('n3', options),
  waiting: (options) => store.cluster.waiting(options),
  readmitNode: (options) => store.cluster.readmitNode('n3', options),
  revokeCertificate: (options) => store.cluster.revokeCertificate('AB', options),
  certificates: (options) => store.cluster.certificates(options),
  removeNode: (options) => store.cluster.removeNode('n3', options),
  setReplicas: (options) => store.cluster.setReplicas(3, options),
  cancelSplits: (options) => store.cluster.cancelSplits(options),
  splitPartition: (options) => store.cluster.splitPartition(1, options),
  setPartitions: (options) => store.cluster.setPartitions({ count: 2 }, options),
  partitioning: (options) => store.cluster.partitioning(options),
  rebalance: (options) => store.cluster.rebalance(options),
  moveLeader: (options) => store.cluster.moveLeader(1, 'n2', options),
  locate: (options) => store.cluster.locate('k', options),
  operations: (options) => store.cluster.operations(options),
  stats: (options) => store.cluster.stats(options),
  history: (options) => store.cluster.history(options),
  top: (options) => store.cluster.top(options),
  sizes: (options) => store.cluster.sizes(options),
  changes: (options) => store.cluster.changes(options),
  events: (options) => store.cluster.events(options),
  upgradeStatus: (options) => store.cluster.upgradeStatus(options),
  finalizeUpgrade: (options) => store.cluster.finalizeUpgrade(options),
  putRole: (options) => store.auth.putRole('r', {}, options),
  getRole: (options) => store.auth.getRole('r', options),
  listRoles: (options) => store.auth.listRoles(options),
  deleteRole: (options) => store.auth.deleteRole('r', options),
  createToken: (options) => store.auth.createToken({ name: 't', roles: [] }, options),
  getToken: (options) => store.auth.getToken('t', options),
  listTokens: (options) => store.auth.listTokens(options),
  limitToken: (options) => store.auth.limitToken('t', 1, options),
  revokeToken: (options) => store.auth.revokeToken('t', options),
  rotateToken: (options) => store.auth.rotateToken('t', options),
  whoami: (options) => store.auth.whoami(options),
  enable: (options) => store.auth.enable(options),
};

const shownAs: Readonly<Record<string, string>> = {
  getLease: 'leases.get',
  listLeases: 'leases.list',
  revokeLease: 'revoke',
  revokeAllLeases: 'leases.revokeAll',
  getLock: 'locks.get',
  listLocks: 'locks.list',
};

describe.each(Object.entries(calls))('%s', (method, call) => {
  it('rejects wrong options', async () => {
    for (const options of [null, 5, 'EX', [], new Map(), AbortSignal.abort()]) {
      await expectInvalid(
        () => call(any(options)),
        `Expected an object as the options of ${shownAs[method] ?? method}`,
      );
    }
    await expectInvalid(() => call(any({ timeout: 5 })), 'Use timeoutMs.');
    await expectInvalid(() => call(any({ expiresInDays: 5 })), 'Unknown property "expiresInDays"');
    await expectInvalid(() => call(any({ timeoutMs: '5' })), 'timeoutMs must be a number');
    await expectInvalid(() => call(any({ signal: new AbortController() })), 'signal must be an AbortSignal');
  });

  it('obeys an aborted signal', async () => {
    const aborted = () => call(any({ signal: AbortSignal.abort('why') }));
    if (method === 'watch' || method === 'observe') expect(await aborted()).toMatchObject({ done: true });
    else expect(await errorOf(aborted)).toMatchObject({ code: 'aborted', outcome: 'not_applied', cause: 'why' });
  });
});

it.each<[keyof typeof calls, object, string]>([
  ['removeNode', { dry_run: true }, 'Use dryRun.'],
  ['rebalance', { dryRun: 'true' }, 'dryRun must be true or false'],
  ['addNode', { 'dry-run': true }, 'Use dryRun.'],
  ['moveLeader', { dryRun: true }, 'dryRun is not supported'],
  ['finalizeUpgrade', { dry_run: true }, 'dryRun is not supported'],
  ['deletePrefix', { dryRun: true }, 'dryRun is not supported'],
  ['set', { ifmatch: undefined }, 'Use ifMatch.'],
  ['set', { 'If-None-Match': '*' }, 'Use ifNoneMatch.'],
  ['set', { ifNotMatch: '*' }, 'Use ifNoneMatch.'],
  ['set', { ifMacth: '*' }, 'Use ifMatch.'],
  ['set', { TTL: 5 }, 'Use ttl.'],
  ['set', { ttlInSeconds: 5 }, 'Use any of: ttl, keepTtl,'],
  ['get', { ttl: 5 }, 'Unknown property "ttl"'],
  ['delete', { prefix: 'p/' }, 'call deletePrefix'],
  ['lock', { ttl: 30_000 }, 'Write "30000ms" or "30000s".'],
  ['lock', { ttl: '30000' }, 'Write "30000ms"'],
  ['lock', { ttl: 86_400_000 }, 'Write "86400000ms"'],
  ['tryLock', { ttl: 1500 }, 'Write "1500ms"'],
  ['lease', { ttl: 60_000 }, 'Write "60000ms"'],
  ['set', { NX: true }, 'Use ifNoneMatch: "*"'],
  ['set', { KEEPTTL: true }, 'Use keepTtl.'],
  ['set', { etag: '"1-1"' }, 'Unknown property "etag"'],
  ['set', { ifMatch: 7 }, 'ifMatch must be an ETag'],
  ['set', { ttl: new Date() }, 'ttl must be'],
  ['set', { ttl: 5, keepTtl: true }, 'not both'],
  ['delete', { prefix: true }, 'call deletePrefix'],
  ['increment', { by: 2 }, 'not both'],
  ['update', { ifMatch: '*' }, 'not supported'],
  ['batch', { ifNoneMatch: '*' }, 'set it on an operation'],
  ['get', { consistency: 'eventual' }, '"linearizable" or "stale"'],
  ['scan', { prefix: 'other' }, 'not both'],
  ['watch', { key: 'k' }, 'not both'],
  ['watch', { inital: true }, 'Use initial.'],
  ['set', { lease: Promise.resolve() }, 'lease must be a lease from store.lease()'],
  ['set', { lease: '' }, 'lease must be'],
  ['increment', { lease: 'id' }, 'only a put'],
  ['batch', { lease: 'id' }, 'set it on each put'],
  ['lock', { lease: 'id' }, 'a lease of its own'],
  ['lock', { shared: true }, 'locks are exclusive'],
  ['campaign', { ttl: 5 }, 'pass it to election()'],
])('%s rejects %o', (method, options, detail) => expectInvalid(() => calls[method](any(options)), detail));

it.each<[keyof typeof calls, object, string]>([
  ['set', { ttlMs: 60_000 }, 'Use ttl: "60000ms".'],
  ['set', { PX: 1500 }, 'Use ttl: "1500ms".'],
  ['set', { pttl: 1500 }, 'Use ttl: "1500ms".'],
  ['set', { EXAT: 1_900_000_000 }, 'not a point in time'],
  ['set', { maxAge: 60_000 }, 'A number is in seconds'],
  ['set', { XX: true }, 'Use ifMatch: "*"'],
  ['get', { timeoutS: 5 }, 'in milliseconds'],
  ['scan', { gt: 'a' }, String.raw`Use start: key + "\0"`],
  ['scan', { lte: 'a' }, String.raw`Use end: key + "\0"`],
])('the hint of %s for %o says how the value differs', (method, options, detail) =>
  expectInvalid(() => calls[method](any(options)), detail),
);

it.each<[() => unknown, string]>([
  [() => store.txn({ compare: [any({ key: 'k', absent: true })] }), 'Use any of: key, exists,'],
  [() => connect(node.url, any({ tokenFile: 'app.token' })), 'Unknown property "tokenFile"'],
  [() => connect(any(undefined)), 'must be a string or an array of strings'],
  [() => connect(any({ url: node.url })), 'must be a string or an array of strings'],
  [() => connect(node.url, any(null)), 'Expected an object'],
  [() => connect(node.url, any({ ssl: true })), 'Unknown property "ssl"'],
  [() => connect(node.url, any({ namespace: 'a' })), 'call namespace(prefix)'],
  [() => store.lock(''), 'non-empty string'],
  [() => store.lock('a{b}'), 'remove the braces'],
  [() => store.lock('\ud800'), 'unpaired surrogate'],
  [() => store.namespace('{tag}/').lock('{a}'), 'remove the braces'],
  [() => store.withLock('a', any({}), any(undefined)), 'Pass a function'],
  [() => store.election('a', any({ TTL: 5 })), 'Use ttl.'],
  [() => store.election('a').campaign(any({ timeoutMs: 5 })), 'as a string'],
  [() => store.leases.revoke(any({ id: 'id' })), 'the id of a lease'],
  [() => store.batch(any(put)), 'takes an array'],
  [() => store.batch([put, any({ op: 'incr', key: 'k' })]), 'increment, touch, not "incr"'],
  [() => store.batch([any({ type: 'del', key: 'k' })]), 'needs an op'],
  [() => store.batch([any(undefined)]), 'needs an op'],
  [() => store.batch([any({ ...put, if_match: '*' })]), 'Use ifMatch.'],
  [() => store.batch([any({ op: 'touch', key: 'k' })]), 'ttl is required'],
  [() => store.batch([any({ op: 'increment', key: 'k', value: 5 })]), 'Use any of: op, key, by,'],
  [() => store.txn(any([put])), 'Expected an object'],
  [() => store.txn(any({ if: [], then: [put] })), 'Use any of: compare,'],
  [() => store.txn(any({ then: put })), 'then must be an array'],
  [() => store.txn(any({ then: [put], idempotencyKey: 'k' })), 'second argument'],
  [() => store.txn({ else: [any({ ...put, ifMatch: '*' })] }), 'use compare'],
  [() => store.txn({ compare: [any({ key: 'k', etag: undefined })] }), 'pass etag: null'],
  [() => store.txn({ compare: [any({ key: 'k', op: '>', value: '1' })] }), 'only for equality'],
  [() => store.getMany(any('key')), 'array of keys'],
  [() => store.getMany(any(undefined)), 'array of keys'],
  [() => store.getMany(['k', '']), 'The key is empty'],
  [() => store.setJson('k', undefined), 'cannot be written as JSON'],
  [() => store.setJson('k', 1n), 'cannot be written as JSON'],
  [() => store.setJson('k', Promise.resolve(1)), 'Await it'],
  [() => store.update('k', any('v')), 'takes a function'],
  [() => store.increment('k', any('5')), 'by must be'],
  [() => store.scan(any(5)), 'Expected an object'],
  [() => store.watch(any(/user/)), 'Expected an object'],
  [() => store.batch([any({ ...put, revision: 1, etag: '"1-1"', expiresAt: new Date() })]), 'Unknown property'],
  [() => store.election('a', { ttl: 10_000 }), 'Write "10000ms"'],
  [() => store.close(any({ drain: 5000 })), 'Use any of: drainMs.'],
  [() => store.outsideTransaction(any(Promise.resolve())), 'takes a function'],
  [() => store.namespace('tenant1'), 'keys of "tenant12". If it already has keys, pass { overlapping: true }'],
  [() => store.namespace('n/').namespace('café'), 'as in "café/"'],
  [() => store.namespace('n', any({ overlap: true })), 'Use any of: overlapping.'],
  [() => store.namespace(''), 'The prefix is empty'],
  [() => store.namespace(any(undefined)), 'must be a string'],
  [() => store.namespace('n/').set('', 'v'), 'The key is empty'],
  [() => store.namespace('n/').get(any(undefined)), 'must be a string'],
  [() => store.namespace('n/').deletePrefix(''), 'The prefix is empty'],
  [() => store.namespace('n/').scan({ start: any(null) }), 'start must be'],
  [() => store.cluster.removeNode(any(undefined)), 'node id must be'],
  [() => store.cluster.moveLeader(any('n2'), any(1)), 'partition must be'],
  [() => store.cluster.addNode(any({ ...newNode, dryRun: true })), 'second argument'],
  [() => store.cluster.addNode(any({ nodeId: 'n4' })), 'http is required'],
  [() => store.auth.putRole('r', any({ read: 'app/' })), 'read must be an array'],
  [() => store.auth.createToken(any({ name: 't', roles: [], expiresInDays: 1 })), 'Use any of: name, roles, ttl.'],
])('%s is invalid', expectInvalid);

it('accepts a namespace that ends in a separator, is binary, or may overlap', () => {
  for (const prefix of ['a/', 'a:', '{a}', 'a.', Buffer.from('a')]) expect(() => store.namespace(prefix)).not.toThrow();
  expect(() => store.namespace('tenant1', { overlapping: true })).not.toThrow();
  expect(['a/', 'b/'].map(any(store.namespace.bind(store)))).toHaveLength(2);
});

it.each([10, 600, 1799.5, 3600, 86_400, 2_592_000, '30000ms', '30000s'])('accepts the ttl %o for a lock', (ttl) => {
  expect(() => optionCheckers.lock.check({ ttl })).not.toThrow();
});

it('refuses any object with an unknown property, with invalid_argument', async () => {
  const unknown = fc
    .string()
    .filter((name) => !/^(ifMatch|ifNoneMatch|timeoutMs|signal|dryRun|idempotencyKey)$/.test(name));
  const property = fc.property(fc.dictionary(unknown, fc.anything(), { minKeys: 1 }), (options) => {
    expect(() => optionCheckers.touch.check(options)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
  });
  await fc.assert(property, { numRuns: 200 });
});
