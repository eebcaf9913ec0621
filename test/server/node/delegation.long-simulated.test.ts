/** Revocations, prefix deletes and free locks whose short paths fail, on whole nodes in virtual time. */
import { expect, test, vi } from 'vitest';
import type { LeaseId } from '../../../src/core/kv/leases.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { put } from '../../core/kv/partition.ts';
import { twoLeaders, write } from './backup-world.ts';
import { backendOf, deletePrefix, serviceWith } from './deposed-world.ts';
import { Client, context } from './lease-world.ts';
import { start } from './lock-world.ts';
import { list } from './read-world.ts';
import { Nodes, p1 } from './world.ts';

const isTask = (name: string): boolean => /(lease\.end|prefix\.delete(_in_term)?)$/.test(name);

test('a node without a replica deletes a prefix and revokes a lease', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  const at = nodes.others[0]!;
  const client = new Client(nodes, at);
  const lease = await client.grant();
  await client.done(client.put(p1, lease));
  await write(nodes, at, put('p/k', 'v'));
  expect((await nodes.done(deletePrefix(nodes, at))).outcome).toEqual({ type: 'deleted', deleted: 1 });
  expect(await client.done(client.kv.leases.revoke(lease, context))).toEqual({ type: 'revoked' });
  expect(await list(nodes, at, '')).toBe('');
  expect(nodes.asked.filter(isTask)).toHaveLength(2);
});

test('the leader runs a delegated task within the deadline of its caller', async () => {
  const nodes = await twoLeaders();
  const client = new Client(nodes, 'n3');
  const lease = await client.grant();
  await write(nodes, 'n3', put(`p/{${client.keysIn(p1)[0]}}`, 'v'));
  for (const send of [() => client.start(client.kv.leases.revoke(lease, context)), () => deletePrefix(nodes, 'n3')]) {
    const execute = vi.spyOn(backendOf(nodes, 'n1'), 'execute');
    const deadlineAt = nodes.node('n1').admin()!.nowMs() + context.timeoutMs!;
    await nodes.done<unknown>(send());
    const spareMs = execute.mock.calls.map(([, options]) => deadlineAt - options.deadlineAt);
    execute.mockRestore();
    expect(spareMs).not.toEqual([]);
    // The response needs time to return.
    expect(spareMs.filter((ms) => ms <= 0 || ms > context.timeoutMs! / 2)).toEqual([]);
  }
});

test('a revocation whose response is lost never counts as not applied', async () => {
  const nodes = await twoLeaders();
  const client = new Client(nodes, 'n3');
  const lease = await client.grant();
  const kv = serviceWith(nodes, 'n3', {
    delegate: () => Promise.resolve('lost'),
    execute: () => Promise.resolve({ type: 'no_leader', partition: p1, detail: 'lost' }),
  });
  expect(await client.done(kv.leases.revoke(lease, context))).toMatchObject({ code: 'outcome_unknown' });
});

test('a revocation whose response is lost does not report the lease that it ended as missing', async () => {
  const nodes = await twoLeaders();
  const client = new Client(nodes, 'n3');
  const lease = await client.grant();
  await client.done(client.put(p1, lease));
  const kv = serviceWith(nodes, 'n3', {
    async delegate(task, input, scope) {
      await backendOf(nodes, 'n3').delegate(task, input, scope);
      return 'lost';
    },
  });
  expect(await client.done(kv.leases.revoke(lease, context))).toMatchObject({ code: 'outcome_unknown' });
  expect(await client.contents(p1)).toEqual([0, 0, 0]);
});

test.each(['n1', 'n2'])('a second revocation at %s finds no lease', async (at) => {
  const client = new Client(await twoLeaders(), at);
  const lease = await client.grant();
  await client.done(client.put(p1, lease));
  const revoke = () => client.kv.leases.revoke(lease, context);
  expect(await client.done(revoke().then(revoke))).toMatchObject({ code: 'lease_not_found' });
});

test('concurrent revocations share three log entries', async () => {
  const nodes = await twoLeaders();
  const client = new Client(nodes);
  const leases: LeaseId[] = [];
  for (const key of client.keysIn(p1, 20)) {
    const lease = await client.grant();
    await client.done(client.kv.batch([put(key, '', { lease })], context, new RequestMemory(client.kv.memory)));
    leases.push(lease);
  }
  const { lastIndex } = nodes.replica('n1').status();
  await client.done(Promise.all(leases.map((lease) => client.kv.leases.revoke(lease, context))));
  await nodes.run(100);
  expect(await client.contents(p1)).toEqual([0, 0, 0]);
  expect(nodes.replica('n1').status().lastIndex - lastIndex).toBe(3);
});

test('a grant goes to another leader if the partitions that are led here are full', async () => {
  const nodes = await twoLeaders();
  const result = { type: 'rejected', reason: 'too_many_leases' } as const;
  const kv = serviceWith(nodes, 'n1', {
    async execute(request, options) {
      const outcome = await backendOf(nodes, 'n1').execute(request, options);
      return outcome.type === 'done' && outcome.origin.partition === p1 ? { ...outcome, result } : outcome;
    },
  });
  expect(await new Client(nodes).done(kv.leases.grant({ ttlMs: 1000 }, context))).toMatchObject({ id: { home: 2 } });
});

test('a contender whose key is deleted before the queue is copied does not wait for it', async () => {
  const { nodes, ask, lease, release, backend } = await start();
  const [one, other] = [await lease(), await lease()];
  const watch = backend().watch.bind(backend());
  let resume: (() => void) | undefined;
  vi.spyOn(backend(), 'watch').mockImplementation((call) => new Promise((done) => (resume = () => done(watch(call)))));
  const { lastIndex } = nodes.replica('n1').status();
  ask(one, {}, 'n2');
  await nodes.untilEvent(() => nodes.replica('n1').status().lastIndex > lastIndex, 1000);
  const second = ask(other);
  await nodes.until(() => resume !== undefined);
  await release(other);
  resume!();
  expect(await second.done()).toBe('lock_held');
});
