/** How the controller cancels splits, budgets their disk space, and orders them among the moves. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ChildStep } from '../../../src/cluster/split/child-calls.ts';
import { Parent } from '../../../src/cluster/split/parent.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import {
  addNode,
  change,
  leaders,
  magnifySizes,
  minuteMs,
  restartController,
  status,
  storeKilobytes,
  untilCount,
} from './partitioning-world.ts';
import { numbered, SplitWorld } from './split-world.ts';
import { Client } from './transaction-world.ts';
import type { NodesOptions } from './world.ts';

const GiB = 2 ** 30;
const keys = numbered('k/', 200);
const saying = (text: string): unknown => expect.stringContaining(text);
const cancel = (world: SplitWorld, partition?: number, dryRun = false) =>
  change(world, { type: 'cancel_splits', partition: partition as PartitionId | undefined }, dryRun);

/** A copy of all its keys takes ten seconds. */
async function slowWorld(options: NodesOptions = {}): Promise<SplitWorld> {
  const settings = { placement: { moveBytesPerSecondMax: 20_000 }, snapshots: { chunkBytes: 2000 } };
  const world = await SplitWorld.start({ settings, ...options });
  await storeKilobytes(world, keys);
  return world;
}

async function untilStatus(world: SplitWorld, isSo: (now: NonNullable<Awaited<ReturnType<typeof status>>>) => boolean) {
  for (let waitedMs = 0; waitedMs < 2 * minuteMs; waitedMs += 100) {
    const now = await status(world);
    if (now !== undefined && isSo(now)) return now;
    await world.nodes.run(100);
  }
  return expect.unreachable(JSON.stringify(await status(world)));
}

async function setFreeBytes({ nodes }: SplitWorld, name: string, bytes?: number): Promise<void> {
  nodes.node(name).disk.setFreeBytes(bytes);
  await nodes.run(3000);
}

const heldBy = ({ backend }: SplitWorld, name: string) =>
  backend.layout().partitions.filter(({ replicas }) => replicas.some(({ nodeId }) => nodeId === name));

describe('a cancel', () => {
  test('lowers the count for good, and the ids are not used again', async () => {
    const world = await slowWorld({ partitions: 2 });
    await change(world, { type: 'set_partitions', count: 8 });
    await untilStatus(world, ({ splits }) => splits.length === 2);
    const both = { plan: { splits: [{ child: 3 }, { child: 4 }], risks: [] } };
    expect(await cancel(world, undefined, true)).toMatchObject(both);
    expect(await status(world)).toMatchObject({ target: 8, splits: { length: 2 } });
    expect(await cancel(world)).toMatchObject(both);
    await restartController(world);
    await world.nodes.run(5000);
    expect(await status(world)).toMatchObject({ count: 2, target: 2, splits: [], notice: undefined });
    expect([...world.stored(3), ...world.stored(4)]).toEqual([]);
    expect(await change(world, { type: 'set_partitions', count: 3 })).toMatchObject({
      plan: { splits: [{ child: 5 }] },
    });
    await untilCount(world, 3);
    expect(await world.scan()).toEqual(keys);
  });

  test('of one split leaves the other running, and says what it cannot cancel', async () => {
    const world = await slowWorld({ partitions: 2 });
    expect(await cancel(world)).toMatchObject({ plan: { splits: [] } });
    await change(world, { type: 'set_partitions', count: 4 });
    await untilStatus(world, ({ splits }) => splits.length === 2);
    expect(await cancel(world, 3)).toMatchObject({ plan: { splits: [{ partition: 1, child: 3 }] } });
    for (const name of world.nodes.members) {
      world.client = new Client(world.nodes, name);
      expect(await status(world)).toMatchObject({ abandoned: [{ partition: 1, child: 3, cause: 'cancelled' }] });
    }
    expect(await cancel(world, 3)).toEqual({ type: 'refused', detail: saying('already abandoned') });
    expect(await cancel(world, 1)).toEqual({ type: 'refused', detail: 'partition 1 is not being split' });
    expect(await cancel(world, 9)).toMatchObject({ type: 'not_found' });
    await untilStatus(world, ({ splits }) => splits[0]?.step === 'prune');
    expect(await cancel(world, 2)).toEqual({ type: 'refused', detail: saying('too late') });
    expect(await cancel(world)).toMatchObject({ plan: { splits: [], risks: [saying('too late')] } });
    await untilCount(world, 3);
  });

  test('deletes no replica of the child if its entry does not reach the log of the parent', async () => {
    const world = await slowWorld();
    await world.begin();
    await world.nodes.run(500);
    const parent = world.nodes.replica(world.nodes.leaders()[0]!);
    vi.spyOn(parent, 'submit').mockImplementationOnce((_request, { answer }) =>
      answer({ type: 'unknown', detail: 'the entry is lost' }),
    );
    expect(await cancel(world, 2)).toMatchObject({ type: 'unknown' });
    expect(world.nodes.node('n1').replica(2 as PartitionId)).toBeDefined();
  });

  test('leaves no split running, whenever it meets the start of one', async () => {
    const world = await slowWorld({ partitions: 2 });
    for (let delayMs = 0; delayMs < 12; delayMs += 1) {
      expect(await change(world, { type: 'set_partitions', count: 4 })).toMatchObject({ type: 'accepted' });
      await world.nodes.run(delayMs ** 2 / 2);
      expect(await cancel(world)).toMatchObject({ type: 'accepted' });
      await world.nodes.run(300);
      expect(await status(world)).toMatchObject({ count: 2, target: 2, splits: [] });
    }
  });

  test('pauses auto for an hour, also across a restart, or until the operator resumes it', async () => {
    magnifySizes();
    const world = await slowWorld({ nodes: 1, partitions: 'auto' });
    await untilStatus(world, ({ splits }) => splits.length === 1);
    expect(await cancel(world)).toMatchObject({ plan: { risks: [saying('resume in 60 minutes')] } });
    await change(world, { type: 'set_partitions', auto: true });
    await untilStatus(world, ({ splits }) => splits.length === 1);
    await cancel(world);
    await restartController(world);
    await world.nodes.run(58 * minuteMs);
    expect(await status(world)).toMatchObject({
      count: 1,
      splits: [],
      notice: saying('in 2 minutes'),
      blockedBy: undefined,
    });
    await world.nodes.run(2 * minuteMs);
    await untilCount(world, 2);
  });

  test('ends the move of the child, so that a drain finishes', async () => {
    const world = await slowWorld({ nodes: 4, replicationFactor: 3 });
    const leaving = world.nodes.members[2]!;
    const spare = world.nodes.node(world.nodes.others[0]!);
    await world.begin();
    await change(world, { type: 'remove_node', nodeId: leaving });
    expect(await world.nodes.untilEvent(() => spare.replica(2 as PartitionId) !== undefined, minuteMs)).toBe(true);
    expect(await cancel(world, 2)).toMatchObject({ type: 'accepted' });
    await untilCount(world, 1);
    await world.nodes.run(5000);
    const { nodes } = await world.client.done(world.client.node.admin()!.clusterStatus());
    expect(nodes.filter(({ state }) => state === 'draining')).toEqual([]);
    expect([world.stored(2), heldBy(world, leaving)]).toEqual([[], []]);
  });
});

