/** The initial listing of a watch at whole nodes, on virtual time, compared with an ordinary watch of the same keys. */
import { expect, test } from 'vitest';
import type { Change } from '../../../src/core/kv/changes.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { parseCursor, type WatchCursor, type WatchTarget } from '../../../src/server/service/watch/cursor.ts';
import type { WatchSink } from '../../../src/server/service/watch/watcher.ts';
import { Random } from '../../tools/simulator/random.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { Listener } from './listener.ts';
import { Nodes } from './world.ts';

const target: WatchTarget = { type: 'prefix', bytes: Buffer.from('k') };
const keyOf = (number: number): string => `k${String(number).padStart(2, '0')}`;

/** Puts, or deletes if there is no value. */
function startWrite(nodes: Nodes, key: string, value?: Buffer): Promise<unknown> {
  const head = { key: Buffer.from(key), conditions: unconditional };
  const body = encodeCommand(
    value ? { type: 'put', ...head, value, contentType: '', ttlMs: 0 } : { type: 'delete', ...head },
  );
  nodes.world.scheduler.maySettlePromises();
  const options = { route: 'forward', deadlineAt: nodes.now() + 3000, hops: 0 } as const;
  return nodes.node('n1').execute({ type: 'write', key: head.key, body }, options);
}

async function fill(nodes: Nodes, count: number, value = Buffer.from('v')): Promise<void> {
  for (let number = 0; number < count; number += 1) await nodes.done(startWrite(nodes, keyOf(number), value));
}

/** Takes `credit` events, and then reports a full buffer until it is given more. */
class Consumer {
  readonly events: { readonly name: string; readonly revision: number }[] = [];
  /** For each `synced`: the number of events before it, and its log index. */
  readonly synced: { readonly count: number; readonly index: number }[] = [];
  bookmarks = 0;
  credit = Infinity;
  ended: string | undefined;
  close = (): void => undefined;
  #cursor: WatchCursor | undefined;
  readonly #nodes: Nodes;

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  get names(): string[] {
    return this.events.map(({ name }) => name);
  }

