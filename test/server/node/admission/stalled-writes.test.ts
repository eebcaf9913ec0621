import { beforeEach, describe, expect, test } from 'vitest';
import { StalledWrites } from '../../../../src/server/node/admission/stalled-writes.ts';
import { WriteAdmission } from '../../../../src/server/node/admission/write-admission.ts';

const limits = { writeWaitMs: 120, writesUnderWayMin: 20, stallWaitMs: 1000, stalledBytesMax: 1 << 20 };
const deadlineMs = 5000;
const slot = 128;
/** The reason given to a write that is refused because the disk is slow. */
const refusal = /^128 writes are waiting for this node's disk, which takes [\d.]+ ms per write$/;

let at: number;
let admission: WriteAdmission;
let stalled: StalledWrites;
/** The outcome of each write: none yet, `started`, or the reason for its refusal. */
let fates: (string | undefined)[];

beforeEach(() => {
  at = 0;
  fates = [];
  admission = new WriteAdmission({ limits, now: () => at });
  stalled = new StalledWrites({ admission, limits, now: () => at });
});

describe('while the disk stalls', () => {
  test('writes wait, and are admitted in order once it resumes', () => {
    take(slot);
    const durable = stall(300);
    come(300);
    expect(stalled.size).toBe(300);
    turn();
    expect(fates).toEqual(Array(300).fill(undefined));
    durable();
    answer(slot);
    turn();
    expect(fates).toEqual([...Array<string>(slot).fill('started'), ...Array<undefined>(300 - slot).fill(undefined)]);
    answer(100);
    turn();
    expect(startedCount()).toBe(slot + 100);
    // A new write does not overtake the queue.
    come(1);
    answer(slot);
    turn();
    expect(new Set(fates)).toEqual(new Set(['started']));
    expect(stalled.size).toBe(0);
  });

  test('no more writes are in flight than a long flush allows', () => {
    take(slot);
    stall(300)();
    // The stall has ended with an empty queue.
    expect(stalled.isOpen).toBe(false);
    stall(300);
    come(1000);
    for (let batch = 0; batch < 5; batch += 1) turn();
    expect(admission.inFlight).toBe(slot);
  });

  test('no write waits longer than `stallWaitMs`, and one with an earlier deadline does not wait', () => {
    take(slot);
    stall(100);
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

  test('a write that times out reports the stall, even if it has just ended', () => {
    take(slot);
    const durable = stall(300);
    come(1);
    at += limits.stallWaitMs;
    durable();
    turn();
    expect(fates).toEqual(["128 writes are waiting for this node's disk, which stalled"]);
  });

  test('a write with a short deadline may join a queue that is moving', () => {
    take(slot);
    const durable = stall(300);
    come(300);
    durable();
    answer(1);
    turn();
    come(1, { timeoutMs: 100 });
    expect(fates.at(-1)).toBeUndefined();
    for (let batch = 0; batch < 3; batch += 1) {
      answer(admission.inFlight);
      turn();
    }
    expect(new Set(fates)).toEqual(new Set(['started']));
  });

  test('queued writes total no more than `stalledBytesMax`', () => {
    take(slot);
    const durable = stall(100);
    come(1, { bytes: limits.stalledBytesMax });
    expect(stalled.isOpen).toBe(false);
    come(1);
    expect(fates).toEqual([undefined, expect.stringMatching(refusal)]);
    durable();
    answer(slot);
    turn();
    stall(100);
    take(slot - 1);
    expect(stalled.isOpen).toBe(true);
  });

  test('queued writes are refused when the node stops', () => {
    take(slot);
    stall(100);
    come(2);
    stalled.stop();
    expect(fates).toEqual(Array(2).fill('the node stopped before the write started'));
  });
});

describe('a slow disk', () => {
  test('queues no writes', () => {
    take(slot);
    for (let batch = 0; batch < 9; batch += 1) flush(100);
    stall(100);
    expect(stalled.isOpen).toBe(false);
    come(1);
    expect(fates).toEqual([expect.stringMatching(refusal)]);
  });

  test('that is detected while writes wait admits some of them, and refuses the newest', () => {
    take(slot);
    const durable = stall(100);
    come(500);
    durable();
    answer(slot);
    // At 128 writes per 100 ms, 153 fit into the allowed wait of 120 ms.
    for (let batch = 0; batch < 2; batch += 1) {
      turn();
      flush(100);
    }
    turn();
    const refused = fates.filter((fate) =>
      fate?.includes("writes are waiting for this node's disk, which takes 0.78 ms"),
    );
    expect(admission.inFlight + stalled.size).toBe(153);
    expect(refused.length).toBeGreaterThan(0);
    expect(fates.slice(-refused.length)).toEqual(refused);
    expect(startedCount() + stalled.size + refused.length).toBe(500);
  });
});

function come(writes: number, { bytes = 256, timeoutMs = deadlineMs } = {}): void {
  for (let write = 0; write < writes; write += 1) {
    const number = fates.push(undefined) - 1;
    const settle = (fate: string) => (): void => {
      expect(fates[number]).toBeUndefined();
      fates[number] = fate;
    };
    stalled.add({
      bytes,
      deadlineAt: at + timeoutMs,
      start: settle('started'),
      refuse: (reason) => settle(reason)(),
    });
  }
}

function startedCount(): number {
  return fates.filter((fate) => fate === 'started').length;
}

function take(writes: number): void {
  for (let write = 0; write < writes; write += 1) expect(admission.begin()).toBeUndefined();
}

function answer(writes: number): void {
  for (let write = 0; write < writes; write += 1) admission.end();
}

function turn(): void {
  admission.turn();
  admission.turn();
  stalled.turn();
}

/** Keeps a flush in flight for `ms`. Returns the function that completes it. */
function stall(ms: number): () => void {
  admission.turn();
  const durable = admission.flushBegun();
  at += ms;
  admission.turn();
  admission.turn();
  return durable;
}

/** Makes all writes in flight durable after `ms`, and completes them. */
function flush(ms: number): void {
  const writes = admission.inFlight;
  stall(ms)();
  answer(writes);
  take(Math.max(0, writes - stalled.size));
}
