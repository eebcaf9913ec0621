/**
 * Inserts records with one request. An insert expects its id and its unique values to be free, so it does not read them.
 *
 * Safety: the writes are planned by the code that a transaction uses, with a reader that takes every key for absent. The
 * commit compares each key that was asked for. It is therefore the commit that the transaction would send after it had
 * read those keys as absent, and the same guard covers an index that is added meanwhile.
 */
import type { CallOptions, Store } from '../../client/connect.ts';
import { FlotillaError, undecidedWrite } from '../../client/flotilla-error.ts';
import { clientLimits } from '../../client/limits.ts';
import { maybeSet } from '../common/conditional-set.ts';
import type { Deadline } from '../common/deadline.ts';
import { planChange, writesOfChange } from './change.ts';
import { IndexGuard } from './commit-guard.ts';
import { withListedIndexes, type CollectionDefinition, type StoredRecord } from './definition.ts';
import { putOptionsOf, type DraftWrite, type EntryReader } from './draft.ts';
import { listAgeMsMax } from './index-list.ts';
import { explainedTimeout } from './older-owners.ts';
import { withVersion, type Versioned } from './versions.ts';

export interface NewRecord extends StoredRecord {
  readonly ttlMs: number | undefined;
  /** The value that the call returns. */
  readonly result: unknown;
}

interface Creation {
  /** The keys that the plan has taken for absent. */
  readonly absent: readonly string[];
  readonly puts: readonly DraftWrite[];
  readonly guard: IndexGuard;
}

/**
 * Returns false if a key is in the way, and has then written nothing. The caller must run its transaction, which finds
 * out whether that is a duplicate or only the entry of an expired record.
 */
export async function maybeCreate(
  definition: CollectionDefinition,
  records: readonly NewRecord[],
  deadline: Deadline,
): Promise<boolean> {
  const creation = await deadline.wait(maybePlan(definition, records)).catch((error: unknown) => {
    throw explainedTimeout(definition, error);
  });
  if (creation === undefined) return false;
  const written = await maybeApply(definition.store, creation, commitCall(deadline));
  if (written === undefined) return false;
  const versions = new Map(creation.puts.map(({ key }, at) => [key, written[at]]));
  for (const { id, result } of records) withVersion(result, versions.get(definition.records.keyOf(id)));
  await creation.guard.committed();
  return true;
}

/** It only reads. Undefined if two of the records need the same key, or an index has been added meanwhile. */
async function maybePlan(declared: CollectionDefinition, records: readonly NewRecord[]): Promise<Creation | undefined> {
  await declared.indexList.maybeRefresh(declared, listAgeMsMax.start);
  await declared.indexList.maybeCreateCatalog(declared);
  const definition = withListedIndexes(declared);
  const guard = new IndexGuard(definition);
  const absent: string[] = [];
  const puts: DraftWrite[] = [];
  const reader: EntryReader = { get: async (key) => void absent.push(key) };
  for (const { id, text, ttlMs } of records) {
    const key = definition.records.keyOf(id);
    const change = { id, stored: await reader.get(key), text, ttlMs };
    puts.push(...writesOfChange(key, change, await planChange(definition, reader, change)));
    guard.changes.push({ definition, change });
  }
  return new Set(absent).size === absent.length && (await guard.mayCommit()) ? { absent, puts, guard } : undefined;
}

/** Returns the version of each put, or undefined if a key is in the way. */
async function maybeApply(
  store: Store,
  { absent, puts }: Creation,
  call: CallOptions,
): Promise<readonly Versioned[] | undefined> {
  try {
    // A single put is that of a record without entries, and so only its own key was taken for absent.
    if (puts.length === 1) {
      const [put] = puts as [DraftWrite];
      const options = { ...putOptionsOf(put), ...call, ifNoneMatch: '*' } as const;
      const result = await maybeSet(store, put.key, put.text as string, options);
      return result && [result];
    }
    const compare = absent.map((key) => ({ key, exists: false }));
    const then = puts.map((put) => ({
      op: 'put' as const,
      key: put.key,
      value: put.text as string,
      ...putOptionsOf(put),
    }));
    const { succeeded, results } = await store.txn({ compare, then }, call);
    return succeeded ? results : undefined;
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    if (error.outcome === 'unknown') throw undecidedWrite('insert', error);
    if (error.code === 'txn_conflict') return undefined;
    throw error;
  }
}

/** The limits of a transaction's commit. They are generous, because giving up on it would leave its outcome unknown. */
function commitCall(deadline: Deadline): CallOptions {
  const rest = deadline.rest();
  if (deadline.leftMs === Infinity) return { ...rest, timeoutMs: rest.timeoutMs ?? clientLimits.timeoutMsMax };
  const timeoutMsMin = Math.min(clientLimits.lateRequestMsMin, deadline.call.timeoutMs as number);
  return { ...rest, timeoutMs: Math.max(rest.timeoutMs as number, timeoutMsMin) };
}
