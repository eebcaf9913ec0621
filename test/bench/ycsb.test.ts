/** The generators of `ycsb` make the choices that YCSB's core workloads define. */
import { expect, test } from 'vitest';
import { recordKey, Records, requestsOf, workloads } from '../../bench/lib/ycsb-generators.js';
import { Random } from '../tools/simulator/random.ts';

interface Request {
  operation: string;
  number: number;
  length?: number;
}

const loaded = 10_000;
const draws = 40_000;

/** Each insert is acknowledged at once. `age` is the number of newer records. */
function draw(name: keyof typeof workloads): (Request & { age: number })[] {
  const records = new Records(loaded);
  const next: () => Request = requestsOf(workloads[name], records, new Random(1, name).next);
  return Array.from({ length: draws }, () => {
    const request = next();
    if (request.operation === 'insert') records.acknowledge(request.number);
    return { ...request, age: Number(records.readable) - 1 - request.number };
  });
}

/** The share of each value, largest first. */
function sharesOf<Value>(values: Value[]): [Value, number][] {
  const shares = new Map<Value, number>();
  for (const value of values) shares.set(value, (shares.get(value) ?? 0) + 1 / values.length);
  return [...shares].toSorted(([, one], [, other]) => other - one);
}

test('the first records have the keys that YCSB gives them', () => {
  expect([0, 1, 2].map(recordKey)).toEqual([
    'user6284781860667377211',
    'user8517097267634966620',
    'user1820151046732198393',
  ]);
});

test.each([
  ['a', { read: 0.5, update: 0.5 }],
  ['b', { read: 0.95, update: 0.05 }],
  ['c', { read: 1 }],
  ['d', { read: 0.95, insert: 0.05 }],
  ['e', { scan: 0.95, insert: 0.05 }],
  ['f', { read: 0.5, readModifyWrite: 0.5 }],
] as const)('workload %s has its mix, and picks only records that exist', (name, mix) => {
  const requests = draw(name);
  const shares = Object.fromEntries(sharesOf(requests.map(({ operation }) => operation)));
  expect(Object.keys(shares).toSorted()).toEqual(Object.keys(mix).toSorted());
  for (const [operation, share] of Object.entries(mix))
    expect(Math.abs((shares[operation] ?? 0) - share)).toBeLessThan(0.01);
  expect(requests.filter(({ number, age }) => !Number.isInteger(number) || number < 0 || age < 0)).toEqual([]);
});

test('the scrambled Zipfian distribution has a few popular records, which are scattered, and reaches most others', () => {
  const shares = sharesOf(draw('c').map(({ number }) => number));
  // A rank r gets r^-0.99 / 26.47 of the requests. The records are the hashes of the ranks 0 and 1.
  expect(shares.slice(0, 2)).toEqual([
    [7211, expect.closeTo(0.0378, 2)],
    [6620, expect.closeTo(0.019, 2)],
  ]);
  expect(shares.length).toBeGreaterThan(0.85 * loaded);
});

test('workload d mostly reads the latest records', () => {
  const ages = draw('d').flatMap(({ operation, age }) => (operation === 'read' ? [age] : []));
  // The zeta of 11,000 records is 10.3, and that of 100 is 5.3.
  expect(sharesOf(ages)[0]).toEqual([0, expect.closeTo(0.097, 2)]);
  expect(ages.filter((age) => age < 100).length / ages.length).toBeCloseTo(0.52, 1);
});

test('scans are equally often of 1 to 100 records', () => {
  const shares = sharesOf(draw('e').flatMap(({ length }) => length ?? []));
  expect(shares.map(([length]) => length).toSorted((a, b) => a - b)).toEqual(
    Array.from({ length: 100 }, (_, at) => at + 1),
  );
  for (const [, share] of shares) expect(share).toBeCloseTo(0.01, 2);
});

test('a record becomes readable only when it and all before it have been written', () => {
  const records = new Records(5);
  expect([records.reserve(), records.reserve()]).toEqual([5, 6]);
  records.acknowledge(6);
  expect(records.readable).toBe(5);
  records.acknowledge(5);
  expect(records.readable).toBe(7);
});
