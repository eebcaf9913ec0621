/** A clock for tests that combine deadlines with real sockets in this process. */
import { onTestFinished, vi } from 'vitest';

const stepMs = 2;

/**
 * Until the test ends, `setTimeout` and `performance.now` advance by at most one step per turn of the event loop, and
 * never faster than real time. Time during which the process is descheduled therefore counts against no deadline.
 */
export function useFakeTimersInSteps(): void {
  const originMs = Date.now() - Math.ceil(performance.now());
  const ticker = setInterval(() => vi.isFakeTimers() && vi.advanceTimersByTime(stepMs), stepMs);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'] });
  const now = vi.spyOn(performance, 'now').mockImplementation(() => Date.now() - originMs);
  onTestFinished(() => {
    clearInterval(ticker);
    now.mockRestore();
    vi.useRealTimers();
  });
}
