/** Repeats a worker's requests, so that it outlasts outages. */
import { sleep } from '../../../base/real-timers.ts';
import { hasCode } from '../../../client/flotilla-error.ts';
import { workerLimits } from './limits.ts';
import type { Report } from './reporter.ts';

/**
 * Repeats a request until it succeeds. Resolves to undefined if it fails once `until` has aborted. By default that is
 * when the worker stops, and the end of its lease then frees whatever it still holds.
 */
export type Persist = <Result>(send: () => Promise<Result>, until?: AbortSignal) => Promise<Result | undefined>;

/** It stops the worker when the store has ended. */
export function persistence(report: Report, stopping: AbortController): Persist {
  return async (send, until = stopping.signal) => {
    for (let waitMs = workerLimits.retryMsMin; ; waitMs = Math.min(2 * waitMs, workerLimits.retryMsMax)) {
      try {
        return await send();
      } catch (error) {
        const isClosed = hasCode(error, 'closed');
        const isExpected = isClosed || until.aborted || hasCode(error, 'cursor_expired');
        if (!isExpected) report(error);
        if (isClosed || hasCode(error, 'storage_failed')) stopping.abort();
      }
      if (!until.aborted) await sleep(waitMs * (0.5 + Math.random() / 2));
      if (until.aborted) return undefined;
    }
  };
}
