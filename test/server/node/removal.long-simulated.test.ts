/** A removed node, on whole simulated nodes that require tokens. */
import { expect, test } from 'vitest';
import { removalAdvice } from '../../../src/network/transport/removal-notice.ts';
import { newToken, tokenHash } from '../../../src/api/tokens.ts';
import type { ClusterChange } from '../../../src/cluster/admin/change-types.ts';
import { PolicyLeader, type PolicyLeaderPorts } from '../../../src/cluster/auth/policy-leader.ts';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { principalOf } from '../../../src/server/service/access.ts';
import { AuthWorld } from '../../cluster/auth/world.ts';
import { nodeRecord } from '../../cluster/metadata/samples.ts';
import { Nodes } from './world.ts';

const n2 = 'n2' as NodeId;
const members = ['n1', 'n3', 'n4'];
const addition = { nodeId: n2, http: 'http://n2:1', peer: 'n2:1', labels: {}, weight: 1 };

async function change(world: AuthWorld, asked: ClusterChange, token = world.admin) {
  const { admin } = world.services('n1');
  const options = { dryRun: false, deadlineAt: admin.nowMs() + 10_000 };
  const changing = Promise.resolve(admin.changeCluster(principalOf(token), asked, options));
  return (await world.nodes.done(changing, 20_000)).outcome;
}

async function untilState(world: AuthWorld, wanted: string): Promise<void> {
  for (let waitedMs = 0; waitedMs < 400_000; waitedMs += 500) {
    const { outcome } = await world.nodes.done(world.nodes.node('n1').admin()!.clusterStatus());
    if (outcome.nodes.find(({ nodeId }) => nodeId === n2)?.state === wanted) return;
    await world.pass(500);
  }
  expect.unreachable(`n2 does not become ${wanted}`);
}

async function withoutN2({ isDown = false } = {}): Promise<AuthWorld> {
  const world = await AuthWorld.start({ required: true }, { nodes: 4 });
  await world.put('n1', world.admin, 'k');
  if (isDown) world.nodes.node('n2').kill();
  world.nodes.world.raftChecker.isLost = (nodeId) => isDown && nodeId === n2;
  expect(await change(world, { type: 'remove_node', nodeId: n2 })).toMatchObject({ type: 'accepted' });
  await untilState(world, 'removed');
  await world.pass(2000);
  return world;
}

async function expectOutOfService(world: AuthWorld): Promise<void> {
  expect(world.nodes.node('n2').admin()?.readiness()).toEqual({ ready: false, reasons: [removalAdvice('n2')] });
  expect((await world.nodes.done(world.nodes.get('n2'))).outcome).toEqual({ type: 'shutting_down' });
}

test('a running node stops serving once it is removed, and remembers that without any peer', async () => {
  const world = await withoutN2();
  await expectOutOfService(world);
  for (const node of world.nodes.all) node.kill();
  world.nodes.node('n2').start();
  await world.pass(2000);
  await expectOutOfService(world);
});

test.each([false, true])('restarted members ignore its bootstrap token (down when removed: %s)', async (isDown) => {
  const world = await withoutN2({ isDown });
  for (const name of members) await world.nodes.restart(name);
  const intruder = newToken();
  world.configure({ bootstrapTokenHash: tokenHash(intruder) });
  world.nodes.node('n2').kill();
  world.nodes.node('n2').start();
  await world.pass(6000);
  expect(members.map((name) => world.decision(name, intruder))).toEqual(members.map(() => 'unauthenticated'));
  await expectOutOfService(world);
});

test('a wiped node joins only after an administrator has readmitted it', async () => {
  const world = await withoutN2();
  const joinToken = await world.createToken('join');
  const join = () => change(world, { type: 'add_node', node: addition }, joinToken);
  const readmit = { type: 'readmit_node', nodeId: n2 } as const;
  const refused = { type: 'refused', mayPass: true, detail: expect.stringContaining('node readmit n2') as string };
  world.nodes.replaceMachine('n2').start();
  expect(await join()).toMatchObject(refused);
  expect(await change(world, readmit, joinToken)).toMatchObject({ code: 'forbidden' });

  expect(await change(world, readmit)).toMatchObject({ type: 'accepted' });
  expect(await change(world, { type: 'remove_node', nodeId: n2 })).toMatchObject({ type: 'accepted' });
  expect(await join()).toMatchObject(refused);

  expect(await change(world, readmit)).toMatchObject({ type: 'accepted' });
  expect(await join()).toMatchObject({ type: 'accepted' });
  await untilState(world, 'up');
  expect(await change(world, readmit)).toMatchObject({ type: 'refused' });
  expect(await change(world, { ...readmit, nodeId: 'n9' as NodeId })).toMatchObject({ type: 'not_found' });
});

