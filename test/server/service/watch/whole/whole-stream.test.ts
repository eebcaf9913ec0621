/** What a watch of whole transactions sends, and when. */
import { describe, expect, test } from 'vitest';
import { defaults } from '../../../../../src/config/config.ts';
import { Logs } from './logs.ts';
import * as stories from './stories.ts';

const { commit } = stories;

describe('within one partition', () => {
  test('a transaction is one event, a batch is several, and neither costs a round', async () => {
    const logs = new Logs();
    const { told } = await logs.watch();
    const { points } = logs;
    logs.of(1).transact('a', '_other', 'b');
    logs.of(1).put('c', 'd');
    await logs.run();
    expect([told, logs.points]).toEqual([['a+b', 'c', 'd'], points]);
  });

  test('a watch resumes between the writes of a batch', async () => {
    const logs = new Logs();
    const first = await logs.watch();
    logs.of(1).put('a', 'b', 'c');
    await logs.run();
    expect((await logs.watch({ from: first.cursors[0] })).told).toEqual(['b', 'c']);
  });

  test('a cluster of one partition needs no round, however far the watch lags', async () => {
    const logs = new Logs(1);
    const { told } = await logs.watch();
    logs.pageEntriesMax = 1;
    logs.of(1).isLeaderSlow = true;
    for (const key of ['a', 'b']) logs.of(1).put(key);
    await logs.run();
    expect(told).toEqual(['a', 'b']);
  });
});

