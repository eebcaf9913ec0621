/** Removes the expired keys that a read has met, so that the read may report them as absent. */
import { encodeCommand } from '../../../core/kv/command.ts';
import type { Version } from '../../../core/kv/revision.ts';
import { isCommitted, type Outcomes, type ReplicaOutcome } from '../outcomes.ts';

export type Propose = (body: Buffer, deadlineAt: number, answer: (outcome: ReplicaOutcome) => void) => void;

export function removeExpired(
  { propose, outcomes }: { readonly propose: Propose; readonly outcomes: Outcomes },
  keys: readonly (Version & { readonly key: Uint8Array })[],
  deadlineAt: number,
  done: (failure?: ReplicaOutcome) => void,
): void {
  const expire = keys.map(({ key, revision, generation }) => ({ key, version: { revision, generation } }));
  propose(encodeCommand({ type: 'sweep', expire, forget: [] }), deadlineAt, (outcome) => {
    if (isCommitted(outcome)) return done();
    // The read itself had no effect, so it may be retried on any node.
    done(outcome.type === 'overloaded' ? outcome : outcomes.notLeader());
  });
}
