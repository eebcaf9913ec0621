/** A node measures its disk, announces low space, and receives the announcements of its peers. */
import { describe, expect, test } from 'vitest';
import { silentLogger } from '../../../../src/base/logger.ts';
import { DiskWatch } from '../../../../src/server/node/disk/disk-watch.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { DiskFullError } from '../../../../src/storage/directory/disk-space.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';
import { serve } from '../../../network/rpc/serve.ts';

const MiB = 1024 * 1024;
const limits = {
  diskFreeBytesMin: 100 * MiB,
  diskFreeBytesMargin: 20 * MiB,
  diskFreeBytesStop: 30 * MiB,
  diskCheckMs: 10,
  diskToldMs: 50,
};
const [n1, n2, n3, n4] = ['n1', 'n2', 'n3', 'n4'] as NodeId[] as [NodeId, NodeId, NodeId, NodeId];

/** n1, which is connected to n2 and n3, and not to n4. */
class World {
  readonly clock = new VirtualClock();
  /** MiB. */
  free: number | undefined = 500;
  readonly told: string[] = [];
  readonly changes: boolean[] = [];
  readonly failures: unknown[] = [];
  readonly logged: string[] = [];
  isSplitting = false;
  readonly watch = new DiskWatch({
    nodeId: n1,
    dataDir: '/data/n1',
    disk: { measure: (then) => then(this.free === undefined ? undefined : this.free * MiB) },
    limits,
    clock: this.clock,
    isSplitting: () => this.isSplitting,
    transport: {
      connected: (peer) => peer !== n4,
      request: (to, kind, payload) => {
        this.told.push(`${to} ${kind} ${JSON.stringify(payload)}`);
        return Promise.reject(new Error('lost'));
      },
    },
    members: () => [n1, n2, n3, n4],
    onChange: (isLow) => this.changes.push(isLow),
    onFull: (error) => this.failures.push(error),
    logger: Object.assign(Object.create(silentLogger) as typeof silentLogger, {
      warn: (_fields: object, line: string) => this.logged.push(line),
      info: (_fields: object, line: string) => this.logged.push(line),
    }),
  });

  static async start(free = 500): Promise<World> {
    const world = new World();
    world.free = free;
    await world.watch.start();
    return world;
  }

  /** What is left, and the next look at it. */
  async left(free: number | undefined): Promise<void> {
    this.free = free;
    this.told.length = 0;
    await this.clock.advance(limits.diskCheckMs);
  }

  low(): string[] {
    return [...this.watch.low.keys()];
  }
}

const says = (...free: (number | null)[]): string[] =>
  free.flatMap((one) => [n2, n3].map((to) => `${to} disk ${JSON.stringify({ freeBytes: one && one * MiB })}`));

