/** Reads any number of keys. The reads run concurrently, so those to one leader share requests. */
import { isBytes } from './arguments.ts';
import { invalidArgument } from './flotilla-error.ts';
import type { KeySpace } from './key-space.ts';
import type { Entry, Key } from './options.ts';
import { keyBytes } from './request-parts.ts';

/** A read's timeout starts only when it is one of these, so a long list does not time out waiting for itself. */
const readsInFlightMax = 512;

/** Checks every key before it reads any. Rejects with the first error, and then starts no more reads. */
export async function getMany(
  names: Iterable<Key>,
  space: KeySpace,
  get: (key: Key) => Promise<Entry | undefined>,
): Promise<(Entry | undefined)[]> {
  if (isBytes(names) || !(Symbol.iterator in Object(names))) {
    throw invalidArgument('getMany takes an array of keys, as in getMany(["a", "b"]).');
  }
  const keys = Array.from(names, (name) => keyBytes(space.key(name)));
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
