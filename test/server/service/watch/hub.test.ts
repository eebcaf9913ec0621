/** Which cursors a node accepts. */
import { expect, test } from 'vitest';
import { defaults } from '../../../../src/config/config.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { ChangeSource, Polled } from '../../../../src/server/service/watch/change-source.ts';
import {
  clusterTag,
  parseCursor,
  type WatchCursor,
  type WatchPosition,
} from '../../../../src/server/service/watch/cursor.ts';
import { WatchHub, type WatchOutcome } from '../../../../src/server/service/watch/hub.ts';
import type { WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import type { Lineage } from '../../../../src/cluster/replica/lineage.ts';
import type { Term } from '../../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';

const partition = 1 as PartitionId;
const target = { type: 'prefix', bytes: Buffer.alloc(0) } as const;
const cluster = clusterTag('00c0ffee00112233445566778899aabb');
const head = { generation: 2, index: 50 };

async function watch(
  from: WatchCursor | undefined,
  letIn = true,
  children: Lineage['children'] = [],
): Promise<{ outcome: WatchOutcome; bookmarks: readonly string[] }> {
  const bookmarks: string[] = [];
  const sink: WatchSink = {
    event: () => undefined,
    bookmark: (cursor) => bookmarks.push(cursor),
    synced: () => undefined,
    end: () => undefined,
    queuedBytes: () => 0,
    drained: () => Promise.resolve(),
  };
  const nothing: Polled = { type: 'changes', entries: [], through: head };
  let asked = false;
  const hub = new WatchHub({
    map: { partitions: [{ id: partition }] } as unknown as PartitionMap,
    source: {
      read: () => Promise.resolve(nothing),
      poll: () => new Promise(() => undefined),
    } as unknown as ChangeSource,
    clock: new VirtualClock(),
    limits: defaults.watch,
    cluster: () => (letIn && asked ? cluster : undefined),
    point: () => {
      asked = true;
      const origin = { partition, term: 1 as Term, nodeId: 'n1' as NodeId };
      return Promise.resolve({ type: 'point', origin, point: head, lineage: { revisionBase: 0, children } });
    },
  });
  const outcome = await hub.watch({ target, from, deadlineAt: 1000, begin: () => sink });
  hub.stop();
  return { outcome, bookmarks };
}

const at = (position: Partial<WatchPosition>, of: Partial<WatchCursor> = {}): WatchCursor => ({
  cluster,
  positions: new Map([[partition, { ...head, done: 0, ...position }]]),
  ...of,
});

test('the tag is the start of the cluster id', () => {
  expect(cluster).toBe(0x00c0ffee);
});

test('a watch without a cursor starts at the current position, and sends a cursor of this cluster', async () => {
  const { outcome, bookmarks } = await watch(undefined);
  expect(outcome.type).toBe('watching');
  expect(bookmarks.map((cursor) => parseCursor(target, cursor))).toEqual([at({})]);
});

test.each<[string, WatchCursor, WatchOutcome['type']]>([
  ['what it gave itself', at({}), 'watching'],
  ['an older one', at({ index: 3, done: 1 }), 'watching'],
  // An earlier cluster at the same addresses, with a shorter log.
  ['one of another cluster', at({ index: 3 }, { cluster: cluster + 1 }), 'bad_cursor'],
  ['one of other partitions', at({}, { positions: new Map([[2 as PartitionId, { ...head, done: 0 }]]) }), 'bad_cursor'],
  [
    'one that also names the metadata group',
    at({}, { positions: new Map([0 as PartitionId, partition].map((id) => [id, { ...head, done: 0 }])) }),
    'bad_cursor',
  ],
  ['one of no partition', at({}, { positions: new Map() }), 'bad_cursor'],
  ['one that is ahead', at({ index: 51 }), 'bad_cursor'],
  ['one that is ahead by a change', at({ index: 50, done: 1 }), 'bad_cursor'],
  ['one from before the partition was begun anew', at({ generation: 1 }), 'too_old'],
])('%s', async (_what, from, type) => {
  const { outcome, bookmarks } = await watch(from);
  expect(outcome.type).toBe(type);
  expect(bookmarks).toHaveLength(type === 'watching' ? 1 : 0);
});

test('a node that has not joined yet refuses only temporarily, because the cursor may be valid', async () => {
  for (const from of [at({}), undefined]) {
    const { outcome, bookmarks } = await watch(from, false);
    expect(outcome).toMatchObject({ type: 'failed', outcome: { type: 'no_leader' } });
    expect(bookmarks).toEqual([]);
  }
});

test('a node that joins while it fetches the positions accepts the cursor', async () => {
  expect((await watch(at({}))).outcome.type).toBe('watching');
});

test('a cursor that has passed a split and lacks the child continues at the start of the child', async () => {
  const child = { partition: 2, from: 5, to: 9, index: 11, revision: 11, start: { ...head, index: 3 } };
  const { bookmarks } = await watch(at({}), true, [child]);
  const { positions } = parseCursor(target, bookmarks[0]!) as WatchCursor;
  expect(positions.get(2 as PartitionId)).toEqual({ ...child.start, done: 0 });
});
