/** Ends the claims of workers that have disappeared, and returns the attempt of a job that had not started. */
import type { ScanEntry } from '../../../client/connect.ts';
import { maybeDecode } from '../../common/codec.ts';
import { refusal } from '../../common/errors.ts';
import { enterWaiting } from '../jobs/due-hints.ts';
import { idOfKey, stateOf, type ShardKeys } from '../jobs/layout.ts';
import { locate } from '../jobs/locate.ts';
import { write } from '../jobs/port.ts';
import { leaveState } from '../jobs/transitions.ts';
import { portOf } from '../store-port.ts';
import type { Candidate } from './backlog.ts';
import { failure, storeEnding, type Claim } from './endings.ts';
import type { Persist } from './persist.ts';
import type { Work } from './work.ts';

export function claimOf(shard: ShardKeys, { keyText: key, etag, revision, text }: ScanEntry): Claim {
  return { shard, id: idOfKey(key), key, etag, revision, state: stateOf(text()) };
}

/** Counts the attempt as a crash. Of the workers that try, the one that succeeds reports it. */
export async function recoverClaim(work: Work, persist: Persist, claim: Claim): Promise<void> {
  const { shard, id, state } = claim;
  const cause = refusal('claim_lost', 'The worker crashed, froze or lost its connection while it ran the job.');
  const ending = failure(work, { ...state, crashes: state.crashes + 1 }, cause, state.claim);
  const stored = await work.store.get(shard.key('jobs', id));
  // A schema that throws must not keep the job active.
  const data = await maybeDecode(work.schema, stored?.text() ?? '').catch(() => undefined);
  const outcome = await storeEnding(work, persist, claim, ending);
  // If the outcome is unknown, no other worker may ever report the crash. A second report is better than none.
  if (outcome === 'preempted') return;
  work.report(cause, { id, data, attempt: state.attempts, dead: outcome === 'stored' && ending.type === 'dead' });
}

/**
 * Undoes the recovery of a claim whose handler never started, which only its own worker knows. The job returns to the
 * state in which it was claimed, unless it has been claimed again.
 */
export function refundClaim({ store, keys }: Work, job: Candidate, token: string): Promise<void> {
  return store.transaction(async (tx) => {
    const located = (await locate(portOf(store), tx, keys, job.id))?.located;
    if (located?.state.lostClaim !== token || located.folder === 'active') return;
    // Its chain has gone on without it, and it must not run out of turn.
    if (located.folder === 'dead' && job.state.chain !== undefined) return;
    write(tx, [...leaveState(located), ...enterWaiting(located.shard, job.id, job.dueAtMs, job.state)]);
  });
}
