/** Turns a job's stored keys into what `get` and `list` return. */
import { dueAtOfKey } from './layout.ts';
import type { Located } from './locate.ts';
import type { JobInfo, JobState } from './records.ts';

/** A blocked job counts as waiting, even if it has a delay. */
export function stateAt({ folder, key }: Located, nowMs: number): JobState {
  if (folder === 'waiting' && dueAtOfKey(key) > nowMs) return 'delayed';
  return folder === 'blocked' ? 'waiting' : folder;
}

export function infoOf<Data>(job: Located, data: Data | undefined, nowMs: number): JobInfo<Data> {
  const { id, folder, key, state } = job;
  const { attempts, chain, worker, error, errorDetails, failedAt } = state;
  const dueAtMs = folder === 'waiting' ? dueAtOfKey(key) : state.dueAtMs;
  return {
    id,
    state: stateAt(job, nowMs),
    data,
    attempts,
    ...(dueAtMs !== undefined && { dueAt: new Date(dueAtMs) }),
    ...(chain !== undefined && ('key' in chain ? { key: chain.key } : { schedule: chain.schedule })),
    ...(folder === 'blocked' && { blocked: true }),
    ...(worker !== undefined && { worker }),
    ...(error !== undefined && { error }),
    ...(errorDetails !== undefined && { errorDetails }),
    ...(failedAt !== undefined && { failedAt: new Date(failedAt) }),
  };
}
