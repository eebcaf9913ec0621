/** Runs the branches of a share, one partition's part of a transaction, to learn what they return. */
import type { EntryEffects } from '../entry-effects.ts';
import type { CommandResult, OperationResult, Trial } from '../types.ts';
import type { Operation } from './operation.ts';
import type { CommandSpec } from './spec.ts';
import type { TransactionCommand } from './transaction.ts';

/** If the comparisons do not hold, `then` was not tried and has no results. */
export interface Trials {
  readonly holds: boolean;
  readonly then: Trial;
  readonly otherwise: Trial;
}

export const noResults: Trial = { type: 'transaction', succeeded: true, results: [] };

export function runOperations(
  shares: CommandSpec<TransactionCommand>,
  entry: EntryEffects,
  then: readonly Operation[],
): CommandResult {
  return then.length === 0 ? noResults : shares.apply(entry, { type: 'transaction', compare: [], then, otherwise: [] });
}

/** False for a branch that reads too much. */
export function isTrial(result: CommandResult): result is Trial {
  return result.type === 'transaction' || result.type === 'aborted';
}

export function readBytesOf(trial: Trial): number {
  const results: readonly OperationResult[] = trial.type === 'transaction' ? trial.results : [];
  return results.reduce((bytes, result) => bytes + (result.type === 'value' ? result.record.value.length : 0), 0);
}
