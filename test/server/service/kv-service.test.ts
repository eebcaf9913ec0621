/** What the service enforces by itself, whatever protocol calls it. `test/server/http/` covers the operations in depth. */
import { describe, expect, test } from 'vitest';
import { operationsMax } from '../../../src/api/limits.ts';
import type { Lineage } from '../../../src/cluster/replica/lineage.ts';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import { defaults } from '../../../src/config/config.ts';
import type { DeleteOperation } from '../../../src/core/kv/commands/delete.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { PutOperation } from '../../../src/core/kv/commands/put.ts';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import { allowAll, anonymous, type Authorize } from '../../../src/server/service/access.ts';
import type { RequestContext } from '../../../src/server/service/context.ts';
import { KvService, type KeyOutcome } from '../../../src/server/service/kv-service.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { refusal } from '../../../src/server/service/refusal.ts';
import { linearizable, type Consistency } from '../../../src/server/service/stale-reads.ts';
import type { WatchTarget } from '../../../src/server/service/watch/cursor.ts';
import { FakeNode } from '../http/fake-node.ts';
import { done, noLeader, p1, scriptedPorts, unknown } from './scripted-ports.ts';

type Call = (kv: KvService) => Promise<{ readonly type: string }> | { readonly type: string };

const context: RequestContext = { principal: anonymous, timeoutMs: undefined, idempotencyKey: undefined };
const limits = { ...defaults.limits, keyBytesMax: 4, valueBytesMax: 4, scanKeysMax: 10 };
const bytes = (text: string): Buffer => Buffer.from(text);

const get = (key: string): Operation => ({ type: 'get', key: bytes(key) });
const remove = (key: string): DeleteOperation => ({ type: 'delete', key: bytes(key), conditions: unconditional });
const put = (key: string, value = 'v'): PutOperation => {
  return { ...remove(key), type: 'put', value: bytes(value), contentType: '', ttlMs: 0 };
};
const exists = (key: string) => {
  return { key: bytes(key), exists: true, revision: undefined, version: undefined, value: undefined };
};
const query = { from: bytes('a'), to: bytes('c'), reverse: false, keysOnly: false };
const sink = {
  event() {},
  bookmark() {},
  synced() {},
  end() {},
  queuedBytes: () => 0,
  drained: () => Promise.resolve(),
};

function read(key: string, level: Consistency['level'] = 'linearizable'): Call {
  return (kv) =>
    new Promise<KeyOutcome>((answer, fail) =>
      kv.get(bytes(key), { ...linearizable, level }, context, { answer, fail }),
    );
}

function write(operation: PutOperation | DeleteOperation): Call {
  return (kv) => new Promise<KeyOutcome>((answer, fail) => kv.write(operation, context, { answer, fail }));
}

function batch(operations: readonly Operation[]): Call {
  return (kv) => kv.batch(operations, context, new RequestMemory(kv.memory));
}

function transaction(parts: Partial<TransactionCommand>): Call {
  return (kv) => kv.transaction({ type: 'transaction', compare: [], then: [], otherwise: [], ...parts }, context);
}

function scan(method: 'scanPage' | 'scanStream', limit?: number): Call {
  return (kv) => kv[method]({ query, limit }, context, new RequestMemory(kv.memory));
}

function deletePrefix(prefix: string, idempotencyKey?: string): Call {
  const request = { prefix: bytes(prefix), cursor: undefined, mayBeAbandoned: () => false };
  return (kv) => kv.deletePrefix(request, { ...context, idempotencyKey });
}

function watch(type: WatchTarget['type'], text: string): Call {
  return (kv) => kv.watch({ target: { type, bytes: bytes(text) }, from: undefined, begin: () => sink }, context);
}

/** Runs the call on a new node, where the key "far" is in a partition of its own. */
async function run(call: Call, authorize?: Authorize) {
  const node = new FakeNode();
  node.placement = (key) => (key.toString() === 'far' ? 2 : 1);
  const outcome = await call(node.service({ ...defaults, limits }, authorize));
  return { outcome, sent: node.seen.length + node.watches.length };
}

