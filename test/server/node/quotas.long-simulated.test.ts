/** One token cannot fill a table that all tokens share. */
import { describe, expect, test } from 'vitest';
import { sessionId, sessionKey } from '../../../src/api/session-keys.ts';
import { newToken } from '../../../src/api/tokens.ts';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import { principalOf } from '../../../src/server/service/access.ts';
import type { RequestContext } from '../../../src/server/service/context.ts';
import type { KvService } from '../../../src/server/service/kv-service.ts';
import { revokeAll, type RevokeAllRequest, type RevokedLeases } from '../../../src/server/service/leases/revoke-all.ts';
import { AuthWorld } from '../../cluster/auth/world.ts';
import { put } from '../../core/kv/partition.ts';
import type { NodesOptions } from './world.ts';

const names = ['n1', 'n2', 'n3'] as const;
const transaction: TransactionCommand = { type: 'transaction', compare: [], then: [], otherwise: [] };

function as(token: string, idempotencyKey?: string): RequestContext {
  return { principal: principalOf(token), timeoutMs: 5000, idempotencyKey };
}

async function start(options: NodesOptions = {}, required = true) {
  const world = await AuthWorld.start({ required }, options);
  const [greedy, other] = required
    ? [await world.createToken('admin'), await world.createToken('admin')]
    : [newToken(), newToken()];
  const kv = (at = 'n1'): KvService => {
    world.nodes.world.scheduler.maySettlePromises();
    return world.services(at).kv;
  };
  const done = async <T>(work: Promise<T>): Promise<T> => (await world.nodes.done(work)).outcome;
  /** Sends all requests at once, through all nodes, and counts those of the given outcome. */
  const burst = async (count: number, type: string, send: (at: string, n: number) => Promise<{ type: string }>) => {
    const requests = Array.from({ length: count }, (_, n) => send(names[n % names.length] as string, n));
    return (await done(Promise.all(requests))).filter((outcome) => outcome.type === type).length;
  };
  const refusals = (quota: 'leases' | 'idempotency_records' | 'watches' | 'lock_waiters'): number =>
    names.reduce((sum, at) => sum + (world.nodes.node(at).servicePorts()?.quotas?.refusals[quota] ?? 0), 0);
  return { world, nodes: world.nodes, greedy, other, kv, done, burst, refusals };
}

test('a token that hoards leases leaves a lock to the others, also under a new leader', async () => {
  const { nodes, greedy, other, kv, done, burst, refusals } = await start({ replicationFactor: 1 });
  const grant = (at: string) => kv(at).leases.grant({ ttlMs: 86_400_000 }, as(greedy));
  let granted = 0;
  for (let round = 0; round < 23; round += 1) granted += await burst(4000, 'lease', grant);
  expect(granted).toBe(90_000);
  expect(refusals('leases')).toBe(2000);
  const lock = { name: 'l', lease: { ttlMs: 1000 }, value: Buffer.alloc(0), waitMs: 5000, stay: false };
  expect(await done(kv().locks.acquire(lock, as(other)))).toMatchObject({ type: 'granted' });
  await nodes.restart(nodes.members[0] as string);
  expect(await done(kv().locks.acquire({ ...lock, name: 'm' }, as(other)))).toMatchObject({ type: 'granted' });
  expect(await done(grant('n2'))).toMatchObject({
    code: 'overloaded',
    detail: expect.stringMatching(/quota reached: token \w{16} has 90000 leases .* Revoke some/) as string,
  });
});

describe('idempotency records', () => {
  const settings = { state: { idempotencyEntriesMax: 3000, idempotencyRetentionMs: 20_000 } };
  const inSession = (now: number, n: number, sequence = 0): string =>
    sessionKey(sessionId(Math.floor(now), Buffer.alloc(10)), n, sequence);

  test.each(['keys', 'sessions'])('of %s are capped in a burst, and under a new leader', async (kind) => {
    const { world, nodes, greedy, other, burst } = await start({ settings });
    const now = nodes.node('n1').servicePorts()?.clock.wallMs() ?? 0;
    const key = (n: number): string => (kind === 'keys' ? `key ${n}` : inSession(now, n));
    const write = (token: string, from: number, count: number): Promise<number> =>
      burst(count, 'done', (at, n) => world.beginPut(at, token, 'k', key(from + n)));
    expect(await write(greedy, 0, 1600)).toBe(1600);
    expect(await write(greedy, 1600, 1500)).toBe(1100);
    expect(await write(other, 0, 100)).toBe(100);
    await nodes.lead(names.find((name) => !nodes.leaders().includes(name)) as string);
    expect(await write(other, 100, 1)).toBe(1);
    await nodes.run(100);
    expect(await write(greedy, 4000, 100)).toBe(0);
    expect(await write(other, 101, 200)).toBe(169);
    expect(await world.put('n2', greedy, 'k', key(0))).toMatchObject({ type: 'done', replayed: true });
    expect(await world.put('n2', greedy, 'k')).toMatchObject({ type: 'done' });
    if (kind === 'sessions') {
      expect(await world.put('n2', greedy, 'k', inSession(now, 0, 1))).toMatchObject({ type: 'done' });
    } else {
      await nodes.until(() => nodes.replica('n1').machineState().remembered === 0, 60_000);
      expect(await write(greedy, 5000, 2800)).toBe(2700);
    }
  });

  test.each([
    ['with', true, 18],
    ['without', false, 20],
  ])('of transactions across partitions are capped %s tokens, whether they commit or fail', async (_, auth, stored) => {
    const limit = { state: { idempotencyEntriesMax: 20 } };
    const { nodes, greedy, kv, done } = await start({ partitions: 2, settings: limit }, auth);
    const then = Array.from({ length: 16 }, (_, n) => put(`k${n}`, 'v'));
    const compare = then.map(({ key }) => ({
      key,
      exists: false,
      revision: undefined,
      version: undefined,
      value: undefined,
    }));
    for (let n = 0; n < 25; n += 1) await done(kv().transaction({ ...transaction, compare, then }, as(greedy, `${n}`)));
    expect(nodes.replica('n1').machineState().remembered).toBe(stored);
  });

  test('are not capped on a cluster without authentication, even for a caller with a token', async () => {
    const { world, greedy, burst } = await start({ settings: { state: { idempotencyEntriesMax: 100 } } }, false);
    expect(await burst(120, 'done', (at, n) => world.beginPut(at, greedy, 'k', `${n}`))).toBe(100);
  });
});

