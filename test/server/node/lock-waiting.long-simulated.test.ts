/** What waiting for a lock costs, on whole nodes in virtual time. */
import { expect, test, vi } from 'vitest';
import { lockLimits } from '../../../src/api/limits.ts';
import type { LeaseId } from '../../../src/server/service/leases/leases.ts';
import { context, start, type Request } from './lock-world.ts';

async function held(waiters: number) {
  const world = await start();
  const holder = await world.hold();
  const leases: LeaseId[] = [];
  for (let count = 0; count < waiters; count += 1) leases.push(await world.lease());
  const entriesOf = async (work: () => Promise<unknown>): Promise<number> => {
    const applied = (): number => world.nodes.replica('n1').machineState().appliedIndex;
    const before = applied();
    await work();
    return applied() - before;
  };
  const outcomesOf = async (requests: readonly Request[]) => {
    await world.nodes.until(() => requests.every(({ outcome }) => outcome !== undefined));
    return [...new Set(requests.map(({ outcome }) => outcome))];
  };
  return { ...world, holder, leases, entriesOf, outcomesOf };
}

test('repeated requests keep their places without a commit, at any node', async () => {
  const { ask, release, holder, leases, entriesOf, outcomesOf, backend } = await held(20);
  const round = async (at: string): Promise<void> => {
    expect(await outcomesOf(leases.map((id) => ask(id, { waitMs: 200, stay: true }, at)))).toEqual(['lock_held']);
  };
  expect(await entriesOf(() => round('n1'))).toBe(20);
  for (const at of ['n1', 'n2', 'n3']) expect(await entriesOf(() => round(at))).toBe(0);
  const execute = vi.spyOn(backend('n3'), 'execute');
  await round('n3');
  expect(execute.mock.calls.map(([{ type }]) => type)).toEqual(leases.map(() => 'read'));
  await release(holder.id);
  expect(await ask(leases[0] as LeaseId, {}, 'n2').done()).toBe(holder.token + 21);
});

test('a contender that has just released the lock joins again, although the node has not seen the release', async () => {
  const { nodes, ask, release, holder, backend } = await held(0);
  const watch = backend('n2').watch.bind(backend('n2'));
  let delayed: (() => void)[] | undefined;
  vi.spyOn(backend('n2'), 'watch').mockImplementation((call) => {
    const sink = call.begin();
    const event: typeof sink.event = (...change) => {
      if (delayed === undefined) sink.event(...change);
      else delayed.push(() => sink.event(...change));
    };
    return watch({ ...call, begin: () => ({ ...sink, event }) });
  });
  expect(await ask(holder.id, {}, 'n2').done()).toBe(holder.token);
  delayed = [];
  await release(holder.id);
  // A stale copy must not refuse a try either.
  const [tries, again] = [ask({ ttlMs: 5000 }, { waitMs: 0 }, 'n2'), ask(holder.id, {}, 'n2')];
  await nodes.run(200);
  for (const deliver of delayed) deliver();
  delayed = undefined;
  expect(await again.done()).toBeGreaterThan(holder.token);
  expect(await tries.done()).toBe('lock_held');
});

test('waiters whose leases the node granted share their renewals', async () => {
  const { nodes, ask, state, entriesOf } = await held(0);
  const requests: Request[] = [];
  for (let count = 0; count < 50; count += 1) {
    requests.push(ask({ ttlMs: 9000 + 20 * count }, {}, 'n2'));
    await nodes.run(20);
  }
  expect(await entriesOf(() => nodes.run(20_000))).toBeLessThanOrEqual(10);
  expect(await state()).toMatchObject({ waiters: 50 });
});

test('trying a held lock commits nothing', async () => {
  const { ask, leases, entriesOf, outcomesOf } = await held(1);
  const [id] = leases as [LeaseId];
  const tryBoth = async (): Promise<void> => {
    const requests = ['n1', 'n2'].flatMap((at) => [id, { ttlMs: 5000 }].map((lease) => ask(lease, { waitMs: 0 }, at)));
    expect(await outcomesOf(requests)).toEqual(['lock_held']);
  };
  expect(await entriesOf(tryBoth)).toBe(0);
  expect(await ask({ ...id, revision: 1e9 }, { waitMs: 0 }).done()).toBe('lease_not_found');
  expect(await ask({ ttlMs: 1 }, { waitMs: 0 }).done()).toBe('invalid_ttl');
});

test('a try takes a contender that stayed out of the queue', async () => {
  const { ask, leases, state } = await held(1);
  const [id] = leases as [LeaseId];
  await ask(id, { waitMs: 0, stay: true }).done();
  expect(await ask(id, { waitMs: 0 }, 'n2').done()).toBe('lock_held');
  expect(await state()).toMatchObject({ waiters: 0 });
});

test('waiters that give up together leave with two commits each at most', async () => {
  const { nodes, ask, leases, state, entriesOf, outcomesOf } = await held(60);
  const requests = leases.map((id) => ask(id, { waitMs: 1000 }));
  await nodes.run(500);
  expect(await entriesOf(() => outcomesOf(requests))).toBeLessThanOrEqual(120);
  expect(await state()).toMatchObject({ waiters: 0 });
});

test('a refusal names the lock', async () => {
  const { kv, done } = await held(0);
  const request = { name: 'l', lease: { ttlMs: 5000 }, value: Buffer.alloc(0), waitMs: 10, stay: false };
  expect(JSON.stringify(await done(kv().locks.acquire(request, context)))).toContain('Lock \\"l\\"');
});

test('a node that is full of waiters still grants another lock', async () => {
  const { kv, ask } = await held(0);
  kv().locks.waiters = lockLimits.waitersMax;
  expect(await ask({ ttlMs: 5000 }, { name: 'other' }).done()).toEqual(expect.any(Number));
});

test('a leader needs no watch for a contender that only joins, or that returns when it is first', async () => {
  const { ask, release, holder, leases, entriesOf, backend } = await held(2);
  const [first, second] = leases as [LeaseId, LeaseId];
  const watch = vi.spyOn(backend(), 'watch');
  const join = (id: LeaseId) => ask(id, { waitMs: 0, stay: true }).done();
  expect([await join(first), await join(second)]).toEqual(['lock_held', 'lock_held']);
  await release(holder.id);
  const returning = async (): Promise<void> => {
    expect([await join(second), await ask(first).done()]).toEqual(['lock_held', holder.token + 3]);
  };
  expect([await entriesOf(returning), watch.mock.calls.length]).toEqual([0, 0]);
});

test('a node that is full of waiters admits those at the front of the queue, so that the queue moves', async () => {
  const { nodes, kv, ask, release, holder, leases } = await held(70);
  for (const id of leases) await ask(id, { waitMs: 0, stay: true }).done();
  const [first, second] = leases as [LeaseId, LeaseId];
  ask(leases[68] as LeaseId);
  await nodes.run(100);
  kv().locks.waiters = lockLimits.waitersMax;
  const [last, near] = [ask(leases[69] as LeaseId), ask(second)];
  expect(await last.done()).toBe('overloaded');
  await release(holder.id);
  await nodes.run(100);
  // The waiters near the front of other locks may have taken their part of the reserve.
  kv().locks.waiters = lockLimits.waitersMax + 200;
  expect(await ask(first).done()).toEqual(expect.any(Number));
  await release(first);
  expect(await near.done()).toEqual(expect.any(Number));
});
