/** How fast a change of the policy reaches the nodes, and what a node does without one. On virtual time. */
import { describe, expect, test } from 'vitest';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { principalOf } from '../../../src/server/service/access.ts';
import { nodeRoles, nodeWithRole, roleOf } from '../../server/node/roles.ts';
import { p1 } from '../../server/node/world.ts';
import { AuthWorld } from './world.ts';

/** Five nodes, so two of them have no replica of the metadata group. */
async function withReader(auth = {}): Promise<{ world: AuthWorld; reader: string }> {
  const world = await AuthWorld.start({ required: true, ...auth }, { nodes: 5 });
  await world.putRole('reader', 'k');
  return { world, reader: await world.createToken('reader') };
}

function decisions(world: AuthWorld, token: string): string[] {
  return [...new Set(world.nodes.all.map(({ nodeId }) => world.decision(nodeId, token)))];
}

describe('a revocation', () => {
  test('holds on every connected node when it is acknowledged, as does a new token', async () => {
    const { world, reader } = await withReader();
    expect(decisions(world, reader)).toEqual(['allowed']);
    await world.revoke(reader);
    expect(decisions(world, reader)).toEqual(['unauthenticated']);
  });

  test('reaches the nodes and their watches within 5 s if the revoking node dies before it notifies them', async () => {
    const { world, reader } = await withReader();
    const { nodes } = world;
    const [asker = '', ...others] = world.followers.toReversed();
    const watches = [];
    for (const name of others) watches.push(await world.watch(name, reader));
    nodes.asked.length = 0;
    void world.begin(asker, world.admin, (auth, call) =>
      auth.revokeToken({ id: principalOf(reader).id, force: false }, call),
    );
    const lastIndex = () => nodes.node(world.leader).replica(metadataPartition)?.status().lastIndex;
    const before = lastIndex();
    expect(await nodes.untilEvent(() => lastIndex() !== before, 1000)).toBe(true);
    nodes.node(asker).kill();
    await world.pass(5000);
    expect(nodes.asked.filter((call) => call.endsWith('auth.sync'))).toEqual([]);
    expect(others.map((name) => world.decision(name, reader))).toEqual(others.map(() => 'unauthenticated'));
    expect(watches.map(({ end }) => end)).toEqual(others.map(() => 'unauthenticated'));
  });

  test('reaches a node whose link to a leader of the metadata group stays cut', async () => {
    const { world, reader } = await withReader();
    const { nodes } = world;
    const [asker = '', cutOff = ''] = world.followers.toReversed() as NodeId[];
    const leader = world.leader as NodeId;
    nodes.network.blockDials(leader, cutOff as NodeId);
    nodes.network.blockDials(cutOff as NodeId, leader);
    // Like a node of an earlier release, the leader does not give way.
    nodes.node(leader).replica(metadataPartition)!.leadership.transfer = () => ({ type: 'done' });
    await world.pass(5000);
    await world.call(asker, world.admin, (auth, call) =>
      auth.revokeToken({ id: principalOf(reader).id, force: false }, call),
    );
    await world.pass(6000);
    expect([world.leader, world.decision(cutOff, reader)]).toEqual([leader, 'unauthenticated']);
  });

  test.each(nodeRoles)('of an administrator stops its concurrent change through %s', async (role) => {
    const { world } = await withReader();
    const second = await world.createToken('admin');
    const at = nodeWithRole(world.nodes, role, metadataPartition);
    const id = principalOf(second).id;
    const revoking = world.begin(world.leader, world.admin, (auth, call) =>
      auth.revokeToken({ id, force: false }, call),
    );
    const minted = await world.call(at, second, (auth, call) =>
      auth.createToken({ name: 'spare', roles: ['admin'], ttlMs: 0 }, call),
    );
    await world.nodes.done(revoking);
    expect(minted).toMatchObject({ code: 'forbidden' });
    expect(roleOf(world.nodes, at, metadataPartition)).toBe(role);
  });
});

const watchCases = nodeRoles.flatMap((role) => [false, true].map((initial) => [role, initial] as const));

