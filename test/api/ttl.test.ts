import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseTtl, ttlMsMax } from '../../src/api/ttl.ts';

test.each([
  ['1500ms', 1500],
  ['60s', 60_000],
  ['1.5s', 1500],
  ['1.1s', 1100],
  ['5m', 300_000],
  ['1h30m', 5_400_000],
  ['2h', 7_200_000],
  ['1d', 86_400_000],
  ['1d2h3m4s5ms', 93_784_005],
  ['60', 60_000],
  ['1ms', 1],
  ['3650d', ttlMsMax],
  ['0.001s', 1],
  ['60S', 60_000],
  ['5 s', 5_000],
  ['1 h', 3_600_000],
  ['5min', 300_000],
  ['5MIN', 300_000],
  ['1H30M', 5_400_000],
  ['2 Hours 5 secs', 7_205_000],
  ['1w', 604_800_000],
  ['PT1H', 3_600_000],
  ['PT5M', 300_000],
  ['pt0.5s', 500],
  ['P1W', 604_800_000],
  ['P1DT1M', 86_460_000],
  ['3600.0', 3_600_000],
  ['1.5', 1500],
  ['0.30000000000000004', 300],
  ['2.592e+06', 2_592_000_000],
  ['59m59.999999812s', 3_600_000],
  ['1.000001ms', 2],
  ['1500µs', 2],
  ['500µs', 1],
  ['1ns', 1],
  ['1e-05', 1],
  ['1e3', 1_000_000],
  ['1.0E3', 1_000_000],
  ['.5', 500],
  ['.5s', 500],
  ['1s2us3ns', 1001],
  ['PT59M59.999999812S', 3_600_000],
  ['1:00:00', 3_600_000],
  ['2 days, 0:00:01.500000', 172_801_500],
])('%s', (text, ms) => {
  expect(parseTtl(text)).toBe(ms);
});

test.each([
  ...['', '0', '0s', '-1s', '+5s', ' 5s', '5s ', '5x', 's', '1.s', '.', '.s', '1e', '0e3', '0x10'],
  ...['0µs', '1.5.5s', '30m1h', '5s5s', '1h30', '3651d', '315360001', '9'.repeat(40), 'Infinity', 'NaN'],
  ...['0.0', '1:30', '0:60:00', '-1 day, 23:59:59', '1e+99'],
  ...['5M', '1d5M', 'P5M', 'p5m', '1mo', '1y', 'P1Y', 'P', 'PT', 'P1DT', 'P1H', 'PT1D', '1 0s', '1constructor'],
])('%j is refused', (text) => {
  expect(parseTtl(text)).toBeUndefined();
});

test('a bound that is rounded down to zero is refused', () => {
  expect(parseTtl('500µs', Math.floor)).toBeUndefined();
});

test('all spellings of a duration agree', async () => {
  const parts = fc.tuple(fc.nat(3000), fc.nat(99), fc.nat(99), fc.integer({ min: 1, max: 99 }));
  const property = fc.property(parts, ([d, h, m, s]) => {
    const spellings = [`${d}d${h}h${m}m${s}s`, `${d} days ${h} HRS ${m} min ${s} S`, `P${d}DT${h}H${m}M${s}S`];
    for (const text of spellings) expect(parseTtl(text)).toBe((((d * 24 + h) * 60 + m) * 60 + s) * 1000);
  });
  await fc.assert(property);
});

test('a fraction of a millisecond is rounded up, and the error of a float is not', async () => {
  const property = fc.property(fc.integer({ min: 1, max: ttlMsMax - 1 }), fc.nat(999), (ms, micros) => {
    const seconds = (ms * 1000 + micros) / 1e6;
    for (const text of [`${seconds}`, `${seconds}s`, `PT${seconds}S`])
      expect(parseTtl(text)).toBe(ms + Math.sign(micros));
    expect(parseTtl(String(ms / 1000))).toBe(ms);
  });
  await fc.assert(property, { numRuns: 1000 });
});

test('any text is refused or gives whole milliseconds within the range', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'0159. PTmMsShdw'.split('')), maxLength: 6 });
  const property = fc.property(text, (one) => {
    const ms = parseTtl(one) ?? 1;
    return Number.isInteger(ms) && ms >= 1 && ms <= ttlMsMax;
  });
  await fc.assert(property, { numRuns: 2000 });
});
