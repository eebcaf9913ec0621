/** Feature levels on whole simulated nodes. A node that supports one more level stands in for the next build. */
import { describe, expect, test } from 'vitest';
import { supportedLevel } from '../../../src/core/feature-levels.ts';
import type { ClusterChangeOutcome } from '../../../src/cluster/admin/change-types.ts';
import type { UpgradeStatus } from '../../../src/cluster/features/upgrade-status.ts';
import type { FinalizeOutcome } from '../../../src/cluster/features/upgrade.ts';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Admin } from '../../../src/server/service/admin.ts';
import { Nodes } from '../../server/node/world.ts';

const names = ['n1', 'n2', 'n3'];
const [current, next] = [supportedLevel, supportedLevel + 1];

/** All nodes but `old` run the next build. */
function start({ old = '', ...options }: { old?: string; nodes?: number; replicationFactor?: 3 } = {}): Promise<Nodes> {
  const all = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const supportedLevels = Object.fromEntries(all.map((name) => [name, name === old ? current : next]));
  return Nodes.start({ ...options, supportedLevels });
}

function ask<T>(nodes: Nodes, at: string, call: (admin: Admin, deadlineAt: number) => Promise<T>): Promise<T> {
  const admin = nodes.node(at).admin() ?? expect.unreachable(`${at} is not up`);
  nodes.world.scheduler.maySettlePromises();
  return call(admin, admin.nowMs() + 3000);
}

async function status(nodes: Nodes, at: string): Promise<UpgradeStatus> {
  return (await nodes.done(ask(nodes, at, (admin) => admin.upgradeStatus()))).outcome;
}

function beginFinalize(nodes: Nodes, at: string): Promise<FinalizeOutcome> {
  return ask(nodes, at, (admin, deadlineAt) => admin.finalizeUpgrade(deadlineAt));
}

async function finalize(nodes: Nodes, at: string): Promise<FinalizeOutcome> {
  return (await nodes.done(beginFinalize(nodes, at))).outcome;
}

async function add(nodes: Nodes, name: string): Promise<ClusterChangeOutcome> {
  const node = { nodeId: name as NodeId, http: `http://${name}:1`, peer: `${name}:1`, labels: {}, weight: 1 };
  const adding = ask(nodes, 'n1', (admin, deadlineAt) =>
    admin.changeCluster({ type: 'add_node', node }, { dryRun: false, deadlineAt }),
  );
  return (await nodes.done(adding)).outcome;
}

async function restartWith(nodes: Nodes, name: string, level: number): Promise<void> {
  nodes.node(name).supportedLevel = level;
  await nodes.restart(name);
  await nodes.run(2000);
}

/** Every node runs the new build, and the cluster is still at the current level. */
async function upgraded(count = 3): Promise<Nodes> {
  const nodes = await start({ nodes: count, replicationFactor: 3, old: 'n1' });
  await restartWith(nodes, 'n1', next);
  return nodes;
}

function activeLevels(nodes: Nodes): (number | undefined)[] {
  return nodes.all.map((node) => node.activeLevel());
}

function controller(nodes: Nodes): string {
  const leader = nodes.all.find((node) => node.replica(metadataPartition)?.status().role === 'leader');
  return leader?.nodeId ?? expect.unreachable('the metadata group has no leader');
}

/** Finalizes at the controller, and kills another node just as the controller starts to collect promises. */
async function raiseWithoutOne(nodes: Nodes): Promise<{ readonly leader: string; readonly absent: string }> {
  const leader = controller(nodes);
  const absent = nodes.all.findLast(({ nodeId }) => nodeId !== leader)?.nodeId ?? expect.unreachable();
  const outcome = beginFinalize(nodes, leader);
  expect(await nodes.untilEvent(() => nodes.asked.includes(`${leader}>${absent} level.raise`), 1000)).toBe(true);
  nodes.node(absent).kill();
  expect((await nodes.done(outcome)).outcome.type).toBe('unknown');
  return { leader, absent };
}

describe('a new cluster', () => {
  test.each([1, 3])('of %i starts at the highest level, without a raise', async (count) => {
    const nodes = await start({ nodes: count });
    expect(activeLevels(nodes)).toEqual(Array(count).fill(next));
    expect(nodes.asked.filter((call) => /level|join/.test(call))).toEqual([]);
    expect(await status(nodes, 'n1')).toMatchObject({ state: 'finalized', activeLevel: next, blockers: [] });
  });

  test.each(names)('stays at the current level, with nothing promised, if %s runs an older build', async (old) => {
    const nodes = await start({ old });
    const { nodes: members } = await status(nodes, old === 'n1' ? 'n2' : 'n1');
    expect(members).toMatchObject(Array(3).fill({ promisedLevel: current, activeLevel: current }));
  });
});

