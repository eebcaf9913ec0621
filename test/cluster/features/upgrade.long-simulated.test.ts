/** Feature levels on whole simulated nodes. A node that supports only level 1 stands in for the older build. */
import { describe, expect, test } from 'vitest';
import { featureRefusal, supportedLevel, unknownLevel } from '../../../src/base/feature-levels.ts';
import type { ClusterChangeOutcome } from '../../../src/cluster/admin/change-types.ts';
import type { UpgradeStatus } from '../../../src/cluster/features/upgrade-status.ts';
import type { FinalizeOutcome } from '../../../src/cluster/features/upgrade.ts';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Admin } from '../../../src/server/service/admin.ts';
import { Nodes } from '../../server/node/world.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { unconditional } from '../../../src/core/kv/types.ts';

const names = ['n1', 'n2', 'n3'];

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

/** Every node runs the new build, and the cluster is still at level 1. */
async function upgraded(count = 3): Promise<Nodes> {
  const nodes = await Nodes.start({ nodes: count, replicationFactor: 3, supportedLevels: { n1: 1 } });
  await restartWith(nodes, 'n1', supportedLevel);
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
    const nodes = await Nodes.start({ nodes: count });
    expect(activeLevels(nodes)).toEqual(Array(count).fill(supportedLevel));
    expect(nodes.asked.filter((call) => /level|join/.test(call))).toEqual([]);
    expect(await status(nodes, 'n1')).toMatchObject({ state: 'finalized', activeLevel: supportedLevel, blockers: [] });
  });

  test.each(names)('stays at level 1, with nothing promised, if %s runs an older build', async (old) => {
    const nodes = await Nodes.start({ supportedLevels: { [old]: 1 } });
    const { nodes: members } = await status(nodes, old === 'n1' ? 'n2' : 'n1');
    expect(members).toMatchObject(Array(3).fill({ promisedLevel: 1, activeLevel: 1 }));
  });

  test('asks clients to retry, and not to finalize, on a node that is not a member yet', async () => {
    const nodes = await Nodes.start();
    const emptied = nodes.node('n3');
    for (const node of nodes.all) node.kill();
    emptied.wipe();
    emptied.start();
    await nodes.until(() => emptied.activeLevel() !== undefined);
    expect(emptied.activeLevel()).toBe(unknownLevel);
    expect(featureRefusal('touch', unknownLevel)?.code).toBe('no_leader');
  });
});

test('a feature below its level is refused with the command that enables it', () => {
  expect(featureRefusal('increment', 2)).toBeUndefined();
  expect(featureRefusal('increment', 1)).toEqual({
    code: 'feature_not_enabled',
    detail: expect.stringMatching(/"increment" needs feature level 2.*"flotilla upgrade finalize"/) as unknown,
  });
});

test('replicas apply a command whose level they do not know to be active', async () => {
  const nodes = await upgraded();
  const key = Buffer.from('counter');
  const operation = { type: 'increment', key, by: 5n, ttlMs: 0, conditions: unconditional } as const;
  const body = encodeCommand({ type: 'batch', items: [{ operation, dedup: undefined }] });
  // Below the service's check, as if a node that has learned the level had forwarded the command.
  const proposed = ask(nodes, 'n1', (_admin, deadlineAt) =>
    nodes.node('n1').execute({ type: 'write', key, body }, { route: 'forward', hops: 0, deadlineAt }),
  );
  expect((await nodes.done(proposed)).outcome.type).toBe('done');
  const partition = nodes.world.map.partitionOf(0);
  await nodes.until(() => nodes.all.every((node) => node.holds(partition, key)?.startsWith('5 of') === true));
  expect(activeLevels(nodes)).toEqual([1, 1, 1]);
});

