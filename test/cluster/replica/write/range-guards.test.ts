/** Which entries after a write's first check keep its guard from passing. */
import { expect, test, vi } from 'vitest';
import { checkedBytesMax } from '../../../../src/cluster/replica/read/range-checks.ts';
import type { AppendGuard } from '../../../../src/cluster/replica/write/conditions.ts';
import { guardComparisonsMax, RangeGuards } from '../../../../src/cluster/replica/write/range-guards.ts';
import { encodeCommand, stampCommand } from '../../../../src/core/kv/command.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { Command } from '../../../../src/core/kv/commands/table.ts';
import { EntryKind, type Entry, type LogIndex, type Term } from '../../../../src/core/raft/types.ts';
import { prefixBounds } from '../../../../src/server/service/scan/merge.ts';
import { batch, del, get, increment, put, touch } from '../../../core/kv/partition.ts';
import { fixedOutcomes } from '../fixed-outcomes.ts';

const id = { home: 2, revision: 1 };
const key = Buffer.from('r/key');

/** A guard of the prefix `r/`, whose first key expires at 2000, over a log of these commands. */
function guarded(commands: readonly Command[], { logTime = 1000, copies = 1, hasSecondRange = false } = {}) {
  const log = commands.map((command, at): Entry => {
    const body = encodeCommand(command);
    stampCommand(body, { logTime, rangeEpoch: 1, generation: 1 });
    return { index: (at + 1) as LogIndex, term: 1 as Term, kind: EntryKind.command, body };
  });
  const entries = (from: number): Entry[] => log.slice(from - 1, from);
  const raft = { generation: 1, firstIndex: 1 as LogIndex, lastIndex: log.length as LogIndex, entries };
  const point = { generation: 1, index: 0 };
  const failures: unknown[] = [];
  const guards = new RangeGuards({
    outcomes: fixedOutcomes,
    raft,
    checks: {
      answer: (_, read) => read.answer({ type: 'point', origin: fixedOutcomes.origin(), verdict: 'unchanged', point }),
    },
    clock: { after: (_, run) => (run(), () => undefined) },
    leads: () => true,
    onFailure: (error) => failures.push(error),
  });
  const range = { ...prefixBounds(Buffer.from('r/')), ...point, expiresAt: 2000 };
  const ranges = Array.from({ length: copies }, () => range);
  if (hasSecondRange) ranges.push({ ...range, ...prefixBounds(Buffer.from('s/')), expiresAt: 1500 });
  let guard!: AppendGuard;
  guards.check({ ranges }, { deadlineAt: 1, answer: () => undefined }, (given) => (guard = given));
  return { guard, raft, failures };
}

function prepare(operation: Operation): Command {
  const share = { type: 'transaction', compare: [], then: [operation], otherwise: [] } as const;
  const options = { timeoutMs: 1000, readBytesMax: 100, waits: true, failsEarly: false, request: undefined };
  return { type: 'two_phase', step: 'prepare', id, share, ...options };
}

test.each<[string, boolean, Command]>([
  ['a put', false, put('r/key', 'v')],
  ['a delete', false, del('r/key')],
  ['a touch', false, batch(touch('r/key', 1))],
  ['a later write of a batch', false, batch(put('a', 'v'), put('r/key', 'v'))],
  ['an else branch', false, { type: 'transaction', compare: [], then: [], otherwise: [increment('r/key')] }],
  ['a prepared write', false, prepare(put('r/key', 'v'))],
  ['the cleanup of a lease', false, { type: 'lease', step: 'detach', keys: [key], forget: [] }],
  ['a restore', false, { type: 'restore', step: 'close', attempt: 1 }],
  ['writes next to the range', true, batch(put('r.', 'v'), put('r0', 'v'))],
  ['a prepared read', true, prepare(get('r/key'))],
  ['a finish', true, { type: 'two_phase', step: 'finish', id, revision: 1, branch: 'then' }],
  ['a renewal', true, { type: 'lease', step: 'renew', ids: [id], owner: undefined }],
  ['a sweep', true, { type: 'sweep', expire: [{ key, version: { revision: 1, generation: 1 } }], forget: [] }],
])('after %s, it returns %s', (_, holds, command) => {
  const { guard, failures } = guarded([put('a', 'v'), command, put('z', 'v')]);
  expect([guard(1000), failures]).toEqual([holds, []]);
});

test("a key expires by the write's time, or by a later one in the log", () => {
  expect([1999, 2000].map(guarded([]).guard)).toEqual([true, false]);
  expect(guarded([put('a', 'v')], { logTime: 2000 }).guard(1000)).toBe(false);
});

test('it fails if only one of several ranges has changed or expired', () => {
  expect(guarded([put('s/key', 'v')], { hasSecondRange: true }).guard(1000)).toBe(false);
  expect([1499, 1500].map(guarded([], { hasSecondRange: true }).guard)).toEqual([true, false]);
});

test.each([{ firstIndex: 2 }, { generation: 2 }])('it fails once the log has %o', (change) => {
  const { guard, raft } = guarded([put('a', 'v'), put('z', 'v')]);
  Object.assign(raft, change);
  expect(guard(1000)).toBe(false);
});

test.each(['changed', 'locked', 'contended', 'too_old'] as const)(
  'a write whose first check finds `%s` is not proposed',
  (verdict) => {
    const guards = new RangeGuards({
      outcomes: fixedOutcomes,
      raft: guarded([]).raft,
      checks: {
        answer: (_, read) =>
          read.answer({ type: 'point', origin: fixedOutcomes.origin(), verdict, point: { generation: 1, index: 0 } }),
      },
      clock: { after: () => () => undefined },
      leads: () => true,
      onFailure: () => undefined,
    });
    const [answer, propose] = [vi.fn(), vi.fn()];
    guards.check({ ranges: [] }, { deadlineAt: 1, answer }, propose);
    expect(propose).not.toHaveBeenCalled();
    expect(answer.mock.calls).toMatchObject([[{ type: 'conflict' }]]);
  },
);

test('its work is bounded', () => {
  expect(guarded([put('a', 'v'.repeat(checkedBytesMax)), put('z', 'v')]).guard(1000)).toBe(false);
  expect(guarded([put('a', 'v'), put('z', 'v')], { copies: guardComparisonsMax }).guard(1000)).toBe(false);
});

test('it reports a corrupt entry instead of throwing', () => {
  const { guard, raft, failures } = guarded([put('a', 'v')]);
  raft.entries = () => {
    throw new Error('corrupt');
  };
  expect([guard(1000), failures]).toEqual([false, [new Error('corrupt')]]);
});
