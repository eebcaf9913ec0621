/** `auto` makes no split, which is final, for a reason that passes. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Splits } from '../../../src/cluster/controller/splits/splits.ts';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import {
  addNode,
  change,
  leaders,
  magnifySizes,
  minuteMs,
  restartController,
  startLarge,
  startWithLoad,
  status,
  storeKilobytes,
  untilCount,
} from './partitioning-world.ts';
import { numbered, SplitWorld } from './split-world.ts';
import { Client } from './transaction-world.ts';
import { p1 } from './world.ts';

const drain = (world: SplitWorld, name: string) => change(world, { type: 'remove_node', nodeId: name as NodeId });
const announces = (text: string) => ({
  plan: { risks: expect.arrayContaining([expect.stringContaining(text)]) as unknown },
});

const saying = (pattern: RegExp) => expect.stringMatching(pattern) as unknown;
/** The controller measures the size and the load this often. */
const checkMs = 11_000;

describe('a small store with more nodes', () => {
  test('is not split, even by "auto on", and says why', async () => {
    const world = await SplitWorld.start({ partitions: 'auto' });
    await world.fill(numbered('k/', 800));
    expect(await addNode(world, 'n4')).not.toMatchObject(announces('partitions'));
    await world.nodes.run(11 * minuteMs);
    const notice = saying(/^no split is needed: .* 16 partitions .* 1024 MiB \(now 0 MiB\).* 80% busy .*count 16"$/);
    expect(await status(world)).toMatchObject({ count: 1, target: 1, notice, blockedBy: undefined });
    await addNode(world, 'n5');
    expect(await change(world, { type: 'set_partitions', auto: true })).toMatchObject({ plan: { splits: [] } });
    await world.nodes.run(checkMs);
    expect(await status(world)).toMatchObject({ count: 1, target: 1, notice: saying(/^no split .* 20 partitions/) });
  });

  test('spreads over them once its leader has been saturated for minutes', async () => {
    const { world, load, run } = await startWithLoad({});
    load.utilization = 1;
    for (const name of ['n4', 'n5']) await addNode(world, name);
    await run(3 * minuteMs);
    expect(await status(world)).toMatchObject({ target: 1, notice: saying(/\(now [56]\d%\)/) });
    await run(1.5 * minuteMs);
    load.utilization = 0;
    await untilCount(world, 20);
    await world.nodes.until(() => leaders(world).size === 5, 2 * minuteMs);
  });

  test.each([{ type: 'cancel_splits' }, { type: 'set_partitions', auto: false }] as const)(
    'needs a new reason after %j',
    async (stop) => {
      const { world, load, run } = await startWithLoad({ nodes: 5, replicationFactor: 3 });
      load.utilization = 1;
      // The splits cannot begin, so the count stays adopted.
      const begin = vi.spyOn(Splits.prototype, 'blockReason').mockReturnValue('held');
      onTestFinished(() => begin.mockRestore());
      await run(5 * minuteMs);
      expect(await status(world)).toMatchObject({ count: 1, target: 20 });
      await change(world, stop);
      load.utilization = 0;
      await run(2 * minuteMs);
      await change(world, { type: 'set_partitions', auto: true });
      await run(checkMs);
      expect(await status(world)).toMatchObject({ count: 1, target: 1 });
    },
  );
});

describe('a large store with more nodes', () => {
  test('nodes that are replaced in turn cause no split, although one is surplus for over ten minutes', async () => {
    const world = await startLarge();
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
    const world = await startLarge();
    expect(await addNode(world, 'n4')).toMatchObject(announces('MiB, so the cluster splits into 16 partitions in 10'));
    await world.nodes.run(8 * minuteMs);
    const notice = saying(/in 2 minutes.*cannot be merged.*auto off.*partition count 16/);
    expect(await status(world)).toMatchObject({ target: 1, notice, blockedBy: undefined });
    expect(await world.nodes.untilEvent(() => world.nodes.world.splits!.count > 0, 3 * minuteMs)).toBe(true);
    await restartController(world);
    expect(await status(world)).toMatchObject({ target: 16, notice: undefined });
  });

  test('two more nodes count at once, and a later replacement does not', async () => {
    const world = await startLarge();
    await addNode(world, 'n4');
    expect(await addNode(world, 'n5')).toMatchObject(announces('20 partitions now'));
    await world.nodes.run(checkMs);
    expect(await status(world)).toMatchObject({ target: 20 });
    expect(await addNode(world, 'n6')).toMatchObject(announces('24 partitions in 10 minutes'));
    expect(await status(world)).toMatchObject({ target: 20 });
  });

  test('the bytes of one large tag do not count', async () => {
    magnifySizes(100_000);
    const world = await SplitWorld.start({ partitions: 'auto', nodes: 5, replicationFactor: 3 });
    await storeKilobytes(world, numbered('{tag}/', 20));
    await world.nodes.run(3 * checkMs);
    expect(await status(world)).toMatchObject({ target: 1, notice: saying(/now 0 MiB apart from one large tag/) });
  });

  test('a lower replication factor leaves time to drain the surplus nodes', async () => {
    const world = await startLarge({ nodes: 5 });
    const outcome = await change(world, { type: 'set_replicas', factor: 3 });
    await world.nodes.run(2 * checkMs);
    expect(await status(world)).toMatchObject({ count: 1, target: 1 });
    expect(outcome).toMatchObject(announces('20 partitions in 10 minutes'));
  });

  test('a lost node that returns after its replacement causes no split at once', async () => {
    const world = await startLarge();
    const lost = world.nodes.all.find((node) => node !== world.client.node)!;
    lost.kill();
    await world.nodes.run(3000);
    await addNode(world, 'n4');
    await world.nodes.run(11 * minuteMs);
    lost.start();
    await world.nodes.run(3 * checkMs);
    expect(await status(world)).toMatchObject({ count: 1, target: 1 });
  });
});

describe('a member that becomes unreachable during the splits', () => {
  async function stopSpareNode() {
    const settings = { placement: { replaceDownAfterMs: minuteMs } };
    const world = await startLarge({ nodes: 5, replicationFactor: 3, settings });
    const held = vi.spyOn(Splits.prototype, 'blockReason').mockReturnValue('held');
    onTestFinished(() => held.mockRestore());
    await world.nodes.run(3 * checkMs);
    const spares = world.nodes.all.filter((node) => node.replica(p1) === undefined);
    const spare = spares.find((node) => node.replica(0 as PartitionId)?.leads !== true)!;
    spare.kill();
    await world.nodes.run(5000);
    held.mockRestore();
    await untilCount(world, 16);
    return { world, spare };
  }

  // "--wait" takes a lower target for a cancel.
  test('keeps the target, and its share of the splits waits until it is back', async () => {
    const { world, spare } = await stopSpareNode();
    expect(await status(world)).toMatchObject({ target: 20, blockedBy: `${spare.nodeId} is not up` });
    spare.start();
    await untilCount(world, 20);
  });

  test('stops counting once it is lost, so that its replacement causes no split at once', async () => {
    const { world } = await stopSpareNode();
    await world.nodes.run(2 * minuteMs);
    expect(await status(world)).toMatchObject({ count: 16, target: 16, blockedBy: undefined });
    await addNode(world, 'n6');
    await world.nodes.run(3 * checkMs);
    expect(await status(world)).toMatchObject({ count: 16, target: 16, splits: [] });
  });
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
