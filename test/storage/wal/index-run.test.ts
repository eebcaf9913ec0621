/** An index run behaves like a Map under any order of puts and deletes. */
import { expect, test } from 'vitest';
import { IndexRun, type ValueLocation } from '../../../src/storage/wal/index-run.ts';
import { seededRandom } from '../../seed.ts';

test('a run holds what a Map would, while its ends move and it is emptied', () => {
  const random = seededRandom('run');
  const run = new IndexRun();
  const expected = new Map<number, ValueLocation>();
  let next = 1000;
  for (let step = 0; step < 20_000; step += 1) {
    const known = [...expected.keys()];
    // Mostly after the last index; sometimes before the first, on an existing one, or in a hole.
    const index = random.chance(0.9) ? (next += random.whole(1, 2)) : (known[0] ?? next) + random.whole(-3, 4);
    const place = { segment: step, at: random.whole(0, 2 ** 20), bytes: random.whole(0, 99) };
    run.put(index, place);
    expected.set(index, place);
    const gone = random.chance(0.002) ? known : known.slice(0, random.whole(0, 2));
    for (const one of gone) {
      run.delete(one);
      expected.delete(one);
    }
    const left = [...expected.keys()];
    expect([run.size, run.first, run.last]).toEqual([
      left.length,
      left.length === 0 ? undefined : Math.min(...left),
      left.length === 0 ? undefined : Math.max(...left),
    ]);
    for (const one of [index, index - 1, index + 1, ...gone]) expect(run.find(one)).toEqual(expected.get(one));
  }
});
