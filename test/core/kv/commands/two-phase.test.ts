/**
 * The steps of a transaction in one partition, and their encodings. `test/server/node/transactions` runs the whole
 * protocol.
 */
import { expect, test } from 'vitest';
import { changesOf } from '../../../../src/core/kv/changes.ts';
import {
  commandHeaderBytes,
  decodeCommand,
  encodeCommand,
  settlesTransaction,
  stampCommand,
} from '../../../../src/core/kv/command.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import { anyCommand } from '../../../../src/core/kv/commands/table.ts';
import type { Prepare, TwoPhaseStep } from '../../../../src/core/kv/commands/two-phase-codec.ts';
import { encodeTransactionRecord } from '../../../../src/core/kv/intents.ts';
import { decodeResult, encodeResult } from '../../../../src/core/kv/result-codec.ts';
import { intentBytesMax } from '../../../../src/core/kv/transaction-table.ts';
import { batch, del, get, increment, named, Partition, put, transaction } from '../partition.ts';

const id = { home: 1, revision: 259 };
const decision = { branch: 'then', participants: [{ partition: 2, revision: 4 }] } as const;
const succeeded = { type: 'transaction', succeeded: true, results: [] } as const;
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const packed = (text: string): string => text.replaceAll(' ', '');
const run = (partition: Partition, step: TwoPhaseStep, logTime = 1000) =>
  partition.apply({ type: 'two_phase', ...step }, { logTime });

function exists(key: string) {
  return { key: Buffer.from(key), exists: true, revision: undefined, version: undefined, value: undefined };
}

function prepare(then: readonly Operation[], more: Partial<Prepare> = {}): Prepare {
  const share = { type: 'transaction', compare: [], then, otherwise: [] } as const;
  return {
    step: 'prepare',
    id,
    timeoutMs: 2000,
    readBytesMax: 1024,
    waits: true,
    failsEarly: false,
    request: undefined,
    share,
    ...more,
  };
}

test('an intent makes every other command on its keys wait, and that is not recorded for retries', () => {
  const partition = new Partition();
  run(partition, prepare([get('absent')]));
  const second = {
    type: 'two_phase',
    ...prepare([put('free', ''), del('absent')], { id: { home: 1, revision: 1 } }),
  } as const;
  for (const command of [
    put('absent', 'v'),
    batch(put('free', ''), del('absent')),
    transaction(get('absent')),
    second,
  ]) {
    expect(partition.apply(command, { dedup: named('once') })).toMatchObject({
      result: { type: 'locked' },
      writes: [],
      events: [],
    });
  }
  run(partition, { step: 'abort', id });
  expect(partition.apply(put('absent', 'v'), { dedup: named('once') })).toMatchObject({
    result: { type: 'put' },
    replayed: false,
  });
});

test('a finish writes what the prepare reported, and watchers get it with the version of the prepare', () => {
  const partition = new Partition();
  partition.apply(put('old', 'v'));
  const { result } = run(partition, prepare([put('a', 'v', { ttlMs: 500 }), increment('n'), del('old')]));
  expect(result).toMatchObject({
    revision: 2,
    then: { results: [{ revision: 2, expiresAt: 1500 }, {}, { revision: 2 }] },
  });
  const finish = { step: 'finish', id, revision: 2, branch: 'then' } as const;
  const { kept, state } = run(partition, finish, 1200);
  expect([partition.records.get('a'), state.logTime]).toMatchObject([{ revision: 2, expiresAt: 1500 }, 1200]);
  const body = encodeCommand({ type: 'two_phase', ...finish });
  stampCommand(body, { logTime: 1200, rangeEpoch: 1, generation: 1 });
  expect(changesOf({ index: 3, body }, kept)).toMatchObject([
    { type: 'put', value: Buffer.from('v'), revision: 2 },
    { type: 'put', value: Buffer.from('1'), revision: 2 },
    { type: 'delete', revision: 2 },
  ]);
  expect(hex(kept!.subarray(0, 13))).toBe(packed('03 00000001 0000000000000002'));
});

test('an intent also locks the keys that it only compares, and those of its other branch', () => {
  const partition = new Partition();
  const share = { ...prepare([]).share, compare: [exists('compared')], otherwise: [put('other', 'v')] };
  run(partition, prepare([], { share }));
  for (const key of ['compared', 'other']) expect(partition.apply(put(key, 'v')).result).toEqual({ type: 'locked' });
});

test.each([
  ['then', ['a']],
  ['otherwise', ['b']],
  ['neither', []],
] as const)('a decision or finish for the branch %s writes the keys %j', (branch, keys) => {
  const share = { ...prepare([put('a', 'v')]).share, otherwise: [put('b', 'v')] };
  for (const step of [
    { step: 'decide', id, decision: { ...decision, branch }, result: succeeded },
    { step: 'finish', id, revision: 1, branch },
  ] as const) {
    const partition = new Partition();
    run(partition, prepare([], { share }));
    run(partition, step);
    expect([...partition.records.keys()]).toEqual(keys);
  }
});

test('a finish in a later generation writes with the generation of the prepare', () => {
  const partition = new Partition();
  run(partition, prepare([put('a', 'v')]));
  partition.apply({ type: 'two_phase', step: 'finish', id, revision: 1, branch: 'then' }, { generation: 2 });
  expect(partition.records.get('a')).toMatchObject({ generation: 1, revision: 1 });
});

