/** How a lock's name appears in routes and keys. */
import { invalidArgument } from '../flotilla-error.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { bytesOf } from '../calls/request-parts.ts';

export interface LockName {
  /** As the application wrote it. */
  readonly given: string;
  /** The hash tag: the name with its namespace, in braces. */
  readonly tag: string;
  readonly path: string;
  /** Every contender has a key with this prefix. */
  readonly prefix: Buffer;
}

/** Throws a FlotillaError (`invalid_argument`). */
export function lockNameOf(given: string, keys: KeySpace): LockName {
  if (typeof given !== 'string' || given === '') throw invalidArgument("Pass the lock's name as a non-empty string.");
  if (/[{}]/.test(given)) throw invalidArgument(`Invalid lock name ${JSON.stringify(given)}: remove the braces.`);
  const name = keys.key(given);
  if (typeof name !== 'string' || /[{}]/.test(name)) {
    throw invalidArgument('Locks need a namespace whose prefix is text without braces. Use the parent store.');
  }
  const prefix = bytesOf(`locks/{${name}}/`, 'lock name');
  return { given, tag: `{${name}}`, path: `/v1/locks/${encodeURIComponent(name)}`, prefix };
}
