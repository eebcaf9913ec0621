/**
 * The transitions that end a claim.
 *
 * Safety: each compares the ETag of the claim. So it applies at most once however often it is sent, and a worker that
 * was paused cannot end a job that has passed to another attempt. No rule here depends on a clock.
 */
import { ttlMsMax } from '../../../api/ttl.ts';
import type { Tx } from '../../../client/connect.ts';
import { invalidArgument } from '../../../client/flotilla-error.ts';
import { jsonText } from '../../../client/keys/json-text.ts';
import { refusal } from '../../common/errors.ts';
import { inOrder } from '../../common/in-order.ts';
import { enterWaiting } from '../jobs/due-hints.ts';
import { storedResultOf, type StoredResult } from '../jobs/kept-results.ts';
import { put, remove, type ShardKeys, type StoredState, type QueueWrite } from '../jobs/layout.ts';
import { isUnscheduled } from '../jobs/occurrences.ts';
import { write } from '../jobs/port.ts';
import { advanceChain } from '../jobs/transitions.ts';
import { portOf } from '../store-port.ts';
import { detailsOf, summaryOf } from './error-details.ts';
import type { Persist } from './persist.ts';
import { waitMs } from '../options.ts';
import type { Work } from './work.ts';

/** A job's active key. */
export interface Claim {
  readonly shard: ShardKeys;
  readonly id: string;
  readonly key: string;
  readonly etag: string;
  readonly revision: number;
  readonly state: StoredState;
}

export type Ending =
  | Completion
  | { readonly type: 'wait'; readonly dueAtMs: number; readonly state: StoredState }
  | { readonly type: 'dead'; readonly state: StoredState };

export interface Completion {
  readonly type: 'complete';
  /** Stores the job's result. */
  readonly kept?: QueueWrite;
  /** Why the result cannot be kept. It is reported once the completion is stored. */
  readonly problem?: Error;
}

/** `preempted`: something else has ended the claim. `unknown`: a request failed, and has left no trace if it applied. */
export type EndingOutcome = 'stored' | 'preempted' | 'unknown';

const backoffSecondsMax = 3600;
const resultBytesMax = 256 * 1024;
/** However short `keepFor` is, a pending result outlasts its worker's lease and a handler that runs on for this long. */
const pendingMsMin = 3_600_000;

/** Repeats `endClaim` until the claim has ended or the worker stops. */
export async function storeEnding(work: Work, persist: Persist, claim: Claim, ending: Ending): Promise<EndingOutcome> {
  let sent = 0;
  const outcome = await persist(async (): Promise<EndingOutcome> => {
    sent += 1;
    if (await endClaim(work, claim, ending)) return 'stored';
    if (sent === 1) return 'preempted';
    // An earlier request may have been applied without a response. A dead letter or result has its time to show that.
    const record = ending.type === 'wait' ? undefined : writesOf(claim, ending).find((each) => each.op === 'put');
    const isStored = record !== undefined && (await work.store.get(record.key))?.text() === record.value;
    return isStored ? 'stored' : 'unknown';
  });
  return outcome ?? 'unknown';
}

/** Returns false if the claim had ended already. */
export async function endClaim(work: Work, claim: Claim, ending: Ending): Promise<boolean> {
  if (claim.state.chain !== undefined) return work.store.transaction((tx) => endChained(tx, work, claim, ending));
  const compare = [{ key: claim.key, etag: claim.etag }];
  return (await work.store.txn({ compare, then: writesOf(claim, ending) })).succeeded;
}

/** A job that waits for another attempt keeps its place, so only its last ending starts the next job. */
async function endChained(tx: Tx, work: Work, claim: Claim, wanted: Ending): Promise<boolean> {
  // `unschedule` would have deleted the job if it had been waiting. A completion without a result does the same.
  const isDropped = wanted.type === 'wait' && (await isUnscheduled(tx, work.keys, claim.state.chain));
  const ending: Ending = isDropped ? { type: 'complete' } : wanted;
  if (!(await endWithin(tx, claim, ending))) return false;
  if (ending.type !== 'wait') await startNext(tx, work, claim);
  return true;
}

/** Returns false if the claim had ended already. After a job's last ending, the transaction must call `startNext`. */
export async function endWithin(tx: Tx, claim: Claim, ending: Ending): Promise<boolean> {
  if ((await tx.get(claim.key))?.etag !== claim.etag) return false;
  write(tx, writesOf(claim, ending));
  return true;
}

