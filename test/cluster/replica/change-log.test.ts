/** What watchers learn of a log: only applied entries, and never with a silent gap. */
import { describe, expect, test } from 'vitest';
import { Subscriptions } from '../../../src/cluster/replica/subscriptions.ts';
import { defaults } from '../../../src/config/config.ts';
import { KeyRanges } from '../../../src/core/kv/key-ranges.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { EntryKind, type LogIndex, type Term } from '../../../src/core/raft/types.ts';
import { prefixBounds } from '../../../src/server/service/scan/merge.ts';
import { World } from './world.ts';

const afterNoOp = { incarnation: 1, index: 1 };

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
    expect([changes.entryAt(3), changes.fingerprintAt({ incarnation: 1, index: 3 })]).toEqual([undefined, undefined]);
  });

  test('refuses a position that is compacted, or of another generation', async () => {
    const world = await World.start(['n1'], { logKeepEntries: 2, compactEntriesMin: 1 });
    const leader = await world.elect('n1');
    for (const key of ['a', 'b', 'c']) world.put('n1', key, 'v');
    await world.ticks(6);
    expect(leader.changes.read(afterNoOp, 1e6).type).toBe('too_old');
    expect(leader.changes.read({ incarnation: 1, index: 2 }, 1e6).type).toBe('changes');
    for (const incarnation of [0, 2]) expect(leader.changes.read({ incarnation, index: 2 }, 1e6).type).toBe('too_old');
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
      subscriptions.applied(entry, [{ type: 'delete', key: Buffer.from(key), incarnation: 1, revision: index }]);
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
