/** Nodes that compact at the same time become staggered, and stay so. */
import { describe, expect, test } from 'vitest';
import { silentLogger } from '../../../src/base/logger.ts';
import { CompactionSpacing } from '../../../src/server/node/compaction-spacing.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { CompactionCycle } from '../../../src/storage/leveldb/compaction-cycle.ts';
import { LevelModel } from '../../storage/level-model.ts';
import { serve } from '../../network/rpc/serve.ts';

const batchBytes = 10;
/** Four full memtables. */
const batchesPerCycle = 40;

class SpacedNode {
  readonly level = new LevelModel({ memtableBytes: batchBytes * 10, mergeBatches: 12 });
  readonly cycle = new CompactionCycle({
    database: this.level,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  readonly nodeId: NodeId;
  readonly spacing: CompactionSpacing;
  /** In batches of the world. */
  readonly beganAt: number[] = [];

  constructor(nodeId: NodeId, world: World) {
    this.nodeId = nodeId;
    this.spacing = new CompactionSpacing({
      nodeId,
      cycle: {
        position: () => this.cycle.position(),
        compactEarlyAt: (position) => this.cycle.compactEarlyAt(position),
        onBegan: (listener) =>
          this.cycle.onBegan(() => {
            this.beganAt.push(world.batches);
            listener();
          }),
      },
      transport: {
        connected: () => world.isConnected,
        request: (to, kind) => {
          expect([to === nodeId, kind]).toEqual([false, 'merge']);
          const peer = world.nodes.find((node) => node.nodeId === to);
          return peer ? serve(peer.spacing, kind, {}, nodeId) : Promise.reject(new Error('nobody there'));
        },
      },
      members: () => [...world.nodes.map((node) => node.nodeId), 'gone' as NodeId],
      logger: silentLogger,
    });
  }

  async write(): Promise<void> {
    this.cycle.wrote(batchBytes);
    this.level.write(batchBytes);
    // Lets the promises of an early compaction settle.
    for (let i = 0; i < 4; i += 1) await Promise.resolve();
  }
}

/** Nodes that receive equal batches in turn. `rates`: how many of every 100 batches each node gets. */
class World {
  readonly nodes: SpacedNode[] = [];
  readonly #rates: readonly number[];
  batches = 0;
  isConnected = true;

  constructor(rates: readonly number[]) {
    this.#rates = rates;
    for (const i of rates.keys()) this.nodes.push(new SpacedNode(`n${i + 1}` as NodeId, this));
  }

  async run(cycles: number): Promise<void> {
    for (const end = this.batches + cycles * batchesPerCycle; this.batches < end; this.batches += 1) {
      for (const [i, node] of this.nodes.entries()) {
        const rate = this.#rates[i] ?? 100;
        const due = Math.floor(((this.batches + 1) * rate) / 100) - Math.floor((this.batches * rate) / 100);
        if (due > 0) await node.write();
      }
    }
  }

  earlyMerges(): number[] {
    return this.nodes.map(({ level }) => level.earlyMerges);
  }

  /** Between the last beginnings of any two nodes, as a part of a cycle, the smallest one. */
  distance(): number {
    const last = this.nodes.map(({ beganAt }) => ((beganAt.at(-1) as number) % batchesPerCycle) / batchesPerCycle);
    const apart = last.flatMap((one, i) => last.slice(i + 1).map((other) => Math.abs(one - other)));
    return Math.min(...apart.map((by) => Math.min(by, 1 - by)));
  }
}

describe('nodes that fill up at the same rate', () => {
  test.each([
    [2, 0.45],
    [3, 0.2],
    [5, 0.1],
  ])('%i are staggered for good by one early compaction on all but one', async (count, distance) => {
    const world = new World(Array.from({ length: count }, () => 100));
    await world.run(3);
    expect(world.distance()).toBeLessThan(0.05);
    await world.run(5 + count);
    expect(world.distance()).toBeGreaterThanOrEqual(distance);
    const moved = world.earlyMerges();
    expect(moved[0]).toBe(0);
    expect(Math.max(...moved)).toBe(1);
    await world.run(50);
    expect(world.distance()).toBeGreaterThanOrEqual(distance);
    expect(world.earlyMerges()).toEqual(moved);
  });

  test('do not move once no position is further from the others', async () => {
    const world = new World(Array.from({ length: 12 }, () => 100));
    await world.run(100);
    const moved = world.earlyMerges();
    await world.run(100);
    expect(world.earlyMerges()).toEqual(moved);
  });

  test('do not move if no announcement arrives', async () => {
    const world = new World([100, 100, 100]);
    world.isConnected = false;
    await world.run(30);
    expect(world.earlyMerges()).toEqual([0, 0, 0]);
    expect(world.distance()).toBeLessThan(0.05);
  });
});

test('nodes that fill up at different rates rarely compact early, however often they are in step', async () => {
  const world = new World([100, 93, 86, 79, 72]);
  await world.run(200);
  for (const { level, beganAt } of world.nodes) expect(level.earlyMerges).toBeLessThanOrEqual(beganAt.length / 8);
  expect(Math.max(...world.earlyMerges())).toBeGreaterThan(1);
});
