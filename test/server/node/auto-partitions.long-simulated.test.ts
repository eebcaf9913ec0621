/** `auto` makes no split, which is final, for a reason that passes. */
import { describe, expect, test } from 'vitest';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import {
  addNode,
  change,
  magnifySizes,
  minuteMs,
  restartController,
  status,
  storeKilobytes,
  untilCount,
} from './partitioning-world.ts';
import { numbered, SplitWorld } from './split-world.ts';
import { Client } from './transaction-world.ts';

const drain = (world: SplitWorld, name: string) => change(world, { type: 'remove_node', nodeId: name as NodeId });
const announces = (text: string) => ({
  plan: { risks: expect.arrayContaining([expect.stringContaining(text)]) as unknown },
});

describe('the number of nodes', () => {
  test('nodes that are replaced in turn cause no split, although one is surplus for over ten minutes', async () => {
    const world = await SplitWorld.start({ partitions: 'auto' });
    await addNode(world, 'n4');
    world.client = new Client(world.nodes, 'n4');
    await world.nodes.run(6 * minuteMs);
    await drain(world, 'n2');
    await addNode(world, 'n5');
    await world.nodes.run(6 * minuteMs);
    await drain(world, 'n3');
    expect(await status(world)).toMatchObject({ count: 1, target: 1, notice: undefined });
  });

  test('one more node counts after ten minutes, and a new controller continues the splits', async () => {
    const world = await SplitWorld.start({ partitions: 'auto' });
    expect(await addNode(world, 'n4')).toMatchObject(announces('16 partitions in 10 minutes'));
    await world.nodes.run(8 * minuteMs);
    const notice = expect.stringMatching(/in 2 minutes.*cannot be merged.*auto off.*auto on/) as unknown;
    expect(await status(world)).toMatchObject({ target: 1, notice, blockedBy: undefined });
    expect(await world.nodes.untilEvent(() => world.nodes.world.splits!.count > 0, 3 * minuteMs)).toBe(true);
    await restartController(world);
    expect(await status(world)).toMatchObject({ target: 16, notice: undefined });
  });

  test('two more nodes count at once, and a later replacement does not', async () => {
    const world = await SplitWorld.start({ partitions: 'auto' });
    await addNode(world, 'n4');
    expect(await addNode(world, 'n5')).toMatchObject(announces('20 partitions now'));
    expect(await status(world)).toMatchObject({ target: 20 });
    expect(await addNode(world, 'n6')).toMatchObject(announces('24 partitions in 10 minutes'));
    expect(await status(world)).toMatchObject({ target: 20 });
  });

  test('the initial members count at once', async () => {
    const world = await SplitWorld.start({ partitions: 'auto', nodes: 4, replicationFactor: 3 });
    expect(await status(world)).toMatchObject({ target: 16 });
  });

  test('a lower replication factor leaves time to drain the surplus nodes', async () => {
    const world = await SplitWorld.start({ partitions: 'auto', nodes: 5 });
    const outcome = await change(world, { type: 'set_replicas', factor: 3 });
    await world.nodes.run(20_000);
    expect(await status(world)).toMatchObject({ count: 1, target: 1 });
    expect(outcome).toMatchObject(announces('20 partitions in 10 minutes'));
  });

  test('a lost node that returns after its replacement causes no split at once', async () => {
    const world = await SplitWorld.start({ partitions: 'auto' });
    const lost = world.nodes.all.find((node) => node !== world.client.node)!;
    lost.kill();
    await world.nodes.run(3000);
    await addNode(world, 'n4');
    await world.nodes.run(11 * minuteMs);
    lost.start();
    await world.nodes.run(20_000);
    expect(await status(world)).toMatchObject({ count: 1, target: 1 });
  });
});

describe('"auto on" while a member is unreachable', () => {
  async function switchOnWithoutFourthNode() {
    const settings = { placement: { replaceDownAfterMs: minuteMs } };
    const world = await SplitWorld.start({ partitions: 'auto', settings });
    await addNode(world, 'n4');
    await untilCount(world, 1);
    const fourth = world.nodes.all.at(-1)!;
    fourth.kill();
    await world.nodes.run(5000);
    return { world, fourth, outcome: await change(world, { type: 'set_partitions', auto: true }) };
  }

  // Every node is briefly unreachable after it joins, which is when a script makes this request.
  test('counts the member, and splits once it is back', async () => {
    const { world, fourth, outcome } = await switchOnWithoutFourthNode();
    expect(outcome).toMatchObject({ plan: { splits: { length: 15 } } });
    await world.nodes.run(10_000);
    expect(await status(world)).toMatchObject({ count: 1, target: 16, splits: [], blockedBy: 'n4 is not up' });
    fourth.start();
    await untilCount(world, 16);
  });

  test('stops counting the member once it is lost, so that a replacement causes no split', async () => {
    const { world } = await switchOnWithoutFourthNode();
    await world.nodes.run(2 * minuteMs);
    expect(await status(world)).toMatchObject({ count: 1, target: 1, blockedBy: undefined });
    await addNode(world, 'n5');
    await world.nodes.run(20_000);
    expect(await status(world)).toMatchObject({ count: 1, target: 1, splits: [] });
  });
});

// "--wait" takes a lower target for a cancel.
test('the target stays while a member restarts during the splits', async () => {
  const world = await SplitWorld.start({ partitions: 'auto' });
  await addNode(world, 'n4');
  await untilCount(world, 1);
  await change(world, { type: 'set_partitions', auto: true });
  world.nodes.all.at(-1)!.kill();
  await world.nodes.run(5000);
  expect(await status(world)).toMatchObject({ target: 16 });
});

describe('the size of a partition', () => {
  test('a low move rate causes no split', async () => {
    const settings = { placement: { moveBytesPerSecondMax: 1000 } };
    const world = await SplitWorld.start({ nodes: 1, partitions: 'auto', settings });
    await storeKilobytes(world, numbered('k/', 300));
    await world.nodes.run(30_000);
    expect(await status(world)).toMatchObject({ count: 1, splits: [] });
  });

  test('a raised move rate can be lowered again without a split', async () => {
    magnifySizes();
    const settings = { placement: { moveBytesPerSecondMax: 2 ** 30 } };
    const world = await SplitWorld.start({ nodes: 1, partitions: 'auto', settings });
    await storeKilobytes(world, numbered('k/', 300));
    await world.nodes.run(15_000);
    Object.assign(world.nodes.world.config.placement, { moveBytesPerSecondMax: 2 ** 24 });
    await restartController(world);
    await world.nodes.run(30_000);
    expect(await status(world)).toMatchObject({ count: 1, splits: [] });
    await storeKilobytes(world, numbered('more/', 400));
    await untilCount(world, 2);
  });

  test('two large tags in one half are separated, and then left alone', async () => {
    magnifySizes();
    const world = await SplitWorld.start({ partitions: 'auto' });
    const tagIn = (quarter: number) => numbered('t', 50).find((tag) => keyHash(Buffer.from(tag)) >>> 30 === quarter)!;
    await storeKilobytes(
      world,
      [0, 1].flatMap((quarter) => numbered(`{${tagIn(quarter)}}/`, 400)),
    );
    await world.nodes.run(2 * minuteMs);
    expect(world.backend.partitions().map((id) => world.stored(id)[0])).toEqual([400, 400, 0]);
  });
});