describe('finalize', () => {
  test.each(names)('at %s returns only when every node has the level, and can be repeated', async (at) => {
    const nodes = await upgraded();
    expect(await status(nodes, at)).toMatchObject({ state: 'pending', activeLevel: 1, blockers: [] });
    const { outcome } = await nodes.done(beginFinalize(nodes, at).then(({ type }) => [type, activeLevels(nodes)]));
    expect(outcome).toEqual(['finalized', [supportedLevel, supportedLevel, supportedLevel]]);
    expect(await finalize(nodes, at)).toMatchObject({ type: 'finalized', status: { state: 'finalized' } });
  });

  test('is refused while a member is old or absent, and nothing is promised', async () => {
    const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3, supportedLevels: { n2: 1 } });
    nodes.node('n4').kill();
    await nodes.run(2000);
    const blockers = [
      `n2 supports feature level 1, but level ${supportedLevel} is required: upgrade that node`,
      'n4 is unreachable: start it or remove it from the cluster',
    ];
    const detail = `The upgrade cannot be finalized. ${blockers.join('. ')}.`;
    expect(await finalize(nodes, 'n1')).toEqual({ type: 'refused', detail });
    await nodes.run(3000);
    const after = await status(nodes, 'n1');
    expect(after).toMatchObject({ state: 'pending', blockers });
    expect(after.nodes.map(({ promisedLevel }) => promisedLevel)).toEqual([1, 1, 1, null]);
  });

  test('waits for the promise of a member that was seen with the new build and then downgraded', async () => {
    const nodes = await upgraded();
    const { leader, absent } = await raiseWithoutOne(nodes);
    expect(await status(nodes, leader)).toMatchObject({
      state: 'raising',
      blockers: [`${absent} is unreachable: start it or remove it from the cluster`],
    });
    await restartWith(nodes, absent, 1);
    await nodes.run(10_000);
    expect(activeLevels(nodes)).toEqual([1, 1, 1]);
    await restartWith(nodes, absent, supportedLevel);
    await nodes.until(() => activeLevels(nodes).every((level) => level === supportedLevel));
  });

  test('is not reported as refused if the controller dies after it has begun, and the next one refuses', async () => {
    const nodes = await upgraded();
    const leader = controller(nodes);
    const caller = nodes.all.find(({ nodeId }) => nodeId !== leader)!.nodeId;
    const outcome = beginFinalize(nodes, caller);
    expect(await nodes.untilEvent(() => nodes.node(leader).disk.promisedLevel() > 1, 1000)).toBe(true);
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
    expect(nodes.node(absent).activeLevel()).toBe(1);
    nodes.node(leader).start();
    await nodes.until(() => activeLevels(nodes).every((level) => level === supportedLevel));
  });

  test('that completes in the background reaches nodes outside the metadata group', async () => {
    const nodes = await upgraded(5);
    const { absent } = await raiseWithoutOne(nodes);
    nodes.node(absent).start();
    await nodes.until(() => activeLevels(nodes).every((level) => level === supportedLevel), 20_000);
  });
});

describe('the active level', () => {
  test('survives a restart while the metadata group has no leader', async () => {
    const nodes = await upgraded();
    await finalize(nodes, 'n1');
    for (const node of nodes.all) node.kill();
    nodes.node('n2').start();
    await nodes.until(() => nodes.node('n2').activeLevel() !== undefined);
    expect(nodes.node('n2').activeLevel()).toBe(supportedLevel);
  });

  test('reaches a node that missed it from any member, with no leader and no newer map', async () => {
    const nodes = await upgraded(5);
    const outside = nodes.all.filter((node) => node.replica(metadataPartition) === undefined);
    const [late, informed] = outside as [(typeof outside)[number], (typeof outside)[number]];
    const leader = controller(nodes);
    const outcome = beginFinalize(nodes, leader);
    await nodes.untilEvent(() => nodes.node(leader).activeLevel() === supportedLevel, 1000);
    expect(late.activeLevel()).toBe(1);
    late.kill();
    expect((await nodes.done(outcome)).outcome.type).toBe('finalized');
    for (const node of nodes.all) if (node !== informed) node.kill();
    late.start();
    // Sooner than the first poll.
    await nodes.until(() => late.activeLevel() === supportedLevel, nodes.world.config.placement.mapPollMs / 2);
  });

  test('keeps out an older build that finds no promise in its directory', async () => {
    const nodes = await Nodes.start();
    const n3 = nodes.node('n3');
    n3.kill();
    n3.supportedLevel = 1;
    n3.start();
    await nodes.run(5000);
    expect((await status(nodes, 'n1')).nodes.map(({ reachable }) => reachable)).toEqual([true, true, false]);
  });
});

describe('a joining node', () => {
  async function joined(nodes: Nodes): Promise<unknown> {
    nodes.addMachine('n4').start();
    expect((await add(nodes, 'n4')).type).toBe('accepted');
    await nodes.untilEvent(() => nodes.node('n4').activeLevel() !== undefined, 5000);
    const atStart = nodes.node('n4').activeLevel();
    await nodes.run(1000);
    return [atStart, (await status(nodes, 'n4')).nodes.at(-1)?.promisedLevel];
  }

  test("takes the cluster's level and not its build's", async () => {
    expect(await joined(await upgraded())).toEqual([1, 1]);
  });

  test('has the active level from its first moment as a member', async () => {
    expect(await joined(await Nodes.start())).toEqual([supportedLevel, supportedLevel]);
  });

  test('with an older build is refused with the reason', async () => {
    const nodes = await Nodes.start();
    const old = nodes.addMachine('n4');
    old.supportedLevel = 1;
    old.start();
    const detail = `n4 supports feature level 1, but level ${supportedLevel} is required: upgrade that node`;
    expect(await add(nodes, 'n4')).toEqual({ type: 'refused', detail });
  });

  test('that replaces a wiped member takes the active level', async () => {
    const nodes = await upgraded();
    await finalize(nodes, 'n1');
    nodes.replaceMachine('n3').start();
    await nodes.run(2000);
    expect((await add(nodes, 'n3')).type).toBe('accepted');
    await nodes.untilEvent(() => nodes.node('n3').activeLevel() !== undefined, 30_000);
    expect(nodes.node('n3').activeLevel()).toBe(supportedLevel);
  });
});