describe('across partitions', () => {
  test('a transaction is sent with its last share, without waiting for a round', async () => {
    const logs = new Logs();
    const { told } = await logs.watch();
    logs.of(2).isLeaderSlow = true;
    commit(logs, 'T', 'a', 'b');
    await logs.run();
    expect(told).toEqual([]);
    logs.of(2).finish('T');
    await logs.run();
    expect(told).toEqual(['a+b']);
  });

  test.each([
    ['shareFinishedDuringRound', ['a+b']],
    ['shareArrivedDuringRound', ['a', 'c+d']],
    ['writeBeforeFinish', ['a+b', 'ready']],
    ['writeBeforeFinishInBacklog', ['a+b', 'ready']],
    ['keyWrittenDuringTwoRounds', ['b+a', 'k', 'k+c']],
    ['transactionBeforeFinish', ['A+a', 'B+b']],
    ['writeInChild', ['a+b', 'a']],
    ['listingWithinTransaction', ['b', 'synced']],
    ['startWithinTransaction', ['later']],
    ['resumeAfterOvertaking', ['ready']],
  ] as const)('%s', async (story, told) => {
    expect(await stories[story]()).toEqual(told);
  });

  test('a write waits for an intent only until it is released', async () => {
    const logs = new Logs();
    const { told } = await logs.watch();
    logs.of(2).prepare('T', 'b');
    logs.of(2).put('c');
    await logs.run();
    expect(told).toEqual([]);
    logs.of(2).release('T');
    await logs.run();
    expect(told).toEqual(['c']);
  });

  test('a transaction waits for no round while only later ones have locked keys', async () => {
    const logs = new Logs();
    const { told } = await logs.watch();
    logs.of(2).isLeaderSlow = true;
    commit(logs, 'T', 'a', 'b');
    logs.of(2).prepare('U', 'c');
    logs.of(2).finish('T');
    await logs.run();
    expect(told).toEqual(['a+b']);
  });

  test('a resumed watch sends events while keys are locked, but its bookmark waits for them', async () => {
    const logs = new Logs();
    const { cursor } = await logs.watch();
    commit(logs, 'T', '_a', 'b');
    logs.of(1).put('c');
    const { told, bookmarks } = await logs.watch({ from: cursor });
    expect([told, bookmarks]).toEqual([['c'], [0]]);
    logs.of(2).finish('T');
    await logs.run();
    expect([told, bookmarks]).toEqual([
      ['c', 'b'],
      [0, 2],
    ]);
  });

  test('a page without watched changes does not end that wait', async () => {
    const logs = new Logs();
    const { cursor } = await logs.watch();
    logs.pageEntriesMax = 1;
    commit(logs, 'T', 'a', 'b');
    logs.of(2).put('ready');
    logs.of(2).put();
    logs.of(2).finish('T');
    await logs.run();
    // This watch is behind the feeds, so it gets every page.
    expect((await logs.watch({ from: cursor })).told).toEqual(['a+b', 'ready']);
  });

  test('transactions whose order cannot be told are one event', async () => {
    const logs = new Logs(6);
    const { told } = await logs.watch();
    // Each is prepared before the next in one partition, and nothing links their homes.
    const ids = ['T', 'U', 'V'];
    for (const [at, id] of ids.entries()) logs.of(1 + at).prepare(id, id);
    for (const shift of [0, 1]) for (const [at, id] of ids.entries()) logs.of(4 + ((at + shift) % 3)).prepare(id, id);
    for (const [at, id] of ids.entries()) logs.of(1 + at).decide(id, 2);
    for (const shift of [0, 1]) for (const [at, id] of ids.entries()) logs.of(4 + ((at + shift) % 3)).finish(id);
    await logs.run();
    expect(told.map((event) => event.split('+').sort().join(''))).toEqual(['TTTUUUVVV']);
  });

  test('a write does not wait for a transaction that the logs show to be concurrent', async () => {
    const logs = new Logs(3);
    const { told } = await logs.watch();
    // Each is prepared first in one partition, but both are prepared everywhere before either is decided.
    for (const id of ['T', 'U']) logs.of(1).prepare(id, id);
    for (const id of ['T', 'U']) logs.of(2).prepare(id, id);
    for (const id of ['U', 'T']) logs.of(3).prepare(id, id);
    for (const id of ['T', 'U']) logs.of(1).decide(id, 2);
    for (const id of ['T', 'U']) for (const partition of [2, 3]) logs.of(partition).finish(id);
    await logs.run();
    expect(told).toEqual(['T+T+T', 'U+U+U']);
  });

  test('a chain of overlapping transactions that never ends does not stop the watch', async () => {
    const logs = new Logs();
    const { told } = await logs.watch();
    // Each transaction is prepared before a write that precedes the commit of the one before it.
    const homeOf = (n: number) => logs.of(1 + (n % 2));
    const otherOf = (n: number) => logs.of(2 - (n % 2));
    otherOf(0).prepare('0', 'p0');
    otherOf(0).put('w0');
    for (let n = 0; n < 100; n += 1) {
      otherOf(n + 1).prepare(`${n + 1}`, `p${n + 1}`);
      otherOf(n + 1).put(`w${n + 1}`);
      homeOf(n).prepare(`${n}`, `h${n}`);
      homeOf(n).decide(`${n}`);
      otherOf(n).finish(`${n}`);
      await logs.run();
    }
    const sent = told.flatMap((event) => event.split('+'));
    expect(sent).toContain('w50');
    for (const event of told)
      expect(event.match(/h\d+/g)?.sort()).toEqual(
        event
          .replaceAll('p', 'H')
          .match(/H\d+/g)
          ?.map((key) => key.toLowerCase())
          .sort(),
      );
  });

  test('a watch does not join a round that began before its share arrived', async () => {
    const logs = new Logs(3);
    await logs.watch();
    const slow = await logs.watch();
    slow.queuedBytes = Infinity;
    logs.of(1).put('x');
    await logs.run();
    // The other watch's round asks partition 2 before U is prepared there, and then waits for partition 3.
    logs.of(3).isLeaderSlow = true;
    commit(logs, 'T', 'a', '_b');
    await logs.run();
    commit(logs, 'U', 'c', 'd');
    await logs.run();
    slow.drain();
    await logs.run(100);
    logs.of(3).isLeaderSlow = false;
    await logs.run();
    logs.of(2).finish('U');
    await logs.run();
    expect(slow.told).toEqual(['x', 'a', 'c+d']);
  });

  test("a watch does not share a leader's request that began before its share arrived", async () => {
    const logs = new Logs();
    await logs.watch();
    const slow = await logs.watch();
    slow.queuedBytes = Infinity;
    logs.of(1).put('x');
    await logs.run();
    // The other watch's request waits for T in partition 2, but not for U, which is prepared there later.
    commit(logs, 'T', 'a', 'b');
    await logs.run();
    commit(logs, 'U', 'c', 'd');
    await logs.run();
    slow.drain();
    await logs.run(100);
    logs.of(2).finish('T');
    await logs.run();
    logs.of(2).finish('U');
    await logs.run();
    expect(slow.told).toEqual(['x', 'a+b', 'c+d']);
  });

  test('a cursor leaves out a child while its parent holds a write from before the split', async () => {
    const logs = new Logs(3);
    const { told, cursors } = await logs.watch();
    commit(logs, 'T', 'a', 'b');
    logs.split(1).put('a');
    await logs.run();
    logs.of(3).put('other');
    await logs.run();
    expect([told, [...cursors[0]!.positions.keys()]]).toEqual([['other'], [1, 2, 3]]);
  });

  test('many watches of the same keys share the requests of a round', async () => {
    const logs = new Logs();
    const readers = await Promise.all(Array.from({ length: 20 }, () => logs.watch()));
    const { points } = logs;
    commit(logs, 'T', 'a', '_b');
    await logs.run();
    expect([new Set(readers.map(({ told }) => told.join())), logs.points - points]).toEqual([new Set(['a']), 2]);
  });
});

