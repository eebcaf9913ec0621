/** Enabling authentication, bootstrap tokens, and nodes that restart, join or lose their disk. On virtual time. */
import { describe, expect, test } from 'vitest';
import { newToken, tokenHash } from '../../../src/api/tokens.ts';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { anonymous, principalOf } from '../../../src/server/service/access.ts';
import type { AuthCall, AuthService } from '../../../src/server/service/auth/auth-service.ts';
import { Nodes } from '../../server/node/world.ts';
import { AuthWorld } from './world.ts';

/** Simulated nodes have no TLS. */
const enable = (auth: AuthService, call: AuthCall) => auth.enable({ insecure: true }, call);
const status = (auth: AuthService, call: AuthCall) => auth.status(call);

function withoutToken(world: AuthWorld): string[] {
  return [...new Set(world.nodes.all.map(({ nodeId }) => world.decision(nodeId, undefined)))];
}

/** Adds the node, and returns its decision on a request without a token right after it joins. */
async function addAndProbe(world: AuthWorld, name: string): Promise<string> {
  const { nodes } = world;
  const admin = nodes.node(world.leader).admin() ?? expect.unreachable();
  const node = { nodeId: name as NodeId, http: `http://${name}:1`, peer: `${name}:1`, labels: {}, weight: 1 };
  const adding = admin.changeCluster({ type: 'add_node', node }, { dryRun: false, deadlineAt: admin.nowMs() + 5000 });
  expect((await nodes.done(adding)).outcome.type).toBe('accepted');
  expect(await nodes.untilEvent(() => nodes.node(name).services() !== undefined, 60_000)).toBe(true);
  return world.decision(name, undefined);
}

test('a cluster that has never seen a token sends no auth calls', async () => {
  const nodes = await Nodes.start();
  await nodes.run(5000);
  expect(nodes.asked.filter((call) => call.includes('auth.'))).toEqual([]);
});

describe('enabling', () => {
  test('refuses only the clients without a token, and a retry across it is not applied twice', async () => {
    const world = await AuthWorld.start({}, { nodes: 5 });
    const [withToken, without] = [await world.watch('n1', world.admin), await world.watch('n1', undefined)];
    expect(await world.put('n2', world.admin, 'k1', 'once')).toMatchObject({ type: 'done', replayed: false });
    expect(withoutToken(world)).toEqual(['allowed']);

    let isDone = false;
    const enabling = world.begin('n3', world.admin, enable).finally(() => (isDone = true));
    await world.nodes.until(() => {
      for (const { nodeId } of world.nodes.all) expect(world.decision(nodeId, world.admin)).toBe('allowed');
      return isDone;
    });
    expect(await enabling).toMatchObject({ state: 'enabled', blockers: [] });
    expect(withoutToken(world)).toEqual(['unauthenticated']);
    expect([withToken.end, without.end]).toEqual([undefined, 'unauthenticated']);
    expect(await world.put('n4', world.admin, 'k1', 'once')).toMatchObject({ type: 'done', replayed: true });
  });

  test('needs an admin token, every member, and TLS or insecure', async () => {
    const world = await AuthWorld.start({});
    const monitor = await world.createToken('monitor');
    const {
      leader,
      followers: [absent = ''],
    } = world;
    expect(await world.call(leader, undefined, enable)).toMatchObject({ code: 'unauthenticated' });
    expect(await world.call(leader, newToken(), enable)).toMatchObject({ code: 'unauthenticated' });
    expect(await world.call(leader, monitor, enable)).toMatchObject({ code: 'forbidden' });
    expect(await world.call(leader, world.admin, (auth, call) => auth.enable({ insecure: false }, call))).toMatchObject(
      {
        code: 'change_refused',
        detail: expect.stringContaining('n1 accepts plaintext peers') as unknown,
      },
    );
    world.isolate(absent);
    expect(await world.call(leader, world.admin, enable)).toMatchObject({
      code: 'change_refused',
      detail: expect.stringContaining(`${absent} is unreachable`) as unknown,
    });
    expect(withoutToken(world)).toEqual(['allowed']);
  });

  test('is not reported as done while a member has not promised, and a later leader completes it', async () => {
    const world = await AuthWorld.start({}, { nodes: 5 });
    const { nodes, leader } = world;
    const absent = world.followers.at(-1) ?? '';
    const enabling = world.begin(leader, world.admin, enable);
    await nodes.untilEvent(() => world.services(leader).access.required, 3000);
    world.isolate(absent);
    expect((await nodes.done(enabling)).outcome).toMatchObject({ code: 'outcome_unknown' });
    await world.pass(5000);
    expect(world.decision(absent, undefined)).toBe('allowed');
    expect(await world.must(status)).toMatchObject({ state: 'enabling', blockers: [expect.stringContaining(absent)] });

    await nodes.restart(leader);
    nodes.network.heal();
    await world.pass(5000);
    expect(await world.must(status)).toMatchObject({ state: 'enabled' });
    expect(withoutToken(world)).toEqual(['unauthenticated']);
  });

  test('binds the controller as soon as it has applied the first step, since it may approve a join next', async () => {
    const world = await AuthWorld.start({});
    const { nodes, leader } = world;
    await world.pass(2000);
    const appliedIndex = () => nodes.node(leader).replica(metadataPartition)?.machineState().appliedIndex;
    const before = appliedIndex();
    void world.begin(leader, world.admin, enable);
    expect(await nodes.untilEvent(() => appliedIndex() !== before, 3000)).toBe(true);
    expect(nodes.node(leader).identity()?.authPromised()).toBe(true);
  });

  test('holds on a node that loses power and restarts in isolation', async () => {
    const world = await AuthWorld.start({}, { nodes: 5 });
    await world.must(enable);
    const at = world.followers.at(-1) ?? '';
    world.isolate(at);
    world.nodes.node(at).cutPower();
    world.nodes.node(at).start();
    await world.pass(1000);
    expect([world.decision(at, undefined), world.decision(at, world.admin)]).toEqual([
      'unauthenticated',
      'auth_unavailable',
    ]);
  });

  test('holds on a new node from its first moment', async () => {
    const world = await AuthWorld.start({});
    await world.must(enable);
    world.nodes.addMachine('n4').start();
    expect(await addAndProbe(world, 'n4')).toBe('unauthenticated');
  });

  test('holds on a wiped initial member, which forwards nothing before it has rejoined', async () => {
    const world = await AuthWorld.start({});
    await world.must(enable);
    const { nodes } = world;
    const [at = ''] = world.followers;
    nodes.node(at).wipe();
    nodes.node(at).start();
    await nodes.untilEvent(() => nodes.node(at).services() !== undefined, 1000);
    nodes.asked.length = 0;
    const { starts } = nodes.node(at);
    void world.beginPut(at, undefined, 'k');
    await nodes.until(() => {
      void nodes.node(at).services()?.admin.partitionStatus(anonymous);
      if (nodes.node(at).services() !== undefined) void world.beginPut(at, undefined, 'k');
      return nodes.node(at).starts > starts;
    });
    expect(nodes.asked.filter((call) => call.startsWith(at) && !/ (formation|disk)\./.test(call))).toEqual([]);
    expect(await addAndProbe(world, at)).toBe('unauthenticated');
  });
});

