import { expect, test } from 'vitest';
import { GrantedRanges } from '../../../../src/server/service/auth/key-ranges.ts';
import { seededRandom } from '../../../seed.ts';

/** Adjacent bytes at both ends, where the end of a prefix carries or does not exist. */
const alphabet = [0, 1, 0xfe, 0xff];

function keysUpTo(length: number, bytes: readonly number[]): Buffer[] {
  if (length === 0) return [Buffer.alloc(0)];
  const tails = keysUpTo(length - 1, bytes);
  return [Buffer.alloc(0), ...bytes.flatMap((first) => tails.map((tail) => Buffer.from([first, ...tail])))];
}

test('a key or a range is covered exactly when each of its keys has a granted prefix', () => {
  const random = seededRandom('key ranges');
  const short = keysUpTo(2, alphabet);
  // The byte 2 stands for all those between 1 and 0xfe.
  const keys = keysUpTo(3, [...alphabet, 2]);
  const pick = (): Buffer => short[Math.floor(random.next() * short.length)] as Buffer;
  let covered = 0;
  for (let round = 0; round < 300; round += 1) {
    const prefixes = Array.from({ length: round % 7 }, pick);
    const ranges = new GrantedRanges(prefixes);
    const isGranted = (key: Buffer): boolean =>
      prefixes.some((prefix) => key.subarray(0, prefix.length).equals(prefix));
    expect(keys.filter((key) => ranges.covers(key) !== isGranted(key))).toEqual([]);
    for (let trial = 0; trial < 20; trial += 1) {
      const [from, to] = [pick(), trial === 0 ? undefined : pick()];
      const inside = keys.filter((key) => key.compare(from) >= 0 && (to === undefined || key.compare(to) < 0));
      if (inside.length === 0) continue;
      expect(ranges.covers({ from, to }), JSON.stringify({ prefixes, from, to })).toBe(inside.every(isGranted));
      if (inside.every(isGranted)) covered += 1;
    }
  }
  expect(covered).toBeGreaterThan(100);
});
