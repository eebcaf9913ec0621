/** A scan bounds the bytes that it has read from partitions and not yet delivered. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { scan, type ScanPorts } from '../../../../src/server/service/scan/merge.ts';
import { defaults } from '../../../../src/config/config.ts';
import type { KeyValue } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { localOrigin } from '../../http/fake-node.ts';

const MB = 1_000_000;
const filler = Buffer.alloc(MB);

/** One element per key, in key order. */
type Layout = readonly { readonly partition: number; readonly bytes: number }[];

/** Checks that every value is delivered whole and in order, and read once. Returns the peak read-ahead in bytes. */
async function peakReadAhead(layout: Layout, { reverse = false, limits = defaults.limits } = {}): Promise<number> {
  const stored = layout.map((item, at) => ({ ...item, key: Buffer.from(String(at).padStart(5, '0')) }));
  if (reverse) stored.reverse();
  let [ahead, peak] = [0, 0];
  const read: ScanPorts['read'] = (id, { from, to, limit, bytesMax, keysOnly }) => {
    const within = stored.filter(
      ({ partition, key }) => partition === id && key.compare(from) >= 0 && (to === undefined || key.compare(to) < 0),
    );
    const values: KeyValue[] = [];
    let pageBytes = 0;
    for (const { key, bytes } of within.slice(0, limit)) {
      const value = filler.subarray(0, keysOnly ? 0 : bytes);
      pageBytes += key.length + value.length;
      if (values.length > 0 && pageBytes > bytesMax) break;
      values.push({ key, record: { value, contentType: '', revision: 1, generation: 1, expiresAt: 0 } });
      ahead += value.length;
    }
    peak = Math.max(peak, ahead);
    const moreAfter = within.length > values.length ? values.at(-1)?.key : undefined;
    return Promise.resolve({ type: 'values', origin: localOrigin, page: { values, moreAfter }, logTime: 1 });
  };
  const partitions = [...new Set(layout.map(({ partition }) => partition as PartitionId))];
  const query = { from: Buffer.alloc(0), to: undefined, reverse, keysOnly: false };
  const delivered: string[] = [];
  for await (const items of scan(query, { partitions, read, limits, frameBytesMax: 16 * MB })) {
    for (const { key, record } of items) {
      delivered.push(`${Buffer.from(key).toString()} ${record.value.length}`);
      ahead -= record.value.length;
    }
  }
  expect(delivered).toEqual(stored.map(({ key, bytes }) => `${key.toString()} ${bytes}`));
  expect(ahead).toBe(0);
  return peak;
}

test('a run of large values in one partition does not make the others read ahead', async () => {
  const layout = Array.from({ length: 770 }, (_, at) => ({ partition: at < 70 ? 0 : at % 12, bytes: MB }));
  expect(await peakReadAhead(layout)).toBeLessThanOrEqual(12 * MB);
});

test.each([false, true])('many partitions do not hold one large value each (reverse: %s)', async (reverse) => {
  const layout = Array.from({ length: 1000 }, (_, at) => ({ partition: at % 500, bytes: MB }));
  expect(await peakReadAhead(layout, { reverse })).toBeLessThanOrEqual(50 * MB);
});

test('any mix of sizes is delivered whole and in order under a small budget', async () => {
  const item = fc.record({ partition: fc.nat(7), bytes: fc.constantFrom(0, 10, 3000, 20_000, MB) });
  const limits = { ...defaults.limits, scanBytesMax: 16_384, scanPiecesAtOnce: 1 };
  await fc.assert(
    fc.property(fc.array(item, { maxLength: 80, size: 'max' }), fc.boolean(), async (layout, reverse) => {
      expect(await peakReadAhead(layout, { reverse, limits })).toBeLessThan(3 * MB);
    }),
    { numRuns: 200 },
  );
});
