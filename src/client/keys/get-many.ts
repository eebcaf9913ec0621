/**
 * Reads any number of keys, by default at one moment. Up to the limits of a transaction, that is one atomic read. A
 * longer or larger list is read twice, key by key.
 */
import { operationsMax } from '../../api/limits.ts';
import { isBytes } from '../arguments/arguments.ts';
import type { CallLimits } from '../calls/caller.ts';
import { FlotillaError, hasCode, invalidArgument } from '../flotilla-error.ts';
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
/** How often `readTwice` checks its keys before it gives up. */
const checksMax = 8;
const optOut = 'pass atomic: false if they need not agree.';
const remedy = `Read up to ${operationsMax} keys and 2 MiB at a time, or ${optOut}`;

/** `keys` are stored keys that have been checked. Throws a FlotillaError. */
export async function getMany(
  reader: KeyReader,
  keys: readonly Key[],
  options: GetManyOptions,
  limits: CallLimits,
): Promise<GetManyEntries> {
  const isStale = options.consistency === 'stale' || (options.maxStalenessMs ?? options.fallback) !== undefined;
  const { atomic = !isStale } = options;
  if (atomic && isStale) {
    throw invalidArgument('An atomic read cannot be stale. Omit atomic, or the options for stale reads.');
  }
  if (!atomic || keys.length <= 1) return readEach(reader, keys, options, limits);
  return (await maybeReadAtOnce(reader, keys, limits)) ?? readTwice(reader, keys, limits);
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
    const detail = `${cannotRead(keys)}, because transactions keep them locked. Retry, or ${optOut}`;
    throw new FlotillaError({ code, status, requestId, outcome, retryable, detail, cause: error });
  }
}

/**
 * Reads every key, then reads the absent and the changing ones at one moment, and then reads the others again.
 *
 * Safety: an ETag never recurs, so a key that has the same one before and after that moment had it at that moment. An
 * absent key has no ETag, and may have come and gone between two reads. It is therefore always in the atomic read.
 */
async function readTwice(reader: KeyReader, keys: readonly Key[], limits: CallLimits): Promise<GetManyEntries> {
  const keysAt = (positions: readonly number[]): Key[] => positions.map((at) => keys[at] as Key);
  const entries = await readEach(reader, keys, {}, limits);
  const unsteady = [...keys.keys()].filter((at) => entries[at] === undefined);
  let steady = [...keys.keys()].filter((at) => entries[at] !== undefined);
  if (unsteady.length > operationsMax) {
    throw invalidArgument(`${cannotRead(keys)}, because ${unsteady.length} of them are absent. ${remedy}`);
  }
  for (let checks = 0; checks < checksMax; checks += 1) {
    const atMoment = await maybeReadAtOnce(reader, keysAt(unsteady), limits);
    if (atMoment === undefined) break;
    const again = await readEach(reader, keysAt(steady), {}, limits);
    const changed = new Set(steady.filter((at, i) => again[i]?.etag !== entries[at]?.etag));
    if (changed.size === 0) {
      unsteady.forEach((at, i) => (entries[at] = atMoment[i]));
      return entries;
    }
    for (const at of changed) unsteady.push(at);
    steady = steady.filter((at) => !changed.has(at));
  }
  const detail = `${cannotRead(keys)}, because too many of them keep changing. ${remedy}`;
  throw new FlotillaError({ code: 'txn_conflict', detail, outcome: 'not_applied', retryable: true });
}

function cannotRead(keys: readonly Key[]): string {
  return `getMany cannot read these ${keys.length} keys at one moment`;
}
