/** Many watchers of large values: the node's memory stays near its budget, and those that read get everything. */
import { describe, expect, test } from 'vitest';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import { defaults } from '../../../../src/config/config.ts';
import type { Change } from '../../../../src/core/kv/changes.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Term } from '../../../../src/core/raft/types.ts';
import type { ChangePoint } from '../../../../src/cluster/replica/change-log.ts';
import { MemoryBudget } from '../../../../src/server/service/memory-budget.ts';
import type { ChangeSource, Polled, PollOptions } from '../../../../src/server/service/watch/change-source.ts';
import { WatchBuffers } from '../../../../src/server/service/watch/buffers.ts';
import { WatchHub, type WatchCall } from '../../../../src/server/service/watch/hub.ts';
import { ListingPage } from '../../../../src/server/service/watch/listing-page.ts';
import type { Watcher, WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { settle, VirtualClock } from '../../../cluster/virtual-clock.ts';

const partition = 1 as PartitionId;
const generation = 1;
const MiB = 1024 * 1024;
const value = Buffer.alloc(MiB, 'x');
const limits = { ...defaults.watch, buffersBytesMax: 8 * MiB };
/** One more event may be admitted while a sixteenth of the budget is not measured yet. */
const nearBudget = limits.buffersBytesMax + 2 * MiB;

class Reader {
  readonly revisions: number[] = [];
  queued = 0;
  sent = 0;
  ended: string | undefined;
  close = (): void => undefined;
  readonly #drained: (() => void)[] = [];

  take(bytes = Infinity): void {
    const taken = Math.min(bytes, this.queued);
    this.sent += taken;
    this.queued -= taken;
    if (this.queued === 0) for (const resolve of this.#drained.splice(0)) resolve();
  }

  sink(onEvent: () => void): WatchSink {
    return {
      event: (change) => {
        this.revisions.push(change.revision);
        this.queued += change.type === 'put' ? change.value.length : 0;
        onEvent();
      },
      bookmark: () => undefined,
      synced: () => undefined,
      end: ({ type }) => (this.ended = type),
      queuedBytes: () => this.queued,
      drained: () => (this.queued === 0 ? Promise.resolve() : new Promise((resolve) => this.#drained.push(resolve))),
      connection: {
        sharedBodies: () => [],
        sentBytes: () => this.sent,
        abort: () => {
          this.ended = 'disconnected';
          this.take();
          this.close();
        },
      },
    };
  }
}

class World {
  readonly clock = new VirtualClock();
  readonly readers: Reader[] = [];
  readonly log: Change[] = [];
  readonly memory = new MemoryBudget(defaults.limits);
  mostQueued = 0;
  /** Reads of the log that do not wait, and long polls. */
  reads = 0;
  polls = 0;
  #more: (() => void)[] = [];
  readonly hub = new WatchHub({
    map: { partitions: [{ id: partition }], partitionOf: () => ({ id: partition }) } as unknown as PartitionMap,
    source: { read: this.#poll.bind(this), poll: this.#poll.bind(this) } as unknown as ChangeSource,
    clock: this.clock,
    limits,
    cluster: () => 7,
    point: () => {
      const origin = { partition, term: 1 as Term, nodeId: 'n1' as NodeId };
      return Promise.resolve({ type: 'point', origin, point: { generation, index: this.log.length } });
    },
  });

  get queued(): number {
    return this.readers.reduce((bytes, { queued }) => bytes + queued, 0);
  }

  write(...keys: string[]): void {
    for (const key of keys) {
      const revision = this.log.length + 1;
      this.log.push({ type: 'put', key: Buffer.from(key), value, contentType: '', revision, generation });
    }
    for (const resolve of this.#more.splice(0)) resolve();
  }

  async watch(call: Partial<WatchCall> = {}): Promise<Reader> {
    const reader = new Reader();
    this.readers.push(reader);
    const outcome = await this.hub.watch({
      target: { type: 'prefix', bytes: Buffer.alloc(0) },
      from: undefined,
      deadlineAt: this.clock.monotonicMs() + 5000,
      begin: () => reader.sink(() => (this.mostQueued = Math.max(this.mostQueued, this.queued))),
      ...call,
    });
    if (outcome.type === 'watching') reader.close = outcome.close;
    return reader;
  }

  /** Lets time pass, while these readers take so much every 10 ms. */
  async run(ms: number, readers: readonly Reader[] = [], bytes = Infinity): Promise<void> {
    for (let at = 0; at < ms; at += 10) {
      for (const reader of readers) reader.take(bytes);
      await this.clock.advance(10);
    }
  }

  readonly list = (from: Uint8Array): Promise<ListingPage> => {
    const page = new ListingPage({ from, to: undefined, more: false, spans: new Map() }, this.memory);
    const refused = this.log.map((put) => page.apply(put)).find((one) => one !== undefined);
    return refused === undefined ? Promise.resolve(page) : Promise.reject(new Error('out of memory'));
  };

  async #poll(_partition: PartitionId, after: ChangePoint, { waitMs = 0 }: Partial<PollOptions>): Promise<Polled> {
    if (waitMs === 0) this.reads += 1;
    else this.polls += 1;
    if (waitMs > 0 && after.index >= this.log.length) await new Promise<void>((resolve) => this.#more.push(resolve));
    const change = this.log[after.index];
    if (change === undefined) return { type: 'changes', entries: [], through: after };
    const index = after.index + 1;
    return { type: 'changes', entries: [{ index, changes: [change] }], through: { generation, index } };
  }
}

const keys = ['a', 'b', 'c', 'd'];
const start = { cluster: 7, positions: new Map([[partition, { generation, index: 0, done: 0 }]]) };

describe.each(['live', 'from a cursor', 'initial'])('%s', (kind) => {
  /** Resolves once all watches have started and `keys` are written. */
  async function watchAll(world: World, count: number): Promise<Reader[]> {
    // This one keeps the feed at the end of the log.
    await world.watch({ target: { type: 'key', bytes: Buffer.from('other') } });
    if (kind !== 'live') world.write(...keys);
    await settle();
    const call = { 'from a cursor': { from: start }, initial: { list: world.list } }[kind];
    const readers: Reader[] = [];
    for (let at = 0; at < count; at += 1) readers.push(await world.watch(call));
    if (kind === 'live') world.write(...keys);
    return readers;
  }

  test('watchers that do not read neither exceed the budget nor starve one that does', async () => {
    const world = new World();
    const reader = (await watchAll(world, 30)).at(-1) as Reader;
    await world.run(5000, [reader]);
    expect(world.mostQueued).toBeLessThanOrEqual(nearBudget);
    expect(reader).toMatchObject({ revisions: [1, 2, 3, 4], ended: undefined });
    const pageBytes = new MemoryBudget(defaults.limits).availableBytes - world.memory.availableBytes;
    expect(pageBytes).toBeLessThanOrEqual(40 * MiB);
    expect(Math.abs(world.hub.queuedBytes - world.queued - pageBytes)).toBeLessThan(MiB);
  });

  test('slow readers share the budget, and none is disconnected', async () => {
    const world = new World();
    const readers = await watchAll(world, 20);
    await world.run(3000, readers, MiB / 16);
    expect(world.mostQueued).toBeLessThanOrEqual(nearBudget);
    for (const reader of readers) expect(reader).toMatchObject({ revisions: [1, 2, 3, 4], ended: undefined });
    expect(world.hub.queuedBytes).toBe(0);
  });
});

test('waiting watchers are woken for as many events as fit in JSON', async () => {
  const clock = new VirtualClock();
  const buffers = new WatchBuffers(clock, limits);
  const watcherOf = (reader: Reader) => ({ sink: reader.sink(() => undefined), ended: false }) as unknown as Watcher;
  const zeros = { type: 'put', key: Buffer.from('k'), value: Buffer.alloc(MiB / 2) } as unknown as Change;
  const holder = new Reader();
  buffers.maybeAdmit(watcherOf(holder), { ...zeros, value } as Change);
  holder.queued = limits.buffersBytesMax;
  let woken = 0;
  for (let at = 0; at < 20; at += 1) {
    const watcher = watcherOf(new Reader());
    expect(buffers.maybeAdmit(watcher, zeros)).toBe(false);
    void buffers.waitForSpace(watcher).then(() => (woken += 1));
  }
  await settle();
  holder.take();
  await clock.advance(10);
  expect(woken).toBe(3);
});

test('a watcher that does not read stays connected while no other needs its memory', async () => {
  const world = new World();
  const reader = await world.watch();
  world.write(...keys, ...keys, ...keys);
  await world.clock.advance(20_000);
  await world.run(200, [reader]);
  expect(reader.ended).toBeUndefined();
  expect(reader.revisions).toHaveLength(12);
});

test('watchers that catch up one after another share the reads of large values', async () => {
  const world = new World();
  world.write('a');
  for (let at = 0; at < 50; at += 1) (await world.watch({ from: start })).close();
  expect(world.reads).toBe(1);
});

test('watches that open and close one after another share one long poll', async () => {
  const world = new World();
  for (let at = 0; at < 50; at += 1) (await world.watch()).close();
  expect(world.polls).toBe(1);
  world.write('a');
  await settle();
  const reader = await world.watch();
  world.write('b');
  await settle();
  expect(reader.revisions).toEqual([2]);
});

test('a write does not visit the watchers of other keys, and still advances their cursors', async () => {
  const world = new World();
  const cursors: string[] = [];
  let visits = 0;
  const sink: WatchSink = {
    ...new Reader().sink(() => undefined),
    bookmark: (cursor) => cursors.push(cursor),
    queuedBytes: () => (visits += 1) * 0,
  };
  const target = { type: 'prefix', bytes: Buffer.from('other/') } as const;
  await world.watch({ target, begin: () => sink });
  world.write(...keys);
  await world.clock.advance(limits.bookmarkMs);
  expect(visits).toBe(0);
  await world.watch({ target, begin: () => sink });
  expect(cursors).toHaveLength(3);
  expect(cursors[1]).toBe(cursors[2]);
});
