import { expect, test } from 'vitest';
import { findAnomaly, type ListStep, type ListTransaction } from '../tools/history/list-append.ts';
import { Random } from '../tools/simulator/random.ts';

const append = (key: string, element: number): ListStep => ({ op: 'append', key, element });
const read = (key: string, ...list: number[]): ListStep => ({ op: 'read', key, list });
const scan = (prefix: string, lists: Record<string, number[]> = {}): ListStep => ({
  op: 'scan',
  prefix,
  lists: Object.entries(lists).map(([key, list]) => ({ key, list })),
});
/** Concurrent with all others, unless `at` moves it. */
const ok = (...steps: ListStep[]): ListTransaction => ({ process: 'c', call: 0, return: 100, outcome: 'ok', steps });
const failed = (...steps: ListStep[]): ListTransaction => ({ ...ok(...steps), outcome: 'failed' });
const unknown = (...steps: ListStep[]): ListTransaction => ({ ...ok(...steps), outcome: 'unknown' });
const at = (call: number, one: ListTransaction): ListTransaction => ({ ...one, call, return: call + 1 });

test.each<[string, ListTransaction[], string[]]>([
  ['write skew', [ok(read('x'), append('y', 1)), ok(read('y'), append('x', 2))], ['read-write', 'read-write']],
  ['a lost update', [ok(read('x'), append('x', 1)), ok(read('x'), append('x', 2))], ['read-write', 'read-write']],
  [
    'a lost update whose survivor is read',
    [ok(read('x'), append('x', 1)), ok(read('x'), append('x', 2)), ok(read('x', 2))],
    ['read-write', 'write-write'],
  ],
  [
    'two inserts into a range that both found empty',
    [ok(scan('t/'), append('t/a', 1)), ok(scan('t/'), append('t/b', 2))],
    ['read-write', 'read-write'],
  ],
  [
    'a scan that misses an earlier insert',
    [at(0, ok(append('t/a', 1))), at(2, ok(scan('t/')))],
    ['read-write', 'real-time'],
  ],
  [
    'a scan that sees one of two inserts',
    [unknown(append('t/a', 1), append('t/b', 1)), ok(scan('t/', { 't/b': [1] }))],
    ['read-write', 'write-read'],
  ],
  ['a fractured read', [ok(append('x', 1), append('y', 1)), ok(read('x', 1), read('y'))], ['read-write', 'write-read']],
  [
    'half of a transaction with an unknown outcome',
    [unknown(append('x', 1), append('y', 1)), at(1, ok(read('x', 1))), at(3, ok(read('y')))],
    ['read-write', 'real-time', 'write-read'],
  ],
  [
    'a stale read',
    [at(0, ok(append('x', 1))), at(2, ok(read('y'))), at(4, ok(read('y'))), at(6, ok(read('x')))],
    ['read-write', 'real-time'],
  ],
  ['a read of the future', [at(0, ok(read('x', 1))), at(2, unknown(append('x', 1)))], ['real-time', 'write-read']],
  [
    'a write cycle',
    [ok(append('x', 1), append('y', 1)), ok(append('x', 2), append('y', 2)), ok(read('x', 1, 2), read('y', 2, 1))],
    ['write-write', 'write-write'],
  ],
  [
    'a long fork',
    [ok(append('x', 1)), ok(append('y', 1)), ok(read('x', 1), read('y')), ok(read('x'), read('y', 1))],
    ['read-write', 'read-write', 'write-read', 'write-read'],
  ],
])('rejects %s', (_, history, kinds) => {
  const sentence = findAnomaly(history)?.lines[0] ?? '';
  expect(sentence.match(/(?<=\()[a-z-]+(?=\))/g)?.sort()).toEqual(kinds);
});

