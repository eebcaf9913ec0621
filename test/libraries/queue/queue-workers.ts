/** Starts the workers of the queue's tests. */
import { expect, onTestFinished } from 'vitest';
import type { Job, Queue, WorkOptions } from '../../../src/libraries/queue/queue.ts';

/** Starts a worker that records its runs and errors, and ends with the test. */
export function work<Data>(own: Queue<never, Data>, handler?: (job: Job<Data>) => unknown, options: WorkOptions = {}) {
  const runs: Job<Data>[] = [];
  const errors: unknown[] = [];
  const worker = own.work((job) => runs.push(job) && handler?.(job), {
    onError: (error) => errors.push(error),
    ...options,
  });
  onTestFinished(() => worker.stop({ timeoutMs: 0 }));
  return { runs, errors, worker, started: (count = 1) => expect.poll(() => runs.length).toBeGreaterThanOrEqual(count) };
}
