/** Reads of the lease tables over an index that still has obsolete entries. */
import { expect, test, vi } from 'vitest';
import { readLeases, type LeaseTables } from '../../../../src/cluster/replica/read/lease-reads.ts';
import { encodeLeaseId, type LeaseId } from '../../../../src/core/kv/leases.ts';
import { TransactionTable } from '../../../../src/core/kv/transaction-table.ts';
import type { TimePosition } from '../../../../src/core/ports/storage.ts';

const idOf = (revision: number): LeaseId => ({ home: 1, revision });

function tablesOf(index: readonly TimePosition[], state: object): LeaseTables {
  const storage = { leaseIndex: () => Promise.resolve(index) };
  return { partition: 1, storage, state: { transactions: () => new TransactionTable(), ...state } } as never;
}

test('the keys of leases omit those that have moved on, and the keys of other leases are not looked up', async () => {
  const index = Object.entries({ own: 1, moved: 1, other: 2, gone: 3 }).map(([key, at]) => ({
    at,
    name: Buffer.from(key),
  }));
  const rows: Record<string, object> = { own: { recordRevision: 1 }, moved: { recordRevision: 9 } };
  const attachment = vi.fn((key: Buffer) => rows[key.toString()]);
  const tables = tablesOf(index, { attachment, lease: (id: LeaseId) => ({ id, revision: id.revision }) });
  const found = await readLeases(tables, { type: 'keys', ids: [idOf(1), idOf(3)], includeObsolete: true }, 0);
  expect(found).toEqual({ type: 'keys', keys: [Buffer.from('own')], more: false });
  expect(attachment.mock.calls.join()).toBe('own,moved,gone');
});

test('a stub that was opened again is listed once', async () => {
  const stub = { id: idOf(1), revision: 7 };
  const index = [4, 7].map((at) => ({ at, name: encodeLeaseId(stub.id) }));
  const found = await readLeases(tablesOf(index, { lease: () => stub }), { type: 'list', after: 0, limit: 10 }, 0);
  expect(found).toEqual({ type: 'leases', records: [stub] });
});
