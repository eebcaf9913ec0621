/** Which writes a copy slows, and for how long. */
import { expect, test } from 'vitest';
import type { Parent } from '../../../src/cluster/split/parent.ts';
import { SplitProgress } from '../../../src/cluster/split/progress.ts';
import { WriteMeter } from '../../../src/cluster/split/write-meter.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import { put } from '../../core/kv/partition.ts';
import { keyThat, upper } from '../../core/kv/split-partition.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';

const entryBytes = 10_000;
const moving = (loads: number) => put(keyThat('moves'), 'v'.repeat(loads * entryBytes));

function closedMeter() {
  const clock = new VirtualClock();
  const warnings: string[] = [];
  const status = new SplitProgress(clock, (cause) => warnings.push(cause));
  const meter = new WriteMeter({ status, ports: { clock, limits: { entryBytes } } } as unknown as Parent, upper);
  const passed: string[] = [];
  const write = (name: string, command: Command, timeoutMs = 5000): void => {
    const proceed = (): void => void passed.push(name);
    if (!meter.holds({ body: encodeCommand(command), deadlineAt: clock.monotonicMs() + timeoutMs, proceed })) proceed();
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
  status.setObstacle('call', 'overloaded');
  write('moves', moving(1));
  expect(passed).toEqual([]);
});

test('a child that takes no loads slows no write, and is logged once that lasts', async () => {
  const { clock, status, warnings, passed, write } = closedMeter();
  for (let second = 0; second < 60; second += 1) {
    status.setObstacle('call', 'no leader');
    expect(warnings).toEqual(second < 10 ? [] : ['no leader']);
    await clock.advance(1000);
  }
  write('moves', moving(1));
  expect(passed).toEqual(['moves']);
});