test('a node that is wiped while it drains may not rejoin, and the drain continues', async () => {
  const world = await AuthWorld.start({ required: true }, { nodes: 4 });
  await world.put('n1', world.admin, 'k');
  const joinToken = await world.createToken('join');
  expect(await change(world, { type: 'remove_node', nodeId: n2 })).toMatchObject({ type: 'accepted' });
  world.nodes.replaceMachine('n2').start();
  world.nodes.world.raftChecker.isLost = (nodeId) => nodeId === n2;
  expect(await change(world, { type: 'add_node', node: addition }, joinToken)).toMatchObject({
    type: 'refused',
    mayPass: true,
    detail: expect.stringContaining('n2 is being drained') as string,
  });
  await untilState(world, 'removed');
});

test('a readmitted node does not believe a member that missed the readmission', async () => {
  const world = await withoutN2();
  world.nodes.node('n4').kill();
  world.nodes.replaceMachine('n2').start();
  await change(world, { type: 'readmit_node', nodeId: n2 });
  await change(world, { type: 'add_node', node: addition });
  await untilState(world, 'up');
  for (const name of ['n1', 'n3'] as NodeId[]) world.nodes.network.block('n4' as NodeId, name, new Set());
  world.nodes.node('n4').start();
  await world.pass(3000);
  expect(await world.put('n2', world.admin, 'k')).toMatchObject({ type: 'done' });
});

test.each([
  ['n1', 1],
  ['n2', 0],
  ['n9', 0],
])('the bootstrap token of %s causes %i writes, where only n1 is a member', async (nodeId, writes) => {
  let written = 0;
  const leader = new PolicyLeader({
    map: { nodes: [nodeRecord('n1'), nodeRecord('n2', { standing: 'removed' })] },
    state: { loaded: true },
    writer: { write: () => Promise.resolve(++written > 0 ? 'written' : 'lost') },
    replicas: { execute: () => Promise.resolve({ type: 'value', origin: { term: 1 } }) },
    levels: { active: () => 2 },
    clock: { wallMs: () => 0 },
    limits: defaults.limits,
    onBootstrap: () => undefined,
  } as unknown as PolicyLeaderPorts);
  const bootstrap = { tokens: [{ hash: tokenHash(newToken()), role: 'admin' as const }], promised: true };
  await leader.confirmCall.handle(metadataPartition, { nodeId: nodeId as NodeId, revision: 0, bootstrap }, 0);
  expect(written).toBe(writes);
});

test('with a removal delay, a drained node is not ready but serves for that long', async () => {
  const nodes = await Nodes.start({
    nodes: 4,
    replicationFactor: 3,
    partitions: 4,
    settings: { placement: { removalDelayMs: 25_000 } },
  });
  await nodes.run(2000);
  const admin = nodes.node('n1').admin()!;
  const reasons = () => nodes.node(n2).admin()!.readiness().reasons;
  await nodes.done(
    admin.changeCluster({ type: 'remove_node', nodeId: n2 }, { dryRun: false, deadlineAt: admin.nowMs() + 5000 }),
  );
  const isBalanced = () => nodes.node(n2).admin()!.readiness('any').ready;
  expect([reasons(), isBalanced()]).toEqual([[], true]);
  await nodes.until(() => reasons().includes('this node is drained, and is about to be removed'), 30_000);
  expect(isBalanced()).toBe(false);
  await nodes.run(24_000);
  const read = async (name: string) => (await nodes.done(nodes.get(name))).outcome.type;
  expect(await read(n2)).toBe(await read('n1'));
  await nodes.until(() => reasons().includes(removalAdvice(n2)));
  expect((await nodes.done(admin.prepareStop(n2))).outcome).toEqual({ type: 'done' });
});
