/** A new leader's passes over the lease tables. */
import { expect, test, vi } from 'vitest';
import { LeaseTimers } from '../../../../src/cluster/replica/expiry/lease-timers.ts';
import { SplitAccess } from '../../../../src/cluster/replica/write/split-access.ts';
import { encodeCommand } from '../../../../src/core/kv/command.ts';
import { encodeLeaseId, type LeaseRecord } from '../../../../src/core/kv/leases.ts';
import { TransactionTable } from '../../../../src/core/kv/transaction-table.ts';

const recordOf = (revision: number, expiresAt: number) =>
  ({ id: { home: 1, revision }, revision, expiresAt, state: 'active', owner: '' }) as LeaseRecord;

/** Each page of `tables` has one row. */
function lead(tables: { records: LeaseRecord[]; attachments?: object[] }, state: object) {
  const clock = { now: 0 };
  const rows = {
    attachments: [],
    ...tables,
    records: tables.records.map((row) => ({ name: encodeLeaseId(row.id), row })),
  };
  const leaseRows = (_: number, table: keyof typeof rows, { from }: { from: Uint8Array }) => {
    const at = from[0] ?? 0;
    const next = at + 1 < rows[table].length ? Buffer.of(at + 1) : undefined;
    return Promise.resolve({ rows: rows[table].slice(at, at + 1), next });
  };
  const onLeasesDue = vi.fn(() => new Promise(() => undefined));
  const propose = vi.fn();
  const timers = new LeaseTimers({
    partition: 1,
    state: { transactions: () => new TransactionTable(), ...state },
    storage: { leaseRows },
    limitFactor: 1,
    now: () => clock.now,
    propose,
    onLeasesDue,
    onFailure: (error: unknown) => expect.unreachable(String(error)),
  } as never);
  timers.lead();
  return { timers, clock, onLeasesDue, propose };
}

test('loading looks up no lease, and keeps the renewals and removals that overtake it', async () => {
  const [renewed, removed, untouched] = [recordOf(1, 5000), recordOf(2, 5000), recordOf(3, 5000)];
  const { timers, clock, onLeasesDue } = lead({ records: [renewed, removed, untouched] }, { leaseCount: () => 2 });
  timers.applied([
    { type: 'lease', id: renewed.id, record: { ...renewed, expiresAt: 60_000 } },
    { type: 'lease', id: removed.id, record: undefined },
  ] as never);
  await vi.waitFor(() => expect(timers.usage).toBeDefined());
  clock.now = 5000;
  timers.tick();
  expect(onLeasesDue.mock.calls).toEqual([[1, [untouched]]]);
});

test('pruning looks up only the attachments that seem obsolete, and detaches those that still are', async () => {
  const keys = ['current', 'attached again', 'overwritten', 'detached'];
  const attachments = keys.map((key) => ({ name: Buffer.from(key), row: { revision: 1 } }));
  const stored: Record<string, object> = { 'attached again': { revision: 2 }, overwritten: { revision: 1 } };
  const attachment = vi.fn((key: Buffer) => stored[key.toString()]);
  const header = (key: Buffer) => ({ revision: key.toString() === 'current' ? 1 : 2, expiresAt: 0 });
  const state = { leaseCount: () => 1, header, attachment };
  const { timers, clock, propose } = lead({ records: [recordOf(1, Infinity)], attachments }, state);
  await vi.waitFor(() => expect(timers.usage).toBeDefined());
  timers.tick();
  clock.now = 30_000;
  timers.tick();
  await vi.waitFor(() => expect(propose).toHaveBeenCalled());
  const detach = encodeCommand({ type: 'lease', step: 'detach', keys: [Buffer.from('overwritten')], forget: [] });
  expect(propose.mock.calls[0]?.[0]).toEqual(detach);
  expect(attachment.mock.calls.join()).not.toContain('current');
});

test('a split waits until the leases are loaded, and for the cleanup of those that have ended', async () => {
  const [active, ended] = [recordOf(1, Infinity), { ...recordOf(2, Infinity), state: 'ended' } as const];
  let count = 2;
  const { timers } = lead({ records: [active, ended] }, { leaseCount: () => count });
  const split = new SplitAccess({ leases: timers, state: { transactions: () => new TransactionTable() } } as never);
  const unfinished = () => split.unfinished({ from: 0, to: 1 });
  expect(unfinished()).toEqual(['the loading of its leases']);
  await new Promise(setImmediate);
  expect(unfinished()).toEqual([expect.stringContaining('the cleanup of lease')]);
  count -= 1;
  timers.applied([{ type: 'lease', id: ended.id, record: undefined }] as never);
  expect(unfinished()).toEqual([]);
});
