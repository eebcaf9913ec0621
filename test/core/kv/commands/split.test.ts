/** The steps of a split in the state machine. */
import { describe, expect, test } from 'vitest';
import { ByteReader } from '../../../../src/core/kv/byte-reader.ts';
import { ByteWriter } from '../../../../src/core/kv/byte-writer.ts';
import { decodeCommand, encodeCommand } from '../../../../src/core/kv/command.ts';
import type { LeaseStep } from '../../../../src/core/kv/commands/lease.ts';
import type { SplitStep } from '../../../../src/core/kv/commands/split-codec.ts';
import { readRangeRecord, writeRangeRecord } from '../../../../src/core/kv/range-record.ts';
import { batch, del, get, named, put, transaction } from '../partition.ts';
import { keyThat, SplitPartition, upper, valueRow, whole } from '../split-partition.ts';
import { seededRandom } from '../../../seed.ts';

const [stays, moves] = [keyThat('stays'), keyThat('moves')];

function narrowed(): SplitPartition {
  const parent = new SplitPartition();
  parent.apply(batch(put(stays, 'a'), put(moves, 'b')));
  expect(parent.step(parent.narrowing(parent.begin()))).toBe(true);
  return parent;
}

const secondQuarter = { from: 0x4000_0000, to: upper.from - 1 };

/** Begins another split, and returns whether the parent gives this range to partition 3. */
function narrowAgain(parent: SplitPartition, range = secondQuarter): boolean {
  const step = parent.narrowing(parent.begin());
  return step.step === 'narrow' && parent.step({ ...step, child: { ...step.child, partition: 3, ...range } });
}

describe('a parent', () => {
  const lease = { home: 1, revision: 1 };

  test('refuses every command that names a moved key, as a whole', () => {
    const parent = narrowed();
    const refused = [put(moves, 'x'), del(moves), batch(put(stays, 'x'), get(moves)), transaction(put(moves, 'x'))];
    for (const command of refused) expect(parent.apply(command).result.type).toBe('wrong_epoch');
    expect([parent.value(stays), parent.value(moves)]).toEqual(['a', 'b']);
    expect(parent.apply(put(stays, 'x')).result.type).toBe('put');
  });

  test('records no result for a refused request, so that its retry reaches the child', () => {
    const parent = narrowed();
    parent.apply(put(moves, 'x'), { dedup: named('request') });
    expect(parent.remembered.size).toBe(0);
  });

  test('narrows only in its latest attempt, and only once', () => {
    const parent = new SplitPartition();
    const [earlier, latest] = [parent.begin(), parent.begin()];
    expect(parent.step(parent.narrowing(earlier))).toBe(false);
    expect(parent.step(parent.narrowing(latest))).toBe(true);
    expect(parent.step(parent.narrowing(latest))).toBe(false);
    expect(parent.rangeRecord).toMatchObject({ from: 0, to: upper.from - 1, children: [{ partition: 2, index: 4 }] });
  });

  test('narrows again only after its last split has finished, and only by the upper part of what it has left', () => {
    const parent = narrowed();
    expect(narrowAgain(parent)).toBe(false);
    parent.step({ step: 'finish', child: 2 });
    expect(narrowAgain(parent, { ...secondQuarter, to: upper.to })).toBe(false);
    expect(narrowAgain(parent, { ...secondQuarter, from: 0 })).toBe(false);
    expect(narrowAgain(parent)).toBe(true);
  });

  test('does not narrow if another entry has come first, whose effect the child lacks', () => {
    const parent = new SplitPartition();
    const overtaken = parent.narrowing(parent.begin());
    parent.apply(put(moves, 'x'));
    expect(parent.step(overtaken)).toBe(false);
  });

  test.each([
    [stays, true],
    [moves, false],
  ])('narrows only if no transaction locks a key of the child (locked: %s)', (key, narrows) => {
    const parent = new SplitPartition();
    const attempt = parent.begin();
    parent.apply({
      type: 'two_phase',
      step: 'prepare',
      id: { home: 3, revision: 1 },
      timeoutMs: 2000,
      readBytesMax: 1024,
      waits: true,
      failsEarly: false,
      request: undefined,
      share: {
        type: 'transaction',
        compare: [],
        then: [put(keyThat('stays', 'a'), 'x'), put(key, 'x')],
        otherwise: [],
      },
    });
    expect(parent.step(parent.narrowing(attempt))).toBe(narrows);
  });

  test('lists the child in a lease that ends, unless the lease was granted after the split', () => {
    const parent = new SplitPartition();
    const grant = () => {
      parent.apply({ type: 'lease', step: 'grant', home: 1, ttlMs: 5000, owner: '' });
      return { home: 1, revision: parent.state.appliedIndex };
    };
    const inherited = grant();
    parent.step(parent.narrowing(parent.begin()));
    const later = grant();
    const { result } = parent.apply({ type: 'lease', step: 'end', ids: [inherited, later], owner: undefined });
    expect(result).toMatchObject({ records: [{ stubs: [2] }, { stubs: [] }] });
  });

  test.each<LeaseStep>([
    { step: 'end', ids: [lease], owner: undefined },
    { step: 'expire', ids: [lease] },
    { step: 'renew', ids: [lease], owner: undefined },
  ])('lists every child beside the registered stubs of an overdue lease after the step $step', (step) => {
    const parent = new SplitPartition();
    parent.apply({ type: 'lease', step: 'grant', home: 1, ttlMs: 5000, owner: '' });
    parent.apply({ type: 'lease', step: 'register', id: lease, partition: 9 });
    parent.step(parent.narrowing(parent.begin()));
    parent.step({ step: 'finish', child: 2 });
    narrowAgain(parent);
    const { result } = parent.apply({ type: 'lease', ...step }, { logTime: 60_000 });
    expect(result).toMatchObject({ records: [{ state: 'ended', stubs: [9, 2, 3] }] });
  });

  test('deletes moved rows only after their release, never its own, and without events', () => {
    const parent = narrowed();
    const drop = { step: 'drop', keys: [Buffer.from(stays), Buffer.from(moves)] } as const;
    expect(parent.step(drop)).toBe(false);
    expect(parent.step({ step: 'release', child: 3 })).toBe(false);
    expect(parent.step({ step: 'release', child: 2 })).toBe(true);
    expect(parent.apply({ type: 'split', ...drop }).events).toEqual([]);
    expect([...parent.records.keys()]).toEqual([stays]);
    expect(parent.step({ step: 'finish', child: 2 })).toBe(true);
    expect(parent.rangeRecord?.moved).toBeUndefined();
    expect(parent.state.keys).toBe(1);
  });

  test('that a forced recovery tells of a child gives up its range, and keeps the rows', () => {
    const parent = new SplitPartition();
    parent.apply(put(moves, 'b'));
    const child = { partition: 2, ...upper, index: 0, revision: 0, start: { generation: 0, index: 0 } };
    parent.step({ step: 'recover', range: whole, opens: true, children: [child] });
    expect(parent.apply(put(moves, 'x')).result.type).toBe('wrong_epoch');
    expect(parent.rangeRecord?.moved).toMatchObject({ attempt: 0, isReleased: false });
    expect(parent.value(moves)).toBe('b');
  });
});

