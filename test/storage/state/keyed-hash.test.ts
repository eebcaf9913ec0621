/** The keyed hash, which prevents chosen collisions. */
import { expect, test } from 'vitest';
import { KeyedHash } from '../../../src/storage/state/keyed-hash.ts';

function hashOf(key: Uint8Array, group = 0, secret: readonly [number, number] = [1, 2]): readonly number[] {
  const hash = new KeyedHash(secret);
  hash.compute(group, key);
  return [hash.first, hash.second, hash.third];
}

/**
 * Follows the paper and its reference code: whole words, a last word with the length, then `0xee` for a two-word hash.
 */
function reference(message: Uint8Array, [k0, k1]: readonly [number, number]): readonly number[] {
  const v = Uint32Array.of(k0, k1 ^ 0xee, 0x6c796765 ^ k0, 0x74656462 ^ k1);
  const at = (i: number): number => v[i] as number;
  const turned = (word: number, by: number): number => (word << by) | (word >>> (32 - by));
  const mix = (a: number, b: number, by: number): void => {
    v[a] = at(a) + at(b);
    v[b] = turned(at(b), by) ^ at(a);
  };
  const round = (): void => {
    mix(0, 1, 5);
    v[0] = turned(at(0), 16);
    mix(2, 3, 8);
    mix(0, 3, 7);
    mix(2, 1, 13);
    v[2] = turned(at(2), 16);
  };
  const whole = Math.floor(message.length / 4) * 4;
  const padded = Buffer.alloc(whole + 4);
  padded.set(message);
  padded[whole + 3] = message.length;
  for (let from = 0; from < padded.length; from += 4) {
    const word = padded.readUInt32LE(from);
    v[3] = at(3) ^ word;
    round();
    v[0] = at(0) ^ word;
  }
  v[2] = at(2) ^ 0xee;
  return [0, 1, 2].map(() => {
    for (let i = 0; i < 3; i += 1) round();
    const word = (at(1) ^ at(3)) >>> 0;
    v[1] = at(1) ^ 0xdd;
    return word;
  });
}

test.each(Array.from({ length: 20 }, (_, length) => length))(
  'is HalfSipHash-1-3 of the group and a key of %i bytes',
  (length) => {
    const secret = [0x8765_4321, 0xfedc_ba98] as const;
    const key = Buffer.from(Array.from({ length }, (_, i) => 255 - 7 * i));
    const group = 0xc0ff_ee11;
    const message = Buffer.alloc(4 + length);
    message.writeUInt32LE(group);
    message.set(key, 4);
    expect(hashOf(key, group, secret)).toEqual(reference(message, secret));
  },
);

test('depends on the secret and on the group in each of its words', () => {
  const key = Buffer.from('a');
  for (const other of [hashOf(key, 1), hashOf(key, 0, [2, 2]), hashOf(key, 0, [1, 3])]) {
    for (const [position, word] of hashOf(key).entries()) expect(other[position]).not.toBe(word);
  }
});
