/** A page of the log has only some keys, so a watcher may share it only if it has all of the watcher's. */
import { expect, test } from 'vitest';
import type { ChangePoint } from '../../../../src/cluster/replica/change-log.ts';
import type { Change } from '../../../../src/core/kv/changes.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { prefixBounds } from '../../../../src/server/service/scan/merge.ts';
import { CatchUpReads, type ReadPacing } from '../../../../src/server/service/watch/catch-up-reads.ts';
import { within } from '../../../../src/server/service/watch/local-changes.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';

interface Read {
  readonly partition?: number;
  readonly after?: ChangePoint;
  readonly distrustLocal?: boolean;
}

const start = { generation: 1, index: 10 };
const readMs = 10;
/** A page with such a value is cached. */
const largeBytes = 200 * 1024;

/** The next entry always writes `a1`, `a2` and `b1`. Another node reads it, and filters it. */
function world(valueBytes = 1, pacing?: ReadPacing) {
  const clock = new VirtualClock();
  const source = { reads: 0 };
  const changes = ['a1', 'a2', 'b1'].map((key): Change => {
    const value = Buffer.alloc(valueBytes);
    return { type: 'put', key: Buffer.from(key), value, contentType: '', revision: 11, generation: 1 };
  });
  const reads = new CatchUpReads(
    {
      async read(_partition, after, { ranges }) {
        source.reads += 1;
        await new Promise<void>((resolve) => clock.after(readMs, resolve));
        const through = { ...after, index: after.index + 1 };
        const page = within(ranges, { type: 'changes', entries: [{ index: through.index, changes }], through });
        return page.type === 'not_here' ? { type: 'nobody' } : page;
      },
    },
    clock,
    pacing,
  );
  /** Resolves with the keys that a watcher of the prefix would get. */
  const read = async (prefix: string, { partition = 1, after = start, distrustLocal = false }: Read = {}) => {
    const page = await reads.read(partition as PartitionId, after, prefixBounds(Buffer.from(prefix)), distrustLocal);
    const found = page.type === 'changes' ? page.entries.flatMap((entry) => entry.changes) : [];
    return found.map(({ key }) => Buffer.from(key).toString()).filter((key) => key.startsWith(prefix));
  };
  return { clock, source, read };
}

test('watchers that arrive before the read begins share it, and it covers them all', async () => {
  const { clock, source, read } = world();
  const pages = Promise.all([read('a1'), read('b')]);
  await clock.advance(2 * readMs);
  expect([await pages, source.reads]).toEqual([[['a1'], ['b1']], 1]);
});

const moments = [
  { page: 'in flight', valueBytes: 1, laterMs: readMs / 2 },
  { page: 'in the cache', valueBytes: largeBytes, laterMs: 2 * readMs },
];

test.each(
  moments.flatMap((moment) => [
    { ...moment, prefix: 'a2', keys: ['a2'], reads: 1 },
    { ...moment, prefix: 'b', keys: ['b1'], reads: 2 },
    { ...moment, prefix: '', keys: ['a1', 'a2', 'b1'], reads: 2 },
  ]),
)('after a page of "a" $page, a watcher of $prefix misses no change', async (later) => {
  const { clock, source, read } = world(later.valueBytes);
  const first = read('a');
  await clock.advance(later.laterMs);
  const second = read(later.prefix);
  await clock.advance(2 * readMs);
  expect([await first, await second, source.reads]).toEqual([['a1', 'a2'], later.keys, later.reads]);
});

test.each(moments)('a page $page serves no other partition, generation or index', async ({ valueBytes, laterMs }) => {
  for (const other of [{ partition: 2 }, { after: { ...start, generation: 2 } }, { after: { ...start, index: 9 } }]) {
    const { clock, source, read } = world(valueBytes);
    void read('a');
    await clock.advance(laterMs);
    void read('a', other);
    await clock.advance(2 * readMs);
    expect(source.reads, JSON.stringify(other)).toBe(2);
  }
});

test('a watcher that distrusts the local replica does not share a read of it', async () => {
  const { clock, source, read } = world();
  void Promise.all([read('a'), read('a', { distrustLocal: true })]);
  await clock.advance(2 * readMs);
  expect(source.reads).toBe(2);
});

test('a read waits for its turn in the scheduler, and later watchers share it meanwhile', async () => {
  let giveTurn = (): void => undefined;
  const takeSchedulerTurn = () => new Promise<undefined>((resolve) => (giveTurn = () => resolve(undefined)));
  const { clock, source, read } = world(1, { takeSchedulerTurn, isDistant: () => false });
  const first = read('a1');
  await clock.advance(2 * readMs);
  const second = read('b');
  expect(source.reads).toBe(0);
  giveTurn();
  await clock.advance(2 * readMs);
  expect([await first, await second, source.reads]).toEqual([['a1'], ['b1'], 1]);
});
