/** Waits for the result of a job. It polls, because concurrent reads share a request, and a watch takes a connection. */
import { performance } from 'node:perf_hooks';
import { sleep } from '../../base/real-timers.ts';
import type { CallOptions, Store } from '../connect.ts';
import { Deadline } from '../library/deadline.ts';
import { refusal } from '../library/errors.ts';
import { clientLimits } from '../limits.ts';
import { infoOfResult } from './jobs/job-info.ts';
import { stateOf, type QueueKeys } from './jobs/layout.ts';

/** The pause between two reads is a tenth of the wait so far, within these bounds. */
const pollMsMin = 5;
const pollMsMax = 500;
/** A read gets this long even at the deadline, or it would blame a healthy node and miss a result that is there. */
const readMsMin = 250;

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
  for (;;) {
    const wanted = [shard.key('jobs', id), shard.key('dead', id), shard.key('dead', id, true)];
    const [data, plainDead, chainedDead] = await store.getMany(wanted, readOptions());
    // The result is written when the data is deleted, so it is read after the data.
    if (data === undefined) return resultOf(id, (await store.get(shard.key('results', id), readOptions()))?.text());
    const dead = plainDead ?? chainedDead;
    if (dead !== undefined) {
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

function resultOf(id: string, text: string | undefined): unknown {
  if (text === undefined) {
    const causes = 'It was never added or was cancelled, its result has expired, or its worker has no keepFor.';
    throw refusal('job_not_found', `There is no job ${id}, and no result of one. ${causes}`);
  }
  const { result, error } = infoOfResult(id, text);
  if (error !== undefined) throw refusal('invalid_value', error);
  return result;
}
