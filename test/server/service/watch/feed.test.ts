/** A feed skips no change for any watcher, whether it delivers a page at once or over several turns. */
import { describe, expect, test } from 'vitest';
import type { EntryChanges } from '../../../../src/cluster/replica/change-log.ts';
import { defaults } from '../../../../src/config/config.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { WatchBuffers } from '../../../../src/server/service/watch/buffers.ts';
import { CatchUpReads } from '../../../../src/server/service/watch/catch-up-reads.ts';
import type { Polled } from '../../../../src/server/service/watch/change-source.ts';
import { Feed } from '../../../../src/server/service/watch/feed.ts';
import { Watcher, type WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { settle, VirtualClock } from '../../../cluster/virtual-clock.ts';
import { p1, p2 } from '../scripted-ports.ts';

const at = (index: number) => ({ generation: 1, index });

function entry(index: number, key: string): EntryChanges {
  return { index, changes: [{ type: 'delete', key: Buffer.from(key), generation: 1, revision: index }] };
}

const log = [entry(9, 'a9'), entry(11, 'b11'), entry(12, 'a12')];
/** The response to a poll for the prefix `a` after index 10. */
const page = { type: 'changes', entries: [log[2]!], through: at(12) } as const;

const child = { partition: p2, from: 5, to: 9, index: 11, revision: 11, start: at(3) };
const earlierChild = { ...child, partition: 3 as PartitionId, from: 10, to: 19, index: 4, revision: 4 };
const lineage = { revisionBase: 0, children: [earlierChild, child] };

/** The feed is at index 10, and polls for `crowd` watchers of the prefix `a`. */
async function start(crowd: number, onTurn = (): undefined => undefined, caughtUp: Polled = { ...page, entries: log }) {
  const clock = new VirtualClock();
  const polls: ((found: Polled) => void)[] = [];
  const reads: (() => void)[] = [];
  const catchUp = new CatchUpReads(
    { read: () => new Promise((resolve) => reads.push(() => resolve(caughtUp))) },
    clock,
  );
  const feed = new Feed(
    {
      ...{ partition: p1, clock, catchUp, pollMs: 1000, retryMs: 100 },
      source: { poll: () => new Promise((resolve) => polls.push(resolve)) },
      buffers: new WatchBuffers(clock, defaults.watch),
      takeSchedulerTurn: onTurn,
      nextFilterVersion: () => polls.length + 1,
      onFinished: () => undefined,
    },
    at(10),
  );
  const watch = (prefix: string, index: number) => {
    const reader = { keys: [] as string[], queuedBytes: 0 };
    const sink = {
      event: ({ key }) => void reader.keys.push(Buffer.from(key).toString()),
      queuedBytes: () => reader.queuedBytes,
      drained: () => Promise.resolve(void (reader.queuedBytes = 0)),
    } satisfies Partial<WatchSink> as unknown as WatchSink;
    const target = { type: 'prefix', bytes: Buffer.from(prefix) } as const;
    const positions = new Map([[p1, { ...at(index), done: 0 }]]);
    feed.add(new Watcher({ target, positions, cluster: 7, sink, nowMs: 0 }));
    return reader;
  };
  for (let count = 0; count < crowd; count += 1) watch('a', 10);
  await settle();
  /** Responds to the first poll, and only then to the reads of the watchers that catch up. */
  const respond = async (found: Polled): Promise<void> => {
    polls[0]!(found);
    await settle();
    for (const read of reads) read();
    await settle();
  };
  return { feed, watch, respond, polls };
}

describe.each([
  ['at once', 1],
  ['in turns', 128],
])('a page that is delivered %s', (_, crowd) => {
  test('does not count for watchers of more keys that joined during its poll', async () => {
    const { watch, respond } = await start(crowd);
    const readers = [watch('', 10), watch('', 10)];
    await respond(page);
    for (const { keys } of readers) expect(keys).toEqual(['b11', 'a12']);
  });

  test('is ignored once a poll for more keys has returned', async () => {
    const { watch, respond, polls } = await start(crowd);
    const { keys } = watch('', 10);
    await settle();
    polls[1]!({ type: 'changes', entries: [], through: at(10) });
    await settle();
    await respond(page);
    expect(keys).toEqual([]);
  });

  test('does not count for a watcher that is still catching up', async () => {
    const { watch, respond } = await start(crowd);
    const { keys } = watch('a', 8);
    await respond(page);
    expect(keys).toEqual(['a9', 'a12']);
  });

  test('reaches a watcher whose buffer was full once it has space', async () => {
    const { watch, respond } = await start(crowd);
    const reader = watch('a', 10);
    reader.queuedBytes = defaults.watch.bufferBytesMax + 1;
    await respond(page);
    expect(reader.keys).toEqual(['a12']);
  });
});

test('between two turns, no watcher has passed a split without following the child', async () => {
  const lacking = new Set<Watcher>();
  const { feed, respond } = await start(128, () => {
    for (const watcher of feed.watchers) if (watcher.at(p1).index >= 11 && !watcher.has(p2)) lacking.add(watcher);
  });
  await respond({ ...page, lineage });
  expect(lacking.size).toBe(0);
  expect([...feed.watchers].every((watcher) => watcher.has(p2))).toBe(true);
});

test('a watcher that passes a split while it catches up follows the child', async () => {
  const { feed, watch, respond } = await start(1, undefined, { ...page, entries: log, lineage });
  watch('a', 8);
  await respond({ ...page, lineage });
  expect([...feed.watchers].map((watcher) => watcher.has(p2))).toEqual([true, true]);
});