/** Starts the next job of the key or schedule. It takes a turn, because an `in(tx)` call may still be running. */
export async function startNext(tx: Tx, { store, keys }: Work, { id, state: { chain } }: Claim): Promise<void> {
  if (chain !== undefined) await inOrder(tx, Promise.resolve(), () => advanceChain(tx, keys, id, chain, portOf(store)));
}

/** A result that cannot be stored does not fail a job whose work is done. */
export function completion(work: Work, { shard, id, state }: Claim, result: unknown, isPending = false): Completion {
  const { keepMs, ttlMs } = work;
  if (keepMs === undefined) return { type: 'complete' };
  const stored: StoredResult = {
    attempts: state.attempts,
    completedAt: new Date().toISOString(),
    ...(isPending && { worker: state.worker, claim: state.claim }),
  };
  const keeping = (value: object | string): Completion => ({
    type: 'complete',
    kept: put(shard.key('results', id), value, isPending ? Math.max(keepMs, ttlMs + pendingMsMin) : keepMs),
  });
  try {
    const text = jsonText({ ...stored, result }, 'job');
    if (Buffer.byteLength(text) > resultBytesMax) throw new Error(`It has more than ${resultBytesMax} bytes as JSON.`);
    return keeping(text);
  } catch (cause) {
    const error = `Job ${id} is complete, but its result could not be kept. ${summaryOf(detailsOf(cause))}`;
    return { ...keeping({ ...stored, error }), problem: refusal('invalid_value', error, { cause }) };
  }
}

/** Makes the claim's pending result final, or stores `replacement` in its place. See `kept-results.ts` for the rules. */
export function settleResult(
  work: Work,
  { shard, id, state }: Claim,
  replacement: QueueWrite | undefined,
): Promise<void> {
  const key = shard.key('results', id);
  return work.store.transaction(async (tx) => {
    const [pending, registration] = await tx.getMany([key, shard.key('workers', String(state.worker))]);
    const { worker: _worker, claim, ...final } = storedResultOf(pending?.text());
    if (claim === state.claim && registration !== undefined) write(tx, [replacement ?? put(key, final, work.keepMs)]);
  });
}

/** Schedules the next attempt, or makes the job a dead letter. `lostClaim` is set if the worker has disappeared. */
export function failure(work: Work, active: StoredState, cause: unknown, lostClaim?: string): Ending {
  const errorDetails = detailsOf(cause);
  const { attempts, crashes, chain } = active;
  const state = { attempts, crashes, chain, error: summaryOf(errorDetails), errorDetails, lostClaim };
  const waitMs = attempts < work.attempts ? backoffMs(work, attempts, cause) : null;
  if (waitMs !== null) return { type: 'wait', dueAtMs: Date.now() + waitMs, state };
  // A dead letter keeps its key, for a retry. A schedule goes on without it.
  const kept = chain !== undefined && 'key' in chain ? chain : undefined;
  return { type: 'dead', state: { ...state, chain: kept, failedAt: new Date().toISOString() } };
}

/** In seconds. The jitter separates jobs that failed together. */
export function defaultBackoff(attempt: number): number {
  return Math.min(2 ** (attempt - 1), backoffSecondsMax) * (0.5 + Math.random() / 2);
}

function writesOf({ shard, id, key }: Claim, ending: Ending): QueueWrite[] {
  switch (ending.type) {
    case 'complete':
      return [remove(key), remove(shard.key('jobs', id)), ...(ending.kept === undefined ? [] : [ending.kept])];
    case 'wait':
      return [remove(key), ...enterWaiting(shard, id, ending.dueAtMs, ending.state)];
    case 'dead':
      return [remove(key), put(shard.key('dead', id, ending.state.chain !== undefined), ending.state)];
  }
}

/** Null if the application gives up on the job. A faulty `backoff` is reported, and the default takes its place. */
function backoffMs({ backoff, report }: Work, attempt: number, cause: unknown): number | null {
  try {
    const wait = typeof backoff === 'function' ? backoff(attempt, cause) : backoff;
    // An exponential backoff can outgrow the longest duration.
    const ms = wait === null ? null : waitMs(typeof wait === 'number' ? Math.min(wait, ttlMsMax / 1000) : wait);
    if (ms !== undefined) return ms;
    report(invalidArgument('backoff must return seconds, a duration such as "30s", or null.'));
  } catch (error) {
    report(error);
  }
  return Math.round(1000 * defaultBackoff(attempt));
}
