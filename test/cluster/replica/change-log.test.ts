/** What watchers learn of a log: only applied entries, and never with a silent gap. */
import { describe, expect, test } from 'vitest';
import { TransactionShareSpans } from '../../../src/cluster/replica/transaction-share-spans.ts';
import { Subscriptions } from '../../../src/cluster/replica/subscriptions.ts';
import { defaults } from '../../../src/config/config.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import { noResults } from '../../../src/core/kv/commands/trials.ts';
import { KeyRanges } from '../../../src/core/kv/key-ranges.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { EntryKind, type LogIndex, type Term } from '../../../src/core/raft/types.ts';
import { prefixBounds } from '../../../src/server/service/scan/merge.ts';
import { put } from '../../core/kv/partition.ts';
import { World } from './world.ts';

const afterNoOp = { generation: 1, index: 1 };

describe('a change log', () => {
  test('omits an entry that may still be truncated', async () => {
    const world = await World.start();
    const { changes } = await world.elect('n1');
    world.put('n1', 'a', 'committed');
    await world.settle();
    world.cut.add('n1' as NodeId);
    world.put('n1', 'a', 'only in this log');
    await world.settle();
    expect(changes.read(afterNoOp, 1e6)).toMatchObject({ entries: [{ index: 2 }], through: { index: 2 } });
    expect([changes.entryAt(3), changes.fingerprintAt({ generation: 1, index: 3 })]).toEqual([undefined, undefined]);
  });

  test('refuses a position that is compacted, or of another generation', async () => {
    const world = await World.start(['n1'], { logKeepEntries: 2, compactEntriesMin: 1 });
    const leader = await world.elect('n1');
    for (const key of ['a', 'b', 'c']) world.put('n1', key, 'v');
    await world.ticks(6);
    expect(leader.changes.read(afterNoOp, 1e6).type).toBe('too_old');
    expect(leader.changes.read({ generation: 1, index: 2 }, 1e6).type).toBe('changes');
    for (const generation of [0, 2]) expect(leader.changes.read({ generation, index: 2 }, 1e6).type).toBe('too_old');
  });
});

describe('the shares in a change log', () => {
  const shareOf = (key: string) =>
    ({ type: 'transaction', compare: [], then: [put(key, 'v')], otherwise: [] }) as const;
  const step = { type: 'two_phase', timeoutMs: 60_000, readBytesMax: 1024 } as const;
  const id = { home: 7, revision: 40 };
  const prepare = { ...step, step: 'prepare', id, share: shareOf('a'), waits: false, failsEarly: false } as const;

  function commitOf(revision: number): Command {
    const others = { holds: true, then: noResults, otherwise: noResults };
    const rest = { participants: [], others, positions: { then: [0], otherwise: [] }, share: shareOf('a') };
    return { ...step, step: 'commit', id: { home: 1, revision, serial: 1 }, ...rest };
  }

  async function apply(world: World, name: string, ...commands: Command[]): Promise<void> {
    for (const command of commands) {
      world.propose(name, command);
      await world.settle();
    }
  }

  /** A page of the one entry at `index`. */
  const pageAt = (world: World, index: number, name = 'n1') =>
    world.node(name).changes.read({ generation: 1, index: index - 1 }, 1);

  test('a page says which earlier share is still to come, while it is locked and after its finish', async () => {
    const world = await World.start();
    await world.elect('n1');
    await apply(world, 'n1', put('b', '2'), { ...prepare, request: undefined }, put('b', '4'));
    const locked = new KeyRanges([{ from: Buffer.from('a'), to: Buffer.from('a\0') }]);
    expect(pageAt(world, 2)).not.toHaveProperty('locked');
    expect(pageAt(world, 4)).toMatchObject({ locked: { bounds: locked.bounds }, lockedSince: 3 });

    await apply(world, 'n1', { type: 'two_phase', step: 'finish', id, revision: 3, branch: 'then' }, put('b', '6'));
    const pages = [2, 4, 5, 6].map((index) => pageAt(world, index));
    expect(pages.map((page) => ('finishedThrough' in page ? page.finishedThrough : 'all'))).toEqual([
      'all',
      2,
      'all',
      'all',
    ]);
    expect(pages[2]).toMatchObject({ entries: [{ transaction: { type: 'participant', begunBy: 3 } }] });
  });

  test('nothing is known of the shares that were applied before the replica started', () => {
    expect([9, 10].map((index) => new TransactionShareSpans(10).finishedThrough(index))).toEqual([0, 10]);
  });

  test('the earliest prepare of all later shares counts', () => {
    const spans = new TransactionShareSpans(0);
    for (const [preparedAt, appliedAt] of [
      [5, 7],
      [3, 9],
      [8, 12],
    ] as const)
      spans.add({ preparedAt, appliedAt }, 1);
    expect([1, 6, 8, 9, 11, 12].map((index) => spans.finishedThrough(index))).toEqual([1, 2, 2, 7, 7, 12]);
  });

  test('a commit in two rounds began at the position in its id', async () => {
    const world = await World.start();
    await world.elect('n1');
    await apply(world, 'n1', put('b', '2'), put('b', '3'), put('b', '4'), commitOf(2));
    expect(pageAt(world, 5)).toMatchObject({ entries: [{ transaction: { type: 'home', begunBy: 3 } }] });
  });

  test('but not if a deposed leader may have issued that id', async () => {
    const world = await World.start();
    await world.elect('n1');
    await apply(world, 'n1', put('b', '2'));
    await world.kill('n1');
    await world.elect('n2');
    await apply(world, 'n2', put('b', '4'), commitOf(2));
    expect(pageAt(world, 5, 'n2')).toMatchObject({ entries: [{ transaction: { type: 'home', begunBy: 5 } }] });
  });
});

describe('a subscription to `a` after index 10', () => {
  test.each<[string, number, Record<number, string>]>([
    ['passes the writes of other keys', 12, { 11: 'b', 12: 'b' }],
    ['stops before a write of its key', 11, { 11: 'b', 12: 'a', 13: 'b' }],
    ['stops before the entries that a snapshot has replaced', 11, { 11: 'b', 20: 'b' }],
  ])('%s', (_, through, keyByIndex) => {
    const subscriptions = new Subscriptions({ appliedIndex: () => 10, limits: defaults.raft });
    const subscription = subscriptions.add(new KeyRanges([prefixBounds(Buffer.from('a'))]), 10);
    for (const [at, key] of Object.entries(keyByIndex)) {
      const index = Number(at) as LogIndex;
      const entry = { index, term: 1 as Term, kind: EntryKind.command, body: Buffer.alloc(1) };
      subscriptions.applied(entry, [{ type: 'delete', key: Buffer.from(key), generation: 1, revision: index }]);
    }
    expect(subscription.through).toBe(through);
  });
});

test.each([
  { afterIndex: 11, through: 11 },
  { afterIndex: 15, through: 12 },
])(
  'a subscription that has passed index 12 goes back for new ranges, and never ahead: %o',
  ({ afterIndex, through }) => {
    const subscriptions = new Subscriptions({ appliedIndex: () => 10, limits: defaults.raft });
    const subscription = subscriptions.add(new KeyRanges([prefixBounds(Buffer.from('a'))]), 10);
    for (const index of [11, 12] as LogIndex[]) {
      subscriptions.applied({ index, term: 1 as Term, kind: EntryKind.command, body: Buffer.alloc(1) }, []);
    }
    subscription.replaceRanges(new KeyRanges([prefixBounds(Buffer.from('b'))]), afterIndex);
    expect(subscription.through).toBe(through);
  },
);
