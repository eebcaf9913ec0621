/** How a leader answers the `unchanged` read from its log and its lock table. */
import { describe, expect, test } from 'vitest';
import { checkedBytesMax } from '../../../../src/cluster/replica/read/range-checks.ts';
import type { Command } from '../../../../src/core/kv/commands/table.ts';
import { neverSplit } from '../../../../src/core/kv/range-record.ts';
import { batch, del, get, increment, match, put, touch, transaction } from '../../../core/kv/partition.ts';
import { upper } from '../../../core/kv/split-partition.ts';
import { World } from '../world.ts';
import { CheckedPartition } from './checked-partition.ts';

const [one, other] = [1, 2].map((revision) => ({ home: 2, revision })) as [Id, Id];
type Id = { readonly home: number; readonly revision: number };

function withKey(): CheckedPartition {
  const leader = new CheckedPartition();
  leader.apply(put('r/old', '1'));
  return leader;
}

/** Puts outside the range that total about this many bytes. */
function noise(bytes: number): Command[] {
  return Array.from({ length: bytes / 16_384 }, (_, at) => put(`x/${at}`, 'v'.repeat(16_384)));
}

describe('the log', () => {
  test.each<[string, Command[]]>([
    ['an insert', [put('r/new', 'v')]],
    ['the first key of the range', [put('r/', 'v')]],
    ['a put of the same value', [put('r/old', '1')]],
    ['a delete', [del('r/old')]],
    ['an increment', [transaction(increment('r/old'))]],
    ['a touch in a batch', [batch(put('x', 'v'), touch('r/old', 5000))]],
    ['a touch in a transaction', [transaction(touch('r/old', 5000))]],
    ['one write of a batch', [batch(put('x', 'v'), del('r/old'))]],
    ['an insert that was deleted again', [put('r/new', 'v'), del('r/new')]],
  ])('shows %s', async (_, commands) => {
    const leader = withKey();
    const mark = leader.mark('r/');
    leader.apply(put('a', 'v'), ...commands, put('z', 'v'));
    expect(await leader.check([mark])).toBe('changed');
  });

  test.each<[string, Command[]]>([
    ['the keys next to the range', [put('r.', 'v'), put('r0', 'v')]],
    ['a put whose condition failed', [put('r/old', '2', { conditions: match(99) })]],
    ['a delete of an absent key', [del('r/none')]],
    ['a touch outside the range', [batch(touch('x', 5000))]],
  ])('ignores %s', async (_, commands) => {
    const leader = withKey();
    const mark = leader.mark('r/');
    leader.apply(...commands);
    expect(await leader.check([mark])).toBe('unchanged');
  });

  test('shows a prepared write, whose revision is older than the mark', async () => {
    const leader = withKey();
    const finish = leader.prepare(other, [put('r/new', 'v')]);
    const mark = leader.mark('r/');
    finish();
    expect(leader.partition.records.get('r/new')?.revision).toBeLessThanOrEqual(mark.index);
    expect(await leader.check([mark])).toBe('changed');
  });

  test('shows a prepared touch once it has finished, but not one of the other branch', async () => {
    const leader = withKey();
    leader.apply(put('s/old', '1'));
    const marks = [leader.mark('r/'), leader.mark('s/')];
    leader.prepare(other, [touch('r/old', 5000)], [touch('s/old', 5000)])();
    expect(await Promise.all(marks.map((mark) => leader.check([mark])))).toEqual(['changed', 'unchanged']);
  });

  test('ignores a prepared touch of its own transaction, or of one that was aborted', async () => {
    const leader = withKey();
    const mark = leader.mark('r/');
    leader.prepare(other, [touch('r/old', 5000)]);
    leader.apply({ type: 'two_phase', step: 'abort', id: other });
    leader.prepare(one, [touch('r/old', 5000)]);
    expect(await leader.check([mark], one)).toBe('unchanged');
  });

  test('is compared with each range from its own position on', async () => {
    const leader = withKey();
    const [early, stale] = [leader.mark('q/'), leader.mark('r/')];
    leader.apply(put('r/new', 'v'));
    expect(await leader.check([early, leader.mark('r/')])).toBe('unchanged');
    expect(await leader.check([leader.mark('q/'), stale])).toBe('changed');
  });

  test('need not show an expiry yet', async () => {
    const leader = withKey();
    const mark = leader.mark('r/', { expiresAt: 2000 });
    leader.logTime = 1999;
    expect(await leader.check([mark])).toBe('unchanged');
    leader.logTime = 2000;
    expect(await leader.check([mark])).toBe('changed');
  });

  test('need not show an expiry in only one of several ranges', async () => {
    const leader = withKey();
    const marks = [leader.mark('q/'), leader.mark('r/', { expiresAt: 2000 }), leader.mark('s/')];
    leader.logTime = 2000;
    expect(await leader.check(marks)).toBe('changed');
  });

  test('may show the removal of an expired key that the scan omitted, but not its replacement', async () => {
    const leader = withKey();
    const revision = leader.apply(put('r/swept', 'v', { ttlMs: 1 }));
    leader.apply(put('r/replaced', 'v', { ttlMs: 1 }));
    leader.logTime += 1;
    const mark = leader.mark('r/');
    const expire = [{ key: Buffer.from('r/swept'), version: { revision, generation: 1 } }];
    leader.apply({ type: 'sweep', expire, forget: [] });
    expect(await leader.check([mark])).toBe('unchanged');
    leader.apply(put('r/replaced', 'v'));
    expect(await leader.check([mark])).toBe('changed');
  });
});

