/**
 * Tests conditions and TTLs with fixed histories, and compares the checker with brute force on small generated ones,
 * some of which have a changed response.
 */
import { describe, expect, test } from 'vitest';
import { checkHistory } from '../tools/history/check.ts';
import { describeViolation } from '../tools/history/describe.ts';
import { parseOperation } from '../tools/history/jsonl.ts';
import { formatOperation } from './format-operation.ts';
import type { Condition, Operation } from '../tools/history/types.ts';
import { get, put, remove, unknown } from './build.ts';
import { isLinearizable } from './brute-force.ts';
import { seeded } from './generator.ts';

const first = put('one', [0, 1], { created: true, revision: 1 });
const second = put('two', [2, 3], { created: false, revision: 4 });
const mortal = { ...put('one', [0, 1], { created: true, revision: 1, expiresAt: 50 }), ttl: 40, at: 10 };

function only(revision: Condition['revision'], operation: Operation): Operation {
  return { ...operation, condition: { revision } };
}

function refused(revision: Condition['revision'], current: number | null, operation: Operation): Operation {
  return { ...only(revision, operation), output: { refused: current } };
}

function at(time: number, operation: Operation): Operation {
  return { ...operation, at: time };
}

const good: readonly (readonly [string, readonly Operation[]])[] = [
  ['a put that requires the current revision', [first, only(1, put('b', [2, 3], { created: false, revision: 2 }))]],
  ['a rejected put that requires another revision', [first, second, refused(1, 4, put('b', [4, 5]))]],
  ['a rejected put that requires an absent key', [first, refused(null, 1, put('b', [2, 3]))]],
  ['a put that requires any revision of an absent key', [refused('any', null, put('b', [2, 3]))]],
  [
    'two concurrent puts for one revision, of which one is rejected',
    [first, only(1, put('a', [2, 9], { created: false, revision: 2 })), refused(1, 2, put('b', [2, 9]))],
  ],
  [
    'a rejection that reveals an unknown put',
    [first, unknown(put('x', [2, 3])), refused(1, 5, remove(true, [4, 5])), second],
  ],
  ['a key that is absent after it expires', [mortal, at(50, get(null, [2, 3]))]],
  ['a key that is created again after it expires', [mortal, at(51, put('b', [2, 3], { created: true, revision: 2 }))]],
  ['an unknown put that expired before any read', [first, { ...unknown(put('x', [2, 3])), ttl: 1 }, get(null, [4, 5])]],
];

const bad: readonly (readonly [string, readonly Operation[]])[] = [
  [
    'two puts for one revision',
    [
      first,
      only(1, put('a', [2, 9], { created: false, revision: 2 })),
      only(1, put('b', [2, 9], { created: false, revision: 3 })),
    ],
  ],
  ['a put of a revision that is gone', [first, remove(true, [1, 2]), only(1, put('b', [3, 4], { revision: 2 }))]],
  ['a put for an absent key that replaced', [first, only(null, put('b', [2, 3], { created: false, revision: 2 }))]],
  ['a rejection although the condition held', [first, refused(1, 1, put('b', [2, 3]))]],
  ['a rejection that reports an overwritten revision', [first, second, refused(4, 1, put('b', [4, 5]))]],
  ['a rejection that reports a revision that no put can have written', [first, refused(1, 7, put('b', [4, 5]))]],
  ['a key that is absent before it expires', [mortal, at(49, get(null, [2, 3]))]],
  ['a key that is created again before it expires', [mortal, at(49, put('b', [2, 3], { created: true, revision: 2 }))]],
  [
    'a key that is read after it expires',
    [mortal, at(50, { ...get('one', [2, 3]), output: { value: 'one', expiresAt: 50 } })],
  ],
  ['a key that returns after it expired', [mortal, at(50, get(null, [2, 3])), get('one', [4, 5])]],
  [
    'an expiry time that changes',
    [mortal, { ...get('one', [2, 3]), output: { value: 'one', revision: 1, expiresAt: 60 } }],
  ],
  [
    'a key that loses its TTL',
    [
      { ...unknown(put('one', [0, 1])), ttl: 5 },
      { ...get('one', [2, 3]), output: { value: 'one', expiresAt: 0 } },
    ],
  ],
  ['a key without a TTL that vanishes', [first, at(1000, get(null, [2, 3]))]],
];

describe('valid histories', () => {
  test.each(good)('%s', (_what, operations) => {
    expect(checkHistory(operations).type).toBe('linearizable');
    expect(isLinearizable(operations)).toBe(true);
  });
});

describe('invalid histories', () => {
  test.each(bad)('%s', (_what, operations) => {
    const result = checkHistory(operations);
    expect(result.type).toBe('violation');
    if (result.type === 'violation') expect(describeViolation(result)[1]).toContain('->');
  });
});

