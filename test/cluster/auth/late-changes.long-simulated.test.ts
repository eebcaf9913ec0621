/** A change whose response is lost is sent again. The first attempt may arrive much later, and must then do nothing. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { AuthCall, AuthService } from '../../../src/server/service/auth/auth-service.ts';
import { isRefusal, type Refusal } from '../../../src/server/service/refusal.ts';
import { AuthWorld } from './world.ts';

const lateMs = 2500;

/** Makes a change through a follower, whose connection to the leader breaks while the first attempt is on its way. */
async function changeWithLateAttempt<Result extends object>(
  world: AuthWorld,
  change: (auth: AuthService, call: AuthCall) => Promise<Result | Refusal>,
): Promise<Result> {
  const { network } = world.nodes;
  const [from, to] = [world.followers[0], world.leader] as [NodeId, NodeId];
  network.clog(from, to, lateMs);
  const changing = world.begin(from, world.admin, change);
  await world.pass(10);
  network.clog(from, to, 0);
  network.attachment(from)?.lose(to, 'ECONNRESET');
  const { outcome, tookMs } = await world.nodes.done(changing);
  expect(tookMs).toBeLessThan(lateMs / 2);
  return isRefusal(outcome) ? expect.unreachable(outcome.detail) : outcome;
}

async function start(): Promise<AuthWorld> {
  const world = await AuthWorld.start({ required: true });
  await world.putRole('app', 'k');
  return world;
}

test('a late attempt to create a token does not undo its revocation', async () => {
  const world = await start();
  const { secret } = await changeWithLateAttempt(world, (auth, call) =>
    auth.createToken({ name: 'app', roles: ['app'], ttlMs: 0 }, call),
  );
  await world.revoke(secret);
  await world.pass(2 * lateMs);
  expect(world.decision(world.leader, secret)).toBe('unauthenticated');
});

test('a late attempt to put a role does not undo its narrowing', async () => {
  const world = await start();
  const secret = await world.createToken('app');
  await changeWithLateAttempt(world, (auth, call) => auth.putRole('app', { read: [Buffer.from('')], write: [] }, call));
  await world.putRole('app', 'other');
  await world.pass(2 * lateMs);
  expect(world.decision(world.leader, secret)).toBe('forbidden');
});

test('a late attempt to delete a role spares a later role of that name', async () => {
  const world = await start();
  await changeWithLateAttempt(world, (auth, call) => auth.deleteRole('app', call));
  await world.putRole('app', 'k');
  const secret = await world.createToken('app');
  await world.pass(2 * lateMs);
  expect(world.decision(world.leader, secret)).toBe('allowed');
});

test('concurrent changes of one role all succeed', async () => {
  const world = await start();
  const puts = [...world.followers, ...world.followers, world.leader].map((at, index) =>
    world.begin(at, world.admin, (auth, call) =>
      auth.putRole('app', { read: [Buffer.from(`${index}`)], write: [] }, call),
    ),
  );
  expect((await world.nodes.done(Promise.all(puts))).outcome.filter(isRefusal)).toEqual([]);
});
