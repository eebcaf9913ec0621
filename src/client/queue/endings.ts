/**
 * The transitions that end a claim.
 *
 * Safety: each compares the ETag of the claim. So it applies at most once however often it is sent, and a worker that
 * was paused cannot end a job that has passed to another attempt. No rule here depends on a clock.
 */
import { invalidArgument } from '../flotilla-error.ts';
import { durationMs } from '../library/arguments.ts';
import { detailsOf, summaryOf } from './error-details.ts';
import { put, remove, type ShardKeys, type StoredState, type Write } from './layout.ts';
import type { Work } from './work.ts';

/** A job's active key. */
export interface Claim {
  readonly shard: ShardKeys;
  readonly id: string;
  readonly key: string;
  readonly etag: string;
  readonly state: StoredState;
}

export type Ending =
  | { readonly type: 'complete' }
  | { readonly type: 'wait'; readonly dueAtMs: number; readonly state: StoredState }
  | { readonly type: 'dead'; readonly state: StoredState };

const backoffSecondsMax = 3600;

/** Returns false if the claim had ended already. */
export async function endClaim({ store }: Work, claim: Claim, ending: Ending): Promise<boolean> {
  const compare = [{ key: claim.key, etag: claim.etag }];
  return (await store.txn({ compare, then: writesOf(claim, ending) })).succeeded;
}

export function writesOf({ shard, id, key }: Claim, ending: Ending): Write[] {
  switch (ending.type) {
    case 'complete':
      return [remove(key), remove(shard.key('jobs', id))];
    case 'wait':
      return [remove(key), put(shard.waiting(id, ending.dueAtMs), ending.state)];
    case 'dead':
      return [remove(key), put(shard.key('dead', id), ending.state)];
  }
}

/** Schedules the next attempt, or makes the job a dead letter. `lostClaim` is set if the worker has disappeared. */
export function failure(work: Work, active: StoredState, cause: unknown, lostClaim?: string): Ending {
  const errorDetails = detailsOf(cause);
  const { attempts, crashes } = active;
  const state = { attempts, crashes, error: summaryOf(errorDetails), errorDetails, lostClaim };
  const waitMs = attempts < work.attempts ? backoffMs(work, attempts, cause) : null;
  if (waitMs === null) return { type: 'dead', state: { ...state, failedAt: new Date().toISOString() } };
  return { type: 'wait', dueAtMs: Date.now() + waitMs, state };
}

/** In seconds. The jitter separates jobs that failed together. */
export function defaultBackoff(attempt: number): number {
  return Math.min(2 ** (attempt - 1), backoffSecondsMax) * (0.5 + Math.random() / 2);
}

/** Null if the application gives up on the job. A faulty `backoff` is reported, and the default takes its place. */
function backoffMs({ backoff, report }: Work, attempt: number, cause: unknown): number | null {
  try {
    const wait = typeof backoff === 'function' ? backoff(attempt, cause) : backoff;
    const waitMs = wait === null ? null : durationMs(wait);
    if (waitMs !== undefined) return waitMs;
    report(invalidArgument('backoff must return seconds, a duration such as "30s", or null.'));
  } catch (error) {
    report(error);
  }
  return Math.round(1000 * defaultBackoff(attempt));
}
