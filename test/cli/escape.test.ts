import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { table } from '../../src/cli/terminal/table.ts';
import { escapeField, escapeLines } from '../../src/cli/terminal/escape.ts';

const text = fc.string({ unit: fc.constantFrom(...Array.from('a\\"\n\r\t\0\u001b\u007f\u009b\u2028\u202e🚢')) });

test('no control character survives in a field', async () => {
  const isSafe = (data: string | Uint8Array): boolean => !/[\p{Cc}\u2028\u202e]/u.test(escapeField(data));
  await fc.assert(fc.property(fc.oneof(text, fc.uint8Array()), isSafe));
});

test('JSON keeps its meaning', async () => {
  const survives = (value: string): boolean => JSON.parse(escapeLines(JSON.stringify(value))) === value;
  await fc.assert(fc.property(text, survives));
});

test('a table cell cannot forge a row', () => {
  expect(table([['zone=a\nn9']])).toEqual(['zone=a\\nn9']);
});
