/** A role that may only be created, on whole nodes in virtual time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { isRefusal } from '../../../src/server/service/refusal.ts';
import { Link } from '../../../src/testing/sim/world/network-link.ts';
import { failure } from '../routing/router-world.ts';
import { AuthWorld } from './world.ts';

function create(world: AuthWorld, at: string): Promise<string> {
  const grants = { read: [Buffer.from(at)], write: [] };
  return world.begin(at, world.admin, async (auth, call) => {
    const role = await auth.putRole('app', grants, call, { exists: false });
    return isRefusal(role) ? role.code : 'created';
  });
}

test('is created once if every node tries at the same time', async () => {
  const world = await AuthWorld.start({ required: true }, { nodes: 4 });
  const names = [...world.followers, world.leader];
  await world.nodes.until(() => names.every((at) => world.decision(at, world.admin) === 'allowed'));
  const { outcome } = await world.nodes.done(Promise.all(names.map((at) => create(world, at))));
  expect(outcome.toSorted()).toEqual(['created', ...Array<string>(3).fill('precondition_failed')]);
  const { read } = await world.must((auth, call) => auth.role('app', call));
  expect(read.map(String)).toEqual([names[outcome.indexOf('created')]]);
});

test('is not reported as refused after the response to its creation was lost', async () => {
  const world = await AuthWorld.start({ required: true });
  const follower = world.followers[0]!;
  await world.nodes.until(() => world.decision(follower, world.admin) === 'allowed');
  // oxlint-disable-next-line typescript/unbound-method
  const { request } = Link.prototype;
  const spy = vi.spyOn(Link.prototype, 'request').mockImplementation(async function (this: Link, sent) {
    const response = await request.call(this, sent);
    if (sent.kind !== 'auth.change') return response;
    spy.mockRestore();
    throw failure(true);
  });
  onTestFinished(() => spy.mockRestore());
  expect((await world.nodes.done(create(world, follower))).outcome).toBe('outcome_unknown');
});
