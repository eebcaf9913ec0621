/** The steps in which a partition runs its part of a batch. */
import { expect, test } from 'vitest';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import { planOperations, planSteps } from '../../../../src/server/service/batch/plan.ts';
import { del, get, put } from '../../../core/kv/partition.ts';

function stepsOf(...operations: Operation[]): number[][] {
  const steps = planSteps(planOperations(operations, undefined), 1024 * 1024);
  return steps.map((step) => step.operations.map(({ position }) => position));
}

test('reading and then deleting each of many keys takes one commit', () => {
  const operations = Array.from({ length: 500 }, (_, at) => [get(`k${at}`), del(`k${at}`)]).flat();
  expect(stepsOf(...operations).map(({ length }) => length)).toEqual([500, 500]);
});

test('the reads and writes of one key or tag stay in order', () => {
  expect(stepsOf(put('a', '1'), get('b'), get('a'), del('b'), del('c'), get('b'))).toEqual([[0, 4], [1, 2], [3], [5]]);
  expect(stepsOf(get('{t}a'), del('{t}b'), get('{t}c'))).toEqual([[0], [1], [2]]);
});

test('no entry has two writes of one key, however the keys alternate', () => {
  const writes = [put('a', '1'), put('b', '1'), del('a'), del('b'), put('a', '2'), del('a')];
  expect(stepsOf(...writes)).toEqual([[0, 1], [2, 3], [4], [5]]);
});