  /** Starts, or resumes from the last cursor. */
  async watch(at: string): Promise<void> {
    this.close();
    this.ended = undefined;
    const request = { target, from: this.#cursor, initial: true, begin: () => this.#sink() };
    const { outcome } = await this.#nodes.done(this.#nodes.node(at).watch(request, clientContext(5000)));
    if (outcome?.type !== 'watching') throw new Error(`the watch did not start: ${JSON.stringify(outcome)}`);
    this.close = outcome.close;
  }

  #sink(): WatchSink {
    const keep = (cursor: string): WatchCursor => (this.#cursor = parseCursor(target, cursor) as WatchCursor);
    return {
      event: ({ type, key, revision }: Change, _partition, cursor) => {
        this.events.push({ name: `${type} ${Buffer.from(key).toString()}`, revision });
        this.credit -= 1;
        keep(cursor);
      },
      bookmark: (cursor) => {
        this.bookmarks += 1;
        keep(cursor);
      },
      synced: (cursor) => {
        const [position] = keep(cursor).positions.values();
        this.synced.push({ count: this.events.length, index: position!.index });
      },
      end: ({ type }) => (this.ended = type),
      queuedBytes: () => (this.credit > 0 ? 0 : 2 ** 30),
      drained: () => Promise.resolve(),
    };
  }
}

function stateOf(events: Consumer['events']): Map<string, number> {
  const state = new Map<string, number>();
  for (const { name, revision } of events) {
    const [type, key = ''] = name.split(' ');
    if (type === 'put') state.set(key, revision);
    else state.delete(key);
  }
  return state;
}

test.each([1, 2, 3, 4].flatMap((seed) => [[seed, 4] as const, [seed, 1000] as const]))(
  'seed %i, pages of %i keys: a listing under writes, stalls and reconnections has no gap and no repeat',
  async (seed, scanKeysMax) => {
    const nodes = await Nodes.start({ settings: { limits: { scanKeysMax } } });
    const random = new Random(seed, 'listing');
    const reference = new Listener(nodes, target);
    await reference.watch('n1');
    await fill(nodes, 30);
    let writing = true;
    const write = (): void => {
      void startWrite(nodes, keyOf(Math.floor(random.between(0, 40))), random.chance(0.7) ? Buffer.of(1) : undefined);
      if (writing) nodes.world.scheduler.after(random.between(0, 10), write);
    };
    write();
    const consumer = new Consumer(nodes);
    consumer.credit = 3;
    await consumer.watch('n2');
    for (let round = 1; consumer.synced.length === 0; round += 1) {
      expect(round).toBeLessThan(200);
      await nodes.run(random.between(0, 150));
      consumer.credit = Math.ceil(random.between(0, 10 * round));
      if (random.chance(0.5)) await consumer.watch(random.pick(['n1', 'n2', 'n3']));
    }
    consumer.credit = Infinity;
    await consumer.watch('n3');
    await nodes.run(200);
    writing = false;
    await nodes.run(2000);

    const all = reference.told.map((name, at) => ({ name, revision: reference.versions[at]! }));
    expect(consumer.synced).toHaveLength(1);
    const { count, index } = consumer.synced[0]!;
    expect(stateOf(consumer.events.slice(0, count))).toEqual(stateOf(all.filter(({ revision }) => revision <= index)));
    expect(consumer.events.slice(count)).toEqual(all.filter(({ revision }) => revision > index));
    for (let number = 0; number <= 40; number += 1) {
      const ofKey = ({ name }: { name: string }): boolean => name.endsWith(keyOf(number));
      const received = consumer.events.filter(ofKey);
      if (received.length === 0) continue;
      expect(received[0]!.name).toMatch(/^put/);
      expect(received).toEqual(all.filter(ofKey).slice(-received.length));
    }
  },
);

test('a listing of one page is only puts, each key once and in order, whatever is written meanwhile', async () => {
  const nodes = await Nodes.start();
  await fill(nodes, 20);
  await nodes.done(startWrite(nodes, 'other', Buffer.of(1)));
  const consumer = new Consumer(nodes);
  consumer.credit = 2;
  await consumer.watch('n2');
  await nodes.run(500);
  expect(consumer.events).toHaveLength(2);
  for (const number of [0, 10]) await nodes.done(startWrite(nodes, keyOf(number)));
  // Longer than `watch.contactMs`: a slow reader is neither cut off nor told that it is up to date.
  await nodes.run(15_000);
  expect(consumer).toMatchObject({ bookmarks: 1, ended: undefined });
  consumer.credit = Infinity;
  await nodes.run(5000);
  const puts = Array.from({ length: 20 }, (_, number) => `put ${keyOf(number)}`);
  expect(consumer.names).toEqual([...puts, 'delete k00', 'delete k10']);
  expect(consumer.synced).toMatchObject([{ count: 20 }]);
  expect(consumer.bookmarks).toBeGreaterThan(1);
});

test('a listing resumes after its node is lost, and reports a listed key that was deleted meanwhile', async () => {
  const nodes = await Nodes.start();
  await nodes.lead('n1');
  await fill(nodes, 4);
  const consumer = new Consumer(nodes);
  consumer.credit = 2;
  await consumer.watch('n2');
  await nodes.run(500);
  nodes.node('n2').kill();
  for (const number of [0, 3]) await nodes.done(startWrite(nodes, keyOf(number)));
  consumer.credit = Infinity;
  await consumer.watch('n3');
  await nodes.run(500);
  expect(consumer.names).toEqual(['put k00', 'put k01', 'delete k00', 'put k02']);
  expect(consumer.synced).toMatchObject([{ count: 4 }]);
});

test('a listing holds one page of the memory budget, and returns it when it is closed or the node stops', async () => {
  const nodes = await Nodes.start({ settings: { limits: { scanPageBytesMax: 250_000 } } });
  await fill(nodes, 10, Buffer.alloc(100_000));
  const kv = nodes.node('n2').kv()!;
  const budget = kv.memory.availableBytes;
  for (const stop of ['close', 'shutdown']) {
    const consumer = new Consumer(nodes);
    consumer.credit = 5;
    await consumer.watch('n2');
    await nodes.run(1000);
    expect(consumer.events).toHaveLength(5);
    expect(budget - kv.memory.availableBytes).toBeGreaterThan(100_000);
    expect(budget - kv.memory.availableBytes).toBeLessThan(250_000);
    if (stop === 'close') consumer.close();
    else kv.endWatches();
    consumer.credit = Infinity;
    await nodes.run(1000);
    expect(kv.memory.availableBytes).toBe(budget);
    expect(consumer.events).toHaveLength(5);
    expect(consumer).toMatchObject({ synced: [], ended: stop === 'close' ? undefined : 'shutting_down' });
  }
});

test('a listing ends without `synced` when memory is exhausted or the partition has no leader', async () => {
  const nodes = await Nodes.start({ settings: { limits: { scanKeysMax: 2 } } });
  await fill(nodes, 6, Buffer.alloc(100_000));
  const hog = new RequestMemory(nodes.node('n2').kv()!.memory);
  hog.finish(2 ** 30);
  const consumer = new Consumer(nodes);
  await consumer.watch('n2');
  await nodes.run(1000);
  expect(consumer).toMatchObject({ events: [], synced: [], ended: 'failed' });

  hog.finish(0);
  consumer.credit = 1;
  await consumer.watch('n2');
  await nodes.run(1000);
  for (const name of ['n1', 'n3']) nodes.node(name).kill();
  consumer.credit = Infinity;
  await nodes.run(15_000);
  expect(consumer).toMatchObject({ names: ['put k00', 'put k01'], synced: [], ended: 'failed' });
});
