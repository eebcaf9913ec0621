/** Checks beyond single-key histories: multi-key commands are atomic, and log time follows true time. */
import { describe, expect, test } from 'vitest';
import type { Operation } from '../../tools/history/types.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { PartOutcome } from '../../tools/simulator/workload/responses.ts';
import { LogClockChecker } from '../../tools/simulator/checkers/log-clock-checker.ts';
import type { ClientRequest } from '../../tools/simulator/workload/requests.ts';
import { TransactionChecker } from '../../tools/simulator/checkers/transaction-checker.ts';

const p1 = 1 as PartitionId;

function asked(what: ClientRequest['what']): ClientRequest {
  const request = { type: 'get', key: Buffer.from('unused') } as const;
  return { what, parts: [], otherwise: [], request, idempotencyKey: undefined };
}

function read(key: string, value: string | null, revision = 1): PartOutcome {
  const output = value === null ? null : { value, revision };
  return { part: { op: 'get', key, input: null }, output, outcome: 'ok' };
}

function counted(number: number, outcome: Operation['outcome'] = 'ok'): PartOutcome {
  return { part: { op: 'put', key: 'count', input: `${number} by v1` }, output: null, outcome };
}

describe('a pair that is always written together', () => {
  test.each([
    ['is read with equal values', [read('left', 'v1'), read('right', 'v1')], false],
    ['is not there at all', [read('left', null), read('right', null)], false],
    ['is read with different values', [read('left', 'v1'), read('right', 'v2')], true],
    ['is read with one key absent', [read('left', 'v1'), read('right', null)], true],
    ['is read from two different commands', [read('left', 'v1', 1), read('right', 'v1', 2)], true],
  ])('%s', (_what, told, isViolation) => {
    const checked = (): void => new TransactionChecker().settled(asked('pair'), told);
    if (isViolation) expect(checked).toThrow('read with different values');
    else expect(checked).not.toThrow();
  });
});

describe('a counter', () => {
  test.each([
    ['ends at the number of acknowledged increments', [counted(1), counted(2)], '2 by v9', undefined],
    ['may include increments of unknown outcome', [counted(1), counted(2, 'unknown')], '2 by v9', undefined],
    ['may omit increments of unknown outcome', [counted(1), counted(2, 'unknown')], '1 by v9', undefined],
    ['has lost a count', [counted(1), counted(2)], '1 by v9', 'counted up to 1'],
    ['was lost', [counted(1)], undefined, 'counted up to 0'],
    ['has a count too many', [counted(1), counted(2, 'failed')], '2 by v9', 'counted up to 2'],
    ['became one number twice', [counted(1), counted(1)], '1 by v9', 'became 1 twice'],
  ])('%s', (_what, told, ended, problem) => {
    const checker = new TransactionChecker();
    const checked = (): void => {
      for (const one of told) checker.settled(asked('count'), [one]);
      checker.ended('count', ended);
    };
    if (problem === undefined) expect(checked).not.toThrow();
    else expect(checked).toThrow(problem);
  });
});

describe('log time', () => {
  const written = true;
  const term = 1;
  const oneWayMs = (): number => 500;
  const first = { logTime: 1000, term, from: 0, to: 10, written };

  test.each([
    ['advances with true time', 0, false, 11_000, undefined],
    ['went ahead', 0, false, 3_600_000, 'went ahead'],
    ['fell behind', 0, false, 9_000, 'fell behind'],
    ['fell behind after a node restarted', 0, true, 9_000, undefined],
    ['went ahead no more than clocks may', 0.1, false, 13_000, undefined],
    ['went further', 0.1, false, 15_000, 'went ahead'],
  ])('%s', (_what, drift, restarted, logTime, problem) => {
    const checker = new LogClockChecker(drift, oneWayMs, () => restarted);
    checker.observed(p1, first);
    const checked = (): void => checker.observed(p1, { logTime, term, from: 10_000, to: 10_010, written });
    if (problem === undefined) expect(checked).not.toThrow();
    else expect(checked).toThrow(problem);
  });

  test('never regains lost time, from which expiry times were computed', () => {
    const checker = new LogClockChecker(0, oneWayMs, () => true);
    checker.observed(p1, first);
    checker.observed(p1, { logTime: 2000, term, from: 10_000, to: 10_010, written });
    checker.observed(p1, { logTime: 3000, term, from: 11_000, to: 11_010, written });
    const madeUp = (): void => checker.observed(p1, { logTime: 12_500, term, from: 11_500, to: 11_510, written });
    expect(madeUp).toThrow('went ahead');
  });

  test('may lose one message delay at each leader change, and no more', () => {
    const checker = new LogClockChecker(0, oneWayMs, () => false);
    checker.observed(p1, first);
    const told = (logTime: number) => (): void =>
      checker.observed(p1, { logTime, term: term + 2, from: 10_000, to: 10_010, written });
    expect(told(9_800)).not.toThrow();
    expect(told(9_600)).toThrow('fell behind');
  });

  test('is not checked before the first write', () => {
    const checker = new LogClockChecker(0, oneWayMs, () => false);
    checker.observed(p1, { ...first, logTime: 5_000_000, written: false });
    checker.observed(p1, first);
    expect(() => checker.observed(p1, { logTime: 11_000, term, from: 10_000, to: 10_010, written })).not.toThrow();
  });
});
