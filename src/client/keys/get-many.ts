/**
 * Reads any number of keys, by default at one moment. Up to the limits of a transaction, that is one atomic read. A
 * longer or larger list is read from a snapshot.
 */
import { operationsMax } from '../../api/limits.ts';
import { commonPrefix } from '../../base/bytes.ts';
import { isBytes } from '../arguments/arguments.ts';
import type { Caller, CallLimits } from '../calls/caller.ts';
import { FlotillaError, hasCode, invalidArgument } from '../flotilla-error.ts';
import { HeldSnapshot, withNewSnapshots } from './held-snapshot.ts';
import { getFromSnapshot } from './snapshot-gets.ts';
import { KeySpace } from './key-space.ts';
import type { Entry, GetManyOptions, GetOptions, Key, TxnResult } from '../options.ts';
import { prepareTransaction, type PreparedTransaction } from './txn.ts';

type GetManyEntries = (Entry | undefined)[];

/** The part of `Operations` that reads. */
export interface KeyReader {
  get(key: Key, options: GetOptions, limits: CallLimits): Promise<Entry | undefined>;
  transaction(prepared: PreparedTransaction, limits: CallLimits): Promise<TxnResult>;
}

/** A read's timeout starts only when the read does, so the end of a long list does not time out in the queue. */
const readsInFlightMax = 512;

/** `keys` are stored keys that have been checked. Throws a FlotillaError. */
export async function getMany(
  { caller, operations: reader }: { readonly caller: Caller; readonly operations: KeyReader },
  keys: readonly Buffer[],
  options: GetManyOptions,
  limits: CallLimits,
): Promise<GetManyEntries> {
  const isStale = options.consistency === 'stale' || (options.maxStalenessMs ?? options.fallback) !== undefined;
  const { atomic = !isStale } = options;
  if (atomic && isStale) {
    throw invalidArgument('An atomic read cannot be stale. Omit atomic, or the options for stale reads.');
  }
  if (!atomic || keys.length <= 1) return readEach(reader, keys, options, limits);
  return (await maybeReadAtOnce(reader, keys, limits)) ?? readFromSnapshot(caller, keys, limits);
}

export function keyList(names: Iterable<Key>): Key[] {
  if (!isBytes(names) && Symbol.iterator in Object(names)) return Array.from(names);
  throw invalidArgument('getMany takes an array of keys, as in getMany(["a", "b"]).');
}

/** The reads run concurrently, so those to one leader share requests. After the first error, no more of them start. */
async function readEach(
  reader: KeyReader,
  keys: readonly Key[],
  options: GetOptions,
  limits: CallLimits,
): Promise<GetManyEntries> {
  const entries = Array.from<Entry | undefined>({ length: keys.length });
  let next = 0;
  const read = async (): Promise<void> => {
    try {
      for (let at = next++; at < keys.length; at = next++) {
        entries[at] = await reader.get(keys[at] as Key, options, limits);
      }
    } finally {
      next = keys.length;
    }
  };
  await Promise.all(Array.from({ length: Math.min(keys.length, readsInFlightMax) }, read));
  return entries;
}

/** Undefined if the keys or their values exceed the limits of one transaction. */
async function maybeReadAtOnce(
  reader: KeyReader,
  keys: readonly Key[],
  limits: CallLimits,
): Promise<GetManyEntries | undefined> {
  if (keys.length === 0) return [];
  if (keys.length > operationsMax) return undefined;
  const gets = prepareTransaction({ then: keys.map((key) => ({ op: 'get', key })) }, KeySpace.root);
  try {
    const { results } = await reader.transaction(gets, limits);
    return results.map((result) => (result.type === 'get' ? result.entry : undefined));
  } catch (error) {
    if (hasCode(error, 'value_too_large')) return undefined;
    if (!hasCode(error, 'txn_conflict')) throw error;
    const { code, status, requestId, outcome, retryable } = error;
    const detail =
      `getMany cannot read these ${keys.length} keys at one moment, because transactions keep them locked. ` +
      'Retry, or pass atomic: false if they need not agree.';
    throw new FlotillaError({ code, status, requestId, outcome, retryable, detail, cause: error });
  }
}

function readFromSnapshot(caller: Caller, keys: readonly Buffer[], limits: CallLimits): Promise<GetManyEntries> {
  return withNewSnapshots(async () => {
    const snapshot = await HeldSnapshot.open(caller, commonPrefix(keys), limits);
    try {
      return await getFromSnapshot(caller, snapshot, keys, limits);
    } finally {
      void snapshot.release();
    }
  });
}
