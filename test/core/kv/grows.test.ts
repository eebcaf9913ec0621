/** The commands that a nearly full disk still accepts. */
import { expect, test } from 'vitest';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import { anyCommand, type Command } from '../../../src/core/kv/commands/table.ts';
import { get, put, del } from './partition.ts';

const batch = (...operations: Operation[]): Command => ({
  type: 'batch',
  items: operations.map((operation) => ({ operation, dedup: undefined })),
});
const transaction = (then: readonly Operation[], otherwise: readonly Operation[]): Command => ({
  type: 'transaction',
  compare: [],
  then,
  otherwise,
});

test.each([
  ['a put', true, put('a', 'x')],
  ['a delete', false, del('a')],
  ['what takes out what is due', false, { type: 'sweep', expire: [], forget: [] } satisfies Command],
  ['a batch of deletes and reads', false, batch(del('a'), get('b'))],
  ['a batch with one put', true, batch(del('a'), put('b', 'x'), get('b'))],
  ['a transaction that only reads and deletes', false, transaction([get('a'), del('a')], [get('a')])],
  ['a transaction that puts if its comparisons hold', true, transaction([del('a'), put('a', 'x')], [])],
  ['a transaction that puts if they do not', true, transaction([del('a')], [put('a', 'x')])],
])('%s: %s', (_what, expected, command) => {
  expect(anyCommand.grows(command)).toBe(expected);
});
