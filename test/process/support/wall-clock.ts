/** The wall clock to a fraction of a millisecond, to compare with other programs' time stamps. */
import { performance } from 'node:perf_hooks';

/** Preemption between the two readings can only make the offset too small, so the largest one is the most accurate. */
const readings = 5;

/** `Date.now` has whole milliseconds, so the instant at which it changes gives its offset from the monotonic clock. */
export function wallClock(): () => number {
  const distance = Math.max(...Array.from({ length: readings }, distanceFromWallClock));
  return () => performance.now() + distance;
}

function distanceFromWallClock(): number {
  const before = Date.now();
  let turned = before;
  while (turned === before) turned = Date.now();
  return turned - performance.now();
}
