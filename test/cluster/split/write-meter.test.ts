/** Which writes a copy slows, and for how long. */
import { expect, test } from 'vitest';
import { copyMeter } from '../../../src/cluster/split/copy-meter.ts';
import type { Parent } from '../../../src/cluster/split/parent.ts';
import { SplitProgress } from '../../../src/cluster/split/progress.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import type { Dedup, Trial } from '../../../src/core/kv/types.ts';
import { batch, del, get, named, put, touch, transaction } from '../../core/kv/partition.ts';
import { keyThat, upper } from '../../core/kv/split-partition.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';

const entryBytes = 10_000;
/** Every key has this value. */
const storedValue = Buffer.alloc(5 * entryBytes);
const moving = (loads: number) => put(keyThat('moves'), 'v'.repeat(loads * entryBytes));

function closedMeter() {
  const clock = new VirtualClock();
  const warnings: string[] = [];
  const status = new SplitProgress(clock, (cause) => warnings.push(cause));
  const leadership = { replica: { split: { valueBytes: () => storedValue.length } } };
  const meter = copyMeter({ status, leadership, ports: { clock, limits: { entryBytes } } } as unknown as Parent, upper);
  const passed: string[] = [];
  const write = (name: string, command: Command, timeoutMs = 5000, dedup?: Dedup): void => {
    const proceed = (): void => void passed.push(name);
    if (!meter.holds({ body: encodeCommand(command, dedup), deadlineAt: clock.monotonicMs() + timeoutMs, proceed }))
      proceed();
  };
  meter.allow(0);
  return { clock, status, warnings, meter, passed, write };
}

test('writes pass in order as the copy allows, and a large one is paid for afterwards', () => {
  const { status, meter, passed, write } = closedMeter();
  write('large', moving(3));
  write('second', moving(1));
  write('third', moving(1));
  expect([passed, status.slowsWrites]).toEqual([[], true]);
  meter.allow(1);
  meter.allow(1);
  expect(passed).toEqual(['large']);
  meter.allow(2);
  expect(passed).toEqual(['large', 'second']);
  meter.turnOff();
  expect([passed, status.slowsWrites]).toEqual([['large', 'second', 'third'], false]);
});

const moves = keyThat('moves');
const stays = keyThat('stays');
const request = named('request');
const share = (then: Operation[], otherwise: Operation[] = []) =>
  ({ type: 'transaction', compare: [], then, otherwise }) as const;
const step = { type: 'two_phase', id: { home: 1, revision: 3 }, timeoutMs: 1000, readBytesMax: 1_000_000 } as const;
const prepare = { ...step, step: 'prepare', waits: false, failsEarly: false, request: undefined } as const;
const record = { value: storedValue, contentType: '', revision: 1, generation: 1, expiresAt: 0 };
const read: Trial = { type: 'transaction', succeeded: true, results: [{ type: 'value', record }] };
const decide: Command = { ...step, step: 'decide', decision: { branch: 'then', participants: [] }, result: read };
const commit: Command = {
  ...step,
  step: 'commit',
  id: { ...step.id, serial: 1 },
  participants: [],
  others: { holds: true, then: read, otherwise: read },
  positions: { then: [], otherwise: [] },
  share: share([]),
};

/** The whole loads that the copy must allow before another write passes. */
function debtOf({ meter, passed, write }: ReturnType<typeof closedMeter>): number {
  write('next', moving(1));
  let loads = 0;
  for (; !passed.includes('next'); loads += 1) meter.allow(1);
  return loads;
}

test.each<[string, number, Command, Dedup?]>([
  ['a touch', 5, batch(touch(moves, 1000))],
  ['a touch of a key that stays', 0, batch(touch(stays, 1000))],
  ['a touch in the other branch', 5, share([del(moves)], [touch(moves, 1000)])],
  ['a touch in both branches', 5, share([touch(moves, 1000)], [touch(moves, 1000)])],
  ['a prepared touch', 5, { ...prepare, share: share([touch(moves, 1000)]) }],
  ['a get that is not recorded', 0, transaction(get(moves))],
  ['a recorded get in a transaction', 5, transaction(get(stays)), request],
  ['a recorded get in a batch', 5, { type: 'batch', items: [{ operation: get(stays), dedup: request }] }],
  ['a commit that records the gets of other partitions', 5, commit, request],
  ['a large put among keys that stay', 5, batch(moving(5), del(stays), del(stays))],
  ['a large put that stays, beside a key that moves', 0, batch(put(stays, storedValue.toString()), del(moves))],
])('%s is charged %i loads', (_, loads, command, dedup) => {
  const metered = closedMeter();
  metered.meter.allow(0.5);
  metered.write('charged', command, 5000, dedup);
  expect(debtOf(metered)).toBe(loads);
});

test('a decision, which cannot wait, is charged for the gets that it records', () => {
  const metered = closedMeter();
  metered.meter.charge(encodeCommand(decide, request));
  expect(debtOf(metered)).toBe(6);
});

test('a write whose time runs out is charged too', async () => {
  const metered = closedMeter();
  metered.write('hurried', moving(3), 200);
  await metered.clock.advance(100);
  expect(debtOf(metered)).toBe(4);
});

test('a key that stays and the end of a lease are not slowed, but a grant is', () => {
  const { passed, write } = closedMeter();
  write('stays', put(keyThat('stays'), 'v'));
  write('grant', { type: 'lease', step: 'grant', home: 1, ttlMs: 1000, owner: '' });
  write('detach', { type: 'lease', step: 'detach', keys: [Buffer.from(keyThat('moves'))], forget: [] });
  expect(passed).toEqual(['stays', 'detach']);
});

test('a write waits for half of its time, or two seconds, and proceeds once', async () => {
  const { clock, meter, passed, write } = closedMeter();
  write('patient', moving(1), 60_000);
  write('hurried', moving(1), 200);
  await clock.advance(100);
  expect(passed).toEqual(['hurried']);
  await clock.advance(1900);
  expect(passed).toEqual(['hurried', 'patient']);
  meter.turnOff();
  expect(passed).toHaveLength(2);
});

test('one failed load keeps writes slowed, because they may be its cause', () => {
  const { status, passed, write } = closedMeter();
  status.setBlockReason('call', 'overloaded');
  write('moves', moving(1));
  expect(passed).toEqual([]);
});

test('a child that takes no loads slows no write, and is logged once that lasts', async () => {
  const { clock, status, warnings, passed, write } = closedMeter();
  for (let second = 0; second < 60; second += 1) {
    status.setBlockReason('call', 'no leader');
    expect(warnings).toEqual(second < 10 ? [] : ['no leader']);
    await clock.advance(1000);
  }
  write('moves', moving(1));
  expect(passed).toEqual(['moves']);
});