describe('its own disk', () => {
  test('with enough space, nothing is announced or refused', async () => {
    const world = await World.start();
    await world.left(100);
    expect(world.low()).toEqual([]);
    expect(world.told).toEqual([]);
    expect(world.changes).toEqual([]);
    expect(world.logged).toEqual([]);
  });

  test('is low below the first threshold, recovers only above a margin, and logs each change once', async () => {
    const world = await World.start();
    await world.left(99);
    expect(world.low()).toEqual([n1]);
    expect(world.watch.low.get(n1)).toMatch(
      /^n1 has 99 MiB left on its disk, so writes that need space there are rejected/,
    );
    await world.left(119);
    expect(world.low()).toEqual([n1]);
    expect(world.watch.low.get(n1)).toMatch(/^n1 has 119 MiB left/);
    await world.left(120);
    expect(world.low()).toEqual([]);
    await world.left(100);
    expect(world.low()).toEqual([]);
    expect(world.changes).toEqual([true, false]);
    expect(world.logged).toHaveLength(2);
  });

  test('needs no margin if it became low during a split, however late the space returns', async () => {
    const world = await World.start();
    world.isSplitting = true;
    await world.left(99);
    world.isSplitting = false;
    await world.clock.advance(61_000);
    expect(world.low()).toEqual([n1]);
    await world.left(101);
    expect(world.low()).toEqual([]);
    await world.left(99);
    await world.left(101);
    expect(world.low()).toEqual([n1]);
  });

  test('is low at once if the node starts with little space', async () => {
    const world = await World.start(99);
    expect(world.low()).toEqual([n1]);
    expect(world.changes).toEqual([true]);
  });

  test('is announced to connected peers at each check while low, and once when it recovers', async () => {
    const world = await World.start();
    await world.left(90);
    expect(world.told).toEqual(says(90));
    await world.left(80);
    expect(world.told).toEqual(says(80));
    await world.left(200);
    expect(world.told).toEqual(says(null));
    await world.left(200);
    expect(world.told).toEqual([]);
  });

  test('stops the node once below the second threshold, and is still announced until then', async () => {
    const world = await World.start();
    await world.left(30);
    expect(world.failures).toEqual([]);
    await world.left(29);
    await world.left(28);
    expect(world.failures).toEqual([expect.any(DiskFullError)]);
    expect(String(world.failures[0])).toMatch(
      'data directory /data/n1 has 29 MiB left, but a node needs at least 30 MiB',
    );
    expect(world.told).toEqual(says(28));
  });

  test('keeps its last state if it cannot be measured, which is logged once', async () => {
    const world = await World.start();
    await world.left(undefined);
    await world.left(undefined);
    expect([world.low(), world.logged.length]).toEqual([[], 1]);
    await world.left(90);
    await world.left(undefined);
    expect([world.low(), world.told]).toEqual([[n1], says(90)]);
  });

  test('is not checked after stop', async () => {
    const world = await World.start();
    world.watch.stop();
    await world.left(90);
    expect([world.low(), world.clock.pendingTimers()]).toEqual([[], 0]);
  });

  test('counts what it has received until a measurement includes it', async () => {
    const world = await World.start(150);
    world.watch.received(40 * MiB);
    expect([world.watch.availableBytes, world.watch.refusal(11 * MiB)]).toEqual([10 * MiB, expect.any(String)]);
    await world.left(undefined);
    expect(world.watch.availableBytes).toBe(10 * MiB);
    await world.left(140);
    expect(world.watch.availableBytes).toBe(40 * MiB);
  });

  test('needs no margin if it became low while it received a snapshot', async () => {
    const world = await World.start(110);
    world.watch.received(MiB);
    await world.left(99);
    await world.clock.advance(120_000);
    await world.left(100);
    expect(world.changes).toEqual([true, false]);
  });

  test('accepts a snapshot only if enough space remains, and none while it is low', async () => {
    const world = await World.start(150);
    expect(world.watch.refusal(50 * MiB)).toBeUndefined();
    expect(world.watch.refusal(51 * MiB)).toMatch('n1 has 150 MiB left on its disk, and needs 1 MiB more to receive');
    await world.left(99);
    expect(world.watch.refusal(0)).toMatch(/^n1 has 99 MiB left/);
    await world.left(undefined);
    expect(world.watch.refusal(0)).toMatch(/^n1 has 99 MiB left/);
    const unknown = new World();
    unknown.free = undefined;
    await unknown.watch.start();
    expect(unknown.watch.refusal(Infinity)).toBeUndefined();
  });
});

describe("another node's disk", () => {
  test('is low or recovered as that node announces', async () => {
    const world = await World.start();
    expect(await serve(world.watch, 'disk', { freeBytes: 90 * MiB }, n2)).toBeNull();
    expect(world.watch.low.get(n2)).toMatch(/^n2 has 90 MiB left on its disk/);
    await serve(world.watch, 'disk', { freeBytes: null }, n2);
    expect(world.low()).toEqual([]);
    expect(world.logged).toHaveLength(2);
    expect([world.told, world.changes]).toEqual([[], []]);
  });

  test('counts as recovered when the announcements stop, because the node may be dead', async () => {
    const world = await World.start();
    await serve(world.watch, 'disk', { freeBytes: 90 * MiB }, n2);
    await world.clock.advance(limits.diskToldMs - 1);
    await serve(world.watch, 'disk', { freeBytes: 90 * MiB }, n3);
    expect(world.low()).toEqual([n2, n3]);
    await world.clock.advance(limits.diskCheckMs);
    expect(world.low()).toEqual([n3]);
    await serve(world.watch, 'disk', { freeBytes: 80 * MiB }, n3);
    await world.clock.advance(limits.diskToldMs - 1);
    expect(world.low()).toEqual([n3]);
  });

  test('is unchanged by a malformed announcement', async () => {
    const world = await World.start();
    await serve(world.watch, 'disk', { freeBytes: 90 * MiB }, n2);
    for (const word of [{ freeBytes: -1 }, { freeBytes: 'none' }, {}, null, 7])
      await serve(world.watch, 'disk', word, n2);
    for (const word of [{ freeBytes: -1 }, {}, null]) await serve(world.watch, 'disk', word, n3);
    expect(world.low()).toEqual([n2]);
  });
});
