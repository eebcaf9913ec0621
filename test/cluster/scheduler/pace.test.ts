import { describe, expect, test } from 'vitest';
import { nodeAccount, type Account } from '../../../src/cluster/scheduler/account.ts';
import { Pace } from '../../../src/cluster/scheduler/pace.ts';
import { RecentLoad } from '../../../src/cluster/scheduler/recent-load.ts';

const client = (name: string | number, owner = 'owner'): Account => ({ owner, client: `${name}`, connection: '1' });
const [heavy, light] = [client('heavy'), client('light')];

function node() {
  let nowMs = 0;
  const scheduled: (() => void)[] = [];
  const pace = new Pace({ clock: { monotonicMs: () => nowMs }, schedule: (callback) => void scheduled.push(callback) });
  /** Runs turns of the event loop for `ms`. `steps` are those that arrive in each. */
  const run = ({ ms, turnMs }: { ms: number; turnMs: number }, steps: (turn: number) => [Account, number][]): void => {
    for (let turn = 0; turn < ms / turnMs; turn += 1) {
      for (const [account, cost] of steps(turn)) pace.note(account, cost);
      nowMs += turnMs;
      pace.advance();
      for (const callback of scheduled.splice(0)) callback();
    }
  };
  return { pace, run, scheduled };
}

describe('the allowances', () => {
  test('stay large beside a light caller that hardly waits', () => {
    const { pace, run } = node();
    run({ ms: 3000, turnMs: 5 }, () => [
      [heavy, 100],
      [light, 1],
    ]);
    expect(pace.factor).toBe(4);
  });

  test('stay small for as long as it waits, and recover within two seconds', () => {
    const { pace, run } = node();
    run({ ms: 3000, turnMs: 30 }, () => [
      [heavy, 100],
      [light, 1],
    ]);
    expect(pace.factor).toBe(1);
    run({ ms: 1500, turnMs: 30 }, () => [[heavy, 100]]);
    expect(pace.factor).toBe(4);
  });

  test('grow only after a period without a long wait', () => {
    const { pace, run } = node();
    pace.waited(64);
    const factors = [1, 2].map(() => {
      run({ ms: 250, turnMs: 250 }, () => []);
      return pace.factor;
    });
    expect(factors).toEqual([2, 3]);
  });

  test('stay large for heavy clients whose batches are sometimes small', () => {
    const { pace, run } = node();
    const batches = (turn: number) =>
      Array.from({ length: 16 }, (_, name): [Account, number] => [client(name), (turn + name) % 5 === 4 ? 1 : 50]);
    run({ ms: 1500, turnMs: 30 }, batches);
    for (let turn = 0; turn < 100; turn += 1) {
      run({ ms: 30, turnMs: 30 }, () => batches(turn));
      expect(pace.factor).toBe(4);
    }
  });

  test.each([
    { whose: "another caller's", burster: heavy, pauseMs: 0, factor: 1 },
    { whose: "the caller's own", burster: light, pauseMs: 0, factor: 4 },
    { whose: "an idle node's", burster: heavy, pauseMs: 600, factor: 4 },
  ])('have the factor $factor at the start of $whose burst', ({ burster, pauseMs, factor }) => {
    const { pace, run } = node();
    run({ ms: 1000, turnMs: 20 }, () => [[light, 1]]);
    run({ ms: pauseMs, turnMs: 20 }, () => []);
    pace.note(burster, 200);
    expect(pace.factor).toBe(factor);
  });

  test('shrink without a light caller if the turns would delay heartbeats', () => {
    const { pace, run } = node();
    run({ ms: 3000, turnMs: 200 }, () => [[heavy, 500]]);
    expect(pace.factor).toBe(1);
  });

  test("shrink for a light caller beside the node's own work, but not for that work", () => {
    const { pace, run } = node();
    run({ ms: 1000, turnMs: 30 }, () => [
      [heavy, 100],
      [nodeAccount, 1],
    ]);
    expect(pace.factor).toBe(4);
    run({ ms: 3000, turnMs: 30 }, () => [
      [nodeAccount, 100],
      [light, 1],
    ]);
    expect(pace.factor).toBe(1);
  });
});

test('a quiet node times no turns', () => {
  const { pace, run, scheduled } = node();
  for (let turn = 0; turn < 100; turn += 1) {
    run({ ms: 20, turnMs: 20 }, () => [[light, 1]]);
    expect(scheduled).toEqual([]);
  }
  expect(pace.factor).toBe(4);
});

describe('by its recent load, a caller is light', () => {
  test('beside a heavier one, but neither alone nor among equals', () => {
    const load = new RecentLoad();
    expect(load.add(light, 1)).toBe(false);
    expect(Array.from({ length: 64 }, (_, name) => load.add(client(name), 1))).not.toContain(true);
    expect([load.add(heavy, 1000), load.add(light, 1)]).toEqual([false, true]);
  });

  test('however many names another token uses, and even if one is its own', () => {
    const load = new RecentLoad();
    for (let name = 0; name < 1000; name += 1) load.add(client(name), 1);
    load.add(light, 1000);
    expect(load.add(client('light', 'other'), 1)).toBe(true);
  });

  test('until the heavy one has left, which is then forgotten', () => {
    const load = new RecentLoad();
    load.add(client('heavy', 'other'), 1000);
    for (let period = 0; period < 10; period += 1) load.fade();
    expect(load.total).toBe(0);
    expect(load.add(light, 1)).toBe(false);
  });
});
