/** One step of a listing, with a log that changes between the read of the page and the leader's position. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import { defaults } from '../../../../src/config/config.ts';
import type { Change } from '../../../../src/core/kv/changes.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { MemoryBudget } from '../../../../src/server/service/memory-budget.ts';
import { WatchBuffers } from '../../../../src/server/service/watch/buffers.ts';
import { CatchUpReads } from '../../../../src/server/service/watch/catch-up-reads.ts';
import type { Polled } from '../../../../src/server/service/watch/change-source.ts';
import { ListingPage } from '../../../../src/server/service/watch/listing-page.ts';
import { Listing } from '../../../../src/server/service/watch/listing.ts';
import { Watcher, type WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';

const partition = 1 as PartitionId;

function put(key: string, revision: number, bytes = 1): Change {
  return { type: 'put', key: Buffer.from(key), value: Buffer.alloc(bytes), contentType: '', revision, generation: 1 };
}

const remove = (key: string, revision: number): Change => ({ ...put(key, revision), type: 'delete' });

function log(...changes: Change[]): Polled {
  const entries = changes.map((change) => ({ index: change.revision, changes: [change] }));
  return { type: 'changes', entries, through: { generation: 1, index: 20 } };
}

/**
 * The watcher is at index 10 and has the keys below `b`. The page holds `c` and `d`. The leader is at `index`. With
 * `isSlow`, the watcher's buffer is full once the page has been read, until the listing waits for it.
 */
async function list(polled: Polled, { generation = 1, index = 20, isSlow = false } = {}): Promise<string[]> {
  const seen: string[] = [];
  let queuedBytes = 0;
  const sink: WatchSink = {
    event: ({ type, key, revision }) => seen.push(`${type} ${Buffer.from(key).toString()} ${revision}`),
    bookmark: () => undefined,
    synced: () => seen.push('synced'),
    end: ({ type }) => seen.push(type),
    queuedBytes: () => queuedBytes,
    drained: () => Promise.resolve(void (queuedBytes = 0)),
  };
  const watcher = new Watcher({
    ...{ sink, cluster: 7, nowMs: 0, unlistedSuffix: Buffer.from('b') },
    target: { type: 'prefix', bytes: Buffer.alloc(0) },
    positions: new Map([[partition, { generation: 1, index: 10, done: 0 }]]),
  });
  const budget = Object.assign(new MemoryBudget(defaults.limits), { availableBytes: 1000 });
  const page = new ListingPage({ from: Buffer.from('b'), to: undefined, more: false, spans: new Map() }, budget);
  for (const entry of [put('c', 12), put('d', 5)]) page.apply(entry);
  const clock = new VirtualClock();
  const done = new Listing(watcher, {
    clock,
    limits: defaults.watch,
    read: () => {
      if (isSlow) queuedBytes = defaults.watch.bufferBytesMax + 1;
      return Promise.resolve(page);
    },
    catchUp: new CatchUpReads({ read: () => Promise.resolve(polled) }, clock),
    point: () => Promise.resolve({ type: 'point', point: { generation, index } } as KvOutcome),
    partitionOf: () => partition,
    buffers: new WatchBuffers(clock, defaults.watch),
    readBudget: undefined,
  }).run();
  await clock.advance(2 * defaults.watch.contactMs);
  await done;
  expect(budget.availableBytes).toBe(1000);
  return seen;
}

test('changes within the page are applied to it, and changes to listed keys are delivered', async () => {
  const changes = log(put('c', 11), put('c', 12), remove('d', 13), put('a', 14), put('b', 15), put('c', 16));
  expect(await list(changes)).toEqual(['put a 14', 'put b 15', 'put c 16', 'synced']);
});

test('a page that reflects entries beyond its goal is sent only after their changes to listed keys', async () => {
  const changes = log(put('c', 12), put('a', 14), put('c', 16));
  expect(await list(changes, { index: 12, isSlow: true })).toEqual(['put a 14', 'put c 16', 'put d 5', 'synced']);
});

