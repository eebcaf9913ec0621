import { expect, test } from 'vitest';
import { copyBytesOf, measureReplicas } from '../../../src/cluster/snapshot/copy-size.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';

const totals = { keys: 10, bytes: 9360 };

test.each([
  ['both nodes compress', { bytes: 3000, isCompressed: true }, true, 3000],
  ['only the sender compresses', { bytes: 3000, isCompressed: true }, false, 10_000],
  ['only shared key prefixes save space', { bytes: 8000, isCompressed: false }, false, 8000],
  ['the tables hold overwritten values', { bytes: 50_000, isCompressed: false }, false, 10_000],
  ['the sender could not measure its state', undefined, true, 10_000],
])('the size of a copy if %s', (_, size, receiverCompresses, bytes) => {
  expect(copyBytesOf(totals, size, receiverCompresses)).toBe(bytes);
});

async function measured(tables: readonly (number | Error)[], writeBufferBytes: number, compression = false) {
  const tableBytes = (id: number) =>
    tables[id] instanceof Error ? Promise.reject(tables[id]) : Promise.resolve(tables[id] as number);
  const sizes = await measureReplicas({
    storage: { tableBytes },
    config: { compression, writeBufferBytes },
    totals: new Map(tables.map((_, id) => [id as PartitionId, totals])),
  });
  return [...sizes].map(([id, { bytes }]) => [id, bytes]);
}

test('the replicas of a node share one memtable, which no table holds yet', async () => {
  expect(await measured([3000, 1000], 500)).toEqual([
    [0, 3250],
    [1, 1250],
  ]);
  expect(await measured([0], 1e6)).toEqual([[0, 10_000]]);
});

test('a memtable is expected to compress like the tables, if those hold most of the data', async () => {
  expect(await measured([1500], 2500, true)).toEqual([[0, 2000]]);
  expect(await measured([0], 7500, true)).toEqual([[0, 7500]]);
});

test('a replica that cannot be measured is omitted', async () => {
  expect(await measured([new Error('closed'), 1000], 0)).toEqual([[1, 1000]]);
});
