/** Revocations that run at the same time, on whole nodes in virtual time. */
import { expect, test } from 'vitest';
import type { LeaseId } from '../../../src/core/kv/leases.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { put } from '../../core/kv/partition.ts';
import { context, p2, revokeWhileCleanupsFail, start } from './lease-world.ts';
import { p1 } from './world.ts';
import { sleep } from '../../../src/base/clock.ts';

/** Lease `n` gets `keyCounts[n]` keys in its home, and every third one also a key in the other partition. */
async function withLeases(keyCounts: readonly number[]) {
  const [nodes, client] = await start();
  const { kv } = client;
  const near = client.keysIn(
    p1,
    keyCounts.reduce((sum, count) => sum + count),
  );
  const far = client.keysIn(p2, keyCounts.length);
  const leases: { id: LeaseId; keys: string[] }[] = [];
  for (const [at, count] of keyCounts.entries()) {
    const id = await client.grant();
    const keys = [...near.splice(0, count), ...(at % 3 === 2 ? [far[at]!] : [])];
    const puts = keys.map((key) => put(key, '', { lease: id }));
    if (puts.length > 0) await client.done(kv.batch(puts, context, new RequestMemory(kv.memory)));
    leases.push({ id, keys });
  }
  const isGone = (key: string): boolean => {
    const leader = nodes.all.map((node) => node.replica(far.includes(key) ? p2 : p1)).find((one) => one?.leads);
    return leader?.observe([Buffer.from(key)])?.versions[0] === 0;
  };
  /** Each outcome, and the keys that were left at the moment of its response. */
  const revoke = (some: typeof leases) =>
    client.done(
      Promise.all(
        some.map(async ({ id, keys }) => [
          (await kv.leases.revoke(id, context)).type,
          keys.filter((key) => !isGone(key)),
        ]),
      ),
    );
  expect(leases.flatMap(({ keys }) => keys).filter(isGone)).toEqual([]);
  /** The keys, leases and attachments of both partitions, once the followers have them too. */
  const contents = async () => {
    await nodes.run(500);
    return [await client.contents(p1), await client.contents(p2)];
  };
  return { nodes, client, leases, revoke, contents };
}

test('concurrent revocations share their steps, and each returns after its keys are gone', async () => {
  const { client, leases, revoke, contents } = await withLeases([1, 0, 2, 1, 3, 1, 1, 1, 0, 1, 1, 1]);
  const steps: string[] = [];
  client.before = (step) => void steps.push(step);
  expect(await revoke([...leases, leases[3]!])).toEqual(Array(13).fill(['revoked', []]));
  expect(steps.filter((step) => step === 'detach').length).toBeLessThanOrEqual(6);
  expect(await contents()).toEqual([
    [0, 0, 0],
    [0, 0, 0],
  ]);
});

test('revocations share their steps although their deadlines differ and the node is slow', async () => {
  const { nodes, client, leases } = await withLeases(Array(12).fill(1));
  const steps: string[] = [];
  client.before = (step) => {
    steps.push(step);
    return sleep(nodes.node('n1').servicePorts()!.clock, 300);
  };
  const own = leases.filter((_, at) => at % 3 !== 2);
  const revokes = own.map(({ id }, at) => client.kv.leases.revoke(id, { ...context, timeoutMs: 5000 + 100 * at }));
  expect(await client.done(Promise.all(revokes))).toEqual(Array(8).fill({ type: 'revoked' }));
  expect(steps.filter((step) => step === 'end' || step === 'detach').length).toBeLessThanOrEqual(3);
});

test('a shared cleanup passes the keys of the leases in between, few or many', async () => {
  const { leases, revoke, contents } = await withLeases([1, 2, 3, 2, 300, 2, 70, 300]);
  const revoked = leases.filter((_, at) => at === 0 || at % 2 === 1);
  expect(await revoke(revoked)).toEqual(Array(5).fill(['revoked', []]));
  expect(await contents()).toEqual([
    [373, 3, 373],
    [1, 1, 1],
  ]);
});

test('a revocation whose shared cleanup hangs deletes its keys itself', async () => {
  const { client, leases, revoke } = await withLeases([1, 1, 0, 1, 1]);
  let detaches = 0;
  client.before = (step) => (step === 'detach' && ++detaches === 2 ? new Promise(() => undefined) : undefined);
  expect(await revoke(leases.toSpliced(2, 1))).toEqual(Array(4).fill(['revoked', []]));
});

test('no revocation succeeds while its keys cannot be deleted', async () => {
  expect(await revokeWhileCleanupsFail()).toEqual({ outcomes: ['refused', 'refused', 'refused'], keysLeft: 3 });
});