describe('auth.required', () => {
  test('applies permanently to a new cluster', async () => {
    const world = await AuthWorld.start({ required: true });
    await world.pass(2000);
    expect(await world.must(status)).toMatchObject({ state: 'enabled' });
    world.configure({ required: false });
    await world.nodes.restart('n1');
    expect(withoutToken(world)).toEqual(['unauthenticated']);
  });

  test('on one node of an open cluster closes only that node, until it is unset', async () => {
    const world = await AuthWorld.start({});
    for (const required of [true, false]) {
      world.configure({ required });
      await world.nodes.restart('n1');
      await world.pass(2000);
      expect(withoutToken(world)).toEqual(required ? ['unauthenticated', 'allowed'] : ['allowed']);
    }
  });
});

describe('a bootstrap token', () => {
  test('stays revoked when its nodes restart or are wiped', async () => {
    const world = await AuthWorld.start({ required: true });
    const second = await world.createToken('admin');
    await world.revoke(world.admin);
    const [at = ''] = world.followers;
    world.nodes.replaceMachine(at).start();
    await addAndProbe(world, at);
    await world.pass(10_000);
    await world.nodes.restart(world.leader);
    await world.pass(3000);
    for (const { nodeId } of world.nodes.all) {
      expect([world.decision(nodeId, world.admin), world.decision(nodeId, second)]).toEqual([
        'unauthenticated',
        'allowed',
      ]);
    }
  });

  test('with a new hash is the way back from losing the last admin token', async () => {
    const world = await AuthWorld.start({ required: true });
    const revoke = (force: boolean) =>
      world.call('n1', world.admin, (auth, call) => auth.revokeToken({ id: principalOf(world.admin).id, force }, call));
    expect(await revoke(false)).toMatchObject({ code: 'change_refused' });
    expect(await revoke(true)).toMatchObject({ type: 'changed' });
    const token = newToken();
    world.configure({ bootstrapTokenHash: tokenHash(token).toUpperCase() });
    await world.nodes.restart('n2');
    expect(world.decision('n2', token)).toBe('allowed');
    await world.pass(2000);
    expect([world.decision('n3', token), world.decision('n3', world.admin)]).toEqual(['allowed', 'unauthenticated']);
  });
});
