/** The memoization of the search never forgets a configuration or confuses two. */
import { expect, test } from 'vitest';
import { UsageCounts, VisitedSet } from '../tools/history/visited.ts';
import { seeded } from './generator.ts';

test('equal usage counts get the same id, whatever the order of their uses', () => {
  const amounts = new UsageCounts();
  const numbers = new Map<string, number>();
  const random = seeded(1);
  for (let round = 0; round < 2000; round += 1) {
    const counts = [0, 0, 0, 0];
    let number = 0;
    for (let more = Math.floor(random() * 8); more > 0; more -= 1) {
      const pool = Math.floor(random() * counts.length);
      counts[pool]! += 1;
      number = amounts.add(number, pool);
    }
    expect(number).toBe(numbers.get(counts.join()) ?? number);
    numbers.set(counts.join(), number);
  }
  expect(new Set(numbers.values()).size).toBe(numbers.size);
});

test('a configuration is new once, however many there are', () => {
  const memory = new VisitedSet();
  const configurations = Array.from({ length: 20_000 }, (_, at) => [
    at % 100,
    Math.floor(at / 100),
    ...[-1, 7].slice(at % 3),
  ]);
  for (const numbers of configurations) expect(memory.add(numbers, [0, 0])).toBe(true);
  for (const numbers of configurations) expect(memory.add(numbers, [0, 0])).toBe(false);
});

test('a configuration is new with less of either amount than before', () => {
  const memory = new VisitedSet();
  const isNew = (...amounts: [number, number]): boolean => memory.add([1, 2], amounts);
  expect([
    isNew(2, 2),
    isNew(3, 2),
    isNew(2, 2),
    isNew(1, 3),
    isNew(2, 3),
    isNew(3, 1),
    isNew(0, 0),
    isNew(1, 1),
  ]).toEqual([true, false, false, true, false, true, true, false]);
});
