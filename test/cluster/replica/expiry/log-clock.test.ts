/** Log time advances monotonically from received, applied or stored times. Wall time is used only if none is known. */
import { describe, expect, test } from 'vitest';
import { encodeCommand, stampCommand } from '../../../../src/core/kv/command.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import { EntryKind, type Entry, type LogIndex, type Term } from '../../../../src/core/raft/types.ts';
import type { Clock } from '../../../../src/base/clock.ts';
import { LogClock, type TermTime } from '../../../../src/cluster/replica/expiry/log-clock.ts';

const wall = 9_000_000;

function at(timeTerm: number, logTime: number): TermTime {
  return { timeTerm: timeTerm as Term, logTime };
}

interface Time {
  now: number;
}

function clockWith(known: TermTime, time: Time = { now: 5 }): LogClock {
  const clock: Clock = { monotonicMs: () => time.now, wallMs: () => wall, after: () => () => undefined };
  return new LogClock(clock, known);
}

const unknown = at(0, 0);

function entry(term: number, logTime: number, kind: Entry['kind'] = EntryKind.command): Entry {
  const key = Buffer.from('a');
  const body = encodeCommand({ type: 'delete', key, conditions: unconditional });
  stampCommand(body, { logTime, rangeEpoch: 1, generation: 1 });
  return { index: 1 as LogIndex, term: term as Term, kind, body };
}

describe('a replica with no log time', () => {
  test('starts at wall time if it leads, and advances by monotonic time', () => {
    const time = { now: 5 };
    const clock = clockWith(unknown, time);
    expect(clock.reading()).toEqual(at(0, 0));
    expect(clock.now()).toBe(wall);
    time.now = 15;
    expect(clock.now()).toBe(wall + 10);
  });

  test('adopts the first reading that it receives, although its wall clock is hours ahead', () => {
    const time = { now: 5 };
    const clock = clockWith(unknown, time);
    clock.follow(at(0, 0));
    clock.follow(at(3, 1000));
    time.now = 25;
    expect(clock.reading()).toEqual(at(3, 1020));
  });

  test('learns it from stored, unapplied commands, but not from a no-op', () => {
    const clock = clockWith(unknown);
    clock.stored([entry(2, 7777, EntryKind.noop), entry(2, 1000), entry(2, 1200), entry(2, 1100)]);
    expect(clock.reading()).toEqual(at(2, 1200));
  });
});

describe('a received reading', () => {
  test('wins within a term if it is higher', () => {
    const clock = clockWith(at(2, 2000));
    clock.follow(at(2, 1000));
    expect(clock.now()).toBe(2000);
    clock.follow(at(2, 2500));
    expect(clock.now()).toBe(2500);
  });

  test('wins from a later term even if it is lower, because expiry times derive from it', () => {
    const clock = clockWith(at(2, 1000));
    clock.follow(at(2, 5000));
    clock.follow(at(3, 3000));
    expect(clock.reading()).toEqual(at(3, 3000));
    clock.follow(at(2, 9000));
    expect(clock.now()).toBe(3000);
    clock.stored([entry(2, 9000), entry(4, 2000)]);
    expect(clock.reading()).toEqual(at(4, 2000));
  });

  test('is compared with the time that a later term set the clock back to', () => {
    const clock = clockWith(at(2, 1000));
    clock.follow(at(2, 5000));
    expect(clock.now()).toBe(5000);
    clock.follow(at(3, 3000));
    clock.follow(at(3, 4000));
    expect(clock.now()).toBe(4000);
    clock.follow(at(4, 2000));
    clock.applied(at(4, 3500));
    expect(clock.reading()).toEqual(at(4, 3500));
  });

  test('never goes below the applied time', () => {
    const clock = clockWith(at(2, 1000));
    clock.applied(at(2, 4000));
    clock.follow(at(3, 3000));
    expect(clock.reading()).toEqual(at(3, 4000));
    clock.applied(at(2, 4500));
    expect(clock.reading()).toEqual(at(3, 4500));
  });

  test('is ignored by the leader of a later term', () => {
    const clock = clockWith(at(2, 1000));
    clock.lead(5 as Term);
    clock.follow(at(4, 8000));
    expect(clock.reading()).toEqual(at(5, 1000));
  });
});

test('a follower whose clock is 400 ppm fast does not gain on its leader in a day', () => {
  const [leaderTime, followerTime] = [{ now: 0 }, { now: 0 }];
  const [leader, follower] = [clockWith(at(1, 1000), leaderTime), clockWith(at(1, 1000), followerTime)];
  leader.lead(1 as Term);
  for (; leaderTime.now < 86_400_000; followerTime.now = leaderTime.now * 1.0004) {
    follower.follow(leader.reading());
    leaderTime.now += 5000;
  }
  follower.lead(2 as Term);
  expect(leader.now()).toBe(1000 + 86_400_000);
  expect(Math.abs(follower.now() - leader.now())).toBeLessThanOrEqual(3);
});

test('only a leader takes a step, and never backwards', () => {
  const time = { now: 0 };
  const clock = clockWith(at(1, 1000), time);
  clock.advanceTo(5000);
  expect(clock.now()).toBe(1000);
  clock.lead(2 as Term);
  clock.advanceTo(5000);
  time.now += 10;
  clock.advanceTo(2000);
  expect(clock.reading()).toEqual(at(2, 5010));
});

test('a leader that learns the time from a late vote keeps its own term, and can still take a step', () => {
  const clock = clockWith(unknown);
  clock.lead(2 as Term);
  clock.follow(at(1, 46));
  expect(clock.reading()).toEqual(at(2, 46));
  clock.applied(at(2, 46));
  clock.advanceTo(5000);
  expect(clock.reading()).toEqual(at(2, 5000));
});