test('a sender that does not know of a split gets no verdict, because it would not ask the child', async () => {
  const leader = withKey();
  const mark = leader.mark('r/');
  const child = { partition: 2, ...upper, index: 1, revision: 1, start: { generation: 1, index: 1 } };
  leader.partition.rangeRecord = { ...neverSplit, children: [child] };
  expect(await leader.check([mark])).toBe('no_leader');
});

describe('unknown history fails:', () => {
  test('a compacted entry', async () => {
    const leader = withKey();
    const mark = leader.mark('r/');
    leader.firstIndex = leader.apply(put('x', 'v'), put('y', 'v'));
    expect(await leader.check([mark])).toBe('too_old');
    expect(await leader.check([{ ...mark, index: leader.firstIndex - 1 }])).toBe('unchanged');
  });

  test('the compacted prepare of a transaction that has finished since', async () => {
    const leader = withKey();
    const finish = leader.prepare(other, [touch('r/old', 5000)]);
    const mark = leader.mark('r/');
    leader.firstIndex = mark.index + 1;
    finish();
    expect(await leader.check([mark])).toBe('too_old');
  });

  test('another generation', async () => {
    const leader = withKey();
    expect(await leader.check([leader.mark('r/', { generation: 2 })])).toBe('too_old');
  });

  test('an earlier generation in only one of several ranges', async () => {
    const leader = withKey();
    const old = leader.mark('r/');
    leader.generation = 2;
    expect(await leader.check([leader.mark('q/'), old, leader.mark('s/')])).toBe('too_old');
  });

  test('an index beyond the applied one', async () => {
    const leader = withKey();
    expect(await leader.check([leader.mark('r/', { index: 2 })])).toBe('too_old');
  });

  test('a partition that is closed for a restore', async () => {
    const leader = withKey();
    leader.partition.restoreRecord = { ...leader.partition.restoreRecord, phase: 'loading' };
    expect(await leader.check([leader.mark('r/')])).toBe('restoring');
  });
});

