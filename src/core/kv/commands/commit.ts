/**
 * The step that prepares and decides at a transaction's home in one entry, after the other partitions have prepared
 * (`server/service/transactions/two-rounds.ts`). It needs feature level 3.
 *
 * Safety: the home has no intent whose absence could show that the transaction is over. Its horizon shows that instead.
 * A fence and a forget raise the horizon to the position in the transaction's id, and a commit at or below it is
 * refused. Otherwise a late commit would tear a transaction whose participants have released, or apply one twice.
 */
import type { EntryEffects } from '../entry-effects.ts';
import type { Decision, TransactionId } from '../intents.ts';
import type { CommandResult, Trial } from '../types.ts';
import type { CommandSpec } from './spec.ts';
import type { TransactionCommand } from './transaction.ts';
import { noResults, readBytesOf, runOperations, isTrial, type Trials } from './trials.ts';

export interface CommitStep {
  readonly step: 'commit';
  /** Has a `serial`. */
  readonly id: TransactionId;
  /** How long the home's leader waits for the coordinator to finish the transaction. */
  readonly timeoutMs: number;
  /** The limit on the values that the gets of both branches of `share` return. */
  readonly readBytesMax: number;
  readonly participants: Decision['participants'];
  /** What the other shares reported, combined. The results are in request order, and in the home's log time. */
  readonly others: Trials;
  /** The positions of the operations of `share` in the whole transaction, ascending. */
  readonly positions: Readonly<Record<'then' | 'otherwise', readonly number[]>>;
  readonly share: TransactionCommand;
}

/** Nothing was written or recorded for retries. The coordinator's next attempt finds any error and reports it. */
const refused: CommandResult = { type: 'settled', state: 'absent' };

/** Returns the result of the whole transaction. */
export function commit(shares: CommandSpec<TransactionCommand>, entry: EntryEffects, step: CommitStep): CommandResult {
  const { id, timeoutMs, participants, others, positions, share } = step;
  const { transactions } = entry;
  const record = transactions.find(id)?.record;
  if (record?.type === 'commit') return { type: 'settled', state: 'committed', decision: record.decision };
  const slot = transactions.freeSlot(entry.limitFactor);
  if (id.revision <= transactions.commitHorizon || slot === undefined) return refused;

  const compared = shares.apply(entry, { ...share, then: [], otherwise: [] });
  const holds = compared.type === 'transaction' && compared.succeeded;
  const succeeded = holds && others.holds;
  const branch = succeeded ? 'then' : 'otherwise';
  // The read limit counts both branches, as it does in a prepare.
  const unchosen = holds ? runOperations(shares, entry.fork(), share[succeeded ? 'otherwise' : 'then']) : noResults;
  const own = runOperations(shares, entry, share[branch]);
  if (!isTrial(own) || !isTrial(unchosen) || readBytesOf(own) + readBytesOf(unchosen) > step.readBytesMax) {
    entry.undo();
    return refused;
  }

  const result = { ...merge(own, positions[branch], others[branch]), succeeded };
  if (result.type === 'aborted') entry.undo();
  const decision = { branch: branchOf(result), participants };
  entry.setTransaction(slot, { type: 'commit', id, at: entry.logTime, timeoutMs, decision });
  return result;
}

export function branchOf(result: Trial): Decision['branch'] {
  return result.type === 'aborted' ? 'neither' : result.succeeded ? 'then' : 'otherwise';
}

/** The first rejected operation, or else all results in request order. */
function merge(own: Trial, positions: readonly number[], others: Trial): Trial {
  if (own.type === 'aborted') {
    const position = positions[own.position] as number;
    return others.type === 'aborted' && others.position < position ? others : { ...own, position };
  }
  if (others.type === 'aborted') return others;
  const results = [...others.results];
  for (const [at, result] of own.results.entries()) results.splice(positions[at] as number, 0, result);
  return { ...own, results };
}
