/** A poll skips the entries outside its filter, so it must count only for the watchers and positions that it was made for. */
import { describe, expect, test } from 'vitest';
import { Subscriptions } from '../../../../src/cluster/replica/subscriptions.ts';
import { defaults } from '../../../../src/config/config.ts';
import { KeyRanges } from '../../../../src/core/kv/key-ranges.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Entry } from '../../../../src/core/raft/types.ts';
import { prefixBounds } from '../../../../src/server/service/scan/merge.ts';
import type { ChangesResponse } from '../../../../src/server/service/watch/changes-messages.ts';
import { FeedFilter } from '../../../../src/server/service/watch/feed-filter.ts';
import type { LocalChanges } from '../../../../src/server/service/watch/local-changes.ts';
import { OpenPolls } from '../../../../src/server/service/watch/open-polls.ts';
import type { Poll } from '../../../../src/server/service/watch/poll-messages.ts';
import type { Watcher } from '../../../../src/server/service/watch/watcher.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';

const boundsOf = (prefix: string) => prefixBounds(Buffer.from(prefix));
const watcherOf = (prefix: string) => ({ keys: boundsOf(prefix) }) as unknown as Watcher;

describe('the filter of a feed', () => {
  /** A poll for a watcher of `a` after index 10 is in flight. */
  function polling() {
    let versions = 0;
    const filter = new FeedFilter(() => (versions += 1));
    filter.add(watcherOf('a'), 10);
    return { filter, inFlight: filter.current() };
  }

  test('serves a newcomer whose keys and position it covers', () => {
    const { filter, inFlight } = polling();
    expect([filter.add(watcherOf('ab'), 10), filter.accept(inFlight)]).toEqual([true, []]);
    expect(filter.current()).toBe(inFlight);
  });

  test.each([
    ['other keys', 'b', 10],
    ['more keys', '', 12],
    ['an earlier position', 'a', 9],
  ])('is replaced for a newcomer with %s, for which the poll in flight does not count', (_, prefix, index) => {
    const { filter, inFlight } = polling();
    const newcomer = watcherOf(prefix);
    expect([filter.add(newcomer, index), filter.accept(inFlight)]).toEqual([false, [newcomer]]);
    const next = filter.current();
    expect(next).toMatchObject({ previous: inFlight.version, differsAfter: index });
    expect([boundsOf('a'), newcomer.keys].map((keys) => next.ranges.covers(keys))).toEqual([true, true]);
    expect([filter.accept(next), filter.accept(inFlight)]).toEqual([[], undefined]);
  });

  test('differs from the earliest position of several newcomers', () => {
    const { filter } = polling();
    for (const index of [12, 8, 11]) filter.add(watcherOf('b'), index);
    expect(filter.current().differsAfter).toBe(8);
  });

  test('ignores the poll in flight after the feed has jumped', () => {
    const { filter, inFlight } = polling();
    filter.reset();
    expect(filter.accept(inFlight)).toBeUndefined();
  });
});

describe('after a poll of `a` has skipped a write to `b`', () => {
  const partition = 1 as PartitionId;
  const after = { generation: 1, index: 10 };
  const both = new KeyRanges([boundsOf('a'), boundsOf('b')]);

  /** The response that the next poll gets at once. */
  function respond(next: Partial<Poll> & Pick<Poll, 'filter'>): ChangesResponse | undefined {
    let appliedIndex = 10;
    const change = { type: 'delete', key: Buffer.from('b'), generation: 1, revision: 11 } as const;
    const log = [
      { index: 10, changes: [{ ...change, key: Buffer.from('a'), revision: 10 }] },
      { index: 11, changes: [change] },
    ];
    const subscriptions = new Subscriptions({ appliedIndex: () => appliedIndex, limits: defaults.raft });
    const local: LocalChanges = {
      subscribe: (_, ranges, afterIndex) => subscriptions.add(ranges, afterIndex),
      changes: (_, { index }) => {
        const entries = log.filter((entry) => entry.index > index && entry.index <= appliedIndex);
        return { type: 'changes', entries, through: { ...after, index: appliedIndex } };
      },
    };
    const polls = new OpenPolls({ local, clock: new VirtualClock(), limits: defaults.watch });
    const poll = { partition, after, waitMs: 1000, goalIndex: undefined };
    const filter = { version: 1, previous: 0, differsAfter: 10, ranges: new KeyRanges([boundsOf('a')]) };
    polls.open({ ...poll, id: 1, filter }, () => undefined);
    appliedIndex = 11;
    subscriptions.applied({ index: 11, body: Buffer.alloc(1) } as unknown as Entry, [change]);
    let found: ChangesResponse | undefined;
    polls.open({ ...poll, id: 2, ...next }, (response) => (found = response));
    return found;
  }

  test.each([
    ['the next filter, from before the write', { version: 2, previous: 1, differsAfter: 10 }],
    ['a filter whose predecessor never arrived', { version: 3, previous: 2, differsAfter: 11 }],
  ])('a poll with %s gets it', (_, filter) => {
    expect(respond({ filter: { ...filter, ranges: both } })).toMatchObject({ entries: [{ index: 11 }] });
  });

  test('a poll with the same filter from an earlier position gets the changes since then', () => {
    expect(respond({ filter: 1, after: { ...after, index: 9 } })).toMatchObject({ entries: [{ index: 10 }] });
  });

  test('a poll that names only an unknown filter is refused', () => {
    expect([respond({ filter: 1 }), respond({ filter: 2 })]).toEqual([undefined, { type: 'not_here' }]);
  });

  test('a poll in another generation inherits neither the filter nor the skipped entries', () => {
    expect(respond({ filter: 1, after: { generation: 2, index: 10 } })).toEqual({ type: 'not_here' });
  });
});
