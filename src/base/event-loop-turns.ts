/**
 * Limits how long the client hands work to the application in one turn of the event loop, for the whole process. Awaiting
 * an item that is already in memory lets no timer run, so a consumer that computes would keep leases from being renewed.
 *
 * A loop over such items runs `if (isEventLoopTurnOver()) await waitForEventLoopTurn()` before each, which usually only
 * reads the clock.
 */
import { performance } from 'node:perf_hooks';
import { setImmediate, sleep } from './real-timers.ts';

const turnMsMax = 50;
/** A renewal takes several turns if it has to connect. The rest after a long turn, a share of it, lets those pass. */
const restShare = 0.02;
const restMsMax = 10;

/** When this turn's first item was handed over. */
let turnStartedAtMs: number | undefined;
let isResting = false;
/** In order of arrival, so that one busy loop cannot starve another. */
const waiting: (() => void)[] = [];

export function isEventLoopTurnOver(): boolean {
  if (isResting) return true;
  const nowMs = performance.now();
  if (turnStartedAtMs === undefined) {
    turnStartedAtMs = nowMs;
    setImmediate(() => (turnStartedAtMs = undefined));
  }
  const turnMs = nowMs - turnStartedAtMs;
  if (turnMs < turnMsMax) return false;
  void rest(Math.min(Math.floor(turnMs * restShare), restMsMax));
  return true;
}

/** Each caller continues in an immediate of its own, so its first steps count before the next caller is admitted. */
export function waitForEventLoopTurn(): Promise<void> {
  if (!isResting) setImmediate(maybeAdmitNext);
  return new Promise((resolve) => waiting.push(resolve));
}

function maybeAdmitNext(): void {
  if (waiting.length > 0 && !isEventLoopTurnOver()) waiting.shift()?.();
}

async function rest(ms: number): Promise<void> {
  isResting = true;
  await sleep(ms);
  // Timers can follow each other without a poll for I/O in between.
  await new Promise((resolve) => setImmediate(resolve));
  isResting = false;
  turnStartedAtMs = undefined;
  // The first continues at once, because new work could use up the turn before any immediate runs.
  maybeAdmitNext();
  for (let left = waiting.length; left > 0; left -= 1) setImmediate(maybeAdmitNext);
}
