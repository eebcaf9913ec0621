/**
 * One attempt at a claimed job, and the transitions that end it.
 *
 * Safety: each transition compares the ETag of the claim. So it applies at most once however often it is sent, and a
 * worker that was paused cannot end a job that has passed to another attempt. No rule here depends on a clock.
 */
import { inspect } from 'node:util';
import { durationMs } from '../collections/arguments.ts';
import { decode, refusal } from '../collections/codec.ts';
import type { Store, Transaction, TxnOperation } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { put, type JobState, type ShardKeys } from './layout.ts';
import type { Job, QueueOptions, WorkOptions } from './types.ts';

export interface Work extends Required<QueueOptions<unknown, unknown>>, Required<Omit<WorkOptions, 'ttl'>> {
  readonly store: Store;
  readonly name: string;
  readonly ttlMs: number;
  readonly handler: (job: Job<never>) => unknown;
}

/** `etag` and `state` are those of the job's active key. */
export type Claim = Readonly<{ keys: ShardKeys; id: string; etag: string; state: JobState }>;

const errorCharactersMax = 1000;

/** In seconds. The jitter separates jobs that failed together. */
export const defaultBackoff = (attempt: number) => Math.min(2 ** (attempt - 1), 3600) * (0.5 + Math.random() / 2);

/** Runs the handler, and returns the transition that ends the attempt, or undefined if the handler has committed it. */
export async function runAttempt(work: Work, claim: Claim, text: string, controller: AbortController) {
  const { keys, id, etag, state } = claim;
  const [active, key] = [keys.key('active', id), keys.key('jobs', id)];
  const commits = { last: Promise.resolve<unknown>(undefined), succeeded: false };

  // If its outcome is unknown, the attempt fails. The failure compares the claim too, so only one of the two applies.
  const commit: Job<unknown>['commit'] = (run, options) => {
    const committing = Promise.allSettled([commits.last]).then(async () => {
      if (commits.succeeded) throw invalidArgument(`Job ${id} is already complete. Call commit only once.`);
      const result = await work.store.transaction(async (tx) => {
        if ((await tx.get(active))?.etag !== etag) throw lose(controller, 'The job has passed to another attempt.');
        tx.delete(active);
        tx.delete(key);
        return run(tx);
      }, options);
      commits.succeeded = true;
      return result;
    });
    commits.last = committing;
    committing.catch(() => undefined);
    return committing;
  };

  try {
    const data = (await decode(work.schema, key, text)) as never;
    await work.handler({ id, data, attempt: state.attempts, signal: controller.signal, commit });
    // Completing the job after a commit that has failed, or is still running, would lose the commit's writes.
    await commits.last;
    return commits.succeeded ? undefined : ending(claim, { op: 'delete', key });
  } catch (error) {
    work.onError(error, { id, attempt: state.attempts });
    return commits.succeeded ? undefined : failure(work, claim, error);
  }
}

/** A handler may throw anything. */
export function describe(error: unknown): string {
  const { message = error } = Object(error) as { readonly message?: unknown };
  return typeof message === 'string' ? message : inspect(error);
}

/** Aborts a job's signal, and returns the reason. */
export function lose(controller: AbortController, detail: string, cause?: unknown): Error {
  controller.abort(refusal('claim_lost', detail, { cause }));
  return controller.signal.reason as Error;
}

/** Puts the job back, and returns its attempt. */
export function release(claim: Claim): Transaction {
  const { attempts, crashes, error } = claim.state;
  return ending(claim, put(claim.keys.waiting(claim.id, Date.now()), { attempts: attempts - 1, crashes, error }));
}

/** Schedules the next attempt, or makes the job a dead letter. */
export function failure({ backoff, attempts: attemptsMax, onError }: Work, claim: Claim, cause: unknown): Transaction {
  const { keys, id } = claim;
  const { attempts, crashes } = claim.state;
  const state = { attempts, crashes, error: describe(cause).slice(0, errorCharactersMax) };
  let wait: unknown = attempts >= attemptsMax ? null : backoff;
  try {
    if (wait !== null && typeof backoff === 'function') wait = backoff(attempts, cause);
    if (wait !== null && durationMs(wait) === undefined) {
      throw invalidArgument('backoff must return seconds, a duration such as "30s", or null.');
    }
  } catch (error) {
    onError(error);
  }
  if (wait === null) return ending(claim, put(keys.key('dead', id), { ...state, failedAt: new Date().toISOString() }));
  const waitMs = durationMs(wait) ?? Math.round(1000 * defaultBackoff(attempts));
  return ending(claim, put(keys.waiting(id, Date.now() + waitMs), state));
}

function ending({ keys, id, etag }: Claim, operation: TxnOperation): Transaction {
  const key = keys.key('active', id);
  return { compare: [{ key, etag }], then: [{ op: 'delete', key }, operation] };
}