describe('bookmarks', () => {
  test('a periodic one follows the transactions that were held when its round ended', async () => {
    const logs = new Logs();
    const reader = await logs.watch();
    reader.queuedBytes = Infinity;
    logs.of(1).put('a');
    await logs.run(defaults.watch.bookmarkMs + 1);
    expect(reader.bookmarks).toEqual([0]);
    reader.drain();
    await logs.run(100);
    expect([reader.told, reader.bookmarks]).toEqual([['a'], [0, 1]]);
  });

  test('a resumed watch gets none from a periodic round that began before it', async () => {
    const logs = new Logs();
    const { cursor } = await logs.watch();
    // The round confirms partition 1, and then waits for the feed of partition 2.
    logs.of(2).arePollsDelayed = true;
    logs.of(2).put('_x');
    await logs.run(defaults.watch.bookmarkMs);
    logs.of(1).arePollsDelayed = true;
    logs.of(1).put('a');
    const { told, bookmarks } = await logs.watch({ from: cursor });
    logs.of(2).arePollsDelayed = false;
    await logs.run();
    logs.of(1).arePollsDelayed = false;
    await logs.run();
    expect([told, bookmarks]).toEqual([['a'], [0, 1]]);
  });

  test('a resumed watch gets one as soon as it has every write from before its start', async () => {
    const logs = new Logs();
    const { cursor, close } = await logs.watch();
    close();
    commit(logs, 'T', 'a', 'b');
    logs.of(2).finish('T');
    logs.of(2).put('c');
    const { told, bookmarks } = await logs.watch({ from: cursor });
    expect([told, bookmarks]).toEqual([
      ['a+b', 'c'],
      [0, 2],
    ]);
  });
});

describe('a listing', () => {
  test('during which nothing was written needs no round', async () => {
    const logs = new Logs();
    const { told } = await logs.list(() => undefined);
    expect([told, logs.points]).toEqual([['synced'], 2]);
  });

  test('that is resumed after its last transaction still ends with synced', async () => {
    const logs = new Logs();
    const first = await logs.list(() => commit(logs, 'T', 'a', 'b'));
    logs.of(2).finish('T');
    await logs.run();
    expect((await logs.watch({ from: first.cursors[0] })).told).toEqual(['synced']);
  });
});

describe('limits', () => {
  function holdLargeWrites(logs: Logs, count: number): void {
    commit(logs, 'T', 'a', 'b');
    logs.of(1).valueBytes = 10_000;
    for (let n = 0; n < count; n += 1) logs.of(1).put(`k${n}`);
  }

  test('watches that hold the same changes count them once, and free them when they close', async () => {
    const logs = new Logs(2, { buffersBytesMax: 100_000 });
    const readers = await Promise.all(Array.from({ length: 20 }, () => logs.watch()));
    holdLargeWrites(logs, 5);
    await logs.run();
    expect(readers.flatMap(({ told }) => told)).toEqual([]);
    expect(logs.hub.queuedBytes).toBeGreaterThan(50_000);
    for (const { close } of readers) close();
    expect(logs.hub.queuedBytes).toBe(0);
  });

  test('the cursor of a watch that would hold too much expires', async () => {
    const logs = new Logs(2, { buffersBytesMax: 100_000 });
    const { told } = await logs.watch();
    holdLargeWrites(logs, 11);
    await logs.run();
    expect([told, logs.hub.queuedBytes]).toEqual([['too_old'], 0]);
  });

  test('a long backlog is sent as it is read', async () => {
    const logs = new Logs(2, { buffersBytesMax: 8_000_000 });
    const { cursor, close } = await logs.watch();
    close();
    logs.of(1).valueBytes = 100_000;
    for (let n = 0; n < 200; n += 1) logs.of(1).put(`k${n}`);
    logs.pageEntriesMax = 1;
    const { told } = await logs.watch({ from: cursor });
    await logs.run(1000);
    expect(told).toEqual(Array.from({ length: 200 }, (_, n) => `k${n}`));
  });

  test('a write waits for an earlier transaction however much the watch holds', async () => {
    const logs = new Logs();
    const { told } = await logs.watch();
    commit(logs, 'T', '_a', 'b');
    logs.of(2).valueBytes = 100_000;
    const keys = Array.from({ length: 100 }, (_, n) => `k${n}`);
    for (const key of keys) logs.of(2).put(key);
    await logs.run();
    logs.of(2).finish('T');
    await logs.run(1000);
    expect(told).toEqual(['b', ...keys]);
  });

  test('a cursor that would name over a thousand transactions has expired', async () => {
    const logs = new Logs();
    const reader = await logs.watch();
    const ids = Array.from({ length: 1025 }, (_, n) => `${n}`);
    for (const id of ids) commit(logs, id, `a${id}`, `b${id}`);
    logs.of(2).put('ready');
    for (const id of ids) logs.of(2).finish(id);
    await logs.run();
    expect((await logs.watch({ from: reader.cursors[1023] })).told).toEqual(
      ['a1024+b1024', 'ready'].map((keys) => expect.toBeOneOf([keys, 'b1024+a1024']) as string),
    );
    expect((await logs.watch({ from: reader.cursors[1024] })).outcome).toBe('too_old');
  });

  test('a watch of single changes refuses a cursor that names a transaction', async () => {
    const logs = new Logs();
    const { cursors } = await logs.watch();
    commit(logs, 'T', 'a', 'b');
    logs.of(2).put('ready');
    logs.of(2).finish('T');
    await logs.run();
    expect((await logs.watch({ from: cursors[0], transactions: false })).outcome).toBe('bad_cursor');
  });
});
