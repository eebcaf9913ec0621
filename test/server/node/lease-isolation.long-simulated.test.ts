/** Leases and locks next to a key that a stalled transaction has locked, on five whole nodes in virtual time. */
import { expect, test } from 'vitest';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import type { LeaseId } from '../../../src/core/kv/leases.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { formatLeaseId, type Lease } from '../../../src/server/service/leases/leases.ts';
import type { Grant } from '../../../src/server/service/locks/acquisition.ts';
import { lockPrefix } from '../../../src/server/service/locks/names.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { Refusal } from '../../../src/server/service/refusal.ts';
import { put } from '../../core/kv/partition.ts';
import { Client, context } from './lease-world.ts';
import { Nodes } from './world.ts';

/** A transaction's home, and two of its nodes without which a later partition keeps its quorum. */
function choose(nodes: Nodes) {
  const all = nodes.world.map.partitions.map(({ id, replicas }) => ({ id, at: replicas.map(({ nodeId }) => nodeId) }));
  for (const home of all) {
    const victims = home.at.slice(0, 2);
    const healthy = all.find(({ id, at }) => id > home.id && !victims.every((victim) => at.includes(victim)));
    const survivor = healthy?.at.find((nodeId) => !victims.includes(nodeId));
    if (healthy !== undefined && survivor !== undefined)
      return { home: home.id, healthy: healthy.id, victims, survivor };
  }
  throw new Error('all partitions share their nodes');
}

async function start() {
  const nodes = await Nodes.start({ nodes: 5, replicationFactor: 3, partitions: 4 });
  const { home, healthy, victims, survivor } = choose(nodes);
  const client = new Client(nodes, survivor);
  const { kv } = client;
  const replica = () => nodes.node(survivor).replica(healthy);
  return {
    ...{ nodes, client, kv, home, healthy },
    keyCount: () => replica()?.machineState().keys,
    leaseWith: async (keys: readonly string[], ttlMs: number, partition: PartitionId = healthy): Promise<LeaseId> => {
      const near = Buffer.from(client.keysIn(partition)[0]);
      const { id } = (await client.done(kv.leases.grant({ ttlMs, near }, context))) as Lease;
      const puts = keys.map((key) => put(key, '', { lease: id }));
      await client.done(kv.batch(puts, context, new RequestMemory(kv.memory)));
      return id;
    },
    /** Locks the keys, and then takes the quorum from the transaction's home. */
    stall: async (keys: readonly string[]): Promise<void> => {
      const coordinator = new Client(nodes, survivor);
      let steps = 0;
      coordinator.before = () => ((steps += 1) > 2 ? new Promise(() => undefined) : undefined);
      const then = [client.keysIn(home)[0], ...keys].map((key) => put(key, 'stalled'));
      const transaction = { type: 'transaction', compare: [], then, otherwise: [] } as const;
      void coordinator.start(coordinator.kv.transaction(transaction, context));
      await nodes.until(() => steps > 2);
      for (const victim of victims) nodes.node(victim).kill();
    },
  };
}

test('an expiry deletes the other keys of the lease, and those of leases that expire with it', async () => {
  const { nodes, client, healthy, leaseWith, stall, keyCount } = await start();
  const [stuck, ...others] = client.keysIn(healthy, 4);
  await Promise.all([leaseWith([stuck, ...others.slice(0, 1)], 3000), leaseWith(others.slice(1), 3000)]);
  await stall([stuck]);
  expect(keyCount()).toBe(4);
  await nodes.run(5000);
  expect(keyCount()).toBe(1);
});

test('a revocation deletes the keys that follow many locked ones, and reports the rest', async () => {
  const { client, kv, healthy, leaseWith, stall, keyCount } = await start();
  const keys = client.keysIn(healthy, 1010).toSorted();
  const id = await leaseWith(keys.slice(0, 1000), 60_000);
  const puts = keys.slice(1000).map((key) => put(key, '', { lease: id }));
  await client.done(kv.batch(puts, context, new RequestMemory(kv.memory)));
  await stall(keys.slice(0, 999));
  const { code, detail } = (await client.done(kv.leases.revoke(id, context))) as Refusal;
  expect(code).toBe('outcome_unknown');
  expect(detail).toMatch(/locked the key "k\d+"/);
  expect(keyCount()).toBe(999);
});

test('a revocation does not wait for the locked key of another that shares its cleanup', async () => {
  const { nodes, client, kv, healthy, leaseWith, stall, keyCount } = await start();
  const keys = client.keysIn(healthy, 3);
  const ids = await Promise.all(keys.map((key) => leaseWith([key], 60_000)));
  await stall([keys[1] as string]);
  const startedAt = nodes.now();
  const [first, stuck, last] = ids.map((id) => client.start(kv.leases.revoke(id, context)));
  expect(await client.done(Promise.all([first, last]))).toEqual([{ type: 'revoked' }, { type: 'revoked' }]);
  expect(nodes.now() - startedAt).toBeLessThan(500);
  expect(keyCount()).toBe(1);
  expect(await client.done(stuck!)).toMatchObject({ code: 'outcome_unknown' });
});

test('a lease with keys in an unavailable partition is renewed, and loses its other keys when it expires', async () => {
  const { nodes, client, kv, home, healthy, leaseWith, stall, keyCount } = await start();
  const [stuck, other] = client.keysIn(healthy, 2) as [string, string];
  const id = await leaseWith([other, client.keysIn(home, 2)[1] as string], 4000);
  await stall([stuck]);
  expect(await client.done(kv.leases.keepAlive([id], context))).toMatchObject([{ type: 'lease' }]);
  await nodes.run(4500);
  expect(keyCount()).toBe(0);
});

test('an unrelated lock is acquired, inspected, waited for and released', async () => {
  const { nodes, client, kv, healthy, stall } = await start();
  const [name] = client.keysIn(healthy);
  await stall([name]);
  await nodes.run(3000);
  const request = { name, lease: { ttlMs: 60_000 }, value: Buffer.alloc(0), waitMs: 0, stay: false };
  const first = (await client.done(kv.locks.acquire(request, context))) as Grant;
  expect(first).toMatchObject({ type: 'granted' });
  expect(nodes.world.map.partitionOf(keyHash(lockPrefix(name))).id).toBe(healthy);
  const waiting = client.start(kv.locks.acquire({ ...request, waitMs: 60_000 }, context));
  await nodes.run(30_000);
  expect(await client.done(kv.locks.get(name, context))).toMatchObject({ holder: { token: first.token }, waiters: 1 });
  const release = { name, lease: formatLeaseId(first.lease.id), token: first.token };
  expect(await client.done(kv.locks.release(release, context))).toBeUndefined();
  expect(await client.done(waiting)).toMatchObject({ type: 'granted' });
});

test('grants avoid an unavailable partition', async () => {
  const { nodes, client, kv, healthy, stall } = await start();
  await stall(client.keysIn(healthy));
  const grant = () => nodes.done(client.start(kv.leases.grant({ ttlMs: 1000 }, context)));
  for (let count = 0; count < 4; count += 1) expect((await grant()).outcome.type).toBe('lease');
  for (let count = 0; count < 4; count += 1) expect((await grant()).tookMs).toBeLessThan(100);
});
