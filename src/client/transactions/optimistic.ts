/**
 * Optimistic transactions: a function reads keys and ranges and buffers writes, and one `txn` then compares everything that was
 * read and applies the writes.
 *
 * Safety: the function runs again only if the commit certainly was not applied. Whatever it returns or throws counts
 * only if its reads were all current at one moment: the commit checks that, unless they came from a snapshot.
 */
import { optionCheckers } from '../arguments/arguments.ts';
import type { CallLimits } from '../calls/caller.ts';
import { TransactionAttempt, type EndedAttempt, type Versions } from './attempt.ts';
import { AttemptSnapshot } from './attempt-snapshot.ts';
import { ConflictRetries } from './conflict-retries.ts';
import type { TransactionConnection } from './connection.ts';
import { FlotillaError, hasCode, invalidArgument } from '../flotilla-error.ts';
import { contains, type KeyRange } from '../keys/key-range.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { bytesNamed, nameOf, rangeName, storedName } from './key-names.ts';
import { KeyTurns } from './key-turns.ts';
import type { FunctionRun } from './nested-calls.ts';
import type { BufferedTxWrite } from './write-buffer.ts';
import { ownFunctionMark, type CommitGuard } from '../library-hooks.ts';
import type { CallOptions, Transaction, TransactionFunction, TxnOperation, TxnResult } from '../options.ts';

export interface OptimisticSource {
  readonly connection: TransactionConnection;
  readonly keys: KeySpace;
  readonly commit: (transaction: Transaction, options: CallOptions) => Promise<TxnResult>;
}

/** A snapshot may have to wait for a pause of all writes. Gets and the libraries' short scans usually pass sooner. */
const runsBeforeSnapshot = 3;

export async function runOptimistic<Result>(
  source: OptimisticSource,
  run: TransactionFunction<Result>,
  options: CallOptions,
): Promise<Result> {
  // Inside another transaction's function, this one may only read.
  const writeRefusal = source.connection.nestedCalls.noteRead('Another transaction', 'the same tx');
  optionCheckers.transaction.check(options);
  if (typeof run !== 'function') {
    throw invalidArgument(
      'transaction takes a function, as in transaction(async (tx) => { … }). For a list of operations, call txn.',
    );
  }
  const { timeoutMs } = options;
  const keyTurns = KeyTurns.of(source.connection.operations);
  const retries = new ConflictRetries({
    call: 'transaction',
    timeoutMs,
    limits: source.connection.limits(options),
    keyTurns,
  });
  let succeeded = false;
  try {
    const result = await attemptUntilDone(source, run, retries, {
      isOwnFunction: ownFunctionMark in options,
      writeRefusal,
    });
    succeeded = true;
    return result;
  } finally {
    retries.end(succeeded);
  }
}

async function attemptUntilDone<Result>(
  { connection, keys, commit }: OptimisticSource,
  run: TransactionFunction<Result>,
  retries: ConflictRetries,
  { isOwnFunction, writeRefusal }: { readonly isOwnFunction: boolean; readonly writeRefusal: Error | undefined },
): Promise<Result> {
  let earlier: Versions = new Map();
  /** The last run wrote nothing, and may starve without a snapshot. */
  let needsSnapshot = false;
  for (let runs = 1; ; runs += 1) {
    const snapshot = needsSnapshot
      ? await AttemptSnapshot.maybeOpen(connection.caller, keys, retries.limitsBeforeAttempt())
      : undefined;
    const attempt = new TransactionAttempt(keys, connection, retries, snapshot);
    const start = (): Promise<Result> => attempt.run(run);
    const functionRun: FunctionRun = { hasSettled: false };
    const [ran] = await Promise.allSettled([
      retries.run(isOwnFunction ? start : () => connection.nestedCalls.run(functionRun, start)),
    ]);
    const ended = await (snapshot === undefined ? attempt.end() : endOnSnapshot(attempt, snapshot));
    if (functionRun.refusal !== undefined) throw functionRun.refusal;
    if (ended === undefined) {
      await retries.retry({ read: [], suspects: [] });
      continue;
    }
    const { versions, scans } = ended;
    const writes = ran.status === 'fulfilled' ? ended.writes : [];
    if (writeRefusal !== undefined && writes.length > 0) throw writeRefusal;
    const compare = [...versions].map(([name, etag]) => ({ key: bytesNamed(name), etag }));
    const ranges = scans.flatMap(({ marks }) => marks);
    const guards = writes.length > 0 ? attempt.guards : [];
    let verdict: ReadValidation = { isValid: guards.length === 0 || (await mayCommit(guards)) };
    // A single get is a snapshot by itself. A page is not, because it reads each partition at another moment.
    const isOneMoment = snapshot !== undefined || (compare.length <= 1 && ranges.length === 0);
    if (verdict.isValid && (writes.length > 0 || !isOneMoment)) {
      // A commit may queue behind others, and giving up on it would leave its outcome unknown.
      const limits = retries.maybeWrite(rewritten(keys, { versions, scans, writes }), Infinity);
      const transaction = { compare, ranges, then: writes.map(asOperation) };
      verdict = limits === undefined ? { isValid: false } : await tryCommit(commit, transaction, limits, retries);
    }
    if (verdict.results !== undefined) attempt.committed(writes, verdict.results);
    if (verdict.isValid) for (const guard of guards) await guard.committed();
    if (verdict.isValid && ran.status === 'fulfilled') return ran.value;
    if (verdict.isValid && ran.status === 'rejected') throw ran.reason;
    if (writes.length > 0) needsSnapshot = false;
    else if ((scans.length > 0 && !isOwnFunction) || runs >= runsBeforeSnapshot) needsSnapshot = true;
    // A failed commit does not say which comparison failed, but the reads of two attempts show it.
    const changed = [...versions.keys()].filter(
      (name) => earlier.has(name) && earlier.get(name) !== versions.get(name),
    );
    earlier = versions;
    const stored = (name: string): string => storedName(keys, name);
    const read = [...[...versions.keys()].map(stored), ...scans.map(({ whole }) => rangeName(keys, whole))];
    const suspects = changed.length > 0 ? changed.map(stored) : read;
    const shared = sharedPrefixes(keys, { versions, scans, writes }, runs);
    await retries.retry({ read, suspects, shared, cause: verdict.cause, markExpired: verdict.markExpired });
  }
}