describe('finalize', () => {
  test.each(names)('at %s returns only when every node has the level, and can be repeated', async (at) => {
    const nodes = await upgraded();
    expect(await status(nodes, at)).toMatchObject({ state: 'pending', activeLevel: current, blockers: [] });
    const { outcome } = await nodes.done(beginFinalize(nodes, at).then(({ type }) => [type, activeLevels(nodes)]));
    expect(outcome).toEqual(['finalized', [next, next, next]]);
    expect(await finalize(nodes, at)).toMatchObject({ type: 'finalized', status: { state: 'finalized' } });
  });

  test('is refused while a member is old or absent, and nothing is promised', async () => {
    const nodes = await start({ nodes: 4, replicationFactor: 3, old: 'n2' });
    nodes.node('n4').kill();
    await nodes.run(2000);
    const blockers = [
      `n2 supports feature level ${current}, but level ${next} is required: upgrade that node`,
      'n4 is unreachable: start it or remove it from the cluster',
    ];
    const detail = `The upgrade cannot be finalized. ${blockers.join('. ')}.`;
    expect(await finalize(nodes, 'n1')).toEqual({ type: 'refused', detail });
    await nodes.run(3000);
    const after = await status(nodes, 'n1');
    expect(after).toMatchObject({ state: 'pending', blockers });
    expect(after.nodes.map(({ promisedLevel }) => promisedLevel)).toEqual([current, current, current, null]);
  });

  test('waits for the promise of a member that was seen with the new build and then downgraded', async () => {
    const nodes = await upgraded();
    const { leader, absent } = await raiseWithoutOne(nodes);
    expect(await status(nodes, leader)).toMatchObject({
      state: 'raising',
      blockers: [`${absent} is unreachable: start it or remove it from the cluster`],
    });
    await restartWith(nodes, absent, current);
    await nodes.run(10_000);
    expect(activeLevels(nodes)).toEqual([current, current, current]);
    await restartWith(nodes, absent, next);
    await nodes.until(() => activeLevels(nodes).every((level) => level === next));
  });

  test('is not reported as refused if the controller dies after it has begun, and the next one refuses', async () => {
    const nodes = await upgraded();
    const leader = controller(nodes);
    const caller = nodes.all.find(({ nodeId }) => nodeId !== leader)!.nodeId;
    const outcome = beginFinalize(nodes, caller);
    expect(await nodes.untilEvent(() => nodes.node(leader).disk.promisedLevel() > current, 1000)).toBe(true);
    nodes.node(leader).kill();
    const detail = expect.stringContaining(`${leader} is unreachable`) as string;
    expect((await nodes.done(outcome)).outcome).toEqual({ type: 'unknown', detail });
  });

  test('is completed by the next controller', async () => {
    const nodes = await upgraded();
    const { leader, absent } = await raiseWithoutOne(nodes);
    nodes.node(leader).kill();
    nodes.node(absent).start();
    await nodes.run(5000);
    expect(controller(nodes)).not.toBe(leader);
    expect(nodes.node(absent).activeLevel()).toBe(current);
    nodes.node(leader).start();
    await nodes.until(() => activeLevels(nodes).every((level) => level === next));
  });

  test('that completes in the background reaches nodes outside the metadata group', async () => {
    const nodes = await upgraded(5);
    const { absent } = await raiseWithoutOne(nodes);
    nodes.node(absent).start();
    await nodes.until(() => activeLevels(nodes).every((level) => level === next), 20_000);
  });
});

describe('the active level', () => {
  test('survives a restart while the metadata group has no leader', async () => {
    const nodes = await upgraded();
    await finalize(nodes, 'n1');
    for (const node of nodes.all) node.kill();
    nodes.node('n2').start();
    await nodes.until(() => nodes.node('n2').activeLevel() !== undefined);
    expect(nodes.node('n2').activeLevel()).toBe(next);
  });

  test('reaches a node that missed it from any member, with no leader and no newer map', async () => {
    const nodes = await upgraded(5);
    const outside = nodes.all.filter((node) => node.replica(metadataPartition) === undefined);
    const [late, informed] = outside as [(typeof outside)[number], (typeof outside)[number]];
    const leader = controller(nodes);
    const outcome = beginFinalize(nodes, leader);
    await nodes.untilEvent(() => nodes.node(leader).activeLevel() === next, 1000);
    expect(late.activeLevel()).toBe(current);
    late.kill();
    expect((await nodes.done(outcome)).outcome.type).toBe('finalized');
    for (const node of nodes.all) if (node !== informed) node.kill();
    late.start();
    // Sooner than the first poll.
    await nodes.until(() => late.activeLevel() === next, nodes.world.config.placement.mapPollMs / 2);
  });

  test('keeps out an older build that finds no promise in its directory', async () => {
    const nodes = await start();
    const n3 = nodes.node('n3');
    n3.kill();
    n3.supportedLevel = current;
    n3.start();
    await nodes.run(5000);
    expect((await status(nodes, 'n1')).nodes.map(({ reachable }) => reachable)).toEqual([true, true, false]);
  });
});

describe('a joining node', () => {
  async function joined(nodes: Nodes): Promise<unknown> {
    Object.assign(nodes.addMachine('n4'), { supportedLevel: next }).start();
    expect((await add(nodes, 'n4')).type).toBe('accepted');
    await nodes.untilEvent(() => nodes.node('n4').activeLevel() !== undefined, 5000);
    const atStart = nodes.node('n4').activeLevel();
    await nodes.run(1000);
    return [atStart, (await status(nodes, 'n4')).nodes.at(-1)?.promisedLevel];
  }

  test("takes the cluster's level and not its build's", async () => {
    expect(await joined(await upgraded())).toEqual([current, current]);
  });

  test('has the active level from its first moment as a member', async () => {
    expect(await joined(await start())).toEqual([next, next]);
  });

  test('with an older build is refused with the reason', async () => {
    const nodes = await start();
    const old = nodes.addMachine('n4');
    old.supportedLevel = current;
    old.start();
    const detail = `n4 supports feature level ${current}, but level ${next} is required: upgrade that node`;
    expect(await add(nodes, 'n4')).toEqual({ type: 'refused', detail });
  });

  test('that replaces a wiped member takes the active level', async () => {
    const nodes = await upgraded();
    await finalize(nodes, 'n1');
    Object.assign(nodes.replaceMachine('n3'), { supportedLevel: next }).start();
    await nodes.run(2000);
    expect((await add(nodes, 'n3')).type).toBe('accepted');
    await nodes.untilEvent(() => nodes.node('n3').activeLevel() !== undefined, 30_000);
    expect(nodes.node('n3').activeLevel()).toBe(next);
  });
});
