/** Splits a transaction by partition, and combines what the partitions' prepares report. */
import type { TransactionCommand } from '../../../core/kv/commands/transaction.ts';
import { noResults, readBytesOf, type Trials } from '../../../core/kv/commands/trials.ts';
import type { Decision } from '../../../core/kv/intents.ts';
import type { CommandResult, OperationResult, Trial } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Layout } from '../layout.ts';

export type Branch = 'then' | 'otherwise';

export interface TransactionShare {
  readonly partition: PartitionId;
  readonly transaction: TransactionCommand;
  /** The positions of its operations in the whole transaction. */
  readonly positions: Readonly<Record<Branch, readonly number[]>>;
}

export interface PreparedShare extends TransactionShare {
  readonly result: Extract<CommandResult, { type: 'prepared' }>;
  /** The partition's log time minus this node's monotonic time. */
  readonly clockOffsetMs: number;
}

/**
 * In ascending order of hashes, which is the order in which their locks may be awaited. The first is the home.
 *
 * Safety: an order by partition id would change with a split. Two transactions could then wait for each other, and a
 * retry could meet a home that lacks its result. Among the partitions of the bootstrap map, the two orders are the same.
 */
export function splitTransaction(whole: TransactionCommand, layout: Layout): TransactionShare[] {
  const shares = new Map<PartitionId, ReturnType<typeof emptyShare>>();
  const shareOf = ({ key }: { readonly key: Uint8Array }): ReturnType<typeof emptyShare> => {
    const partition = layout.ownerOf(key);
    const share = shares.get(partition) ?? emptyShare(partition);
    shares.set(partition, share);
    return share;
  };
  for (const comparison of whole.compare) shareOf(comparison).transaction.compare.push(comparison);
  for (const branch of ['then', 'otherwise'] as const) {
    for (const [position, operation] of whole[branch].entries()) {
      const { transaction, positions } = shareOf(operation);
      transaction[branch].push(operation);
      positions[branch].push(position);
    }
  }
  const startOf = ({ partition }: TransactionShare): number => layout.partition(partition)?.from ?? 0;
  return [...shares.values()].sort((one, other) => startOf(one) - startOf(other));
}

function emptyShare(partition: PartitionId) {
  type List<Name extends 'compare' | Branch> = TransactionCommand[Name][number][];
  return {
    partition,
    transaction: {
      type: 'transaction' as const,
      compare: [] as List<'compare'>,
      then: [] as List<Branch>,
      otherwise: [] as List<Branch>,
    },
    positions: { then: [] as number[], otherwise: [] as number[] },
  };
}

/** The result that one partition with all the keys would give. Expiry times are in the log time of the first share. */
export function combineTransactionShares(shares: readonly PreparedShare[], rangesHold = true): Trial {
  const succeeded = rangesHold && shares.every(({ result }) => result.holds);
  return combineBranch(shares, succeeded, (shares[0] as PreparedShare).clockOffsetMs);
}

/** Both branches of all shares but the home's, for a home that has not prepared. `clockOffsetMs` is the home's. */
export function combineOthers(shares: readonly PreparedShare[], clockOffsetMs: number): Trials {
  const holds = shares.every(({ result }) => result.holds);
  const then = holds ? combineBranch(shares, true, clockOffsetMs) : noResults;
  return { holds, then, otherwise: combineBranch(shares, false, clockOffsetMs) };
}

function combineBranch(shares: readonly PreparedShare[], succeeded: boolean, clockOffsetMs: number): Trial {
  const branch = succeeded ? 'then' : 'otherwise';
  const results: (OperationResult | undefined)[] = [];
  let aborted: Extract<Trial, { type: 'aborted' }> | undefined;
  for (const share of shares) {
    const [trial, positions] = [share.result[branch], share.positions[branch]];
    if (trial.type === 'aborted') {
      const position = positions[trial.position] as number;
      if (aborted === undefined || position < aborted.position) aborted = { ...trial, succeeded, position };
      continue;
    }
    const shiftMs = Math.round(clockOffsetMs - share.clockOffsetMs);
    for (const [at, result] of trial.results.entries()) results[positions[at] as number] = shifted(result, shiftMs);
  }
  return aborted ?? { type: 'transaction', succeeded, results: results.filter((result) => result !== undefined) };
}

/** Its comparison failed and no share has an `otherwise`, so it locked nothing. */
export function hasFailedEarly({ result }: PreparedShare): boolean {
  return result.revision === 0;
}

/** Omits the shares that hold no intent. */
export function participantsOf(shares: readonly PreparedShare[]): Decision['participants'] {
  return shares
    .filter((share) => !hasFailedEarly(share))
    .map(({ partition, result: { revision } }) => ({ partition, revision }));
}

export function readBytesOfShares(shares: readonly PreparedShare[]): number {
  return shares.reduce((bytes, { result }) => bytes + readBytesOf(result.then) + readBytesOf(result.otherwise), 0);
}

function shifted(result: OperationResult, shiftMs: number): OperationResult {
  const shift = <Timed extends { readonly expiresAt: number }>(timed: Timed): Timed =>
    timed.expiresAt === 0 ? timed : { ...timed, expiresAt: Math.max(1, timed.expiresAt + shiftMs) };
  if (result.type === 'value') return { ...result, record: shift(result.record) };
  return result.type === 'put' ? shift(result) : result;
}
