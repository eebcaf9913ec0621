/** Reads any number of keys. The reads run concurrently, so those to one leader share requests. */
import { operationsMax } from '../../api/limits.ts';
import { isBytes } from '../arguments/arguments.ts';
import { invalidArgument } from '../flotilla-error.ts';
import type { KeySpace } from './key-space.ts';
import type { Entry, GetOptions, Key, Transaction, TxnResult } from '../options.ts';
import { keyBytes } from '../calls/request-parts.ts';

/** A read's timeout starts only when the read does, so the end of a long list does not time out in the queue. */
const readsInFlightMax = 512;

/** Checks every key before it reads any. Rejects with the first error, and then starts no more reads. */
export async function getMany(
  names: Iterable<Key>,
  space: KeySpace,
  get: (key: Key) => Promise<Entry | undefined>,
): Promise<(Entry | undefined)[]> {
  const keys = keyList(names).map((name) => keyBytes(space.key(name)));
  const entries = Array.from<Entry | undefined>({ length: keys.length });
  let next = 0;
  const read = async (): Promise<void> => {
    try {
      for (let at = next++; at < keys.length; at = next++) entries[at] = await get(keys[at] as Key);
    } finally {
      next = keys.length;
    }
  };
  await Promise.all(Array.from({ length: Math.min(keys.length, readsInFlightMax) }, read));
  return entries;
}

export async function getAtomically(
  names: Iterable<Key>,
  { consistency, maxStalenessMs, fallback }: GetOptions,
  txn: (transaction: Transaction) => Promise<TxnResult>,
): Promise<(Entry | undefined)[]> {
  if (consistency === 'stale' || (maxStalenessMs ?? fallback) !== undefined) {
    throw invalidArgument('An atomic read cannot be stale. Omit atomic, or the options for stale reads.');
  }
  const keys = keyList(names);
  if (keys.length > operationsMax) throw invalidArgument(`An atomic read takes at most ${operationsMax} keys.`);
  const { results } = await txn({ then: keys.map((key) => ({ op: 'get', key })) });
  return results.map((result) => (result.type === 'get' ? result.entry : undefined));
}

export function keyList(names: Iterable<Key>): Key[] {
  if (!isBytes(names) && Symbol.iterator in Object(names)) return Array.from(names);
  throw invalidArgument('getMany takes an array of keys, as in getMany(["a", "b"]).');
}