describe('abandoning', () => {
  const abandon = (child: number): SplitStep => ({ step: 'abandon', range: whole, child, cause: 'disk' });

  test('rules out the child in every later attempt, also before the first, and after another child', () => {
    const parent = new SplitPartition();
    expect(parent.step(abandon(2))).toBe(true);
    expect(parent.step(parent.narrowing(parent.begin()))).toBe(false);
    expect([parent.step(abandon(3)), parent.step(abandon(2))]).toEqual([true, true]);
    expect(parent.step(parent.narrowing(parent.begin()))).toBe(false);
    expect(parent.rangeRecord).toMatchObject({ ...whole, abandoned: { child: 3, cause: 'disk' } });
    expect(parent.apply(put(moves, 'x')).result.type).toBe('put');
  });

  test('is refused once the parent has narrowed', () => {
    const parent = narrowed();
    expect(parent.step(abandon(2))).toBe(false);
    expect(parent.rangeRecord?.abandoned).toBeUndefined();
  });

  test("in a forced recovery undoes a deposed leader's narrowing", () => {
    const parent = narrowed();
    parent.step({ step: 'recover', range: whole, opens: true, children: [], abandoned: [{ child: 2, cause: 'disk' }] });
    expect(parent.rangeRecord).toMatchObject({ ...whole, children: [], moved: undefined, abandoned: { child: 2 } });
    expect(parent.value(moves)).toBe('b');
    expect(parent.apply(put(moves, 'x')).result.type).toBe('put');
  });

  test('in a forced recovery leaves the narrowing for another child', () => {
    const parent = narrowed();
    parent.step({ step: 'recover', range: whole, opens: true, children: [], abandoned: [{ child: 3, cause: 'disk' }] });
    expect(parent.apply(put(moves, 'x')).result.type).toBe('wrong_epoch');
  });

  test('in a forced recovery keeps the children of earlier splits', () => {
    const parent = narrowed();
    parent.step({ step: 'finish', child: 2 });
    narrowAgain(parent);
    parent.step({ step: 'recover', range: whole, opens: true, children: [], abandoned: [{ child: 3, cause: 'disk' }] });
    expect(parent.rangeRecord).toMatchObject({ to: upper.from - 1, children: [{ partition: 2 }] });
  });

  test('only appends to the stored range record', () => {
    const before = narrowed().rangeRecord!;
    const after = { ...before, abandoned: { child: 3, cause: 'disk' } } as const;
    const [released, extended] = [before, after].map((record) => writeRangeRecord(new ByteWriter(), record).finish());
    expect(extended!.toString('hex')).toBe(`${released!.toString('hex')}0000000301`);
    expect(readRangeRecord(new ByteReader(extended!))).toEqual(after);
  });
});

