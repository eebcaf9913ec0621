/** A prefix is compared byte by byte, so one that was written as a pattern, such as `app/*`, would match nothing. */
import type { Store } from '../../client/connect.ts';
import { hasCode, invalidArgument } from '../../client/flotilla-error.ts';

export interface LiteralFlags {
  readonly literal?: boolean;
}

/** Refuses a prefix with a star, unless a key has that prefix, or the command has `--literal`. */
export async function refusePattern(store: Store, prefix: string | undefined, flags: LiteralFlags): Promise<void> {
  if (prefix?.includes('*') !== true || flags.literal === true || (await hasKnownKey(store, prefix))) return;
  throw invalidArgument(notAWildcard(prefix));
}

/** The refusal of a prefix that contains a star. */
export function notAWildcard(prefix: string): string {
  const start = prefix.slice(0, prefix.indexOf('*'));
  const remedy = start === '' ? 'Use a prefix without it' : `Use the prefix ${JSON.stringify(start)}`;
  return (
    `The * in ${JSON.stringify(prefix)} is not a wildcard: a prefix covers all keys that start with it. ` +
    `${remedy}, or pass --literal if the keys contain a *.`
  );
}

async function hasKnownKey(store: Store, prefix: string): Promise<boolean> {
  try {
    return (await store.page({ prefix, keysOnly: true, limit: 1, consistency: 'latest' })).entries.length > 0;
  } catch (error) {
    if (hasCode(error, 'forbidden')) return false;
    throw error;
  }
}