describe.each(watchCases)('an open watch through %s, with initial %s,', (role, initial) => {
  test.each<[string, string, (world: AuthWorld, reader: string) => Promise<unknown>]>([
    ['its token is revoked', 'unauthenticated', (world, reader) => world.revoke(reader)],
    ['its role is narrowed', 'forbidden', (world) => world.putRole('reader', 'k1')],
    ['its role is deleted', 'forbidden', (world) => world.must((auth, call) => auth.deleteRole('reader', call))],
  ])('ends when %s, and other watches continue', async (_, code, change) => {
    const { world, reader } = await withReader();
    const at = nodeWithRole(world.nodes, role, p1);
    const [watch, other] = [await world.watch(at, reader, initial), await world.watch(at, world.admin)];
    await world.put(at, world.admin, 'k1');
    await world.nodes.until(() => watch.keys.length === 1);
    await change(world, reader);
    await world.put(at, world.admin, 'k2');
    await world.nodes.until(() => other.keys.length === 2);
    expect([watch, other.end]).toEqual([{ keys: ['k1'], end: code }, undefined]);
    expect(roleOf(world.nodes, at, p1)).toBe(role);
  });
});

test('a token and its watch last until it expires, and the watch at most a second longer', async () => {
  const { world } = await withReader();
  const createdAt = world.nodes.now();
  const token = await world.createToken('reader', 10_000);
  const watch = await world.watch('n1', token);
  await world.pass(createdAt + 9900 - world.nodes.now());
  expect([decisions(world, token), watch.end]).toEqual([['allowed'], undefined]);
  await world.pass(200);
  expect(decisions(world, token)).toEqual(['unauthenticated']);
  await world.pass(1000);
  expect(watch.end).toBe('unauthenticated');
});

describe('a node that is cut off from the metadata leader', () => {
  test('refuses after 60 s, although it reaches a follower or is one, and serves again once it is back', async () => {
    const { world, reader } = await withReader();
    const { followers } = world;
    const pair = [followers[0] ?? '', followers.at(-1) ?? ''];
    const inPair = (token: string): string[] => pair.map((name) => world.decision(name, token));
    world.isolate(...pair);
    await world.pass(58_000);
    expect(inPair(reader)).toEqual(['allowed', 'allowed']);
    await world.revoke(reader);
    await world.pass(2100);
    expect(inPair(reader)).toEqual(['auth_unavailable', 'auth_unavailable']);
    expect(world.services(pair[1] ?? '').admin.readiness().reasons).toContain(
      'tokens and roles are not confirmed by the metadata group',
    );
    expect(world.services(pair[1] ?? '').admin.readiness('any').reasons).toContain(
      'tokens and roles are not confirmed by the metadata group',
    );
    world.nodes.network.heal();
    await world.pass(5000);
    expect([...inPair(reader), ...inPair(world.admin)]).toEqual([
      'unauthenticated',
      'unauthenticated',
      'allowed',
      'allowed',
    ]);
  });

  test('is not renewed by a deposed leader that does not know it yet', async () => {
    const { world, reader } = await withReader({ policyMaxAgeMs: 100 });
    const { leader } = world;
    world.isolate(leader);
    await world.pass(120);
    expect([world.leader, world.decision(leader, reader)]).toEqual([leader, 'auth_unavailable']);
  });

  test('ends its watches when its policy is too old', async () => {
    const { world, reader } = await withReader({ policyMaxAgeMs: 900 });
    const at = world.followers.at(-1) ?? '';
    const watch = await world.watch(at, reader);
    world.isolate(at);
    await world.pass(1300);
    expect(watch.end).toBe('auth_unavailable');
  });

  test('keeps serving with auth.allowStalePolicy', async () => {
    const { world, reader } = await withReader({ policyMaxAgeMs: 900, allowStalePolicy: true });
    const at = world.followers.at(-1) ?? '';
    world.isolate(at);
    await world.pass(5000);
    expect([world.decision(at, reader), world.decision(at, undefined)]).toEqual(['allowed', 'unauthenticated']);
  });

  test('refuses after a restart, although its own replica holds the policy', async () => {
    const { world, reader } = await withReader();
    const [at = ''] = world.followers;
    world.isolate(at);
    world.nodes.node(at).kill();
    world.nodes.node(at).start();
    await world.pass(3000);
    expect(world.decision(at, reader)).toBe('auth_unavailable');
  });
});

test('the age of a policy counts from when its confirmation was sent', async () => {
  const { world, reader } = await withReader({ policyMaxAgeMs: 300 });
  const at = world.followers.at(-1) ?? '';
  world.nodes.network.clog(world.leader as NodeId, at as NodeId, 400);
  await world.pass(350);
  const seen = new Set<string>();
  for (let step = 0; step < 100; step += 1) {
    await world.pass(10);
    seen.add(world.decision(at, reader));
  }
  expect([...seen]).toEqual(['auth_unavailable']);
});