test.each<[string, ListTransaction[]]>([
  ['aborted read', [failed(append('x', 1)), ok(read('x', 1))]],
  ['intermediate read', [ok(append('x', 1), append('x', 2)), ok(read('x', 1))]],
  ['garbage read', [ok(read('x', 1))]],
  ['garbage read', [ok(scan('t/', { 't/a': [1] }))]],
  ['duplicate element', [unknown(append('x', 1)), ok(read('x', 1, 1))]],
  ['incompatible order', [ok(append('x', 1)), ok(append('x', 2)), ok(read('x', 1)), ok(read('x', 2))]],
  ['incompatible order', [ok(append('x', 1), append('x', 2)), ok(read('x', 2))]],
  ['internal inconsistency', [ok(append('x', 1), read('x'))]],
  ['internal inconsistency', [ok(read('x', 1), append('x', 1))]],
])('reports %s', (type, history) => {
  expect(findAnomaly(history)?.type).toBe(type);
});

test.each<[string, ListTransaction[]]>([
  ['an unknown outcome that never takes effect', [at(0, unknown(read('y', 7), append('x', 1))), at(2, ok(read('x')))]],
  ['inserts outside the scanned ranges', [ok(scan('t/'), append('u/a', 1)), ok(scan('t/'), append('u/b', 2))]],
  [
    'inserts that saw each other in turn',
    [ok(scan('t/'), append('t/a', 1)), ok(scan('t/', { 't/a': [1] }), append('t/b', 2))],
  ],
  ['one that takes effect late', [at(0, unknown(append('x', 1))), at(2, ok(read('x'))), at(4, ok(read('x', 1)))]],
  ['a read that begins as a write ends', [at(0, ok(append('x', 1))), at(1, ok(read('x')))]],
])('accepts %s', (_, history) => {
  expect(findAnomaly(history)).toBeUndefined();
});

test('explains a cycle', () => {
  expect(findAnomaly([at(0, ok(append('x', 1))), at(2, ok(read('x')))])?.lines).toEqual([
    'cycle: T2 precedes T1, whose append it did not see in x (read-write); ' +
      'T1 precedes T2, which began after it had ended (real-time)',
    '  T2 (c, 2 to 3, ok): read x []',
    '  T1 (c, 0 to 1, ok): append 1 to x',
  ]);
});

test('refuses a history whose elements are not unique', () => {
  expect(() => findAnomaly([ok(append('x', 1)), ok(append('x', 1))])).toThrow('elements must be unique');
});

/** Transaction n takes effect at time n, inside an interval that overlaps its neighbours. */
function serialHistory(seed: number, length: number): ListTransaction[] {
  const random = new Random(seed);
  const lists = new Map<string, number[]>();
  let elements = 0;
  const history = Array.from({ length }, (_, now): ListTransaction => {
    const outcome = random.pick(['ok', 'ok', 'ok', 'failed', 'unknown'] as const);
    const applies = outcome === 'ok' || (outcome === 'unknown' && random.chance(0.5));
    const steps = Array.from({ length: random.whole(1, 4) }, () => {
      const key = `k${Math.floor(now / 20) + random.whole(0, 3)}`;
      const list = lists.get(key) ?? [];
      if (random.chance(0.5)) return read(key, ...list);
      elements += 1;
      if (applies) lists.set(key, [...list, elements]);
      return append(key, elements);
    });
    const call = now - random.whole(0, 5);
    return { process: 'c', call, return: outcome === 'unknown' ? call : now + random.whole(0, 5), outcome, steps };
  });
  return random.shuffle(history);
}

test('accepts random serial histories, and rejects each once a late read misses an append', () => {
  for (let seed = 1; seed <= 100; seed += 1) {
    const history = serialHistory(seed, 100);
    expect(findAnomaly(history), `seed ${seed}`).toBeUndefined();
    const written = history.flatMap(({ outcome, steps }) => (outcome === 'ok' ? steps : []));
    const key = written.find((step) => step.op === 'append')?.key ?? '';
    expect(findAnomaly([...history, at(1000, ok(read(key)))])?.type, `seed ${seed}`).toBe('cycle');
  }
});

test('checks a history that is too long for recursion or for all pairs of transactions', () => {
  expect(findAnomaly(serialHistory(1, 30_000))).toBeUndefined();
});
