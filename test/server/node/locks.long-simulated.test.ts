/** Locks on whole nodes, in virtual time. */
import { describe, expect, test, vi } from 'vitest';
import { lockLimits } from '../../../src/api/limits.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import type { KeyOutcome } from '../../../src/server/service/kv-service.ts';
import { formatLeaseId } from '../../../src/server/service/leases/leases.ts';
import type { Grant } from '../../../src/server/service/locks/acquisition.ts';
import { context, start, type Request } from './lock-world.ts';

describe('a lock', () => {
  test('gives contenders that arrive together different tokens, in the order of the grants', async () => {
    const { nodes, ask, lease, release } = await start();
    const leases = [await lease(), await lease(), await lease()];
    const requests = leases.map((id) => ask(id));
    for (const [turn, id] of leases.entries()) {
      await nodes.run(500);
      expect(requests.filter(({ outcome }) => outcome !== undefined)).toHaveLength(turn + 1);
      await release(id);
    }
    const [first = 0] = requests.map(({ outcome }) => outcome as number);
    expect(requests.map(({ outcome }) => outcome)).toEqual([first, first + 1, first + 2]);
  });

  test.each([
    ['n1', []],
    ['n2', ['leases', 'point', 'read']],
  ])('is waited for at %s without polling, and handed off with the reads %j', async (at, expected) => {
    const { nodes, ask, lease, release, hold, backend } = await start();
    const holder = await hold();
    const waiters: Request[] = [];
    for (let count = 0; count < 10; count += 1) waiters.push(ask(await lease(), {}, at));
    await nodes.run(1000);
    const execute = vi.spyOn(backend(at), 'execute');
    await nodes.run(20_000);
    expect(execute).not.toHaveBeenCalled();
    await release(holder.id);
    // Far less than a follower would need to learn of the commit by itself.
    await nodes.run(30);
    expect(waiters.flatMap(({ outcome }) => outcome ?? [])).toEqual([expect.any(Number)]);
    const reads = execute.mock.calls.map(([{ type }]) => type).filter((type) => type !== 'write');
    expect(reads.toSorted()).toEqual(expected);
  });

  test('keeps the place of a contender that stays, through another node and a new leader', async () => {
    const { nodes, ask, lease, release, hold, state } = await start();
    const holder = await hold();
    const [stays, leaves, later] = [await lease(), await lease(), await lease()];
    expect(await ask(stays, { waitMs: 100, stay: true }).done()).toBe('lock_held');
    expect(await ask(leaves, { waitMs: 100 }).done()).toBe('lock_held');
    const last = ask(later, {}, 'n3');
    await nodes.run(500);
    expect(await state()).toMatchObject({ holder: { token: holder.token }, waiters: 2 });
    await nodes.lead('n2');
    await release(holder.id);
    const token = await ask(stays, { waitMs: 0 }, 'n2').done();
    expect([token, last.outcome]).toEqual([holder.token + 4, undefined]);
    expect(await ask(stays, { waitMs: 0 }, 'n3').done()).toBe(token);
    await release(stays);
    expect(await last.done()).toBeGreaterThan(token as number);
  });

  test('renews the lease that it granted for as long as the request waits, and no longer', async () => {
    const { nodes, kv, done, release, hold, state } = await start();
    const holder = await hold();
    const request = { name: 'l', lease: { ttlMs: 1000 }, value: Buffer.from('v'), waitMs: 60_000, stay: false };
    const waiting = kv('n2').locks.acquire(request, context);
    await nodes.run(10_000);
    await release(holder.id);
    const { token } = (await done(waiting)) as Grant;
    await nodes.run(900);
    expect(await state()).toMatchObject({ holder: { token, value: 'v' } });
    await nodes.run(1000);
    expect(await state()).toMatchObject({ holder: undefined });
  });

  test('tells a waiter at once that its lease has expired, or that it was removed', async () => {
    const { nodes, ask, lease, release, hold } = await start();
    await hold();
    const id = await lease();
    const [expires, removed] = [ask(await lease(1000)), ask(id)];
    await nodes.run(500);
    await release(id);
    await nodes.run(2000);
    expect([expires.outcome, removed.outcome]).toEqual(['lease_not_found', 'lock_held']);
  });

  test('is not granted to a waiter whose lease has ended while its key still exists', async () => {
    const { nodes, kv, done, ask, lease, release, hold, backend, state } = await start();
    const holder = await hold();
    const id = await lease();
    const waiter = ask(id);
    await nodes.run(500);
    const execute = backend('n2').execute.bind(backend('n2'));
    vi.spyOn(backend('n2'), 'delegate').mockResolvedValue('declined');
    // The revocation fails at listing the lease's keys.
    vi.spyOn(backend('n2'), 'execute').mockImplementation((request, options) =>
      request.type === 'leases' ? Promise.resolve({ type: 'shutting_down' }) : execute(request, options),
    );
    await done(kv('n2').leases.revoke(id, context));
    expect(await state()).toMatchObject({ waiters: 1 });
    await release(holder.id);
    expect(await waiter.done()).toBe('lease_not_found');
  });

  test('stays with a contender that a retry was granted it for, when the first request gives up late', async () => {
    const { nodes, ask, lease, release, hold, state } = await start();
    const holder = await hold();
    const id = await lease();
    const first = ask(id, { waitMs: 1000 }, 'n3');
    await nodes.run(500);
    nodes.node('n3').pause();
    await release(holder.id);
    const token = await ask(id).done();
    await nodes.run(1000);
    nodes.node('n3').resume();
    await first.done();
    expect(await state()).toMatchObject({ holder: { token } });
  });

  test.each(['without its lease', 'with another content type'])('replaces a key that was written %s', async (how) => {
    const { kv, done, ask, hold, backend } = await start();
    const { id, token } = await hold();
    const key = Buffer.from(`locks/{l}/${formatLeaseId(id)}`);
    const found = await done(
      backend().execute({ type: 'read', key }, { route: 'forward', hops: 0, deadlineAt: Infinity }),
    );
    const contentType = found.type === 'value' ? (found.record?.contentType ?? '') : '';
    const plain = { type: 'put', key, value: key, contentType, ttlMs: 0, conditions: unconditional } as const;
    const put = how === 'without its lease' ? plain : { ...plain, contentType: '', lease: id };
    await done(new Promise<KeyOutcome>((answer, fail) => kv().write(put, context, { answer, fail })));
    expect(await ask(id).done()).toBeGreaterThan(token + 1);
    expect(await done(kv().leases.getWithKeys(id, context))).toMatchObject({ keys: [key] });
  });

  test('gives a new token to a contender from before a forced recovery', async () => {
    const { ask, hold, backend } = await start();
    const { id, token } = await hold();
    const leader = backend();
    const [execute, appliedRead] = [leader.execute.bind(leader), leader.appliedRead.bind(leader)];
    vi.spyOn(leader, 'appliedRead').mockImplementation((key, lease) => {
      const state = appliedRead(key, lease);
      return state?.header?.revision === token ? { ...state, generation: state.generation + 1 } : state;
    });
    vi.spyOn(leader, 'execute').mockImplementation(async (request, options) => {
      const outcome = await execute(request, options);
      if (outcome.type !== 'value' || outcome.record?.revision !== token) return outcome;
      return { ...outcome, record: { ...outcome.record, generation: outcome.record.generation - 1 } };
    });
    expect(await ask(id).done()).toBeGreaterThan(token);
  });

  test('has a bounded number of waiters on a node', async () => {
    const { kv, ask, lease } = await start();
    const id = await lease();
    kv().locks.waiters = lockLimits.waitersMax - 1;
    const [admitted, refused] = [ask(id), ask(id)];
    expect([await admitted.done(), await refused.done()]).toEqual([expect.any(Number), 'overloaded']);
    expect(kv().locks.waiters).toBe(lockLimits.waitersMax - 1);
  });
});