describe.each<[string, Call, string[]]>([
  ['a get', read('a'), ['read a']],
  ['a stale get', read('a', 'stale'), ['read a']],
  ['a get with fallback', read('a', 'fallback'), ['read a']],
  ['a put', write(put('a')), ['write a']],
  ['a delete', write(remove('a')), ['write a']],
  [
    'a put if absent',
    write({ ...put('a'), conditions: { match: undefined, noneMatch: 'any' } }),
    ['write a', 'read a'],
  ],
  [
    'a conditional delete',
    write({ ...remove('a'), conditions: { match: 'any', noneMatch: undefined } }),
    ['write a', 'read a'],
  ],
  ['a put that keeps the TTL', write({ ...put('a'), keepTtl: true }), ['write a', 'read a']],
  ['a touch', batch([{ ...remove('a'), type: 'touch', ttlMs: 1000 }]), ['write a', 'read a']],
  ['an increment', batch([{ ...remove('a'), type: 'increment', by: 1n, ttlMs: 0 }]), ['write a', 'read a']],
  ['a batch', batch([put('a'), get('b'), remove('far')]), ['write a', 'read b', 'write far']],
  [
    'a transaction',
    transaction({ compare: [exists('a')], then: [put('b')], otherwise: [get('c'), remove('d')] }),
    ['read a', 'write b', 'read c', 'write d'],
  ],
  [
    'a transaction with longer lists',
    transaction({ compare: [exists('a'), exists('b')], then: [put('c'), get('d')], otherwise: [put('e'), put('f')] }),
    ['read a', 'read b', 'write c', 'read d', 'write e', 'write f'],
  ],
  ['a scan page', scan('scanPage'), ['read a..c']],
  ['a scan stream', scan('scanStream'), ['read a..c']],
  [
    'a count',
    (kv) => kv.count({ range: query, cursor: undefined, mayBeAbandoned: () => false }, context),
    ['read a..c'],
  ],
  ['a prefix delete', deletePrefix('ab'), ['write ab..ac']],
  ['a watch of a key', watch('key', 'ab'), ['read ab']],
  ['a watch of a prefix', watch('prefix', 'ab'), ['read ab..ac']],
  ['a watch of all keys', watch('prefix', ''), ['read ..']],
])('the authorization of %s', (_, call, accesses) => {
  const text = (key: Uint8Array = bytes('')): string => Buffer.from(key).toString();
  const describeAccess: (...access: Parameters<Authorize>) => string = (_principal, kind, keys) =>
    `${kind} ${keys instanceof Uint8Array ? text(keys) : `${text(keys.from)}..${text(keys.to)}`}`;

  test('sees the principal and every access', async () => {
    const seen: string[] = [];
    const { outcome } = await run(call, (principal, kind, keys) => {
      expect(principal).toBe(anonymous);
      seen.push(describeAccess(principal, kind, keys));
      return undefined;
    });
    // Streams and prefix deletes repeat their check.
    expect([...new Set(seen)]).toEqual(accesses);
    expect(outcome.type).not.toBe('refused');
  });

  test.each(accesses)('stops everything if it denies "%s"', async (denied) => {
    const denial = refusal('invalid_request', 'denied');
    const result = await run(call, (...access) => (describeAccess(...access) === denied ? denial : undefined));
    expect(result).toEqual({ outcome: denial, sent: 0 });
  });
});

const tooMany = Array.from({ length: operationsMax + 1 }, () => get('a'));
const noVersions = { ...remove('a'), conditions: { match: [], noneMatch: undefined } };

test.each<[string, string, Call]>([
  ['a get of an empty key', 'invalid_key', read('')],
  ['a put of a long key', 'invalid_key', write(put('12345'))],
  ['a put of a large value', 'value_too_large', write(put('a', '12345'))],
  ['a condition without versions', 'invalid_request', write(noVersions)],
  ['a batch with a large value', 'value_too_large', batch([put('a'), put('b', '12345')])],
  ['a batch of too many operations', 'invalid_request', batch(tooMany)],
  ['a comparison of a long key', 'invalid_key', transaction({ compare: [exists('12345')] })],
  ['a branch of too many operations', 'invalid_request', transaction({ otherwise: tooMany })],
  ['a long key in a transaction across partitions', 'invalid_key', transaction({ then: [put('far'), put('12345')] })],
  ['a scan page above the limit', 'invalid_request', scan('scanPage', 11)],
  ['a scan stream of no keys', 'invalid_request', scan('scanStream', 0)],
  ['a delete of the empty prefix', 'invalid_key', deletePrefix('')],
  ['a prefix delete with an idempotency key', 'invalid_request', deletePrefix('a', 'key')],
  ['a watch of a long key', 'invalid_key', watch('key', '12345')],
])('%s is refused with %s before anything is sent', async (_, code, call) => {
  expect(await run(call)).toMatchObject({ outcome: { type: 'refused', code }, sent: 0 });
});

test('a key and a value at their limits are accepted', async () => {
  expect(await run(write(put('1234', '1234')))).toMatchObject({ outcome: { type: 'done' }, sent: 1 });
});

describe('an increment that keeps the lease', () => {
  const operation: Operation = { ...remove('a'), type: 'increment', by: 1n, ttlMs: 0, keepLease: true };

  test.each([
    ['a batch', batch([put('b'), operation])],
    ['the first branch', transaction({ then: [put('b'), operation] })],
    ['the second branch', transaction({ otherwise: [put('b'), operation] })],
  ])('is refused in %s at feature level 3', async (_where, call) => {
    const ports = scriptedPorts(() => noLeader, { activeLevel: () => 3 });
    expect(await call(new KvService(ports, allowAll))).toMatchObject({ code: 'feature_not_enabled' });
  });
});

test.each<[string, KvOutcome, string]>([
  ['again if a split has overtaken it', { type: 'no_leader', partition: p1, detail: '', moved: {} as Lineage }, 'done'],
  ['only once if it may have been applied', unknown, 'unknown'],
])('a put with a lease is sent %s', async (_, first, type) => {
  const outcomes = [first];
  const ports = scriptedPorts(() => outcomes.shift() ?? done({ type: 'not_found' }));
  const call = write({ ...put('a'), lease: { home: p1, revision: 7 } });
  expect(await call(new KvService(ports, allowAll))).toMatchObject({ type });
});
