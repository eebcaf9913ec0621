/** Tests the log time checker on fixed histories without drift, with and without restarts. */
import { describe, expect, test } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { LogClockChecker } from '../../tools/simulator/checkers/log-clock-checker.ts';
import { Violation } from '../../tools/simulator/violation.ts';

const partition = 1 as PartitionId;
const wentAhead = /went ahead/;
const fellBehind = /fell behind/;

/** `ahead` is relative to true time, in milliseconds. */
function reading(at: number, term: number, ahead: number, kind: 'read' | 'write') {
  return { logTime: at + ahead, term, from: at, to: at, written: kind === 'write' };
}

function checked(
  readings: readonly ReturnType<typeof reading>[],
  { restarted = true }: { readonly restarted?: boolean } = {},
): void {
  const checker = new LogClockChecker(
    0,
    () => 0,
    () => restarted,
  );
  for (const one of readings) checker.observed(partition, one);
}

describe('log time that advances with the clocks', () => {
  test('passes across leader changes', () => {
    checked([reading(0, 1, 5000, 'write'), reading(900, 1, 5000, 'read'), reading(9000, 2, 5000, 'read')]);
  });

  test('is not checked before the first write', () => {
    checked([reading(0, 1, 0, 'read'), reading(100, 2, 90_000, 'read'), reading(200, 2, 90_000, 'write')]);
  });
});

describe('log time that runs ahead', () => {
  test('of a write is a violation, in its term and in later ones', () => {
    const first = reading(0, 1, 0, 'write');
    for (const term of [1, 2]) {
      for (const kind of ['read', 'write'] as const) {
        expect(() => checked([first, reading(1000, term, 2000, kind)])).toThrow(wentAhead);
      }
    }
  });

  test('of a read is a violation in its term', () => {
    const [written, lost] = [reading(0, 1, 0, 'write'), reading(5000, 2, -3000, 'read')];
    expect(() => checked([written, lost, reading(6000, 2, -1000, 'read')])).toThrow(Violation);
    expect(() => checked([written, lost, reading(6000, 2, -1000, 'write')])).toThrow(wentAhead);
  });

  test('of only the reads of an earlier term passes, because lost time may return', () => {
    checked([reading(0, 1, 0, 'write'), reading(5000, 2, -3000, 'read'), reading(6000, 3, -1000, 'write')]);
  });

  test('is a violation if a write has recorded the loss', () => {
    const readings = [
      reading(0, 1, 0, 'write'),
      reading(5000, 2, -3000, 'write'),
      reading(5500, 2, -3000, 'read'),
      reading(6000, 3, -1000, 'read'),
    ];
    expect(() => checked(readings)).toThrow(wentAhead);
  });

  test('is a violation after a late response from an earlier term', () => {
    const readings = [
      reading(0, 1, 0, 'write'),
      reading(5000, 2, -3000, 'read'),
      reading(5100, 1, 0, 'read'),
      reading(6000, 2, -1000, 'read'),
    ];
    expect(() => checked(readings)).toThrow(wentAhead);
  });
});

test('log time that falls behind is a violation unless a node restarted', () => {
  const readings = [reading(0, 1, 0, 'write'), reading(5000, 2, -3000, 'read')];
  expect(() => checked(readings, { restarted: false })).toThrow(fellBehind);
  checked(readings);
});

describe('a link that is slow from the third term on', () => {
  function checkedWithLoss(lostMs) {
    let oneWayMs = 0;
    const checker = new LogClockChecker(
      0,
      () => oneWayMs,
      () => false,
    );
    checker.observed(partition, reading(0, 1, 0, 'write'));
    checker.observed(partition, reading(1000, 2, 0, 'write'));
    oneWayMs = 800;
    checker.observed(partition, reading(5000, 3, -lostMs, 'write'));
  }

  test('excuses the loss of one message delay', () => {
    expect(() => checkedWithLoss(800)).not.toThrow();
  });

  test('does not excuse a loss for the earlier leader change', () => {
    expect(() => checkedWithLoss(1600)).toThrow(fellBehind);
  });
});
