/** How soon calls that wait for a frozen leader end once its successor is known, on whole nodes in virtual time. */
import { expect, test } from 'vitest';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { KvService } from '../../../src/server/service/kv-service.ts';
import type { LeaseId } from '../../../src/server/service/leases/leases.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { prefixQuery } from '../../tools/simulator/workload/client.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { increment, named, put, transaction } from '../../core/kv/partition.ts';
import { getOf, scanPage } from '../service/trips/calls.ts';
import { started, write } from './backup-world.ts';
import { deletePrefix } from './deposed-world.ts';
import { start } from './lock-world.ts';
import { list } from './read-world.ts';
import type { Nodes } from './world.ts';

const context = clientContext(5000);
const range = prefixQuery(Buffer.from('p/'));
/** A few commits and round trips. */
const atOnceMs = 100;
/** A call whose repetition can cost its result first gives the old leader a moment to respond. */
const afterGraceMs = 500;

interface Scene {
  readonly nodes: Nodes;
  readonly kv: KvService;
  readonly lease: LeaseId;
}

/** n1 leads, and has the key `p/a`. Calls go through n2. */
async function prepare(): Promise<Scene> {
  const { nodes, kv, lease } = await start();
  await write(nodes, 'n1', put('p/a', 'old'));
  const scene = { nodes, kv: kv('n2'), lease: await lease() };
  await nodes.run(50);
  return scene;
}

/** `tookMs` counts from the moment at which n2 knows the next leader. */
async function afterElection<T>(nodes: Nodes, call: Promise<T>): Promise<{ outcome: T; tookMs: number }> {
  const running = started(nodes, 'n2', call);
  await nodes.until(() => (nodes.replica('n2').leader()?.nodeId ?? 'n1') !== 'n1');
  return nodes.done(running);
}

test.each<[string, number, object, (scene: Scene) => Promise<unknown>]>([
  ['a get', atOnceMs, { type: 'value' }, ({ nodes }) => nodes.get('n2')],
  ['a scan', atOnceMs, { items: [{}] }, ({ kv }) => scanPage(kv, 'p/', 10)],
  [
    'a count',
    atOnceMs,
    { count: 1 },
    ({ kv }) => kv.count({ range, cursor: undefined, mayBeAbandoned: () => false }, context),
  ],
  ['an atomic read', atOnceMs, { type: 'done' }, ({ kv }) => kv.transaction(transaction(getOf('p/a')), context, [])],
  ['the read of a lease', atOnceMs, { type: 'lease' }, ({ kv, lease }) => kv.leases.get(lease, context)],
  [
    'a batch with an idempotency key',
    atOnceMs,
    { results: [{ type: 'result' }, { type: 'result' }] },
    ({ kv }) =>
      kv.batch([put('a', '1'), put('b', '1')], { ...context, idempotencyKey: 'once' }, new RequestMemory(kv.memory)),
  ],
  ['a renewal', afterGraceMs, [{ type: 'lease' }], ({ kv, lease }) => kv.leases.keepAlive([lease], context)],
  ['a revoke', afterGraceMs, { type: 'revoked' }, ({ kv, lease }) => kv.leases.revoke(lease, context)],
  ['a prefix delete', afterGraceMs, { deleted: 1 }, ({ nodes }) => deletePrefix(nodes, 'n2')],
])('%s succeeds within %i ms', async (_, withinMs, expected, call) => {
  const scene = await prepare();
  scene.nodes.node('n1').pause();
  const { outcome, tookMs } = await afterElection(scene.nodes, call(scene));
  expect(outcome).toMatchObject(expected);
  expect(tookMs).toBeLessThan(withinMs);
});

/** n1 replicates an increment from n2, and freezes before it responds. */
async function incrementAndFreeze(dedup: ReturnType<typeof named> | undefined) {
  const { nodes } = await prepare();
  const { lastIndex } = nodes.replica('n3').status();
  const body = encodeCommand(transaction(increment('count', 1n)), dedup);
  const options = { route: 'forward', hops: 0, deadlineAt: nodes.node('n2').admin()!.nowMs() + 5000 } as const;
  nodes.world.scheduler.maySettlePromises();
  const call = nodes.node('n2').execute({ type: 'write', key: Buffer.from('count'), body }, options);
  expect(await nodes.untilEvent(() => nodes.replica('n3').status().lastIndex > lastIndex, 100)).toBe(true);
  nodes.node('n1').pause();
  const ended = await afterElection(nodes, call);
  nodes.node('n1').resume();
  await nodes.run(3000);
  return { ...ended, count: await list(nodes, 'n2', 'count') };
}

test('an increment with an idempotency key gets its recorded result at once, and counts once', async () => {
  const { outcome, tookMs, count } = await incrementAndFreeze(named('once'));
  expect([outcome, count]).toMatchObject([{ type: 'done', replayed: true }, '1']);
  expect(tookMs).toBeLessThan(atOnceMs);
});

test('an increment without an idempotency key is not repeated', async () => {
  expect(await incrementAndFreeze(undefined)).toMatchObject({ outcome: { type: 'unknown' }, count: '1' });
});
