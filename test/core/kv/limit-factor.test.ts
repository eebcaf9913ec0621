/** An entry's limit factor raises the state machine's limits for that entry alone. */
import { expect, test } from 'vitest';
import { decodeCommand, encodeCommand, stampCommand } from '../../../src/core/kv/command.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import { touchedBytesMax } from '../../../src/core/kv/commands/touch.ts';
import { noResults } from '../../../src/core/kv/commands/trials.ts';
import { intentBytesMax } from '../../../src/core/kv/transaction-table.ts';
import { del, Partition, put, touch } from './partition.ts';

const raised = { limitFactor: 12 };

function prepare(revision: number, ...then: Operation[]): Command {
  const share = { type: 'transaction', compare: [], then, otherwise: [] } as const;
  const options = { timeoutMs: 1000, readBytesMax: 100, waits: true, failsEarly: false, request: undefined };
  return { type: 'two_phase', step: 'prepare', id: { home: 2, revision }, share, ...options };
}

test('the factor is the third byte of a command, and is refused if the slots could overflow', () => {
  const body = encodeCommand(del('k'));
  stampCommand(body, { logTime: 1, rangeEpoch: 1, generation: 1, ...raised });
  expect([body.toString('hex', 0, 4), decodeCommand(body).stamp.limitFactor]).toEqual(['01000b00', 12]);
  body[2] = 15;
  expect(() => decodeCommand(body)).toThrow('unknown command flags');
});

test.each<Command>([
  { type: 'lease', step: 'grant', home: 1, ttlMs: 1000, owner: '' },
  { type: 'lease', step: 'open', id: { home: 2, revision: 1 }, owner: '' },
])('the lease step $step succeeds up to the raised limit', (command) => {
  const resultAt = (leaseCount: number, limitFactor: number): string =>
    Object.assign(new Partition(), { leaseCount }).apply(command, { limitFactor }).result.type;
  expect(resultAt(100_000, 1)).toBe('rejected');
  expect(resultAt(1_199_999, 12)).toBe('leases');
  expect(resultAt(1_200_000, 12)).toBe('rejected');
});

test.each([
  ['count', 4096, 1],
  ['size', 1, intentBytesMax],
])('intents may exceed their usual %s', (_, count, bytes) => {
  const partition = new Partition();
  for (let at = 1; at <= count; at += 1) partition.apply(prepare(at, put(`k${at}`, 'x'.repeat(bytes))));
  const next = prepare(count + 1, del('other'));
  expect(partition.apply(next).result.type).toBe('rejected');
  expect(partition.apply(next, raised).result.type).toBe('prepared');
});

test('a commit step finds room for its record under the raised limit', () => {
  const partition = new Partition();
  partition.apply(prepare(1, put('large', 'x'.repeat(intentBytesMax))));
  const commit: Command = {
    type: 'two_phase',
    step: 'commit',
    id: { home: 1, revision: 1, serial: 1 },
    timeoutMs: 1000,
    readBytesMax: 100,
    participants: [],
    others: { holds: true, then: noResults, otherwise: noResults },
    positions: { then: [0], otherwise: [] },
    share: { type: 'transaction', compare: [], then: [del('other')], otherwise: [] },
  };
  expect(partition.apply(commit).result.type).toBe('settled');
  expect(partition.apply(commit, raised).result.type).toBe('transaction');
});

test('touches that were prepared under a raised limit are finished by an entry without it', () => {
  const partition = new Partition();
  partition.apply(put('large', 'x'.repeat(touchedBytesMax)));
  partition.apply(put('small', 'x'));
  const prepared = partition.apply(prepare(1, touch('large', 500), touch('small', 500)), raised);
  expect(prepared.result).toMatchObject({ revision: 3, then: { type: 'transaction' } });
  const id = { home: 2, revision: 1 };
  const { state } = partition.apply({ type: 'two_phase', step: 'finish', id, revision: 3, branch: 'then' });
  expect(state.expiring).toBe(2);
});
