/** The home's side of a commit in two rounds. `test/server/node/two-rounds` runs the whole protocol. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { changesOf } from '../../../../src/core/kv/changes.ts';
import {
  commandHeaderBytes,
  decodeCommand,
  encodeCommand,
  settlesTransaction,
  stampCommand,
} from '../../../../src/core/kv/command.ts';
import type { CommitStep } from '../../../../src/core/kv/commands/commit.ts';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import { anyCommand } from '../../../../src/core/kv/commands/table.ts';
import type { Comparison, TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import { noResults } from '../../../../src/core/kv/commands/trials.ts';
import type { TwoPhaseStep } from '../../../../src/core/kv/commands/two-phase-codec.ts';
import { encodeTransactionRecord } from '../../../../src/core/kv/intents.ts';
import { intentBytesMax } from '../../../../src/core/kv/transaction-table.ts';
import type { Dedup } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Layout } from '../../../../src/server/service/layout.ts';
import {
  combineOthers,
  participantsOf,
  splitTransaction,
  type TransactionShare,
} from '../../../../src/server/service/transactions/shares.ts';
import { del, get, increment, named, Partition, put } from '../partition.ts';

const id = { home: 1, revision: 259, serial: 7 };
const participants = [{ partition: 2, revision: 4 }];
const absent = { type: 'settled', state: 'absent' };
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const packed = (text: string): string => text.replaceAll(' ', '');
const run = (partition: Partition, step: TwoPhaseStep, dedup?: Dedup) =>
  partition.apply({ type: 'two_phase', ...step }, dedup && { dedup });

function shareOf(then: readonly Operation[], otherwise: readonly Operation[] = []): TransactionCommand {
  return { type: 'transaction', compare: [], then, otherwise };
}

function commit(share: TransactionCommand, more: Partial<CommitStep> = {}): CommitStep {
  const others = { holds: true, then: noResults, otherwise: noResults };
  const positions = { then: [...share.then.keys()], otherwise: [...share.otherwise.keys()] };
  return { step: 'commit', id, timeoutMs: 2000, readBytesMax: 1024, participants, others, positions, share, ...more };
}

function prepare(partition: Partition, share: TransactionCommand) {
  const settings = { timeoutMs: 2000, readBytesMax: 1024, waits: false, failsEarly: false, request: undefined };
  return run(partition, { step: 'prepare', id: { ...id, serial: 1 }, share, ...settings }).result;
}

const count = commit(shareOf([increment('n')]));

test('a commit after a fence is refused, as is any at its position, but not a later one', () => {
  const partition = new Partition();
  expect(run(partition, { step: 'fence', id }).result).toEqual({ type: 'settled', state: 'released' });
  for (const late of [id, { ...id, serial: 8 }, { ...id, revision: 258 }]) {
    expect(run(partition, { ...count, id: late }, named('once'))).toMatchObject({ result: absent, writes: [] });
  }
  const later = run(partition, { ...count, id: { ...id, revision: 260 } }, named('once'));
  expect([later.result.type, later.replayed, partition.value('n')]).toEqual(['transaction', false, '1']);
});

test('a commit that arrives again is not applied, before or after it is forgotten', () => {
  const partition = new Partition();
  run(partition, count);
  const committed = { type: 'settled', state: 'committed', decision: { branch: 'then', participants } };
  for (const step of [count, { step: 'fence', id }] as const) {
    expect(run(partition, step)).toMatchObject({ result: committed, writes: [] });
  }
  run(partition, { step: 'forget', ids: [id] });
  // A fence must not claim that it never committed.
  for (const step of [count, { step: 'fence', id }] as const) expect(run(partition, step).result).toEqual(absent);
  expect([partition.value('n'), partition.transactions.size]).toEqual(['1', 0]);
});

test('the horizon never falls, and only a fence or the forgetting of a commit step raises it', () => {
  const partition = new Partition();
  const [early, late] = [id, { ...id, revision: 300 }];
  for (const one of [early, late]) run(partition, { ...count, id: one });
  // A participant gets aborts whose positions belong to another log.
  run(partition, { step: 'abort', id: { home: 2, revision: 900, serial: 1 } });
  run(partition, { step: 'forget', ids: [{ ...id, revision: 900 }] });
  expect(partition.transactions.commitHorizon).toBe(0);
  run(partition, { step: 'forget', ids: [late, early] });
  run(partition, { step: 'fence', id: { ...id, revision: 5 } });
  expect(partition.transactions.commitHorizon).toBe(300);
});

test('a commit that meets a lock, a full table or the read limit changes nothing and is not recorded', () => {
  const [locked, full, large] = [new Partition(), new Partition(), new Partition()];
  prepare(locked, shareOf([get('n')]));
  prepare(full, shareOf([put('a', 'x'.repeat(intentBytesMax))]));
  large.apply(put('large', 'x'.repeat(600)));
  const reading = commit(shareOf([increment('n'), get('large')], [get('large')]));
  expect(run(locked, count, named('once'))).toMatchObject({ result: { type: 'locked' }, writes: [] });
  expect(run(full, count, named('once'))).toMatchObject({ result: absent, writes: [] });
  expect(run(large, reading, named('once'))).toMatchObject({ result: absent, writes: [] });
});

test('watchers get the changes of a commit, which usually needs no change record', () => {
  const step = commit(shareOf([put('a', 'then')], [put('a', 'else')]));
  for (const holds of [true, false]) {
    const command = { type: 'two_phase', ...step, others: { ...step.others, holds } } as const;
    const { kept } = new Partition().apply(command);
    const body = encodeCommand(command);
    stampCommand(body, { logTime: 1000, rangeEpoch: 1, generation: 1 });
    const value = Buffer.from(holds ? 'then' : 'else');
    expect(changesOf({ index: 1, body }, kept)).toMatchObject([{ type: 'put', value, revision: 1 }]);
    expect(kept === undefined).toBe(holds);
  }
});

test('shares in three partitions give the result and the values that one partition gives', async () => {
  const keys = ['1a', '1b', '2a', '2b', '3a'];
  const key = fc.constantFrom(...keys);
  const operations = fc.array(
    fc.oneof(
      fc.tuple(key, fc.constantFrom('1', '5', 'word')).map(([name, value]) => put(name, value)),
      key.map((name) => increment(name)),
      key.map((name) => get(name)),
      key.map((name) => del(name)),
    ),
    { maxLength: 6 },
  );
  const unset = { revision: undefined, version: undefined, value: undefined };
  const comparisons = fc.array(
    fc.tuple(key, fc.boolean()).map(([name, exists]): Comparison => ({ key: Buffer.from(name), exists, ...unset })),
    { maxLength: 2 },
  );
  const partitionOf = (name: Uint8Array) => (name[0]! - 0x30) as PartitionId;
  const layout = { ownerOf: partitionOf, partition: (id: number) => ({ from: id }) } as unknown as Layout;
  const seeded = (): Partition => {
    const partition = new Partition();
    partition.apply(shareOf([put('1a', 'word'), put('2a', '7'), put('3a', 'word')]));
    return partition;
  };
  await fc.assert(
    fc.property(comparisons, operations, operations, (compare, then, otherwise) => {
      const whole = { ...shareOf(then, otherwise), compare };
      const [home, ...others] = splitTransaction(whole, layout) as [TransactionShare, ...TransactionShare[]];
      fc.pre(others.length > 0);
      const [single, atHome] = [seeded(), seeded()];
      const prepared = others.map((share) => {
        const result = prepare(seeded(), share.transaction);
        return { ...share, clockOffsetMs: 0, result: result.type === 'prepared' ? result : expect.unreachable() };
      });
      const parts = { others: combineOthers(prepared, 0), participants: participantsOf(prepared) };
      const { result } = run(atHome, commit(home.transaction, { ...parts, positions: home.positions }));
      expect(result).toEqual(single.apply(whole).result);
      const own = keys.filter((name) => partitionOf(Buffer.from(name)) === home.partition);
      expect(own.map((name) => atHome.value(name))).toEqual(own.map((name) => single.value(name)));
      const branch = result.type !== 'transaction' ? 'neither' : result.succeeded ? 'then' : 'otherwise';
      expect(atHome.transactions.records()).toMatchObject([{ decision: { branch } }]);
    }),
    { numRuns: 200 },
  );
});

const idHex = '80000001 0000000000000103 00000007';
const participantsHex = '0001 00000002 0000000000000004';
const noResultsHex = '00000004 11 01 0000';

test.each<[TwoPhaseStep, string]>([
  [
    commit(shareOf([get('k')])),
    `05 ${idHex} 000007d0 00000400 ${participantsHex} 01 0001 0000 ${noResultsHex} 0000 ${noResultsHex}` +
      '11 00 0000 0001 00000005 03 00 00016b 0000',
  ],
  [{ step: 'fence', id }, `06 ${idHex}`],
])('step %# has its stored encoding, and only a commit can be refused for load or space', (step, expected) => {
  const command = { type: 'two_phase', ...step } as const;
  const body = encodeCommand(command);
  expect(hex(body.subarray(commandHeaderBytes))).toBe(packed(`28 ${expected}`));
  expect(decodeCommand(body).command).toEqual(command);
  for (let length = 0; length < body.length; length += 1) {
    expect(() => decodeCommand(body.subarray(0, length))).toThrow(/truncated|version missing/);
  }
  expect(settlesTransaction(encodeCommand(command, named('once')))).toBe(step.step === 'fence');
});

test('a commit that adds data needs disk space, and its record has its stored encoding', () => {
  const step = commit(shareOf([put('k', 'v')]));
  expect(anyCommand.grows({ type: 'two_phase', ...step })).toBe(true);
  const partition = new Partition();
  run(partition, step);
  expect(hex(encodeTransactionRecord(partition.transactions.records()[0]!))).toBe(
    packed(`01 ${idHex} 00000000000003e8 000007d0 00 ${participantsHex}`),
  );
});
