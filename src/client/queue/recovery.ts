/** Ends the claims of workers that have disappeared, and returns the attempt of a job that had not started. */
import type { ScanEntry } from '../connect.ts';
import { FlotillaError } from '../flotilla-error.ts';
import { maybeDecode } from '../library/codec.ts';
import { refusal } from '../library/errors.ts';
import type { Candidate } from './backlog.ts';
import { endClaim, failure, type Claim } from './endings.ts';
import { idOfKey, put, remove, stateOf, type ShardKeys } from './layout.ts';
import type { Work } from './work.ts';

export function claimOf(shard: ShardKeys, { keyText: key, etag, text }: ScanEntry): Claim {
  return { shard, id: idOfKey(key), key, etag, state: stateOf(text()) };
}

/** Counts the attempt as a crash. Of the workers that try, the one that succeeds reports it. */
export async function recoverClaim(work: Work, claim: Claim): Promise<void> {
  const { shard, id, state } = claim;
  const cause = refusal('claim_lost', 'The worker crashed, froze or lost its connection while it ran the job.');
  const ending = failure(work, { ...state, crashes: state.crashes + 1 }, cause, state.claim);
  const stored = await work.store.get(shard.key('jobs', id));
  // A schema that throws must not keep the job active.
  const data = await maybeDecode(work.schema, stored?.text() ?? '').catch(() => undefined);
  const job = { id, data, attempt: state.attempts, dead: ending.type === 'dead' };
  try {
    if (await endClaim(work, claim, ending)) work.report(cause, job);
  } catch (error) {
    // If it was applied, no later recovery would find the claim. A second report is better than none.
    if (error instanceof FlotillaError && error.outcome === 'unknown') work.report(cause, job);
    throw error;
  }
}

/**
 * Undoes the recovery of a claim whose handler never started, which only its own worker knows. The job returns to the
 * state in which it was claimed, unless it has been claimed again.
 */
export async function refundClaim({ store }: Work, shard: ShardKeys, job: Candidate, token: string): Promise<void> {
  const keys = [shard.key('dead', job.id)];
  for await (const { keyText } of store.scan(shard.prefix('waiting'), { keysOnly: true })) {
    if (idOfKey(keyText) === job.id) keys.push(keyText);
  }
  for (const key of keys) {
    const entry = await store.get(key);
    if (entry === undefined || stateOf(entry.text()).lostClaim !== token) continue;
    await store.txn({ compare: [{ key, etag: entry.etag }], then: [remove(key), put(job.key, job.state)] });
  }
}
