/** Passes a worker's errors to the application, or else turns them into process warnings. */
import { performance } from 'node:perf_hooks';
import { detailsOf, summaryOf } from './error-details.ts';
import type { FailedJob, WorkOptions } from '../types.ts';

/** Never throws. */
export type Report = (error: unknown, job?: FailedJob) => void;

const warningIntervalMs = 10_000;

export function reporter(queue: string, onError: WorkOptions['onError']): Report {
  let quietUntilMs = 0;
  const warn: Report = (error, job) => {
    if (performance.now() < quietUntilMs) return;
    quietUntilMs = performance.now() + warningIntervalMs;
    const subject = job === undefined ? 'A worker' : `Attempt ${job.attempt} of job ${job.id}`;
    process.emitWarning(`${subject} of the queue ${queue} failed: ${summaryOf(detailsOf(error))}`, {
      type: 'FlotillaWarning',
      code: 'FLOTILLA_QUEUE_ERROR',
      detail: 'Pass onError to work() to receive every error.',
    });
  };
  if (onError === undefined) return warn;
  return (error, job) => {
    // An `onError` that throws or rejects must not stop the worker, so its own error becomes a warning.
    new Promise((resolve) => resolve(onError(error, job))).catch(warn);
  };
}