test('a prepare removes its expired keys, and the others do not expire until they are unlocked', () => {
  const partition = new Partition();
  partition.apply(batch(put('expired', 'v', { ttlMs: 100 }), put('seen', 'v', { ttlMs: 500 })));
  partition.apply(put('also expired', 'v', { ttlMs: 100 }));
  run(partition, prepare([get('expired'), get('seen'), get('also expired')]), 1200);
  expect([...partition.records.keys()]).toEqual(['seen']);

  const expire = [{ key: Buffer.from('seen'), version: { generation: 1, revision: 1 } }];
  const sweep = () => partition.apply({ type: 'sweep', expire, forget: [] }, { logTime: 2000 });
  sweep();
  expect(partition.value('seen')).toBe('v');
  run(partition, { step: 'abort', id });
  sweep();
  expect(partition.value('seen')).toBeUndefined();
});

test('a sweep removes the expired keys beside one that is locked', () => {
  const partition = new Partition();
  const keys = ['before', 'locked', 'after'];
  partition.apply(batch(...keys.map((key) => put(key, 'v', { ttlMs: 500 }))));
  run(partition, prepare([put('locked', 'new')]));
  const expire = keys.map((key) => ({ key: Buffer.from(key), version: { generation: 1, revision: 1 } }));
  partition.apply({ type: 'sweep', expire, forget: [] }, { logTime: 2000 });
  expect([...partition.records.keys()]).toEqual(['locked']);
});

test('a delayed attempt of a request that failed early fails too, although its comparison holds by then', () => {
  const partition = new Partition();
  const { share } = prepare([put('a', 'new')]);
  const compare = [exists('a')];
  const attempt = prepare([], { share: { ...share, compare }, failsEarly: true, request: named('once') });
  expect(run(partition, attempt).result).toMatchObject({ type: 'prepared', holds: false });
  partition.apply(put('a', 'old'));
  expect(run(partition, attempt).result).toMatchObject({ type: 'transaction', succeeded: false });
  expect(partition.transactions.size).toBe(0);
});

test.each([put('a', 'v'), get('a')])('a transaction with a $type cannot commit after its abort', (operation) => {
  const partition = new Partition();
  run(partition, prepare([operation]));
  run(partition, { step: 'abort', id });
  const late = run(partition, { step: 'decide', id, decision, result: succeeded });
  expect(late).toMatchObject({ result: { type: 'settled', state: 'absent' }, writes: [] });
});

test('a prepare that is delivered again after the finish is released without a second write', () => {
  const partition = new Partition();
  const finish = { step: 'finish', id, revision: 1, branch: 'then' } as const;
  for (const step of [prepare([increment('n')]), finish, prepare([increment('n')]), finish]) run(partition, step);
  expect([partition.value('n'), partition.transactions.size]).toEqual(['1', 0]);
});

test('a partition that holds too many intent bytes rejects further prepares', () => {
  const partition = new Partition();
  run(partition, prepare([put('a', 'x'.repeat(intentBytesMax))]));
  const refused = run(partition, prepare([put('b', '')], { id: { home: 1, revision: 1 } }));
  expect(refused).toMatchObject({ result: { type: 'rejected', reason: 'too_many_transactions' }, writes: [] });
});

test('a restore does not start in a partition that has an intent', () => {
  const partition = new Partition();
  run(partition, prepare([put('a', 'v')]));
  expect(partition.apply({ type: 'restore', step: 'close', attempt: 1 }).result).toMatchObject({ accepted: false });
});

const idHex = '00000001 0000000000000103';
const decisionHex = '00 0001 00000002 0000000000000004';
const shareHex = '11 00 0000 0001 00000005 03 00 00016b 0000';

test.each<[TwoPhaseStep, string]>([
  [
    prepare([get('k')], { request: named('n') }),
    `00 ${idHex} 000007d0 00000400 01 00 016e ${'01'.repeat(16)} ${shareHex}`,
  ],
  [{ step: 'decide', id, decision, result: succeeded }, `01 ${idHex} ${decisionHex} 11 01 0000`],
  [{ step: 'abort', id }, `02 ${idHex}`],
  [{ step: 'finish', id, revision: 4, branch: 'neither' }, `03 ${idHex} 0000000000000004 02`],
  [{ step: 'forget', ids: [id] }, `04 0001 ${idHex}`],
])('step %# has its stored encoding, and only a prepare can be refused for load or space', (step, expected) => {
  const command = { type: 'two_phase', ...step } as const;
  const body = encodeCommand(command);
  expect(hex(body.subarray(commandHeaderBytes))).toBe(packed(`28 ${expected}`));
  expect(decodeCommand(body).command).toEqual(command);
  expect(() => decodeCommand(body.subarray(0, -1))).toThrow('truncated');
  const settles = step.step !== 'prepare';
  expect([settlesTransaction(body), settlesTransaction(encodeCommand(command, named('once')))]).toEqual([
    settles,
    settles,
  ]);
  expect(anyCommand.grows(command)).toBe(false);
});

test('the records and results have their stored encodings', () => {
  const partition = new Partition();
  const stored = (): string => hex(encodeTransactionRecord(partition.transactions.records()[0]!));
  const { result } = run(partition, prepare([get('k')]));
  expect(stored()).toBe(
    packed(`00 ${idHex} 00000000000003e8 000007d0 00000001 0000000000000001 0001 00016b ${shareHex}`),
  );
  run(partition, { step: 'decide', id, decision, result: succeeded });
  expect(stored()).toBe(packed(`01 ${idHex} 00000000000003e8 000007d0 ${decisionHex}`));
  for (const [one, expected] of [
    [result, '28 0000000000000001 01 11 01 0001 03 11 01 0000'],
    [run(partition, { step: 'abort', id }).result, `29 00 ${decisionHex}`],
    [run(partition, { step: 'forget', ids: [id] }).result, '29 02'],
    [{ type: 'locked' }, '2a'],
  ] as const) {
    expect(hex(encodeResult(one))).toBe(packed(expected));
    expect(decodeResult(encodeResult(one))).toEqual(one);
  }
});
