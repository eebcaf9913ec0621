/** Large histories are checked efficiently, and one that is too hard never passes. */
import { expect, test } from 'vitest';
import { checkHistory, type CheckResult } from '../tools/history/check.ts';
import type { Operation } from '../tools/history/types.ts';
import { linearizableHistory, seeded, type HistoryShape } from './generator.ts';

/** Several times what the search needs, and far less than an exponential one would. */
const stepsMax = 200_000;

const typical: HistoryShape = { operations: 60_000, clients: 10, keys: 40, unknownShare: 0.03, deleteShare: 0.1 };
const shapes: readonly (readonly [string, HistoryShape])[] = [
  ['60,000 operations on 40 keys', typical],
  ['a quarter of them unknown', { ...typical, operations: 20_000, unknownShare: 0.25 }],
  ['10,000 operations on one key', { ...typical, operations: 10_000, keys: 1 }],
  ['the same without revisions', { ...typical, operations: 10_000, keys: 1, revisionShare: 0 }],
  [
    '20,000 operations with five values and no revisions',
    { ...typical, operations: 20_000, revisionShare: 0, values: 5 },
  ],
  ['fifty clients on one key', { ...typical, operations: 10_000, clients: 50, keys: 1 }],
];

test.each(shapes)('%s', (_, shape) => {
  const operations = linearizableHistory(shape, seeded(1));
  const accepted = counted(operations);
  expect(accepted.result).toMatchObject({ type: 'linearizable', keys: shape.keys, operations: shape.operations });
  const last = operations.findLastIndex(({ op, output }) => op === 'get' && output !== null);
  const stale = operations.find(
    ({ op, output, key }) => op === 'put' && output !== null && key === operations[last]!.key,
  )!;
  // With few distinct values, an old one may have been written again.
  for (const value of shape.values === undefined ? ['never put', stale.input!] : ['never put']) {
    const refused = counted(operations.with(last, { ...operations[last]!, output: { value } }));
    expect(refused.result.type).toBe('violation');
    expect(refused.steps).toBeLessThan(stepsMax);
  }
  expect(accepted.steps).toBeLessThan(stepsMax);
});

test('running out of steps is undecided, not a pass, and names the keys', () => {
  const operations = linearizableHistory({ ...typical, operations: 2000, keys: 2 }, seeded(1));
  const result = checkHistory(operations, { stepsMax: 10 });
  expect(result).toEqual({ type: 'undecided', keys: expect.arrayContaining(['k0', 'k1']) as unknown, steps: 20 });
});

test('running out of time on the given clock is undecided', () => {
  const operations = linearizableHistory({ ...typical, operations: 2000, keys: 1 }, seeded(1));
  let nowMs = 0;
  const nextMs = (): number => nowMs++;
  expect(checkHistory(operations, { time: { nowMs: nextMs, msMax: 1 } }).type).toBe('undecided');
  expect(checkHistory(operations, { time: { nowMs: nextMs, msMax: 1000 } }).type).toBe('linearizable');
});

test('a violation is reported even if the steps do not suffice to find its shortest prefix', () => {
  const hard = linearizableHistory({ ...typical, operations: 2000, keys: 1 }, seeded(1));
  const wrong = { ...hard.find(({ op }) => op === 'get')!, call: 1e6, return: 1e6, output: { value: 'never put' } };
  expect(checkHistory([...hard, wrong], { stepsMax: 10 })).toMatchObject({ type: 'violation', unplaced: [wrong] });
});

test('a violation on one key takes precedence over an undecided key', () => {
  const hard = linearizableHistory({ ...typical, operations: 2000, keys: 1 }, seeded(1));
  const wrong = { ...hard.find(({ op }) => op === 'get')!, key: 'wrong', output: { value: 'never put' } };
  expect(checkHistory([...hard, wrong], { stepsMax: 10 })).toMatchObject({ type: 'violation', key: 'wrong' });
});

/** A violation reports no steps, so this bounds them by the clock readings, of which there is one per 512 steps. */
function counted(operations: readonly Operation[]): { readonly result: CheckResult; readonly steps: number } {
  let readings = 0;
  const result = checkHistory(operations, { time: { nowMs: () => readings++, msMax: Infinity } });
  return { result, steps: 512 * readings };
}
