/** Filtered and shared pages of a local replica's log. */
import { expect, test } from 'vitest';
import type { ChangesOutcome } from '../../../../src/cluster/replica/change-log.ts';
import type { Change } from '../../../../src/core/kv/changes.ts';
import { KeyRanges } from '../../../../src/core/kv/key-ranges.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { prefixBounds } from '../../../../src/server/service/scan/merge.ts';
import { decodeChanges, encodeChanges } from '../../../../src/server/service/watch/changes-messages.ts';
import { parseCursor, type Positions } from '../../../../src/server/service/watch/cursor.ts';
import { sharingPages, within } from '../../../../src/server/service/watch/local-changes.ts';
import { Watcher, type WatchSink } from '../../../../src/server/service/watch/watcher.ts';

const partition = 1 as PartitionId;
const before = { generation: 1, index: 10 };
const target = { type: 'prefix', bytes: Buffer.from('b') } as const;

const changes = ['a1', 'b1', 'c1', 'a2', 'b2', 'b3', 'c2', 'b4', 'a3'].map((key): Change => {
  return { type: 'delete', key: Buffer.from(key), revision: 11, generation: 1 };
});
const page: ChangesOutcome = { type: 'changes', entries: [{ index: 11, changes }], through: { ...before, index: 11 } };

/** The events of a watch of `b` on a node that watches `prefixes`, and gets the entry from a peer. */
function watch(prefixes: readonly string[], positions: Positions) {
  const ranges = new KeyRanges(prefixes.map((prefix) => prefixBounds(Buffer.from(prefix))));
  const received = decodeChanges(encodeChanges(within(ranges, page)));
  if (received?.type !== 'changes') throw new Error('no changes');
  const events: { readonly key: string; readonly cursor: string }[] = [];
  const sink: Pick<WatchSink, 'event'> = {
    event: ({ key }, _partition, cursor) => void events.push({ key: Buffer.from(key).toString(), cursor }),
  };
  const watcher = new Watcher({ target, positions, sink: sink as WatchSink, cluster: 7, nowMs: 0 });
  watcher.deliver(partition, received);
  return events;
}

const filters = [[''], ['b'], ['a', 'b'], ['b', 'c']];

test.each(filters.flatMap((first) => filters.map((second) => [first, second])))(
  'a watch moves within an entry from a node that watches %j to one that watches %j',
  (first, second) => {
    const keys = ['b1', 'b2', 'b3', 'b4'];
    const events = watch(first, new Map([[partition, { ...before, done: 0 }]]));
    expect(events.map(({ key }) => key)).toEqual(keys);
    for (const [at, { cursor }] of events.entries()) {
      const parsed = parseCursor(target, cursor);
      if (typeof parsed === 'string') throw new Error(parsed);
      expect(watch(second, parsed.positions).map(({ key }) => key)).toEqual(keys.slice(at + 1));
    }
  },
);

test('only identical reads of one turn share a page', async () => {
  let reads = 0;
  const local = sharingPages({ subscribe: () => undefined, changes: () => ((reads += 1), page) });
  local.changes(partition, before, 100);
  local.changes(partition, before, 100);
  expect(reads).toBe(1);
  local.changes(2 as PartitionId, before, 100);
  local.changes(partition, { ...before, generation: 2 }, 100);
  local.changes(partition, { ...before, index: 9 }, 100);
  local.changes(partition, before, 200);
  expect(reads).toBe(5);
  await Promise.resolve();
  local.changes(partition, before, 100);
  expect(reads).toBe(6);
});
