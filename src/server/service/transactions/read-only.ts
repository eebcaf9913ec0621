/**
 * Runs a transaction that writes nothing without locks or log entries. It collects the keys of all its partitions until
 * two successive collections agree (the double collect of Afek et al., "Atomic snapshots of shared memory"). The first
 * may come from local replicas, however outdated. Later ones are linearizable reads at the leaders.
 *
 * Safety: the transaction is serialized at the instant when its last collection begins. Each key's version was
 * committed before that instant, because the previous collection had ended. It was still current after that instant,
 * and the key was unlocked. A transaction that was decided earlier holds each of its keys until it has written it, so
 * the last collection includes all its writes. This holds however many commit rounds that transaction took.
 *
 * The validation of ranges begins with the last collection, so they were unchanged from their scans until beyond that
 * instant.
 *
 * A single partition needs one collection, because its leader reads all keys at one applied index. If they differ
 * from the local ones, the transaction is serialized at that index, so its ranges are validated again afterwards.
 */
import type { ObservedVersions } from '../../../cluster/replica/outcomes.ts';
import type { KvOutcome, RequestOptions } from '../../../cluster/routing/requests.ts';
import { anyCommand } from '../../../core/kv/commands/table.ts';
import { transactionReadBytesMax, type TransactionCommand } from '../../../core/kv/commands/transaction.ts';
import { readAll, type ServicePorts } from '../backend.ts';
import type { RangesOutcome } from './ranges.ts';
import { combineTransactionShares, type PreparedShare, type TransactionShare } from './shares.ts';

export interface ReadOnlyTransaction {
  readonly shares: readonly TransactionShare[];
  /** Compares the transaction's ranges, if it has any. */
  readonly validate: (() => Promise<RangesOutcome>) | undefined;
  readonly options: RequestOptions;
  readonly failOnStall: boolean | undefined;
}

/** Writers could otherwise starve a reader. Locks give it a place in the queue. */
const collectionsMax = 3;

export function isReadOnly({ then, otherwise }: TransactionCommand): boolean {
  return [...then, ...otherwise].every(({ type }) => type === 'get');
}

/** Undefined if the transaction must go through the log: its keys keep changing, or a share of it reads too much. */
export async function readWithoutLocks(
  { backend, limits }: ServicePorts,
  { shares, validate, options, failOnStall }: ReadOnlyTransaction,
): Promise<KvOutcome | undefined> {
  const isAlone = shares.length === 1;
  // The limit of two-phase commit, divided evenly as among parallel prepares.
  const readBytesMax = Math.floor(Math.min(transactionReadBytesMax, limits.commandBytesMax / 2) / shares.length);
  let observations = shares.map(({ partition, transaction }): ObservedVersions | undefined =>
    isAlone && validate === undefined ? undefined : backend.observe(partition, anyCommand.keys(transaction)),
  );
  for (let collections = 0; collections < collectionsMax; collections += 1) {
    const reads = shares.map(({ partition, transaction: share }, at) => {
      return { type: 'collect', partition, share, readBytesMax, previous: observations[at], failOnStall } as const;
    });
    const validation = observations.includes(undefined) ? undefined : validate?.();
    // Its result may not be needed, and an unavailable range must not delay a failed comparison.
    validation?.catch(() => undefined);
    const outcomes = await (isAlone
      ? Promise.all(reads.map((read) => backend.execute(read, options)))
      : readAll(backend, reads, options.deadlineAt));
    const failure = outcomes.find(({ type }) => type !== 'done');
    if (failure !== undefined) return failure;
    const done = outcomes as Extract<KvOutcome, { type: 'done' }>[];
    const prepared: PreparedShare[] = [];
    for (const [at, { result, logTime }] of done.entries()) {
      if (result.type !== 'prepared') return undefined;
      prepared.push({ result, clockOffsetMs: logTime, ...(shares[at] as TransactionShare) });
    }
    const isUnchanged = done.every(({ collected }) => collected?.isUnchanged === true);
    if (isAlone || isUnchanged) {
      const { origin, logTime } = done[0] as (typeof done)[number];
      const concurrent = isUnchanged ? validation : undefined;
      const ranges = prepared.every(({ result }) => result.holds) ? await (concurrent ?? validate?.()) : undefined;
      if (ranges !== undefined && ranges.type !== 'compared') return ranges;
      return {
        type: 'done',
        origin,
        result: combineTransactionShares(prepared, ranges?.holds ?? true),
        logTime,
        replayed: false,
      };
    }
    observations = done.map(({ collected }) => collected);
  }
  return undefined;
}
