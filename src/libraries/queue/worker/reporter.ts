/** Passes a worker's errors to the application, or else turns them into process warnings. */
import { performance } from 'node:perf_hooks';
import { FlotillaError } from '../../../client/flotilla-error.ts';
import type { QueueKeys } from '../jobs/layout.ts';
import { detailsOf, summaryOf } from './error-details.ts';
import { workerLimits } from './limits.ts';
import type { FailedJob, WorkOptions } from '../types.ts';

/** Never throws. */
export type Report = (error: unknown, job?: FailedJob) => void;

const warningIntervalMs = 10_000;

export function reporter(queue: string, onError: WorkOptions['onError']): Report {
  // Each error code of the worker's requests has its own interval, so that frequent errors cannot hide a permanent one.
  const quietUntilMs = new Map<string, number>();
  const warn: Report = (error, job) => {
    const kind = job === undefined && error instanceof FlotillaError ? error.code : 'application';
    if (performance.now() < (quietUntilMs.get(kind) ?? 0)) return;
    quietUntilMs.set(kind, performance.now() + warningIntervalMs);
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

export function warnOfAbandonedHandler(keys: QueueKeys, id: string): void {
  process.emitWarning(
    `The handler of job ${id} of the queue ${keys.name} is still running ${workerLimits.cancelledMsMax / 1000} s after ` +
      'the job was cancelled or replaced, so its slot goes to the next job. Make it observe its signal, or set a timeout.',
    { type: 'FlotillaWarning', code: 'FLOTILLA_HANDLER_ABANDONED' },
  );
}
