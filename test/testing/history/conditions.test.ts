/**
 * Conditions and times to live: what a store that keeps its word can have answered, and what it can't. The checker against all orders
 * tried one by one, on small histories of a store that is simulated here, as they are and with an answer changed.
 */
import { describe, expect, test } from 'vitest';
import { checkHistory } from '../../../src/testing/history/check.ts';
import { describeViolation } from '../../../src/testing/history/describe.ts';
import { formatOperation, parseOperation } from '../../../src/testing/history/jsonl.ts';
import type { Condition, Operation } from '../../../src/testing/history/types.ts';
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
  ['a put of the revision that is there', [first, only(1, put('b', [2, 3], { created: false, revision: 2 }))]],
  ['one of another, refused', [first, second, refused(1, 4, put('b', [4, 5]))]],
  ['one for an absent key, refused', [first, refused(null, 1, put('b', [2, 3]))]],
  ['one for whatever is there, with nothing there', [refused('any', null, put('b', [2, 3]))]],
  [
    'of two at once for one revision the one, then the other refused',
    [first, only(1, put('a', [2, 9], { created: false, revision: 2 })), refused(1, 2, put('b', [2, 9]))],
  ],
  [
    'a refusal that tells of an unknown put',
    [first, unknown(put('x', [2, 3])), refused(1, 5, remove(true, [4, 5])), second],
  ],
  ['nothing there once it is due', [mortal, at(50, get(null, [2, 3]))]],
  ['created anew once it is due', [mortal, at(51, put('b', [2, 3], { created: true, revision: 2 }))]],
  [
    'an unknown put that was due before anyone saw it',
    [first, { ...unknown(put('x', [2, 3])), ttl: 1 }, get(null, [4, 5])],
  ],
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
  ['a refusal though it held', [first, refused(1, 1, put('b', [2, 3]))]],
  ['a refusal by a revision that is gone', [first, second, refused(4, 1, put('b', [4, 5]))]],
  ['a refusal by a revision that nobody can have written', [first, refused(1, 7, put('b', [4, 5]))]],
  ['gone before it is due', [mortal, at(49, get(null, [2, 3]))]],
  ['created anew before it is due', [mortal, at(49, put('b', [2, 3], { created: true, revision: 2 }))]],
  ['there though it is due', [mortal, at(50, { ...get('one', [2, 3]), output: { value: 'one', expiresAt: 50 } })]],
  ['back after it was gone', [mortal, at(50, get(null, [2, 3])), get('one', [4, 5])]],
  [
    'due at another time than was said',
    [mortal, { ...get('one', [2, 3]), output: { value: 'one', revision: 1, expiresAt: 60 } }],
  ],
  [
    'there for ever',
    [
      { ...unknown(put('one', [0, 1])), ttl: 5 },
      { ...get('one', [2, 3]), output: { value: 'one', expiresAt: 0 } },
    ],
  ],
  ['gone though it was put for ever', [first, at(1000, get(null, [2, 3]))]],
];

describe('what can be', () => {
  test.each(good)('%s', (_what, operations) => {
    expect(checkHistory(operations).type).toBe('linearizable');
    expect(isLinearizable(operations)).toBe(true);
  });
});

describe('what can not be', () => {
  test.each(bad)('%s', (_what, operations) => {
    const result = checkHistory(operations);
    expect(result.type).toBe('violation');
    if (result.type === 'violation') expect(describeViolation(result)[1]).toContain('->');
  });
});

test('they survive as lines of JSON', () => {
  for (const operation of [...good, ...bad].flatMap(([, operations]) => operations)) {
    expect(parseOperation(formatOperation(operation))).toEqual({ type: 'ok', operation });
  }
});

const histories = 6000;

test(`${histories} small histories: nothing that has an order is refused, and little without one passes`, () => {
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
  // It takes too much to be possible where nobody was told when a value is due, or which revision a condition meant, and where an answer
  // is of an earlier time than what it can only follow: in such short histories about one in eleven.
  expect(counts.missed / counts.bad).toBeLessThan(0.12);
});

/** Of a store that keeps its word; of two thirds of them an answer is changed. */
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