test('the watches of a token include those of its locks, and closing one makes space', async () => {
  const { world, greedy, other, kv, done, refusals } = await start({ settings: { watch: { watchersMax: 10 } } });
  // At its leader, a free lock needs no watch.
  await world.nodes.lead('n2');
  for (let n = 0; n < 8; n += 1) await world.watch('n1', greedy);
  const lock = (name: string, token: string) =>
    done(
      kv().locks.acquire({ name, lease: { ttlMs: 9000 }, value: Buffer.alloc(0), waitMs: 1, stay: false }, as(token)),
    );
  expect(await lock('a', greedy)).toMatchObject({ type: 'granted' });
  expect(await lock('b', greedy)).toMatchObject({ detail: expect.stringContaining('has 9 watches') as string });
  expect(refusals('watches')).toBe(1);
  await world.pass(2100);
  await world.watch('n1', greedy);
  await expect(world.watch('n1', greedy)).rejects.toThrow('too_many');
  await world.watch('n1', other);
});

test('a token that floods locks with waiters leaves a queue to the others', async () => {
  const { nodes, greedy, other, kv, done, refusals } = await start();
  const wait = async (token: string, name: (n: number) => string, count: number): Promise<void> => {
    const lease = await done(kv().leases.grant({ ttlMs: 60_000 }, as(token)));
    if (lease.type !== 'lease') expect.unreachable();
    const terms = { lease: lease.id, value: Buffer.alloc(0), waitMs: 60_000, stay: true };
    for (let n = 0; n < count; n += 1) void kv().locks.acquire({ ...terms, name: name(n) }, as(token));
  };
  await wait(other, () => 'held', 1);
  await nodes.until(() => kv().locks.grants === 1);
  await wait(greedy, () => 'held', 2048);
  expect([kv().locks.waiters, refusals('lock_waiters')]).toEqual([1843, 205]);
  await wait(other, () => 'held', 100);
  expect(refusals('lock_waiters')).toBe(205);
  await wait(greedy, (n) => `free ${n}`, 10);
  expect(refusals('lock_waiters')).toBe(205);
});

test('a rate reaches every node', async () => {
  const terms = { read: [], write: [Buffer.from('k')], rate: 2 };
  const { world, burst } = await start();
  await world.must((auth, call) => auth.putRole('slow', terms, call));
  const token = await world.createToken('slow');
  expect(await burst(30, 'done', (at) => world.beginPut(at, token, 'k'))).toBe(2 * names.length);
});

test('an administrator revokes the leases of a revoked token, which releases its locks', async () => {
  const { world, other, kv, done, burst } = await start({ partitions: 2 });
  await world.must((auth, call) => auth.putRole('app', { read: [Buffer.alloc(0)], write: [Buffer.alloc(0)] }, call));
  const [token, stranger] = [await world.createToken('app'), await world.createToken('app')];
  const grant = (by: string) => (at: string) => kv(at).leases.grant({ ttlMs: 86_400_000 }, as(by));
  const lock = { name: 'l', lease: { ttlMs: 86_400_000 }, value: Buffer.alloc(0), waitMs: 0, stay: false };
  expect(await done(kv().locks.acquire(lock, as(token)))).toMatchObject({ type: 'granted' });
  expect([await burst(2100, 'lease', grant(token)), await burst(3, 'lease', grant(stranger))]).toEqual([2100, 3]);
  await world.revoke(token);
  expect(await done(kv().locks.acquire(lock, as(other)))).toMatchObject({ code: 'lock_held' });

  const request: RevokeAllRequest = { owner: principalOf(token).id, after: undefined };
  expect(await done(kv().leases.revokeAll(request, as(stranger)))).toMatchObject({ code: 'forbidden' });
  expect(await done(kv().leases.revokeAll({ ...request, owner: '' }, as(other)))).toMatchObject({
    code: 'invalid_request',
  });
  // A clock that races makes each request stop after one page.
  const ports = world.nodes.node('n1').servicePorts() ?? expect.unreachable();
  let aheadMs = 0;
  const clock = {
    ...ports.clock,
    after: ports.clock.after.bind(ports.clock),
    monotonicMs: () => ports.clock.monotonicMs() + (aheadMs += 5000),
  };
  const first = await done(revokeAll({ ...ports, clock }, request, 5000));
  expect(first).toMatchObject({ type: 'revoked', last: { home: 1 } });
  const { count, last } = first as RevokedLeases;
  const rest = await done(kv().leases.revokeAll({ ...request, after: last }, as(other)));
  expect(rest).toEqual({ type: 'revoked', count: 2101 - count, last: undefined });
  expect(await done(kv().locks.acquire(lock, as(other)))).toMatchObject({ type: 'granted' });
  const own = { ...request, owner: principalOf(stranger).id };
  expect(await done(kv().leases.revokeAll(own, as(stranger)))).toMatchObject({ count: 3 });
});
