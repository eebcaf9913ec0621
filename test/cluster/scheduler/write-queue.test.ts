import { beforeEach, describe, expect, test } from 'vitest';
import type { Account } from '../../../src/cluster/scheduler/account.ts';
import { Pace } from '../../../src/cluster/scheduler/pace.ts';
import { WriteAdmission } from '../../../src/cluster/scheduler/write-admission.ts';
import { WriteQueue, type AdmittedWrite } from '../../../src/cluster/scheduler/write-queue.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { put } from '../../core/kv/partition.ts';

const limits = { writeWaitMs: 120, writesUnderWayMin: 20, stallWaitMs: 1000, stalledBytesMax: 4 << 20 };
const deadlineMs = 5000;
const slot = 128;
/** The reason given to a write that is refused because the disk is slow. */
const refusal =
  /^128 writes are waiting for this node's disk, which takes [\d.]+ ms per write, and this caller has used its share/;
const heavy = { owner: 'a', client: 'heavy', connection: '1' };
const light = { owner: 'a', client: 'light', connection: '2' };
const megabyte = { bytes: 1_000_000 };

let at: number;
let farthestMs: number;
let isStateLagging: boolean;
let admission: WriteAdmission;
let queue: WriteQueue;
let inFlight: AdmittedWrite[];
/** The outcome of each write: none yet, `started`, or the reason for its refusal. */
let fates: (string | undefined)[];

beforeEach(() => {
  at = 0;
  farthestMs = 0;
  isStateLagging = false;
  fates = [];
  inFlight = [];
  const clock = { monotonicMs: () => at, wallMs: () => at, after: () => () => undefined };
  admission = new WriteAdmission({ limits, now: () => at });
  queue = new WriteQueue({
    clock,
    pace: new Pace({ clock, schedule: () => undefined }),
    limits,
    admission,
    isStateLagging: () => isStateLagging,
    farthestMs: () => farthestMs,
    wake: () => undefined,
  });
});

describe('the window', () => {
  test.each([
    { waiter: 'light', account: light, waitMs: 30, holds: 3 },
    { waiter: 'light', account: light, waitMs: 300, holds: 1 },
    { waiter: 'heavy', account: heavy, waitMs: 300, holds: 3 },
  ])('holds $holds large writes after a $waiter caller has waited for $waitMs ms', ({ account, waitMs, holds }) => {
    come(1);
    answer(1);
    come(2, megabyte);
    come(1, { account });
    expect(startedCount()).toBe(4);
    at += waitMs;
    answer(3);
    come(16, megabyte);
    expect(inFlight.length).toBe(holds);
  });

  test('does not take the distance for a wait', () => {
    for (let round = 0; round < 2; round += 1) {
      come(2, megabyte);
      come(1, { account: light });
      at += 200;
      answer(3);
    }
    come(16, megabyte);
    expect(inFlight.length).toBe(3);
  });

  test('starts larger at a distance, so that a burst takes one round trip', () => {
    farthestMs = 150;
    come(2000);
    expect(startedCount()).toBe(2000);
  });

  test('grows while more writes take no longer, and shrinks once they queue', () => {
    const round = (tookMs: (writes: number) => number): number => {
      come(40 - inFlight.length - waiting(), megabyte);
      turn();
      const writes = inFlight.length;
      at += tookMs(writes);
      answer(writes);
      return writes;
    };
    const onSlowDisk = Array.from({ length: 20 }, () => round(() => 30));
    expect([onSlowDisk[0], onSlowDisk.at(-1)]).toEqual([3, 40]);
    const onThinLink = Array.from({ length: 12 }, () => round((writes) => 30 * writes));
    expect(onThinLink.at(-1)).toBeLessThan(6);
  });

  test('is not blocked for long by writes that never commit', () => {
    come(4, megabyte);
    expect(startedCount()).toBe(3);
    for (at of [500, 1000]) turn();
    expect(startedCount()).toBe(4);
  });

  test('does not count a write that waits for a lock', () => {
    come(4, megabyte);
    inFlight[0]?.suspend();
    turn();
    expect(startedCount()).toBe(4);
  });

  test('refuses a write whose time is nearly over, instead of starting it', () => {
    come(4, megabyte);
    at = deadlineMs - 499;
    answer(3);
    turn();
    expect(fates.at(-1)).toMatch(/^too many writes are waiting to be replicated, and this caller has used its share/);
  });
});

test('while LevelDB lags, only light writes start', () => {
  isStateLagging = true;
  come(1, megabyte);
  come(1, { account: light });
  expect(fates).toEqual([undefined, 'started']);
  isStateLagging = false;
  turn();
  expect(fates).toEqual(['started', 'started']);
});

test('beside another token, the clients of one token pass the queue like a single light client', () => {
  const other = { ...light, owner: 'b' };
  isStateLagging = true;
  come(1, { account: other });
  come(20, megabyte);
  for (let name = 0; name < 100; name += 1) come(1, { account: { ...heavy, client: `${name}` } });
  expect(startedCount()).toBe(1 + 16);
  come(1, { account: other });
  expect(fates.at(-1)).toBe('started');
  answer(18);
  come(1, { account: light });
  expect(fates.at(-1)).toBe('started');
});

