/**
 * For a transaction whose keys and ranges share a partition, the read limit applies only to the branch that runs. One log
 * entry behaves that way (`one-entry.ts`), and falling back to two-phase commit must not change the result. But a
 * prepare cannot know the branch, so it tries both, and fails if either reads too much. The transaction is then prepared
 * again with one branch at a time.
 *
 * Safety: such an attempt locks the same keys, and is decided only if its comparisons and ranges select the branch that
 * it has prepared. It then does exactly what the whole transaction would. Otherwise it records nothing. Its commands are
 * those of an ordinary transaction with one empty branch, so replicas of every version apply them alike.
 */
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { Comparison } from '../../../core/kv/commands/transaction.ts';
import type { Branch, TransactionShare } from './shares.ts';
import type { SpanningTransaction } from './steps.ts';

/** The comparisons selected the branch that was not prepared. Nothing was changed. */
export interface OtherBranch {
  readonly type: 'other_branch';
}

/** Makes attempts until one ends. It reports `other_branch` only if time is left for another. */
type RunAttempts = (transaction: SpanningTransaction) => Promise<KvOutcome | OtherBranch>;

/** Ends as too large if the branch that was just found to run reads too much, or if both do. */
export async function runEitherBranch(transaction: SpanningTransaction, run: RunAttempts): Promise<KvOutcome> {
  const whole = await run(transaction);
  if (whole.type !== 'other_branch' && (!isTooLarge(whole) || transaction.localRanges === undefined)) return whole;
  let previous: KvOutcome | OtherBranch | undefined;
  for (let onlyBranch: Branch = 'then'; ; onlyBranch = otherThan(onlyBranch)) {
    const shares = transaction.shares.map((share) => withOnly(onlyBranch, share));
    const ended = await run({ ...transaction, shares, onlyBranch });
    if (ended.type === 'other_branch') {
      if (previous !== undefined && previous.type !== 'other_branch') return previous;
    } else if (!isTooLarge(ended) || previous !== undefined) return ended;
    previous = ended;
  }
}

function isTooLarge(outcome: KvOutcome): boolean {
  return outcome.type === 'done' && outcome.result.type === 'result_too_large';
}

function otherThan(branch: Branch): Branch {
  return branch === 'then' ? 'otherwise' : 'then';
}

/** The keys of the other branch stay in the share, as comparisons that always hold. */
function withOnly(branch: Branch, { partition, transaction, positions }: TransactionShare): TransactionShare {
  const other = otherThan(branch);
  const kept = transaction[other].map(({ key }): Comparison => {
    return { key, exists: undefined, revision: undefined, version: undefined, value: undefined };
  });
  return {
    partition,
    transaction: { ...transaction, compare: [...transaction.compare, ...kept], [other]: [] },
    positions: { ...positions, [other]: [] },
  };
}
