import { expect, test } from 'vitest';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { transactionReadBytesMax } from '../../../src/core/kv/commands/transaction.ts';
import { applyCommand, emptyMachineState } from '../../../src/core/kv/machine.ts';
import { TransactionTable } from '../../../src/core/kv/transaction-table.ts';
import { neverRestored } from '../../../src/core/kv/restore-record.ts';
import type { StateReader } from '../../../src/core/kv/types.ts';

test('a transaction stops reading once it is over its limit, and still removes the expired keys it names', () => {
  const value = Buffer.alloc(transactionReadBytesMax / 2);
  const version = { revision: 1, generation: 1, expiresAt: 0 };
  const expired = Buffer.from('k999');
  let reads = 0;
  const reader: StateReader = {
    get: () => ((reads += 1), { ...version, value, contentType: '' }),
    header: (key) => ({ ...version, valueBytes: value.length, expiresAt: expired.equals(key) ? 1 : 0 }),
    remembered: () => undefined,
    sessionHorizon: () => -1,
    restoreRecord: () => neverRestored,
    rangeRecord: () => undefined,
    lease: () => undefined,
    transactions: () => new TransactionTable(),
    leaseCount: () => 0,
    attachment: () => undefined,
  };
  const then = Array.from({ length: 1000 }, (_, i) => ({ type: 'get', key: Buffer.from(`k${i}`) }) as const);
  const body = encodeCommand({ type: 'transaction', compare: [], then, otherwise: [] });
  const applied = applyCommand({ epoch: 0 }, reader, { ...emptyMachineState, logTime: 2 }, { index: 2, term: 1, body });
  expect(applied).toMatchObject({ result: { type: 'result_too_large' }, events: [{ type: 'expire', key: expired }] });
  expect(reads).toBe(3);
});
