/** Calls through a follower whose leader has just frozen, on whole nodes in virtual time. */
import { expect, test } from 'vitest';
import type { KvService } from '../../../src/server/service/kv-service.ts';
import { formatLeaseId, type LeaseId } from '../../../src/server/service/leases/leases.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { prefixQuery } from '../../tools/simulator/workload/client.ts';
import { put } from '../../core/kv/partition.ts';
import { context, getOf, scanPage } from '../service/trips/calls.ts';
import { started, write } from './backup-world.ts';
import { backendOf, deletePrefix, serviceWith } from './deposed-world.ts';
import { start } from './lock-world.ts';
import { list } from './read-world.ts';

/** n1 leads and has two keys under `p/`. The lease `id` holds the lock `l`. */
async function prepare() {
  const world = await start();
  for (const key of ['p/a', 'p/b']) await write(world.nodes, 'n1', put(key, 'old'));
  const held = await world.hold();
  await world.nodes.run(50);
  return { ...world, ...held };
}

test('reads, lease calls and the acquisition of a lock fail over', async () => {
  const { nodes, kv, id, lease } = await prepare();
  const [revoked, contender] = [await lease(), await lease()];
  nodes.node('n1').pause();
  const service = kv('n2');
  const range = prefixQuery(Buffer.from('p/'));
  const calls = Promise.all([
    scanPage(service, 'p/', 10),
    service.count({ range, cursor: undefined, mayBeAbandoned: () => false }, context),
    service.batch([getOf('p/a'), getOf('p/b')], context, new RequestMemory(service.memory)),
    service.transaction({ type: 'transaction', compare: [], then: [getOf('p/a')], otherwise: [] }, context, []),
    service.leases.grant({ ttlMs: 10_000 }, context),
    service.leases.keepAlive([id], context),
    service.leases.revoke(revoked, context),
    service.locks.acquire({ name: 'free', lease: contender, value: Buffer.alloc(0), waitMs: 0, stay: false }, context),
    service.locks.get('l', context),
  ]);
  expect((await nodes.done(started(nodes, 'n2', calls))).outcome).toMatchObject([
    { items: [{}, {}] },
    { count: 2 },
    { results: [{ type: 'result' }, { type: 'result' }] },
    { type: 'done' },
    { type: 'lease' },
    [{ type: 'lease' }],
    { type: 'revoked' },
    { type: 'granted' },
    { type: 'lock' },
  ]);
});

test.each(['n2', 'n3'])('a prefix delete at %s fails over, and the resumed leader deletes no later key', async (at) => {
  const { nodes } = await prepare();
  nodes.node('n1').pause();
  expect((await nodes.done(deletePrefix(nodes, at))).outcome).toEqual({ type: 'deleted', deleted: 2 });
  await write(nodes, at, put('p/a', 'new'));
  nodes.node('n1').resume();
  await nodes.run(3000);
  expect(await list(nodes, at, 'p/')).toBe('new');
});

test('a prefix delete whose lost step was committed reports no count', async () => {
  const { nodes } = await prepare();
  const kv = serviceWith(nodes, 'n2', {
    async delegate(task, input, scope) {
      await backendOf(nodes, 'n2').delegate(task, input, scope);
      nodes.node('n1').kill();
      return 'lost';
    },
  });
  const { outcome } = await nodes.done(deletePrefix(nodes, 'n2', kv));
  expect(outcome).toMatchObject({ type: 'incomplete', cause: { outcome: { type: 'unknown' } } });
});

test('a write for a term that has ended is not applied, although the same node leads again', async () => {
  const { nodes, backend } = await prepare();
  const { term } = nodes.replica('n1').status();
  await nodes.lead('n2');
  await nodes.lead('n1');
  const kv = serviceWith(nodes, 'n1', {
    execute: (request, options) =>
      backend().execute(request.type === 'write' ? { ...request, term } : request, options),
  });
  expect((await nodes.done(deletePrefix(nodes, 'n1', kv))).outcome).toMatchObject({ type: 'incomplete' });
  expect(await list(nodes, 'n1', 'p/')).toContain('old');
});

function release(kv: KvService, id: LeaseId, token: number | undefined): ReturnType<KvService['locks']['release']> {
  return kv.locks.release({ name: 'l', lease: formatLeaseId(id), token }, context);
}

test('a release with a token fails over, and the resumed leader does not release the next hold', async () => {
  const { nodes, kv, done, ask, id, token, state } = await prepare();
  nodes.node('n1').pause();
  expect(await done(release(kv('n2'), id, token))).toBeUndefined();
  const next = await ask(id, {}, 'n2').done();
  nodes.node('n1').resume();
  await nodes.run(3000);
  expect(next).toBeGreaterThan(token);
  expect(await state()).toMatchObject({ holder: { token: next } });
});

test('a release without a token stays unknown, because it may still remove the next hold', async () => {
  const { nodes, kv, done, id } = await prepare();
  nodes.node('n1').pause();
  expect(await done(release(kv('n2'), id, undefined))).toMatchObject({ code: 'outcome_unknown' });
});