describe('disk space', () => {
  test('splits that do not fit are refused, and those that fit only singly run in turn', async () => {
    // Each partition has about 10 GiB.
    magnifySizes(100_000);
    const world = await slowWorld({ partitions: 2 });
    await setFreeBytes(world, 'n2', 8 * GiB);
    const refused = {
      type: 'refused',
      detail: expect.stringMatching(/^n2 needs \d+ MiB more/) as unknown,
      mayPass: true,
    };
    expect(await change(world, { type: 'set_partitions', count: 4 })).toEqual(refused);
    await setFreeBytes(world, 'n2', 13 * GiB);
    await change(world, { type: 'set_partitions', count: 4 });
    await untilStatus(world, ({ splits }) => splits.length > 0);
    expect(await world.begin(2)).toContain('while other splits or moves are running');
    await untilStatus(world, ({ count, splits }) => {
      expect(splits.filter(({ step }) => step === 'copy').length).toBeLessThan(2);
      return count === 4;
    });
  });

  test('after a split was given up, the next waits for the operator', async () => {
    const world = await slowWorld();
    await change(world, { type: 'set_partitions', count: 2 });
    await untilStatus(world, ({ splits }) => splits.length === 1);
    await setFreeBytes(world, 'n2', GiB / 2);
    await untilStatus(world, ({ splits }) => splits.length === 0);
    expect(await change(world, { type: 'set_partitions', auto: false })).toMatchObject({ type: 'accepted' });
    await setFreeBytes(world, 'n2');
    await restartController(world);
    await world.nodes.run(20_000);
    expect(await status(world)).toMatchObject({
      count: 1,
      target: 2,
      splits: [],
      blockedBy: saying('lack of disk space'),
    });
    expect(await world.begin()).toBe('accepted');
    expect(await status(world)).toMatchObject({ blockedBy: undefined });
  });
});

test('a split that is stuck holds up no later split that the count needs', async () => {
  const world = await SplitWorld.start({ partitions: 2 });
  const isStuck = (child: PartitionId, step: ChildStep): boolean => step.step === 'reset' && child === 3;
  const send = Object.getOwnPropertyDescriptor(Parent.prototype, 'send')!.value as Parent['send'];
  const spy = vi.spyOn(Parent.prototype, 'send').mockImplementation(function (this: Parent, child, step) {
    return isStuck(child, step) ? new Promise(() => undefined) : send.call(this, child, step);
  });
  onTestFinished(() => spy.mockRestore());
  await change(world, { type: 'set_partitions', count: 16 });
  // The other partition is divided into eight.
  await untilStatus(world, () => world.backend.partitions().length === 9);
});

describe('moves', () => {
  test('a new node gets replicas while partitions are still being split', async () => {
    const world = await slowWorld({ partitions: 'auto' });
    await change(world, { type: 'set_partitions', count: 16 });
    await addNode(world, 'n4');
    const { count } = await untilStatus(world, () => heldBy(world, 'n4').length > 0);
    expect(count).toBeLessThan(8);
  });

  test('a long copy holds up neither a join nor the leaders of other partitions, and keeps its own leader', async () => {
    const world = await slowWorld({ partitions: 8 });
    const isInFirst = (key: string): boolean => world.backend.partitionOf(Buffer.from(key)) === 1;
    await storeKilobytes(world, numbered('large/', 7000).filter(isInFirst));
    await world.begin();
    const leader = world.nodes.leaders();
    await addNode(world, 'n4');
    expect(await untilStatus(world, () => leaders(world).has('n4'))).toMatchObject({ splits: [{ step: 'copy' }] });
    expect(world.nodes.leaders()).toEqual(leader);
  });

  test('no split starts while replicas are being drained', async () => {
    const world = await slowWorld({ nodes: 5, replicationFactor: 3, partitions: 8 });
    const leaving = world.nodes.others[0] as NodeId;
    await change(world, { type: 'remove_node', nodeId: leaving });
    await change(world, { type: 'set_partitions', count: 9 });
    await untilStatus(world, ({ splits }) => splits.length > 0);
    expect(heldBy(world, leaving)).toEqual([]);
  });
});