/** Undefined if the snapshot was lost. */
async function endOnSnapshot(
  attempt: TransactionAttempt,
  snapshot: AttemptSnapshot,
): Promise<EndedAttempt | undefined> {
  try {
    return await attempt.end();
  } catch (error) {
    if (hasCode(error, 'snapshot_expired')) return undefined;
    throw error;
  } finally {
    void snapshot.held.release();
  }
}

/** A buffered write has undefined for the options that it lacks, and `txn` refuses some options that are undefined. */
function asOperation(write: BufferedTxWrite): TxnOperation {
  const operation: Record<string, unknown> = {};
  for (const name in write) {
    const value = write[name as keyof BufferedTxWrite];
    if (value !== undefined) operation[name] = value;
  }
  return operation as TxnOperation;
}

async function mayCommit(guards: readonly CommitGuard[]): Promise<boolean> {
  for (const guard of guards) if (!(await guard.mayCommit())) return false;
  return true;
}

/** The names of the keys and ranges that an attempt has read and now changes. Of such attempts, only one can commit. */
function rewritten(keys: KeySpace, { versions, scans, writes }: EndedAttempt): string[] {
  const names = writes.map(({ key }) => nameOf(key)).filter((name) => versions.has(name));
  const ranges = scans.filter(({ read }) => writesInto(read, writes)).map(({ whole }) => rangeName(keys, whole));
  return [...new Set([...names.map((name) => storedName(keys, name)), ...ranges])];
}

/**
 * Transactions can keep failing each other without sharing a range: their ranges overlap, or each writes into the range
 * of another. So a writer that has lost also takes its turn on the prefixes that it scanned. One that writes elsewhere
 * does so only after repeated losses, because a single change fails many such writers that can all run again at once.
 */
function sharedPrefixes(keys: KeySpace, { scans, writes }: EndedAttempt, runs: number): string[] {
  return scans
    .map(({ whole: { prefix = '' } }) => ({ prefix }))
    .filter((range) => writesInto(range, writes) || (writes.length > 0 && runs >= 3))
    .map((range) => rangeName(keys, range));
}

function writesInto(range: KeyRange, writes: EndedAttempt['writes']): boolean {
  return writes.some(({ key }) => contains(range, key as Buffer));
}

async function tryCommit(
  commit: OptimisticSource['commit'],
  transaction: Required<Pick<Transaction, 'compare' | 'ranges' | 'then'>>,
  { timeoutMs, signal }: CallLimits,
  retries: ConflictRetries,
): Promise<ReadValidation> {
  try {
    const result = await commit(transaction, signal === undefined ? { timeoutMs } : { timeoutMs, signal });
    return result.succeeded
      ? { isValid: true, results: result.results }
      : { isValid: false, markExpired: result.markExpired };
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    if (error.outcome === 'unknown' && transaction.then.length > 0) throw retries.undecided(error);
    if (error.code === 'txn_conflict') return { isValid: false, cause: error };
    throw retries.explained(error);
  }
}

interface ReadValidation {
  readonly isValid: boolean;
  /** The result of each write, if the commit was applied. */
  readonly results?: TxnResult['results'];
  readonly markExpired?: true | undefined;
  readonly cause?: FlotillaError;
}
