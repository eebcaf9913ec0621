import { beforeEach, describe, expect, test } from 'vitest';
import { WriteAdmission } from '../../../src/cluster/scheduler/write-admission.ts';

const limits = { writeWaitMs: 150, writesUnderWayMin: 20 };

let at: number;
let admission: WriteAdmission;

beforeEach(() => {
  at = 0;
  admission = new WriteAdmission({ limits, now: () => at });
});

test('nothing is refused before the disk is measured', () => {
  take(10_000);
  expect(admission.inFlight).toBe(10_000);
  expect(admission.inFlightMax).toBe(Infinity);
  expect(admission.waitMs).toBe(0);
});

describe('while writes queue', () => {
  test('as many are admitted as the disk serves within the allowed wait', () => {
    take(100);
    // 100 writes in 100 ms: 1 ms for each.
    for (let batch = 0; batch < 3; batch += 1) flush({ ms: 100, writes: 100 });
    expect(admission.inFlightMax).toBe(150);
    expect(admission.waitMs).toBe(100);
    take(50);
    expect(admission.isFull).toBe(true);
    expect(admission.reason()).toBe("150 writes are waiting for this node's disk, which takes 1 ms per write");
    admission.end();
    expect(admission.isFull).toBe(false);
  });

  test('flushes that complete few writes count together', () => {
    take(100);
    for (let batch = 0; batch < 39; batch += 1) flush({ ms: 20, writes: 5 });
    expect(admission.inFlightMax).toBe(Infinity);
    for (let batch = 0; batch < 2; batch += 1) flush({ ms: 20, writes: 5 });
    // 20 ms for 5 writes each time.
    expect(admission.inFlightMax).toBe(37);
  });

  test('never fewer than `writesUnderWayMin`', () => {
    take(100);
    for (let batch = 0; batch < 4; batch += 1) flush({ ms: 10000, writes: 100 });
    expect(admission.inFlightMax).toBe(20);
    expect(admission.waitMs).toBe(20 * 100);
  });

  // The first two are within a rounding error of one second, where `Retry-After` changes.
  test.each([
    { measuredMs: 50.4, statedMs: 50, waitMs: 1000 },
    { measuredMs: 49.6, statedMs: 50, waitMs: 1000 },
    { measuredMs: 123, statedMs: 120, waitMs: 2400 },
  ])('a refusal and its wait use the same plain figure for $measuredMs ms', ({ measuredMs, statedMs, waitMs }) => {
    take(100);
    for (let batch = 0; batch < 4; batch += 1) flush({ ms: 100 * measuredMs, writes: 100 });
    expect(admission.reason()).toBe(`20 writes are waiting for this node's disk, which takes ${statedMs} ms per write`);
    expect(admission.waitMs).toBe(waitMs);
  });

  test('one stalled flush has no effect, but several do', () => {
    take(100);
    for (let batch = 0; batch < 5; batch += 1) flush({ ms: 100, writes: 100 });
    flush({ ms: 6000, writes: 100 });
    expect(admission.inFlightMax).toBe(150);
    for (let batch = 0; batch < 4; batch += 1) flush({ ms: 1000, writes: 100 });
    expect(admission.inFlightMax).toBe(20);
  });

  test('one stall among the very first flushes has no effect either', () => {
    take(100);
    flush({ ms: 100, writes: 100 });
    flush({ ms: 6000, writes: 100 });
    expect(admission.inFlightMax).toBe(Infinity);
    flush({ ms: 100, writes: 100 });
    expect(admission.inFlightMax).toBe(150);
  });

  test('a disk that is fast again is recognized as quickly', () => {
    take(100);
    for (let batch = 0; batch < 9; batch += 1) flush({ ms: 1000, writes: 100 });
    for (let batch = 0; batch < 5; batch += 1) flush({ ms: 10, writes: 100 });
    expect(admission.inFlightMax).toBe(1500);
  });

  test('a busy event loop is not taken for a slow disk', () => {
    take(100);
    for (let batch = 0; batch < 9; batch += 1) {
      admission.turn();
      const durable = admission.flushBegun();
      // During one long turn, the flush may have completed at any time.
      at += 500;
      durable();
      answer(50);
    }
    expect(admission.inFlightMax).toBe(Infinity);
  });
});

describe('a long flush', () => {
  test('lowers the limit by itself while it is in flight', () => {
    take(100);
    const durable = longFlush(100);
    expect(admission.inFlightMax).toBe(150);
    lastOn(1000);
    expect(admission.inFlightMax).toBe(128);
    take(28);
    expect(admission.isFull).toBe(true);
    expect(admission.reason()).toMatch(/^128 writes are waiting/);
    durable();
    expect(admission.inFlightMax).toBe(Infinity);
    expect(admission.isFull).toBe(false);
  });

  test('does not indicate a slow disk while few writes wait', () => {
    take(2);
    longFlush(100);
    expect(admission.inFlightMax).toBe(128);
  });

  test('makes the latest sample count, even if that was the first slow one', () => {
    take(100);
    for (let batch = 0; batch < 9; batch += 1) flush({ ms: 10, writes: 100 });
    flush({ ms: 400, writes: 100 });
    expect(admission.inFlightMax).toBe(1500);
    longFlush(51);
    expect(admission.inFlightMax).toBe(Math.floor(150 / (400 / 100)));
  });

  test('has no effect before it is long', () => {
    take(100);
    longFlush(50);
    expect(admission.inFlightMax).toBe(Infinity);
  });

  test('is not inferred from a busy event loop', () => {
    take(100);
    admission.turn();
    admission.flushBegun();
    at += 1000;
    admission.turn();
    expect(admission.inFlightMax).toBe(Infinity);
  });
});

test('a disk is not considered slow from only a few writes', () => {
  take(10);
  for (let batch = 0; batch < 20; batch += 1) flush({ ms: 50, writes: 1 });
  expect(admission.inFlightMax).toBe(Infinity);
});

test('a partial sample of an earlier queue does not carry over to the next', () => {
  take(100);
  flush({ ms: 1000, writes: 5 });
  for (let write = 0; write < 95; write += 1) admission.end();
  flush({ ms: 1000, writes: 0 });
  take(95);
  for (let batch = 0; batch < 3; batch += 1) flush({ ms: 100, writes: 100 });
  expect(admission.inFlightMax).toBe(150);
});

function take(writes: number): void {
  for (let write = 0; write < writes; write += 1) {
    expect(admission.isFull).toBe(false);
    admission.begin();
  }
}

/** Completes `writes` writes, and admits as many new ones. */
function answer(writes: number): void {
  for (let write = 0; write < writes; write += 1) {
    admission.end();
    if (!admission.isFull) admission.begin();
  }
}

/** Starts a flush that is still in flight after `ms`. */
function longFlush(ms: number): () => void {
  admission.turn();
  const durable = admission.flushBegun();
  lastOn(ms);
  return durable;
}

function lastOn(ms: number): void {
  at += ms;
  admission.turn();
  admission.turn();
}

/** The event loop runs one turn per ms. */
function flush({ ms, writes }: { readonly ms: number; readonly writes: number }): void {
  admission.turn();
  admission.turn();
  const durable = admission.flushBegun();
  at += ms;
  admission.turn();
  admission.turn();
  durable();
  answer(writes);
}
