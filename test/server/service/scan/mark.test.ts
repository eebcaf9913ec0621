/** The text form of marks, and the positions that they get. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { rangesMax } from '../../../../src/api/limits.ts';
import { defaults } from '../../../../src/config/config.ts';
import { formatMark, parseMark, type ScanMark } from '../../../../src/server/service/scan/mark.ts';
import type { ScanPorts } from '../../../../src/server/service/scan/merge.ts';
import { PageMarker } from '../../../../src/server/service/scan/page-marks.ts';
import { noLeader, p1, p2, scriptedPorts } from '../scripted-ports.ts';

const options = { numRuns: 500 };
const bytes = fc.uint8Array({ maxLength: 40 }).map((array) => Buffer.from(array));
const number = fc.oneof(fc.nat(300), fc.maxSafeNat());
const marks: fc.Arbitrary<ScanMark> = fc.record({
  from: bytes,
  to: fc.option(bytes, { nil: undefined }),
  cluster: fc.nat(2 ** 32 - 1),
  positions: fc.array(fc.record({ generation: number, index: number, expiresAt: number }), { maxLength: 20 }),
});

test('a mark is safe in a URL, and parses to what was formatted', async () => {
  const property = fc.property(marks, (mark) => {
    expect(formatMark(mark)).toMatch(/^[\w-]+$/);
    expect(parseMark(formatMark(mark))).toEqual(mark);
  });
  await fc.assert(property, options);
});

test('a damaged mark is rejected, or parses to one that can be sent to a partition', async () => {
  const counts = { rejected: 0, parsed: 0 };
  const property = fc.property(marks, fc.nat(), fc.nat(3), bytes, (mark, place, removed, inserted) => {
    const valid = Buffer.from(formatMark(mark), 'base64url');
    const at = place % valid.length;
    const damaged = Buffer.concat([valid.subarray(0, at), inserted.subarray(0, 3), valid.subarray(at + removed)]);
    const parsed = parseMark(damaged.toString('base64url'));
    counts[parsed === undefined ? 'rejected' : 'parsed'] += 1;
    if (parsed === undefined) return;
    expect(parsed.positions.flatMap(Object.values).every(Number.isSafeInteger)).toBe(true);
    expect(parseMark(formatMark(parsed))).toEqual(parsed);
  });
  await fc.assert(property, options);
  expect(Math.min(counts.rejected, counts.parsed)).toBeGreaterThan(50);
});

test('text that is not a whole mark is rejected', async () => {
  const positions = [{ generation: 1, index: 300, expiresAt: 0 }];
  const valid = formatMark({ from: Buffer.from('a'), to: undefined, cluster: 7, positions });
  const cut = Buffer.from(valid, 'base64url').subarray(0, -1).toString('base64url');
  for (const text of ['', `${valid}=`, ` ${valid}`, `B${valid.slice(1)}`, cut]) expect(parseMark(text)).toBeUndefined();
  await fc.assert(
    fc.property(fc.string(), (text) => parseMark(text) === undefined),
    options,
  );
});

test('the most marks fit into a request with the most partitions, the longest keys and long logs', () => {
  const key = Buffer.alloc(defaults.limits.keyBytesMax + 1, 1);
  const lengthOf = (partitions: number, expiresAt = 0): number => {
    const positions = Array.from({ length: partitions }, () => ({ generation: 1, index: 2 ** 34, expiresAt }));
    const text = formatMark({ from: key, to: key, cluster: 2 ** 32 - 1, positions });
    expect(parseMark(text)?.positions).toHaveLength(partitions);
    return text.length;
  };
  expect(lengthOf(120) - lengthOf(0)).toBeLessThan(1200);
  expect(rangesMax * lengthOf(4096, Date.UTC(2036, 0))).toBeLessThan(defaults.limits.jsonBytesMax);
});

test('a mark has the position of the first read of each partition, even if that is unknown', () => {
  const marker = new PageMarker();
  const { onPage } = marker.observing({} as ScanPorts);
  const empty = { values: [], moreAfter: undefined };
  onPage!(p2, empty);
  for (const index of [5, 6, 7]) {
    for (const partition of [p1, p2]) onPage!(partition, { ...empty, point: { generation: 1, index } });
  }
  const ports = scriptedPorts(() => noLeader);
  const query = { from: Buffer.alloc(0), to: undefined, reverse: false, keysOnly: true };
  const { positions } = marker.markOf(ports, ports.backend.layout(), query, { items: [], more: false });
  expect(positions).toMatchObject([
    { generation: 1, index: 5 },
    { generation: 0, index: 0 },
  ]);
});