test.each<[string, Polled, number, string]>([
  ['the log is compacted', { type: 'too_old', detail: '' }, 1, 'too_old'],
  ['the partition was force-recovered', log(), 2, 'too_old'],
  ['no replica responds', { type: 'nobody' }, 1, 'no_contact'],
  ['the page outgrows the memory budget', log(put('e', 11, 100_000)), 1, 'refused'],
])('the page is not sent if %s', async (_, polled, generation, end) => {
  expect(await list(polled, { generation })).toEqual([end]);
});

test('a page without entries sends a bookmark, which shows the reader that the listing advances', () => {
  const cursors: string[] = [];
  const sink = {
    bookmark: (cursor: string) => void cursors.push(cursor),
    event: () => undefined,
  } as unknown as WatchSink;
  const target = { type: 'prefix', bytes: Buffer.alloc(0) } as const;
  const positions = new Map([[partition, { generation: 1, index: 10, done: 0 }]]);
  const watcher = new Watcher({ sink, cluster: 7, nowMs: 0, unlistedSuffix: Buffer.alloc(0), target, positions });
  watcher.beginPage()(put('a', 1), partition);
  watcher.finishPage(Buffer.from('a\0'));
  expect(cursors).toEqual([]);
  watcher.finishPage(Buffer.from('m'));
  expect(cursors).toEqual([watcher.cursor()]);
});

describe('a first page that has read two partitions from index 12 to index 14', () => {
  const other = 2 as PartitionId;
  const at = (index: number) => ({ generation: 1, index });

  /** The page holds `c` and `d`, each of which was written again at index 13. A split is at index 11. */
  async function listFrom(partitions: readonly PartitionId[]): Promise<string[]> {
    const seen: string[] = [];
    const sink = {
      event: ({ key, revision }) => void seen.push(`${Buffer.from(key).toString()} ${revision}`),
      synced: () => undefined,
      drained: () => Promise.resolve(),
      queuedBytes: () => 0,
    } satisfies Partial<WatchSink> as unknown as WatchSink;
    const target = { type: 'prefix', bytes: Buffer.alloc(0) } as const;
    const positions = new Map(partitions.map((id) => [id, { ...at(10), done: 0 }]));
    const watcher = new Watcher({ sink, cluster: 7, nowMs: 0, unlistedSuffix: Buffer.alloc(0), target, positions });
    const spans = new Map([partition, other].map((id) => [id, { first: at(12), last: at(14) }]));
    const page = new ListingPage(
      { from: target.bytes, to: undefined, more: false, spans },
      new MemoryBudget(defaults.limits),
    );
    for (const entry of [put('c', 5), put('d', 5)]) page.apply(entry);
    const child = { partition: other, from: 5, to: 9, index: 11, revision: 11, start: at(11) };
    const read = (id: PartitionId, after: { readonly index: number }): Promise<Polled> => {
      const entries = after.index < 13 ? [{ index: 13, changes: [put(id === other ? 'd' : 'c', 13)] }] : [];
      const lineage = { revisionBase: 0, children: id === other ? [] : [child] };
      return Promise.resolve({ type: 'changes', entries, through: at(14), lineage });
    };
    const clock = new VirtualClock();
    await new Listing(watcher, {
      clock,
      limits: defaults.watch,
      read: () => Promise.resolve(page),
      catchUp: new CatchUpReads({ read }, clock),
      point: () => expect.unreachable(),
      partitionOf: () => partition,
      buffers: new WatchBuffers(clock, defaults.watch),
      readBudget: undefined,
    }).run();
    return seen;
  }

  test('gets the changes between its reads in both', async () => {
    expect(await listFrom([partition, other])).toEqual(['c 13', 'd 13']);
  });

  test('also if the watcher must first find one of them in the log of its parent', async () => {
    expect(await listFrom([partition])).toEqual(['c 13', 'd 13']);
  });
});
