/**
 * The decisions that depend on a partition's state, or on a change of the policy during a request, with real tokens on
 * whole nodes in virtual time. Each is made through the leader, a follower and a node without a replica.
 */
import { afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { sessionKey } from '../../../../src/api/session-keys.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { PutOperation } from '../../../../src/core/kv/commands/put.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { principalOf } from '../../../../src/server/service/access.ts';
import type { RequestContext } from '../../../../src/server/service/context.ts';
import type { KeyOutcome, KvService } from '../../../../src/server/service/kv-service.ts';
import { formatLeaseId, type Lease, type LeaseId } from '../../../../src/server/service/leases/leases.ts';
import { lockPrefix } from '../../../../src/server/service/locks/names.ts';
import { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import { isRefusal, type Refusal } from '../../../../src/server/service/refusal.ts';
import { formatMark } from '../../../../src/server/service/scan/mark.ts';
import { linearizable } from '../../../../src/server/service/stale-reads.ts';
import { prefixQuery } from '../../../tools/simulator/workload/client.ts';
import { AuthWorld } from '../../../cluster/auth/world.ts';
import { get, increment, put } from '../../../core/kv/partition.ts';
import { expectNoLostFields } from '../../../network/rpc/lost-fields.ts';
import { p2 } from '../../node/lease-world.ts';
import { nodeRoles, nodeWithRole, roleOf } from '../../node/roles.ts';
import { p1 } from '../../node/world.ts';

const forbidden = { type: 'refused', code: 'forbidden' };
const hourMs = 3_600_000;

let world: AuthWorld;
/** The node that gets the requests. Its role is that in partition 1. */
let at: string;
let tests = 0;
/** The name of this test's role, and the prefix that it grants besides all locks. */
let own: string;
/** Two tokens with that role, and the administrator. */
let ada: RequestContext;
let bob: RequestContext;
let admin: RequestContext;

expectNoLostFields();

beforeAll(async () => {
  world = await AuthWorld.start({ required: true }, { nodes: 4, partitions: 2 });
  admin = as(world.admin);
});

function as(token: string): RequestContext {
  return { principal: principalOf(token), timeoutMs: 5000, idempotencyKey: undefined };
}

function kv(): KvService {
  world.nodes.world.scheduler.maySettlePromises();
  return world.services(at).kv;
}

const done = async <T>(work: Promise<T>): Promise<T> => (await world.nodes.done(work)).outcome;
const memory = (): RequestMemory => new RequestMemory(kv().memory);

async function must<Result extends object>(work: Promise<Result | Refusal>): Promise<Result> {
  const result = await done(work);
  return isRefusal(result) ? expect.unreachable(result.detail) : result;
}

function grant(read: readonly string[], write = read): Promise<unknown> {
  const grants = { read: read.map((prefix) => Buffer.from(prefix)), write: write.map((prefix) => Buffer.from(prefix)) };
  return world.must((auth, call) => auth.putRole(own, grants, call));
}

function revokeToken({ principal: { id } }: RequestContext): Promise<unknown> {
  return world.must((auth, call) => auth.revokeToken({ id, force: false }, call));
}

/** A name that is new to this test. As a lock and as a `{tag}`, it lies in the partition. */
function nameIn(partition: PartitionId): string {
  const { backend } = world.nodes.node(at).servicePorts()!;
  const names = Array.from({ length: 100 }, (_, n) => `${own}-${n}`);
  return names.find((name) => backend.partitionOf(lockPrefix(name)) === partition)!;
}

const keyIn = (partition: PartitionId, suffix = 'k'): string => `${own}/{${nameIn(partition)}}${suffix}`;

function write(operation: PutOperation, context: RequestContext): Promise<KeyOutcome> {
  return new Promise((answer, fail) => kv().write(operation, context, { answer, fail }));
}

function transact(then: readonly Operation[], context: RequestContext, ranges?: readonly string[]) {
  return kv().transaction({ type: 'transaction', compare: [], then, otherwise: [] }, context, ranges);
}

/** The keys of this test that exist. */
async function stored(): Promise<string[]> {
  const query = prefixQuery(Buffer.from(`${own}/`));
  const page = await done(kv().scanPage({ query, limit: undefined }, admin, memory()));
  return page.type === 'page' ? page.items.map(({ key }) => Buffer.from(key).toString()) : expect.unreachable();
}

/** A lease in partition 1, with a key there and one in partition 2. */
async function leaseOf(context: RequestContext, suffix = 'leased'): Promise<LeaseId> {
  const { id } = await must(kv().leases.grant({ ttlMs: hourMs, near: Buffer.from(keyIn(p1)) }, context));
  for (const partition of [p1, p2]) await must(write(put(keyIn(partition, suffix), 'v', { lease: id }), context));
  return id;
}

describe.each(nodeRoles)('through %s', (role) => {
  beforeEach(async () => {
    tests += 1;
    own = `test${String(tests).padStart(3, '0')}`;
    await grant([`${own}/`, 'locks/']);
    ada = as(await world.createToken(own));
    bob = as(await world.createToken(own));
    at = nodeWithRole(world.nodes, role, p1);
  });
  afterEach(() => expect(roleOf(world.nodes, at, p1)).toBe(role));

  describe("another token's lease", () => {
    test('cannot be revoked, except by an administrator', async () => {
      const lease = await leaseOf(ada);
      expect(await done(kv().leases.revoke(lease, bob))).toMatchObject(forbidden);
      expect(await stored()).toHaveLength(2);
      expect(await done(kv().leases.revoke(lease, admin))).toEqual({ type: 'revoked' });
      expect(await stored()).toEqual([]);
    });

    test('cannot be renewed', async () => {
      const lease = await leaseOf(ada);
      const ownLease = await leaseOf(bob, 'other');
      await world.pass(500);
      expect(await done(kv().leases.keepAlive([lease, ownLease], bob))).toMatchObject([forbidden, { type: 'lease' }]);
      expect((await must(kv().leases.get(lease, ada))).remainingMs).toBeLessThanOrEqual(hourMs - 500);
    });

    test('gains nothing from the concurrent requests of an administrator, which share entries', async () => {
      const lease = await leaseOf(ada);
      const [first, second] = [await leaseOf(admin, 'first'), await leaseOf(admin, 'second')];
      await world.pass(500);
      const renew = (id: LeaseId, context: RequestContext) => kv().leases.keepAlive([id], context);
      await done(Promise.all([renew(first, admin), renew(second, admin), renew(lease, bob)]));
      const revoke = (id: LeaseId, context: RequestContext) => kv().leases.revoke(id, context);
      await done(Promise.all([revoke(first, admin), revoke(second, admin), revoke(lease, bob)]));
      expect((await must(kv().leases.get(lease, ada))).remainingMs).toBeLessThanOrEqual(hourMs - 500);
      expect(await stored()).toHaveLength(2);
    });

    test('is neither shown nor listed', async () => {
      const lease = await leaseOf(ada);
      const ownLease = await leaseOf(bob, 'other');
      expect(await done(kv().leases.get(lease, bob))).toMatchObject(forbidden);
      expect(await done(kv().leases.getWithKeys(lease, bob))).toMatchObject(forbidden);
      const { leases } = await must(kv().leases.list({ limit: 100, after: undefined }, bob));
      expect(leases.map(({ id }: Lease) => id)).toEqual([ownLease]);
    });

    test('takes no key and no lock', async () => {
      const lease = await leaseOf(ada);
      for (const partition of [p1, p2]) {
        const leased = put(keyIn(partition), 'v', { lease });
        const lock = { name: nameIn(partition), lease, value: Buffer.alloc(0), waitMs: 0, stay: false };
        expect(await done(write(leased, bob))).toMatchObject(forbidden);
        expect(await done(kv().batch([leased], bob, memory()))).toMatchObject(forbidden);
        expect(await done(transact([leased], bob))).toMatchObject(forbidden);
        expect(await done(kv().locks.acquire(lock, bob))).toMatchObject(forbidden);
      }
      expect(await stored()).toHaveLength(2);
    });

    test('survives when all leases of an owner are revoked, which only it or an administrator may do', async () => {
      await leaseOf(ada);
      await leaseOf(bob, 'other');
      const revokeAll = ({ principal }: RequestContext, by: RequestContext) =>
        done(kv().leases.revokeAll({ owner: principal.id, after: undefined }, by));
      expect(await revokeAll(ada, bob)).toMatchObject(forbidden);
      expect(await revokeAll(bob, bob)).toMatchObject({ count: 1 });
      expect(await stored()).toEqual([keyIn(p1, 'leased'), keyIn(p2, 'leased')].toSorted());
      await revokeToken(ada);
      expect(await revokeAll(ada, admin)).toMatchObject({ count: 1 });
      expect(await stored()).toEqual([]);
    });
  });

  test('a token reaches nothing beyond its grants', async () => {
    const key = keyIn(p1);
    await must(write(put(key, 'v'), ada));
    const query = prefixQuery(Buffer.from(key));
    const page = await done(kv().scanPage({ query, limit: undefined, marked: true }, ada, memory()));
    const mark = page.type === 'page' && page.mark !== undefined ? formatMark(page.mark) : expect.unreachable();
    await grant(['elsewhere/']);
    const name = nameIn(p1);
    const whole = { cursor: undefined, mayBeAbandoned: () => false };
    const read = (level: 'linearizable' | 'stale') =>
      new Promise((answer, fail) => kv().get(Buffer.from(key), { ...linearizable, level }, ada, { answer, fail }));
    const calls: Record<string, () => Promise<unknown>> = {
      get: () => read('linearizable'),
      'stale get': () => read('stale'),
      put: () => write(put(key, 'changed'), ada),
      batch: () => kv().batch([get(key)], ada, memory()),
      transaction: () => transact([get(key)], ada),
      range: () => transact([], ada, [mark]),
      scan: () => kv().scanPage({ query, limit: undefined }, ada, memory()),
      count: () => kv().count({ range: query, ...whole }, ada),
      'prefix delete': () => kv().deletePrefix({ prefix: Buffer.from(key), ...whole }, ada),
      lock: () => kv().locks.acquire({ name, lease: { ttlMs: 1000 }, value: query.from, waitMs: 0, stay: false }, ada),
      'lock state': () => kv().locks.get(name, ada),
      'lock list': () => kv().locks.list({ prefix: '', limit: 10, cursor: undefined }, ada),
      release: () => kv().locks.release({ name, lease: '1-1', token: undefined }, ada),
    };
    for (const [call, send] of Object.entries(calls)) expect(await done(send()), call).toMatchObject(forbidden);
    expect(await stored()).toEqual([key]);
  });

  test('a prefix delete stays within its prefix', async () => {
    const keys = ['a', 'b', 'b0', 'c'].map((suffix) => keyIn(p1, suffix));
    for (const key of keys) await must(write(put(key, 'v'), ada));
    await grant([], [keys[1]!]);
    const request = { prefix: Buffer.from(keys[1]!), cursor: undefined, mayBeAbandoned: () => false };
    expect(await done(kv().deletePrefix(request, ada))).toEqual({ type: 'deleted', deleted: 2 });
    expect(await stored()).toEqual([keys[0], keys[3]]);
  });

  test.each(['plain', 'session'])('tokens share no idempotency record of a %s key', async (kind) => {
    const session = kv().issueSession();
    if (isRefusal(session)) throw new Error(session.detail);
    const requests: Record<string, (key: string, context: RequestContext) => Promise<unknown>> = {
      put: (key, context) => write(put(key, 'v'), context),
      batch: (key, context) => kv().batch([increment(key)], context, memory()),
      transaction: (key, context) => transact([increment(key)], context),
      'two partitions': (key, context) => transact([increment(key), increment(keyIn(p2))], context),
    };
    for (const [slot, [name, send]] of Object.entries(requests).entries()) {
      const idempotencyKey = kind === 'plain' ? name : sessionKey(session.id, slot, 1);
      const key = keyIn(p1, name);
      const revisions: unknown[] = [];
      for (const context of [ada, ada, bob, bob]) {
        await must(send(key, { ...context, idempotencyKey }) as Promise<object>);
        revisions.push(/"revision":(\d+)/.exec(JSON.stringify(await must(transact([get(key)], admin))))?.[1]);
      }
      expect(revisions, name).toEqual([revisions[0], revisions[0], revisions[2], revisions[2]]);
      expect(revisions[2], name).not.toBe(revisions[0]);
    }
  });

  test('a token that has lost its grant gets no replay of its own request', async () => {
    const send = () => done(transact([get(keyIn(p1)), put(keyIn(p1), 'v')], { ...ada, idempotencyKey: 'once' }));
    expect(await send()).toMatchObject({ type: 'done' });
    await grant([], [`${own}/`]);
    expect(await send()).toMatchObject(forbidden);
  });

  test('a revoked token gets no more of a streamed scan', async () => {
    await must(write(put(keyIn(p1), 'v'), ada));
    const stream = kv().scanStream({ query: prefixQuery(Buffer.from(`${own}/`)), limit: undefined }, ada, memory());
    if (isRefusal(stream)) throw new Error(stream.detail);
    await revokeToken(ada);
    const first = JSON.stringify(await done(stream.events[Symbol.asyncIterator]().next()));
    expect(first).toContain('unauthenticated');
  });

  test('a revoked token stops waiting for a lock, and leaves the queue even with stay', async () => {
    const name = nameIn(p1);
    const [holder, waiter] = [await leaseOf(bob, 'other'), await leaseOf(ada)];
    const acquire = (lease: LeaseId, context: RequestContext) =>
      kv().locks.acquire({ name, lease, value: Buffer.alloc(0), waitMs: 60_000, stay: true }, context);
    await must(acquire(holder, bob));
    const waiting = acquire(waiter, ada);
    await world.pass(100);
    expect(await done(kv().locks.get(name, bob))).toMatchObject({ waiters: 1 });
    await revokeToken(ada);
    expect(await done(waiting)).toMatchObject({ code: 'unauthenticated' });
    const state = { holder: { lease: formatLeaseId(holder) }, waiters: 0 };
    expect(await done(kv().locks.get(name, bob))).toMatchObject(state);
  });
});