describe('while the disk stalls', () => {
  test('a new name for each write does not lift `stalledBytesMax`', () => {
    const named = (name: number): Account => ({ ...heavy, client: `${name}` });
    for (let name = 0; name < slot; name += 1) come(1, { account: named(name) });
    stall(300);
    for (let name = 0; name < 10; name += 1) come(1, { ...megabyte, account: named(slot + name) });
    expect(waiting()).toBe(5);
  });

  test('writes wait, and are admitted a window at a time once it resumes', () => {
    take(1);
    answer(1);
    take(slot);
    const durable = stall(300);
    come(300);
    expect(waiting()).toBe(300);
    turn();
    expect(fates).toEqual(Array(300).fill(undefined));
    expect(queue.stalled).toBe(300);
    durable();
    answer(slot);
    turn();
    expect(fates).toEqual([...Array<string>(256).fill('started'), ...Array<undefined>(44).fill(undefined)]);
    answer(100);
    turn();
    expect(new Set(fates)).toEqual(new Set(['started']));
  });

  test('no more writes are in flight than a long flush allows', () => {
    take(slot);
    stall(300);
    come(1000);
    for (let batch = 0; batch < 5; batch += 1) turn();
    expect(admission.inFlight).toBe(slot);
  });

  test('no write waits longer than `stallWaitMs`, and one with an earlier deadline does not wait', () => {
    take(slot);
    stall(300);
    come(1);
    come(1, { timeoutMs: limits.stallWaitMs });
    at += 500;
    come(1);
    at += 499;
    turn();
    expect(fates).toEqual([undefined, expect.stringMatching(refusal), undefined]);
    at += 1;
    turn();
    expect(fates).toEqual([expect.stringMatching(refusal), expect.stringMatching(refusal), undefined]);
  });

  test('a write with a short deadline may join a queue that is moving', () => {
    take(slot);
    const durable = stall(300);
    come(500, { bytes: 0 });
    durable();
    turn();
    answer(1);
    turn();
    come(1, { timeoutMs: 100 });
    expect(fates.at(-1)).toBeUndefined();
    for (let batch = 0; batch < 4; batch += 1) {
      answer(admission.inFlight);
      turn();
    }
    expect(new Set(fates)).toEqual(new Set(['started']));
  });

  test('queued writes total no more than `stalledBytesMax`', () => {
    take(slot);
    const durable = stall(300);
    come(1, { bytes: limits.stalledBytesMax });
    expect(queue.refusal(heavy)).toMatch(/^\d+ writes are waiting/);
    come(1);
    expect(fates).toEqual([undefined, expect.stringMatching(refusal)]);
    durable();
    answer(slot);
    turn();
    take(slot - 1);
    stall(300);
    expect(queue.refusal(heavy)).toBeUndefined();
  });

  test('queued writes are refused when the node stops, and never start', () => {
    take(slot);
    const durable = stall(300);
    come(2);
    queue.stop();
    durable();
    answer(slot);
    turn();
    expect(fates).toEqual(Array(2).fill('the node stopped before the write started'));
  });
});

describe('a slow disk', () => {
  test('queues no writes', () => {
    take(slot);
    for (let batch = 0; batch < 9; batch += 1) flush(100);
    stall(300);
    expect(queue.refusal(heavy)).toMatch(/^\d+ writes are waiting/);
    come(1);
    expect(fates).toEqual([expect.stringMatching(refusal)]);
  });

  test('takes the write of a light caller, and refuses those of the heavy one', () => {
    take(slot);
    for (let batch = 0; batch < 9; batch += 1) flush(100);
    come(100);
    come(1, { account: light });
    come(1);
    expect(fates.slice(-2)).toEqual(['started', expect.stringContaining('this caller has used its share')]);
  });

  test('that is detected while writes wait refuses the newest of the heavy caller', () => {
    take(slot);
    const durable = stall(300);
    come(3000, { bytes: 0 });
    come(1, { account: light, bytes: 100_000 });
    durable();
    // Further flushes as long as the stall show that the disk is slow.
    for (let batch = 0; batch < 4; batch += 1) {
      stall(300)();
      answer(slot);
      turn();
    }
    turn();
    expect(admission.isDiskQuick).toBe(false);
    expect(fates.at(-2)).toContain('this caller has used its share');
    expect([undefined, 'started']).toContain(fates.at(-1));
    expect(waiting()).toBeLessThanOrEqual(1);
  });
});

function come(writes: number, options: { bytes?: number; timeoutMs?: number; account?: Account } = {}): void {
  const { bytes = 256, timeoutMs = deadlineMs, account = heavy } = options;
  const body = encodeCommand(put('key', 'x'.repeat(bytes)));
  for (let write = 0; write < writes; write += 1) {
    const number = fates.push(undefined) - 1;
    const settle = (fate: string): void => {
      expect(fates[number]).toBeUndefined();
      fates[number] = fate;
    };
    const start = (admitted: AdmittedWrite): void => {
      settle('started');
      inFlight.push(admitted);
    };
    queue.add({ account, body, deadlineAt: at + timeoutMs, start, refuse: settle });
  }
}

function waiting(): number {
  return queue.readings().waiting;
}

function startedCount(): number {
  return fates.filter((fate) => fate === 'started').length;
}

/** Starts writes whose fates are not recorded. */
function take(writes: number): void {
  const body = encodeCommand(put('key', 'x'));
  const refuse = (reason: string): never => expect.unreachable(reason);
  for (let write = 0; write < writes; write += 1) {
    queue.add({ account: heavy, body, deadlineAt: at + deadlineMs, start: (one) => inFlight.push(one), refuse });
  }
}

function answer(writes: number): void {
  for (const write of inFlight.splice(0, writes)) write.end(true);
}

function turn(): void {
  admission.turn();
  queue.turn();
}

/** Keeps a flush in flight for `ms`. Returns the function that completes it. */
function stall(ms: number): () => void {
  admission.turn();
  const durable = admission.flushBegun();
  at += ms;
  turn();
  return durable;
}

/** Makes all writes in flight durable after `ms`, and completes them. */
function flush(ms: number): void {
  const writes = admission.inFlight;
  stall(ms)();
  answer(writes);
  take(Math.max(0, writes - waiting()));
}