test('conditions and TTLs survive a round trip through JSON lines', () => {
  for (const operation of [...good, ...bad].flatMap(([, operations]) => operations)) {
    expect(parseOperation(formatOperation(operation))).toEqual({ type: 'ok', operation });
  }
});

const histories = 6000;

test(`${histories} small histories: no valid one is rejected, and few invalid ones pass`, () => {
  const counts = { good: 0, bad: 0, missed: 0 };
  for (let seed = 1; seed <= histories; seed += 1) {
    const operations = history(seed);
    const passes = checkHistory(operations).type === 'linearizable';
    if (isLinearizable(operations)) {
      counts.good += 1;
      expect(passes, `seed ${seed}: ${operations.map(formatOperation).join('')}`).toBe(true);
    } else {
      counts.bad += 1;
      if (passes) counts.missed += 1;
    }
  }
  expect(counts.good).toBeGreaterThan(histories / 4);
  expect(counts.bad).toBeGreaterThan(histories / 4);
  // The checker is too lenient if no response reports an expiry time or a condition's revision, or if a response has an
  // earlier log time than one that it must follow. That affects about one in eleven of these histories.
  expect(counts.missed / counts.bad).toBeLessThan(0.12);
});

/** A history of a correct store. In two thirds of them one response is changed. */
function history(seed: number): Operation[] {
  const random = seeded(seed);
  const whole = (end: number): number => Math.floor(random() * end);
  const steps = Array.from({ length: 4 + whole(4) }, (_, number) => {
    const call = number + random();
    const takes = random() * 3;
    return { number, call, effect: call + random() * takes, returned: call + takes };
  });
  const told: { readonly at: number; readonly revision: number }[] = [];
  let state: { value: string; revision: number; expiresAt: number } | undefined;
  let revision = 0;
  const done = steps
    .toSorted((one, other) => one.effect - other.effect)
    .map(({ number, call, effect, returned }): Operation => {
      const time = 100 + Math.floor(effect * 10);
      if (state !== undefined && state.expiresAt !== 0 && state.expiresAt <= time) state = undefined;
      const op = (['put', 'put', 'put', 'get', 'get', 'delete'] as const)[whole(6)] ?? 'get';
      const known = told.filter((one) => one.at < call).at(-1)?.revision;
      const wanted = ([known ?? null, known ?? null, null, 'any'] as const)[whole(4)] ?? null;
      const condition = op !== 'get' && random() < 0.5 ? { condition: { revision: wanted } } : {};
      const ttl = op === 'put' && random() < 0.4 ? { ttl: 1 + whole(30) } : {};
      const input = op === 'put' ? `v${number}` : null;
      const current = state;
      const output = act(op, input, condition.condition, ttl.ttl === undefined ? 0 : time + ttl.ttl);
      const outcome = random() < 0.25 ? 'unknown' : 'ok';
      if (outcome === 'ok' && output !== null && 'revision' in output)
        told.push({ at: returned, revision: output.revision ?? 0 });
      const asked = { process: 1, op, key: 'k', input, ...condition, ...ttl, call };
      if (outcome === 'unknown') return { ...asked, output: null, return: null, outcome };
      const seesTime = op === 'get' && current !== undefined ? time : 100 + Math.floor(returned * 10);
      return { ...asked, output, at: seesTime, return: returned, outcome };
    })
    .toSorted((one, other) => one.call - other.call);
  if (random() < 1 / 3) return done;
  const changed = whole(done.length);
  return done.map((operation, index) => (index === changed ? change(operation, random) : operation));

  function act(
    op: Operation['op'],
    input: string | null,
    condition: Condition | undefined,
    expiresAt: number,
  ): Operation['output'] {
    const current = state;
    if (condition !== undefined) {
      const { revision: wanted } = condition;
      const holds = wanted === 'any' ? current !== undefined : wanted === (current?.revision ?? null);
      if (!holds) return { refused: current?.revision ?? null };
    }
    if (op === 'get') return current ?? null;
    revision += 1;
    state = input === null ? undefined : { value: input, revision, expiresAt };
    return input === null
      ? { deleted: current !== undefined }
      : { created: current === undefined, revision, expiresAt };
  }
}

function change(operation: Operation, random: () => number): Operation {
  const { op, output, outcome } = operation;
  if (outcome !== 'ok') return { ...operation, outcome: 'failed' };
  const drawn = random();
  const revision = 1 + Math.floor(random() * 4);
  if (drawn < 0.3) return { ...operation, at: 100 };
  if (output !== null && 'refused' in output)
    return { ...operation, output: { refused: drawn < 0.5 ? null : revision } };
  if (op === 'put' && operation.condition === undefined)
    return { ...operation, output: { created: drawn < 0.6, revision } };
  if (op === 'put') return { ...operation, condition: { revision } };
  if (op === 'delete')
    return { ...operation, output: { deleted: output !== null && 'deleted' in output && !output.deleted } };
  return { ...operation, output: drawn < 0.6 ? null : { value: `v${Math.floor(random() * 5)}` } };
}
