/** Slow or lagging watchers have a bounded cost, and are neither forgotten nor disconnected. */
import { expect, test } from 'vitest';
import { defaults } from '../../../../src/config/config.ts';
import type { ChangeSource, Polled, PollOptions } from '../../../../src/server/service/watch/change-source.ts';
import type { WatchPosition } from '../../../../src/server/service/watch/cursor.ts';
import { WatchHub, type WatchOutcome } from '../../../../src/server/service/watch/hub.ts';
import type { WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { ChangePoint } from '../../../../src/cluster/replica/change-log.ts';
import type { TakeSchedulerTurn } from '../../../../src/cluster/scheduler/request-queue.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Term } from '../../../../src/core/raft/types.ts';
import { settle, VirtualClock } from '../../../cluster/virtual-clock.ts';

const generation = 1;
const pageBytes = 64 * 1024;
const limits = { ...defaults.watch, bufferBytesMax: 4 * pageBytes };

/** Every partition has `head` entries, each with one change of a page's size. */
class World {
  readonly clock = new VirtualClock();
  readonly told: string[] = [];
  readonly partitions: readonly PartitionId[];
  readonly hub: WatchHub;
  head = 10;
  /** Of the replica here, which is asked unless it is distrusted. */
  localHead: number | undefined;
  /** Told and not taken by the one who watches. */
  queued = 0;
  mostQueued = 0;
  /** Without waiting for something to happen. */
  mostAsked = 0;
  #asking = 0;
  #drained: (() => void)[] = [];

  constructor(partitions: number, takeSchedulerTurn: TakeSchedulerTurn = () => undefined) {
    this.partitions = Array.from({ length: partitions }, (_, at) => (at + 1) as PartitionId);
    const map = { partitions: this.partitions.map((id) => ({ id })) } as unknown as PartitionMap;
    const source = { read: this.#poll.bind(this), poll: this.#poll.bind(this) } as unknown as ChangeSource;
    this.hub = new WatchHub({
      map,
      source,
      clock: this.clock,
      limits,
      cluster: () => 7,
      pacing: { takeSchedulerTurn, isDistant: () => false },
      point: (partition) => {
        const origin = { partition, term: 1 as Term, nodeId: 'n1' as NodeId };
        return Promise.resolve({ type: 'point', origin, point: { generation, index: this.head } });
      },
    });
  }

  watch(from: WatchPosition | undefined): Promise<WatchOutcome> {
    const cursor = from && { cluster: 7, positions: new Map(this.partitions.map((id) => [id, from])) };
    const deadlineAt = this.clock.monotonicMs() + 5000;
    const target = { type: 'prefix', bytes: Buffer.alloc(0) } as const;
    return this.hub.watch({ target, from: cursor, deadlineAt, begin: () => this.#sink() });
  }

  take(): void {
    this.queued = 0;
    for (const resolve of this.#drained.splice(0)) resolve();
  }

  #sink(): WatchSink {
    return {
      event: ({ revision, key }, partition) => {
        this.told.push(`${partition}@${revision}`);
        this.queued += key.length;
        this.mostQueued = Math.max(this.mostQueued, this.queued);
      },
      bookmark: () => this.told.push('bookmark'),
      synced: () => undefined,
      end: ({ type }) => this.told.push(type),
      queuedBytes: () => this.queued,
      drained: () => (this.queued === 0 ? Promise.resolve() : new Promise((resolve) => this.#drained.push(resolve))),
    };
  }

  async #poll(
    _partition: PartitionId,
    after: ChangePoint,
    { waitMs = 0, distrustLocal }: Partial<PollOptions>,
  ): Promise<Polled> {
    if (waitMs === 0) this.#asking += 1;
    this.mostAsked = Math.max(this.mostAsked, this.#asking);
    await settle();
    if (waitMs === 0) this.#asking -= 1;
    const head = distrustLocal ? this.head : (this.localHead ?? this.head);
    const index = after.index + 1;
    if (index > head) {
      if (waitMs > 0) await new Promise<void>((resolve) => void this.clock.after(waitMs, resolve));
      return { type: 'changes', entries: [], through: after };
    }
    const change = { type: 'delete', key: Buffer.alloc(pageBytes), revision: index, generation } as const;
    return { type: 'changes', entries: [{ index, changes: [change] }], through: { generation, index } };
  }
}

const at = (index: number, done = 0): WatchPosition => ({ generation, index, done });

test('a resumed watcher is not sent a page of every partition at once, and eventually gets every event', async () => {
  const world = new World(40);
  // The others are further ahead, so this watcher reads the log by itself.
  await world.watch(undefined);
  world.told.length = 0;
  expect((await world.watch(at(8))).type).toBe('watching');
  await world.clock.advance(50);
  for (let at = 0; at < 100; at += 1) {
    world.take();
    await world.clock.advance(limits.retryMs);
  }
  expect(world.mostQueued).toBeLessThanOrEqual(limits.bufferBytesMax + pageBytes);
  const events = world.told.filter((what) => what.includes('@')).toSorted();
  expect(events).toEqual(world.partitions.flatMap((id) => [`${id}@10`, `${id}@9`]).toSorted());
});

test('a watcher with a slow reader does not end with no_contact', async () => {
  const world = new World(1);
  await world.watch(undefined);
  world.told.length = 0;
  await world.watch(at(0));
  await world.clock.advance(4 * limits.contactMs);
  expect(world.queued).toBeGreaterThan(0);
  expect(world.told).not.toContain('no_contact');
  for (let at = 0; at < 30; at += 1) {
    world.take();
    await world.clock.advance(1000);
  }
  expect(world.told).not.toContain('no_contact');
  expect(world.told.filter((what) => what.includes('@'))).toHaveLength(10);
  world.hub.stop();
});

test('a lagging watcher reads from peers if the local replica lags further', async () => {
  const world = new World(1);
  await world.watch(undefined);
  world.told.length = 0;
  world.localHead = 5;
  await world.watch(at(7));
  for (let at = 0; at < 10; at += 1) {
    world.take();
    await world.clock.advance(limits.retryMs);
  }
  expect(world.told.filter((what) => what.includes('@'))).toEqual(['1@8', '1@9', '1@10']);
});

test('all partitions are checked concurrently for an expired cursor', async () => {
  const world = new World(40);
  await world.watch(at(8));
  expect(world.mostAsked).toBe(40);
});

test('a cursor within an entry that does not exist yet is refused, because it would skip events', async () => {
  const world = new World(1);
  expect((await world.watch(at(10, 1))).type).toBe('bad_cursor');
  expect((await world.watch(at(11))).type).toBe('bad_cursor');
  expect((await world.watch(at(9, 1))).type).toBe('watching');
  expect((await world.watch(at(10))).type).toBe('watching');
});

test('a change reaches hundreds of watchers in turns, and also one that joins meanwhile', async () => {
  let [steps, giveTurn] = [0, (): void => undefined];
  const world = new World(1, () =>
    ++steps === 101 ? new Promise((resolve) => (giveTurn = () => resolve(undefined))) : undefined,
  );
  // The readers take every event at once.
  Object.defineProperty(world, 'queued', { get: () => 0, set: () => undefined });
  for (let count = 0; count < 300; count += 1) await world.watch(undefined);
  const events = () => world.told.filter((told) => told === '1@11').length;
  const run = async (): Promise<void> => {
    for (let waits = 0; waits < 3; waits += 1) await world.clock.advance(limits.pollMs / 2);
    await settle();
  };
  steps = 0;
  world.head = 11;
  for (let ms = 0; ms <= 2 * limits.pollMs && steps < 101; ms += 50) await world.clock.advance(50);
  expect(events()).toBe(100);
  await world.watch(at(10));
  giveTurn();
  await run();
  expect(events()).toBe(301);
});