describe('a child', () => {
  const load = (attempt: number, loads: number, value: string | undefined): SplitStep => {
    return { step: 'load', attempt, loads, rows: [valueRow(moves, value)] };
  };

  test('serves nothing until it is open, and then continues above the revisions of its parent', () => {
    const child = SplitPartition.child();
    expect(child.apply(put(moves, 'x')).result.type).toBe('wrong_epoch');
    child.step({ step: 'reset', attempt: 5, range: upper });
    child.step(load(5, 1, 'b'));
    expect(child.apply(batch(get(moves))).result.type).toBe('wrong_epoch');
    expect(child.step({ step: 'open', attempt: 5, loads: 1, revisionBase: 100 })).toBe(true);
    expect(child.records.get(moves)).toMatchObject({ revision: 7 });
    expect(child.apply(put(moves, 'x')).result).toMatchObject({ type: 'put', revision: 106 });
    expect(child.apply(put(stays, 'x')).result.type).toBe('wrong_epoch');
  });

  test('does not open while it lacks a load', () => {
    const child = SplitPartition.child();
    child.step({ step: 'reset', attempt: 5, range: upper });
    child.step(load(5, 1, 'one'));
    expect(child.step({ step: 'open', attempt: 5, loads: 2, revisionBase: 100 })).toBe(false);
  });

  test('is not opened by an earlier attempt that had as many loads', () => {
    const child = SplitPartition.child();
    child.step({ step: 'reset', attempt: 9, range: upper });
    child.step(load(9, 1, 'one'));
    expect(child.step({ step: 'open', attempt: 5, loads: 1, revisionBase: 100 })).toBe(false);
  });

  test('does not take its loads again after a repeated reset', () => {
    const child = SplitPartition.child();
    const reset = { step: 'reset', attempt: 5, range: upper } as const;
    for (const step of [reset, load(5, 1, 'one'), load(5, 2, 'two'), reset, load(5, 1, 'one')]) child.step(step);
    expect(child.value(moves)).toBe('two');
  });

  test('takes the loads of its latest attempt once, in order, and none after it has opened', () => {
    const child = SplitPartition.child();
    child.step({ step: 'reset', attempt: 5, range: upper });
    expect([load(5, 2, 'early'), load(5, 1, 'one'), load(5, 2, 'two')].map((step) => child.step(step))).toEqual([
      false,
      true,
      true,
    ]);
    expect([child.step(load(5, 1, 'one')), child.value(moves)]).toEqual([true, 'two']);
    child.step({ step: 'reset', attempt: 9, range: upper });
    expect(child.step({ step: 'reset', attempt: 5, range: upper })).toBe(false);
    expect(child.step(load(5, 3, 'late'))).toBe(false);
    child.step(load(9, 1, undefined));
    child.step({ step: 'open', attempt: 9, loads: 1, revisionBase: 100 });
    expect([child.step(load(9, 2, 'late')), child.step({ step: 'reset', attempt: 12, range: upper })]).toEqual([
      false,
      false,
    ]);
    expect([child.value(moves), child.state.keys]).toEqual([undefined, 0]);
  });
});

describe('the encoding', () => {
  const lease = { home: 1, revision: 3 };
  const child = { partition: 2, ...upper, index: 9, revision: 9, start: { generation: 1, index: 4 } };
  const attachment = { lease, recordRevision: 3, revision: 7 };
  const rows = [
    valueRow('k', 'v'),
    valueRow('k', undefined),
    { table: 'attachment', key: Buffer.from('k'), record: attachment },
    { table: 'lease', id: lease, record: undefined },
    { table: 'idempotency', name: Buffer.from('n'), record: undefined },
    { table: 'horizon', issuedAt: 8 },
  ] as const;
  const steps: readonly SplitStep[] = [
    { step: 'begin', range: whole },
    { step: 'reset', attempt: 5, range: upper },
    { step: 'load', attempt: 5, loads: 1, rows },
    { step: 'narrow', attempt: 5, loads: 1, child, keys: 1, bytes: 2 },
    { step: 'open', attempt: 5, loads: 1, revisionBase: 9 },
    { step: 'release', child: 2 },
    { step: 'drop', keys: [Buffer.from('k')] },
    { step: 'finish', child: 2 },
    { step: 'recover', range: whole, opens: true, children: [child] },
    { step: 'recover', range: whole, opens: true, children: [], abandoned: [{ child: 2, cause: 'disk' }] },
    { step: 'abandon', range: whole, child: 2, cause: 'cancelled' },
  ];

  test.each(steps)('of $step is read back, and stays as it is', (step) => {
    const body = encodeCommand({ type: 'split', ...step });
    expect(decodeCommand(body).command).toEqual({ type: 'split', ...step });
    expect(body.toString('hex')).toMatchSnapshot();
  });

  test('is refused with a format error when it is cut short or changed', () => {
    const random = seededRandom('split steps');
    for (let round = 0; round < 2000; round += 1) {
      const body = encodeCommand({ type: 'split', ...random.pick(steps) });
      body[random.whole(0, body.length - 1)] = random.whole(0, 255);
      try {
        decodeCommand(body.subarray(0, random.whole(body.length - 3, body.length)));
      } catch (error) {
        expect(error).toMatchObject({ name: 'CommandFormatError' });
      }
    }
  });
});
