/** Turns a job's stored keys into what `get` and `list` return. */
import { maybeJson } from '../../library/json.ts';
import { dueAtOfKey } from './layout.ts';
import type { Located } from './locate.ts';
import type { JobInfo, JobState } from './records.ts';

/** The value of a completed job's key. It has `error` instead of `result` if the result could not be kept. */
export interface StoredResult {
  readonly attempts: number;
  readonly completedAt: string;
  readonly result?: unknown;
  readonly error?: string;
}

/** A blocked job counts as waiting, even if it has a delay. */
export function stateAt({ folder, key }: Located, nowMs: number): JobState {
  if (folder === 'waiting' && dueAtOfKey(key) > nowMs) return 'delayed';
  return folder === 'blocked' ? 'waiting' : folder;
}

export function infoOf<Data>(job: Located, data: Data | undefined): JobInfo<Data> {
  const { id, folder, key, state } = job;
  const { attempts, chain, worker, error, errorDetails, failedAt } = state;
  const dueAtMs = folder === 'waiting' ? dueAtOfKey(key) : state.dueAtMs;
  return {
    id,
    state: stateAt(job, Date.now()),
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

export function infoOfResult(id: string, text: string): JobInfo<never> {
  const { attempts = 0, completedAt = 0, result, error } = Object(maybeJson(text)) as Partial<StoredResult>;
  return {
    id,
    state: 'completed',
    data: undefined,
    attempts,
    completedAt: new Date(completedAt),
    ...(error === undefined ? { result } : { error }),
  };
}
