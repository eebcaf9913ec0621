/** How a lock's name appears in routes and keys. */
import { isUtf8 } from 'node:buffer';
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
  const name = lockNamespaceOf(keys) + given;
  const prefix = bytesOf(`locks/{${name}}/`, 'lock name');
  return { given, tag: `{${name}}`, path: `/v1/locks/${encodeURIComponent(name)}`, prefix };
}

/**
 * What a namespace adds to the names of its locks. A name is text without braces, so the prefix's braces are
 * percent-encoded, as are its bytes above 127 if it is not UTF-8. `%` stays, because released clients leave it.
 *
 * The encoding can equal another namespace's prefix. The two then share locks, which only excludes more.
 */
export function lockNamespaceOf(keys: KeySpace): string {
  const bytes = bytesOf(keys.target({ prefix: '' }).prefix, 'prefix');
  const escape = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
  return isUtf8(bytes)
    ? bytes.toString().replaceAll(/[{}]/g, escape)
    : bytes.toString('latin1').replaceAll(/[{}\x80-\xff]/g, escape);
}
