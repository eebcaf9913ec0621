/** Writes have the same effect in a shared entry as in separate ones. */
import { expect, test } from 'vitest';
import { decodeCommand, encodeCommand } from '../../../src/core/kv/command.ts';
import { batchCommands, batchableKey } from '../../../src/core/kv/write-batching.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import { del, get, named, put } from './partition.ts';

test('only single puts and deletes without an idempotency key can be batched', () => {
  expect(batchableKey(encodeCommand(put('k/ü', 'v', { ttlMs: 5 })))).toBe(Buffer.from('k/ü').toString('latin1'));
  expect(batchableKey(encodeCommand(del('k')))).toBe('k');
  expect(batchableKey(encodeCommand(put('k', 'v'), named('name', 1)))).toBeUndefined();
  const items = [{ operation: put('k', 'v'), dedup: undefined }];
  const others: Command[] = [
    { type: 'batch', items },
    { type: 'transaction', compare: [], then: [get('k')], otherwise: [] },
    { type: 'sweep', expire: [], forget: [] },
  ];
  for (const command of others) expect(batchableKey(encodeCommand(command))).toBeUndefined();
});

test('batching encoded commands gives the same bytes as encoding a batch of their operations', () => {
  const operations = [
    put('a', 'one', { ttlMs: 60_000, conditions: { match: 'any', noneMatch: undefined } }),
    del('b', { match: undefined, noneMatch: [{ generation: 4, revision: 9 }] }),
    put('c', ''),
  ];
  const joined = batchCommands(operations.map((operation) => encodeCommand(operation)));
  const items = operations.map((operation) => ({ operation, dedup: undefined }));
  expect(joined.equals(encodeCommand({ type: 'batch', items }))).toBe(true);
  expect(decodeCommand(joined).command).toEqual({ type: 'batch', items });
});
