/** What a copy sends to the child for the entries that the parent applies meanwhile. */
import { expect, test } from 'vitest';
import type { ChildStep } from '../../../src/cluster/split/child-calls.ts';
import { Copy } from '../../../src/cluster/split/copy.ts';
import type { Parent } from '../../../src/cluster/split/parent.ts';
import { inherited } from '../../../src/cluster/split/rows.ts';
import type { SplitRow } from '../../../src/core/kv/split-rows.ts';
import type { StateWrite } from '../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { keyThat, upper } from '../../core/kv/split-partition.ts';

const mebibyte = 1024 * 1024;
const key = Buffer.from(keyThat('moves'));
const fields = { contentType: 'text/plain', revision: 7, generation: 1, expiresAt: 0 };

/** A copy that has read all pages of an empty parent, so that only changes remain to be sent. */
async function filledCopy(range = upper) {
  const loaded: SplitRow[] = [];
  let apply = (_writes: readonly StateWrite[]): void => expect.unreachable('the copy follows no changes');
  const none = () => Promise.resolve([]);
  const parent = {
    leadership: {
      check: () => undefined,
      replica: {
        split: { observe: ({ applied }: { applied: typeof apply }) => void (apply = applied) },
        machineState: () => ({ keys: 0, remembered: 0, appliedIndex: 1, logTime: 0 }),
        configuration: () => ({ configuration: { generation: 1 } }),
        range: () => ({ revisionBase: 0 }),
        logClock: { now: () => 0 },
      },
      storage: {
        state: () => ({ sessionHorizon: () => -1 }),
        values: () => Promise.resolve({ values: [] }),
        rememberedResults: none,
        leaseIndex: none,
      },
    },
    ports: {
      farthestMs: () => 0,
      limits: { pageBytes: mebibyte, pagesPerRead: 1, entryBytes: mebibyte },
      clock: { monotonicMs: () => 0 },
    },
    status: {},
    check: () => undefined,
    retry: () => Promise.resolve({ rows: [] }),
    send: () => Promise.resolve({ accepted: true }),
    sendAll(_child: PartitionId, steps: ChildStep[]) {
      for (const step of steps) if (step.step === 'load') loaded.push(...step.rows);
      return Promise.resolve({ accepted: true });
    },
  };
  const copy = new Copy(parent as unknown as Parent, { ...range, partition: 2 as PartitionId, revision: Infinity }, 1);
  await copy.fill();
  return { copy, loaded, apply, parent };
}

function puts(count: number, valueBytes: number): StateWrite[] {
  const record = { ...fields, value: Buffer.alloc(valueBytes) };
  return Array.from({ length: count }, (_, n) => ({
    type: 'put',
    key: Buffer.from(`k${n}`),
    record,
    expiresBefore: 0,
  }));
}

const wholeRange = { from: 0, to: 0xffff_ffff };

test('a backlog within the limit reaches the child', async () => {
  const { copy, loaded, apply } = await filledCopy(wholeRange);
  apply(puts(60, mebibyte));
  await copy.approach();
  expect(copy.isCaughtUp).toBe(false);
  await copy.sendChanges();
  expect(copy.isCaughtUp).toBe(true);
  expect(loaded.length).toBe(60);
});

test.each([
  ['large', 65, mebibyte],
  ['small', 220_000, 1],
])('an attempt that has dropped a backlog of %s rows never catches up', async (_, count, valueBytes) => {
  const { copy, apply } = await filledCopy(wholeRange);
  apply(puts(count, valueBytes));
  expect(copy.isCaughtUp).toBe(false);
  apply(puts(1, 1));
  await expect(copy.sendChanges()).rejects.toThrow('written faster than its child can follow');
  expect(copy.isCaughtUp).toBe(false);
});

test('only the last version of a moving key is sent, and none of a key that stays', async () => {
  const { copy, loaded, apply } = await filledCopy();
  const record = { ...fields, value: Buffer.from('v') };
  apply([
    { type: 'put', key, record, expiresBefore: 0 },
    { type: 'put', key: Buffer.from(keyThat('stays')), record, expiresBefore: 0 },
    { type: 'delete', key, expiresBefore: 0 },
  ]);
  await copy.sendChanges();
  expect(loaded).toEqual([{ table: 'value', key, record: undefined }]);
});

test('an attempt fails if the child refuses a load', async () => {
  const { copy, parent } = await filledCopy();
  parent.sendAll = () => Promise.resolve({ accepted: false });
  await expect(copy.sendChanges()).rejects.toThrow('lost a part of the copy');
});

const name = Buffer.alloc(16, 1);
const id = { home: 1, revision: 3 };
const attachment = { lease: id, recordRevision: 3, revision: 3 };
const lease = { id, state: 'active', owner: '', revision: 3, ttlMs: 5000, expiresAt: 9000, stubs: [4] };
const remembered = { at: 5, digest: Buffer.alloc(16), result: { type: 'deleted', revision: 4 } };

test.each<[string, object, object]>([
  ['an attachment', { type: 'attachment', key, attachment }, { table: 'attachment', key, record: attachment }],
  ['the end of an attachment', { type: 'attachment', key }, { table: 'attachment', key }],
  [
    'a lease, as a stub',
    { type: 'lease', id, record: lease },
    { table: 'lease', id, record: { ...lease, ttlMs: 0, expiresAt: 0, stubs: [] } },
  ],
  ['the end of a lease', { type: 'lease', id }, { table: 'lease', id }],
  ['an idempotency record', { type: 'remember', name, remembered }, { table: 'idempotency', name, record: remembered }],
  ['the end of an idempotency record', { type: 'forget', name }, { table: 'idempotency', name }],
  ['the horizon of sessions', { type: 'horizon', issuedAt: 9 }, { table: 'horizon', issuedAt: 9 }],
])('the child is sent %s', async (_, write, row) => {
  const { copy, loaded, apply } = await filledCopy();
  apply([write as StateWrite]);
  expect(copy.isCaughtUp).toBe(false);
  await copy.sendChanges();
  expect(loaded).toEqual([row]);
});

test('the child gets a stub only for a lease record from before its own revision', () => {
  const row = { table: 'lease', id, record: lease } as SplitRow;
  expect(inherited(row, { ...upper, revision: 4 })).toBeDefined();
  expect(inherited(row, { ...upper, revision: 3 })).toBeUndefined();
});
