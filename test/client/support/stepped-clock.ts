/** A clock for tests that combine deadlines with real sockets in this process. */
import { onTestFinished, vi } from 'vitest';

const stepMs = 2;
/** Between bursts of steps the process sleeps, which gives the kernel time to deliver what was sent. */
const stepsPerRealMs = 5;

/**
 * Until the test ends, `setTimeout` and `performance.now` advance by at most one step per turn of the event loop, and
 * at most ten times as fast as real time. Time during which the process is descheduled therefore counts against no
 * deadline. The clock does not wait for other processes or threads.
 */
export function useFakeTimersInSteps(): void {
  const originMs = Date.now() - Math.ceil(performance.now());
  const realSetTimeout = setTimeout;
  let isRunning = true;
  const step = (count: number): void => {
    if (!isRunning) return;
    if (count % stepsPerRealMs === 0) realSetTimeout(step, 1, count + 1);
    else setImmediate(step, count + 1);
    if (vi.isFakeTimers()) vi.advanceTimersByTime(stepMs);
  };
  setImmediate(step, 1);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'] });
  const now = vi.spyOn(performance, 'now').mockImplementation(() => Date.now() - originMs);
  onTestFinished(() => {
    isRunning = false;
    now.mockRestore();
    vi.useRealTimers();
  });
}
