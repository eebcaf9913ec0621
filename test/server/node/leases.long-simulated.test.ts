/** Leases across partitions on whole nodes, in virtual time, with chosen steps delayed or lost. */
import { expect, test } from 'vitest';
import { leaseGraceMs } from '../../../src/core/kv/leases.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { put } from '../../core/kv/partition.ts';
import { Client, context, p2, start } from './lease-world.ts';
import { p1 } from './world.ts';

const never = new Promise<void>(() => undefined);

test.each(['open', 'register', 'activate'])('a revocation that overtakes %s leaves no key', async (delayed) => {
  const [nodes, client] = await start();
  const lease = await client.grant();
  let resume: (() => void) | undefined;
  client.before = (step) => (step === delayed ? new Promise((resolve) => (resume = resolve)) : undefined);
  const putting = client.start(client.put(p2, lease));
  await nodes.until(() => resume !== undefined);
  expect(await client.done(client.kv.leases.revoke(lease, context))).toEqual({ type: 'revoked' });
  resume?.();
  expect(await client.done(putting)).toBe('rejected');
  // The home does not know a stub that was never registered.
  await nodes.run(35_000);
  expect([await client.contents(p1), await client.contents(p2)]).toEqual([
    [0, 0, 0],
    [0, 0, 0],
  ]);
});

test('a stub of a live lease survives its checks, and a later put completes an interrupted attachment', async () => {
  const [nodes, client] = await start();
  const lease = await client.grant();
  client.before = (step) => (step === 'register' ? never : undefined);
  void client.start(client.put(p2, lease));
  await nodes.run(65_000);
  client.before = () => undefined;
  expect(await client.done(client.put(p2, lease))).toBe('put');
  await nodes.run(65_000);
  expect(await client.contents(p2)).toEqual([1, 1, 1]);
});

test.each([1, 2, 3, 4, 5, 6])('the leader finishes a revocation that stopped after %i requests', async (count) => {
  const [nodes, client] = await start();
  const lease = await client.grant();
  for (const partition of [p1, p2]) await client.done(client.put(partition, lease));
  await nodes.lead('n1');
  client.delegates = false;
  // The listing before the end changes nothing, and is not counted.
  let sent = -1;
  client.before = () => ((sent += 1) > count ? never : undefined);
  void client.start(client.kv.leases.revoke(lease, context));
  await nodes.run(3000);
  expect([await client.contents(p1), await client.contents(p2)].flat()).toEqual([0, 0, 0, 0, 0, 0]);
});

test('two revocations at once delete a lease of several pages before either returns', async () => {
  const [nodes, client] = await start();
  const lease = await client.grant();
  const keys = client.keysIn(p2, 2500);
  for (let at = 0; at < keys.length; at += 500) {
    const puts = keys.slice(at, at + 500).map((key) => put(key, '', { lease }));
    await client.done(client.kv.batch(puts, context, new RequestMemory(client.kv.memory)));
  }
  const listed = await client.done(client.kv.leases.getWithKeys(lease, context));
  expect(listed).toMatchObject({ moreKeys: true, keys: { length: 1000 } });
  const other = new Client(nodes, 'n2');
  await client.done(Promise.race([client, other].map((one) => one.start(one.kv.leases.revoke(lease, context)))));
  expect(Math.min(...nodes.all.map((node) => node.replica(p2)?.machineState().keys ?? NaN))).toBe(0);
});

test('attachments of overwritten keys are dropped while the lease lives', async () => {
  const [nodes, client] = await start();
  const lease = await client.grant();
  await client.done(client.put(p2, lease));
  await client.done(client.put(p2));
  expect(await client.done(client.kv.leases.getWithKeys(lease, context))).toMatchObject({ keys: [] });
  await nodes.run(65_000);
  expect(await client.contents(p2)).toEqual([1, 1, 0]);
});

test('a leader that is cut off acknowledges no renewal', async () => {
  const [nodes, client] = await start();
  await nodes.lead('n1');
  const lease = await client.grant();
  for (const other of ['n2', 'n3']) nodes.network.block('n1' as NodeId, other as NodeId, new Set());
  const results = await client.done(client.kv.leases.keepAlive([lease], context));
  expect(results).toMatchObject([{ type: 'refused', code: 'outcome_unknown' }]);
});

test('an abandoned lease expires while leaders change faster than their grace period', async () => {
  const [nodes, client] = await start();
  const lease = await client.grant(2000);
  const deadline = nodes.now() + 2000;
  await client.done(client.put(p2, lease));
  for (let turn = 0; nodes.now() < deadline + leaseGraceMs + 500; turn += 1) {
    await nodes.lead(`n${1 + (turn % 3)}`);
    await nodes.run(300);
    if (nodes.now() < deadline) expect(nodes.node('n1').replica(p2)?.machineState().keys).toBe(1);
  }
  expect(await client.contents(p2)).toEqual([0, 0, 0]);
});

test('a lease on an idle partition keeps its elapsed time when all nodes restart', async () => {
  const [nodes, client] = await start();
  const lease = await client.grant(60_000);
  await nodes.run(40_000);
  for (const node of nodes.all) node.kill();
  for (const node of nodes.all) node.start();
  await nodes.until(() => nodes.all.every((node) => node.admin()?.readiness().ready === true));
  const restarted = new Client(nodes);
  const found = await restarted.done(restarted.kv.leases.get(lease, context));
  expect(found.type === 'lease' && found.remainingMs).toBeLessThan(26_000);
  await nodes.run(26_000);
  expect(await restarted.contents(p1)).toEqual([0, 0, 0]);
});

test('a burst of puts with a new lease creates its stub once', async () => {
  const [, client] = await start();
  const lease = await client.grant();
  const steps: string[] = [];
  client.before = (step) => void steps.push(step);
  const results = await client.done(Promise.all(Array.from({ length: 200 }, () => client.put(p2, lease))));
  expect(new Set(results)).toEqual(new Set(['put']));
  expect(steps.filter((step) => step !== 'write')).toEqual(['leases', 'leases', 'open', 'register', 'activate']);
});
