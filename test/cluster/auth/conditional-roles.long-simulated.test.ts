/** Conditional writes of a role, and changes that their own first attempt makes fail, on whole nodes in virtual time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { principalOf } from '../../../src/server/service/access.ts';
import { isRefusal } from '../../../src/server/service/refusal.ts';
import { Link } from '../../tools/simulator/world/network-link.ts';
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

test('is replaced once if every node tries with the same ETag', async () => {
  const world = await AuthWorld.start({ required: true }, { nodes: 4 });
  const names = [...world.followers, world.leader];
  await world.nodes.until(() => names.every((at) => world.decision(at, world.admin) === 'allowed'));
  const { etag } = await world.must((auth, call) => auth.putRole('app', { read: [], write: [] }, call));
  const replace = (at: string): Promise<string> =>
    world.begin(at, world.admin, async (auth, call) => {
      const grants = { read: [Buffer.from(at)], write: [] };
      const role = await auth.putRole('app', grants, call, { exists: true, replaces: etag });
      return isRefusal(role) ? role.code : 'replaced';
    });
  const { outcome } = await world.nodes.done(Promise.all(names.map(replace)));
  expect(outcome.toSorted()).toEqual([...Array<string>(3).fill('precondition_failed'), 'replaced']);
});

/** Returns a follower, which will lose the response to its next change after that has taken effect. */
async function loseNextResponse(world: AuthWorld): Promise<string> {
  const follower = world.followers[0]!;
  await world.nodes.until(() => world.decision(follower, world.admin) === 'allowed');
  // oxlint-disable-next-line typescript/unbound-method
  const { request } = Link.prototype;
  const spy = vi.spyOn(Link.prototype, 'request').mockImplementation(async function (this: Link, sent) {
    const response = await request.call(this, sent);
    if (sent.kind !== 'auth.change' || !JSON.stringify(response).includes('"changed"')) return response;
    spy.mockRestore();
    throw failure(true);
  });
  onTestFinished(() => spy.mockRestore());
  return follower;
}

test('is not reported as refused after the response to its creation was lost', async () => {
  const world = await AuthWorld.start({ required: true });
  const follower = await loseNextResponse(world);
  expect((await world.nodes.done(create(world, follower))).outcome).toBe('outcome_unknown');
});

test('nor is an administrator who has revoked their own token told that this was forbidden', async () => {
  const world = await AuthWorld.start({ required: true });
  const follower = await loseNextResponse(world);
  const { id } = principalOf(world.admin);
  const revoking = world.begin(follower, world.admin, (auth, call) => auth.revokeToken({ id, force: true }, call));
  expect((await world.nodes.done(revoking)).outcome).toMatchObject({ code: 'outcome_unknown' });
});
