/** Waits for the result of a job. It polls, because concurrent reads share a request, and a watch takes a connection. */
import { performance } from 'node:perf_hooks';
import { sleep } from '../../base/real-timers.ts';
import type { CallOptions, Store } from '../../client/connect.ts';
import { Deadline } from '../common/deadline.ts';
import { refusal } from '../common/errors.ts';
import { clientLimits } from '../../client/limits.ts';
import { readResult } from './jobs/kept-results.ts';
import { stateOf, type QueueKeys } from './jobs/layout.ts';
import type { QueueReader } from './jobs/port.ts';
import type { JobInfo } from './jobs/records.ts';

/** The pause between two reads is a tenth of the wait so far, within these bounds. */
const pollMsMin = 5;
const pollMsMax = 500;
/** A read gets this long even at the deadline, or it would blame a healthy node and miss a result that is there. */
const readMsMin = 250;
/** How long `get` waits for a pending result. */
const pendingMsMax = 1000;

export async function waitForResult(store: Store, keys: QueueKeys, id: string, options: CallOptions): Promise<unknown> {
  const { timeoutMs = Infinity, ...call } = options;
  const shard = keys.shardOf(id);
  const startedAtMs = performance.now();
  // A failed read ends the wait. The store has retried it, and its error may be permanent.
  const readOptions = (): CallOptions => {
    if (timeoutMs === Infinity || timeoutMs === 0) return call;
    const leftMs = Math.round(startedAtMs + timeoutMs - performance.now());
    return { ...call, timeoutMs: Math.min(Math.max(readMsMin, leftMs), clientLimits.timeoutMsMax) };
  };
  const reader: QueueReader = { get: (key) => store.get(key, readOptions()) };
  for (;;) {
    const wanted = [shard.key('jobs', id), shard.key('dead', id), shard.key('dead', id, true)];
    const [data, plainDead, chainedDead] = await store.getMany(wanted, { ...readOptions(), atomic: false });
    // The result is written when the data is deleted, so it is read after the data.
    if (data === undefined) {
      const job = await readResult(reader, shard, id);
      if (job?.state !== 'active') return resultOf(id, job);
    }
    const dead = plainDead ?? chainedDead;
    if (data !== undefined && dead !== undefined) {
      const { error = '', errorDetails } = stateOf(dead.text());
      throw refusal('job_failed', `Job ${id} is a dead letter: ${error}`, { cause: errorDetails });
    }
    const waitedMs = performance.now() - startedAtMs;
    if (waitedMs >= timeoutMs) {
      throw refusal('deadline_exceeded', `Job ${id} did not end within ${timeoutMs} ms.`, { retryable: true });
    }
    const pauseMs = Math.min(Math.max(pollMsMin, waitedMs / 10), pollMsMax, timeoutMs - waitedMs);
    await new Deadline(call).wait(sleep(pauseMs));
  }
}

/**
 * Most handlers return right after their `commit`, so this waits briefly for a pending result. A caller that has seen
 * the commit's writes then finds the job completed.
 */
export async function readSettledResult(
  store: QueueReader,
  keys: QueueKeys,
  id: string,
  deadline: Deadline,
): Promise<JobInfo<never> | undefined> {
  const untilMs = performance.now() + Math.min(pendingMsMax, deadline.leftMs / 2);
  for (let pauseMs = pollMsMin; ; pauseMs *= 2) {
    const job = await readResult(store, keys.shardOf(id), id);
    if (job?.state !== 'active' || performance.now() + pauseMs > untilMs) return job;
    await deadline.wait(sleep(pauseMs));
  }
}

function resultOf(id: string, job: JobInfo | undefined): unknown {
  if (job === undefined) {
    const causes = 'It was never added or was cancelled, its result has expired, or its worker has no keepFor.';
    throw refusal('job_not_found', `There is no job ${id}, and no result of one. ${causes}`);
  }
  const { result, error } = job;
  if (error !== undefined) throw refusal('invalid_value', error);
  return result;
}
