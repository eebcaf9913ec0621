/** Positions, file names, times and the pace of bases. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { decodePosition, encodePosition } from '../../src/api/backup/position.ts';
import { nameFile, parseName } from '../../src/archive/names.ts';
import { parseTime } from '../../src/archive/times.ts';
import { BasePace } from '../../src/archive/write/base-pace.ts';
import { cursorAllowanceBytes } from '../../src/server/http/watch-resume.ts';

const count = fc.maxSafeNat();
const id = fc.stringMatching(/^[0-9a-f]{16}$/);

describe('a position', () => {
  const mark = fc.record(
    { partition: count, hashFrom: count, generation: count, index: count, fingerprint: count, logTime: count },
    { noNullPrototype: true },
  );

  test('decodes to what was encoded, and no other text does', async () => {
    const position = fc.record({ clusterId: id, takenAtMs: count, marks: fc.array(mark, { minLength: 1 }) });
    await fc.assert(
      fc.property(position, (one) => {
        expect(decodePosition(encodePosition(one))).toEqual(one);
      }),
    );
    await fc.assert(
      fc.property(position, fc.nat(), fc.string({ maxLength: 3 }), (one, at, inserted) => {
        const whole = encodePosition(one);
        const text = whole.slice(0, at % whole.length) + inserted + whole.slice((at % whole.length) + 1);
        const decoded = decodePosition(text);
        expect(decoded === undefined ? text : encodePosition(decoded)).toBe(text);
      }),
    );
  });

  test('fits into the room that a request has for each partition', () => {
    const largest = {
      partition: 9999,
      hashFrom: 2 ** 32 - 1,
      generation: 512,
      index: 2 ** 44,
      fingerprint: 2 ** 32 - 1,
      logTime: 2 ** 44,
    };
    const marks = Array.from({ length: 4096 }, () => largest);
    expect(encodePosition({ clusterId: 'c'.repeat(32), takenAtMs: 2 ** 44, marks }).length).toBeLessThan(
      cursorAllowanceBytes(4096),
    );
  });
});

test('a name parses to the file that it names, and no other name does', async () => {
  const timeMs = fc.integer({ min: 0, max: 2 ** 44 });
  const file = fc.oneof(
    fc.record({
      kind: fc.constant('base' as const),
      order: timeMs,
      timeMs,
      id,
      previous: fc.option(id, { nil: undefined }),
      base: fc.constant(undefined),
    }),
    fc.record({
      kind: fc.constant('increment' as const),
      order: timeMs,
      timeMs,
      id,
      previous: id,
      base: fc.option(id, { nil: undefined }),
    }),
  );
  await fc.assert(
    fc.property(file, (fields) => {
      const { name } = nameFile(fields);
      expect(parseName(name)).toEqual({ ...fields, name });
      for (const other of [
        `${name}.bak`,
        `.${name}`,
        name.replace('.ndjson', ' (1).ndjson'),
        name.replace(/T\d\d/, 'T25'),
      ]) {
        expect(parseName(other)).toBeUndefined();
      }
    }),
  );
});

describe('a time', () => {
  const noon = Date.UTC(2030, 0, 31, 12);

  test.each([
    ...['2030-01-31T12:00:00Z', '2030-01-31T12:00Z', '2030-01-31t12:00:00.000z', ' 2030-01-31 12:00:00 UTC\n'],
    ...['2030-01-31T13:00:00+01:00', '2030-01-31 06:30:00 -0530', '2030-01-31 14:00:00+02', '20300131T120000.000Z'],
    ...['2030-01-31T12:00:00,000999999+00:00', '90m ago', '1h30m ago', '90 minutes AGO', '1.5 hours ago'],
  ])('%j is accepted', (text) => expect(parseTime(text, noon + 90 * 60_000)).toBe(noon));

  test.each([
    ...['', '2030-01-31', '2030-01-31T12:00:00', '12:00Z', '2030-02-30T12:00:00Z', '2030-01-31T24:30Z', '1896091200'],
    ...['2030-01-31T12:00+25:00', '10m', '10 ago', '-5m ago', '1 month ago', 'yesterday'],
  ])('%j is refused', (text) => expect(parseTime(text, noon)).toBeUndefined());

  test('in ISO 8601 keeps its milliseconds, and no text throws', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 2 ** 44 }), (ms) => parseTime(new Date(ms).toISOString(), 0) === ms),
    );
    await fc.assert(fc.property(fc.string(), (text) => !Number.isNaN(parseTime(text, 0))));
  });
});

describe('a base', () => {
  const root = nameFile({
    kind: 'base',
    order: 1,
    timeMs: 0,
    id: 'a'.repeat(16),
    previous: undefined,
    base: undefined,
  }).name;
  const clockOf = (nowMs: () => number) => ({ monotonicMs: nowMs, wallMs: nowMs, after: () => () => undefined });
  const MiB = 2 ** 20;

  test('is due daily, or once the increments outgrow it', () => {
    const pace = new BasePace(
      7 * 86_400_000,
      clockOf(() => 0),
    );
    const isDue = (grownMiB: number, hours: number) =>
      pace.isDue({ root, rootBytes: 100 * MiB, grownBytes: grownMiB * MiB }, hours * 3_600_000);
    expect([isDue(99, 23), isDue(101, 1), isDue(0, 24), isDue(0, -24)]).toEqual([false, true, true, true]);
  });

  test('follows expired positions at a bounded rate, and rests for as long as it took', () => {
    let now = 0;
    const pace = new BasePace(
      86_400_000,
      clockOf(() => now),
    );
    let bases = 0;
    for (; now < 3_600_000; now += 1000) {
      if (!pace.isDue(undefined, 0)) continue;
      bases += 1;
      pace.ended({ startedAtMs: now, isStored: true });
    }
    expect(bases).toBe(10 + 11);
    now += 86_400_000;
    pace.ended({ startedAtMs: now - 5000, isStored: false });
    expect([4999, 1].map((ms) => ((now += ms), pace.isDue(undefined, 0)))).toEqual([false, true]);
  });
});
