/** Which events of a watch of whole transactions are a backlog, and in which state a backlog or a listing ends. */
import { describe, expect, test } from 'vitest';
import { defaults } from '../../../../../src/config/config.ts';
import { catchUpRoundsMax } from '../../../../../src/server/service/watch/whole/whole-stream.ts';
import { Logs } from './logs.ts';
import { resumeBetweenWrites, writesBetweenPositions } from './stories.ts';

describe('a resumed watch', () => {
  test('marks its events as a backlog up to its second bookmark', async () => {
    const logs = new Logs();
    const { cursor } = await logs.watch();
    logs.of(1).put('a');
    logs.of(2).put('b');
    const { told, backlog, bookmarks } = await logs.watch({ from: cursor });
    logs.of(1).put('live');
    await logs.run();
    expect({ told, backlog, bookmarks }).toEqual({ told: ['a', 'b', 'live'], backlog: ['a', 'b'], bookmarks: [0, 2] });
  });

  test('does not end its backlog with a write whose predecessor in another partition is missing', async () => {
    expect(await resumeBetweenWrites()).toEqual(['second', 'first']);
  });

  test.each([
    { partitions: 2, missed: [], rounds: 1 },
    { partitions: 2, missed: ['a'], rounds: 2 },
    { partitions: 1, missed: ['a'], rounds: 1 },
  ])(
    'of $partitions partitions that has missed $missed takes $rounds rounds',
    async ({ partitions, missed, rounds }) => {
      const logs = new Logs(partitions);
      const { cursor } = await logs.watch();
      logs.of(1).put(...missed);
      const { points } = logs;
      const { bookmarks } = await logs.watch({ from: cursor });
      expect([bookmarks, logs.points - points]).toEqual([[0, missed.length], rounds * partitions]);
    },
  );

  test('gets its bookmark although every round brings a write', async () => {
    const logs = new Logs();
    const { cursor } = await logs.watch();
    let writes = 0;
    logs.onPoint = (partition) => partition === 1 && writes < 100 && logs.of(1).put(`${(writes += 1)}`);
    const { bookmarks } = await logs.watch({ from: cursor });
    for (let round = 0; round < 100; round += 1) await logs.run();
    expect([bookmarks, writes]).toEqual([[0, catchUpRoundsMax], catchUpRoundsMax]);
  });
});

describe('a watch whose reader was too slow', () => {
  /** The reader has not taken `a`, and the watcher has left the feed of partition 1, whose log it cannot read yet. */
  async function fallBehind() {
    const logs = new Logs();
    const reader = await logs.watch();
    reader.queuedBytes = Infinity;
    logs.of(1).put('a');
    // A periodic bookmark becomes due after `a`.
    await logs.run(defaults.watch.bookmarkMs + 1);
    logs.of(1).put('first');
    await logs.run();
    logs.of(1).isDelayed = true;
    reader.drain();
    await logs.run(100);
    return { logs, reader };
  }

  test('marks even the changes of the partitions in which it is current, until it has caught up in all', async () => {
    const { logs, reader } = await fallBehind();
    logs.of(2).put('second');
    await logs.run();
    logs.of(1).isDelayed = false;
    await logs.run();
    logs.of(2).put('live');
    await logs.run();
    const { told, backlog, bookmarks } = reader;
    expect([backlog, told.at(-1), bookmarks]).toEqual([['a', 'second', 'first'], 'live', [0, 3]]);
  });

  test('can fall behind and catch up again', async () => {
    const { logs, reader } = await fallBehind();
    logs.of(1).isDelayed = false;
    await logs.run();
    reader.queuedBytes = Infinity;
    for (const key of ['b', 'c']) {
      logs.of(2).put(key);
      await logs.run();
    }
    reader.drain();
    await logs.run(100);
    expect([reader.backlog, reader.bookmarks]).toEqual([
      ['a', 'first', 'b', 'c'],
      [0, 2, 4],
    ]);
  });
});

describe('a listing', () => {
  test('sends the single writes that its round brings before synced, because they may precede listed ones', async () => {
    const logs = new Logs();
    const reader = await logs.list(() => {
      logs.of(2).put('listed');
      logs.of(1).isLeaderSlow = true;
    });
    logs.of(1).put('missed');
    logs.of(1).isLeaderSlow = false;
    await logs.run();
    expect([reader.told, reader.backlog]).toEqual([['missed', 'synced'], []]);
  });

  test('does not end with a write of its round whose predecessor in another partition is missing', async () => {
    const logs = new Logs();
    const { told } = await logs.list(() => {
      logs.of(2).put('listed');
      logs.of(2).isLeaderSlow = true;
    });
    await writesBetweenPositions(logs);
    expect(told).toEqual(['first+second', 'synced']);
  });
});