describe('a lock', () => {
  test('fails a check at once if its transaction may write to the range, in either branch', async () => {
    for (const branches of [
      [[put('r/new', 'v')], []],
      [[], [del('r/old')]],
    ] as const) {
      const leader = withKey();
      leader.prepare(other, ...branches);
      expect(await leader.check([leader.mark('r/')])).toBe('locked');
    }
  });

  test('is ignored if it is its own, outside the range, or only for reading', async () => {
    const leader = withKey();
    leader.prepare(one, [put('r/new', 'v')]);
    leader.prepare(other, [get('r/old'), put('s', 'v')]);
    expect(await leader.check([leader.mark('r/')], one)).toBe('unchanged');
  });

  test('counts in any of the ranges, behind locks that are ignored, and for any write of its transaction', async () => {
    const leader = withKey();
    leader.prepare(one, [get('q/read')]);
    leader.prepare(other, [put('a', 'v'), put('r/new', 'v')]);
    expect(await leader.check([leader.mark('q/'), leader.mark('r/'), leader.mark('s/')])).toBe('locked');
  });

  test('lets exactly one of several transactions check again', async () => {
    const leader = withKey();
    const ids = [1, 2, 3, 4, 5].map((revision) => ({ home: 2, revision }));
    for (const id of ids) leader.prepare(id, [put(`r/${id.revision}`, 'v')]);
    const verdicts = await Promise.all(ids.map((id) => leader.check([leader.mark('r/')], id)));
    expect(verdicts.toSorted()).toEqual(['contended', 'locked', 'locked', 'locked', 'locked']);
  });

  test('counts although its transaction finishes while the log is read', async () => {
    const leader = withKey();
    const mark = leader.mark('r/');
    leader.apply(...noise(256 * 1024));
    const finish = leader.prepare(other, [put('r/new', 'v')]);
    leader.onYield = finish;
    expect(await leader.check([mark])).toBe('locked');
  });
});

describe('a long log', () => {
  test('is read in slices up to the limit, and fails beyond it', async () => {
    const leader = withKey();
    const old = leader.mark('r/');
    leader.apply(...noise(256 * 1024));
    const recent = leader.mark('r/');
    leader.apply(...noise(checkedBytesMax - 128 * 1024));
    expect(await leader.check([recent])).toBe('unchanged');
    expect(leader.yields).toBeGreaterThan(checkedBytesMax / (128 * 1024));
    leader.fireTimers();
    expect(await leader.check([old])).toBe('too_old');
  });

  test('is decoded once for a burst of checks, and then forgotten', async () => {
    const leader = withKey();
    const mark = leader.mark('r/');
    leader.apply(...Array.from({ length: 500 }, (_, at) => put(`x/${at}`, 'v')));
    const verdicts = await Promise.all(Array.from({ length: 1000 }, () => leader.check([mark])));
    expect([new Set(verdicts), leader.decoded]).toEqual([new Set(['unchanged']), 500]);
    leader.fireTimers();
    await leader.check([mark]);
    expect(leader.decoded).toBe(1000);
  });

  test.each<[string, (leader: CheckedPartition) => unknown, string]>([
    ['is compacted', (leader) => (leader.firstIndex = 17), 'too_old'],
    ['loses its leader', (leader) => (leader.leads = false), 'not_leader'],
  ])('that %s between two slices gives no answer of unchanged', async (_, happen, expected) => {
    const leader = withKey();
    const mark = leader.mark('r/');
    leader.apply(...noise(256 * 1024));
    leader.onYield = () => void happen(leader);
    expect(await leader.check([mark])).toBe(expected);
  });
});

test('the position of a page precedes a write that is applied while storage reads it', async () => {
  const world = await World.start(['n1', 'n2', 'n3']);
  const leader = await world.elect('n1');
  const storage = world.storage('n1');
  const values = storage.values.bind(storage);
  let resume: (() => void) | undefined;
  storage.values = async (...read) => {
    const page = await values(...read);
    await new Promise<void>((resolve) => (resume = resolve));
    return page;
  };
  const index = leader.machineState().appliedIndex;
  const { outcomes } = world.range('n1', { reportsPoint: true });
  await world.settle();
  await expect.poll(() => resume).toBeDefined();
  world.put('n1', 'a', 'v');
  await world.settle();
  expect(leader.machineState().appliedIndex).toBe(index + 1);
  resume?.();
  await expect.poll(() => outcomes[0]).toMatchObject({ page: { values: [], point: { generation: 1, index } } });
});

test('a storage error is reported to the node, and the read goes to another leader', async () => {
  const leader = withKey();
  const error = new Error('corrupt');
  leader.onRead = () => {
    throw error;
  };
  expect([await leader.check([leader.mark('r/', { index: 0 })]), leader.failures]).toEqual(['not_leader', [error]]);
});
