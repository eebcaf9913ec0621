/** Converts the keys of a folder to environment variables, and those to commands for a shell. */
import { isUtf8 } from 'node:buffer';
import { asBuffer } from '../../base/bytes.ts';
import { quoteKey } from '../../api/quote-key.ts';
import { upperSnakeCase } from '../../base/variable-name.ts';
import { reasonForReserving } from './reserved-names.ts';

export interface StoredValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Values by name. Each name matches `[A-Z_][A-Z0-9_]*`, and no value contains NUL. */
export type Variables = ReadonlyMap<string, string>;

export type Conversion =
  | { readonly type: 'ok'; readonly variables: Variables }
  /** One line for each refused key. None shows a value, which may be a secret. */
  | { readonly type: 'bad'; readonly problems: readonly string[] };

export interface ConversionOptions {
  /** The prefix of every key, which is no part of its variable's name. */
  readonly folder: string;
  /** The reserved names that keys may set. */
  readonly allowed: readonly string[] | 'all';
}

/** MAX_ARG_STRLEN of Linux, for `NAME=value` and a NUL. A shell that has a longer variable can start no program. */
const variableBytesMax = 128 * 1024;

/** Adds a slash unless the prefix ends with a separator, so that `app` does not select the keys of `apple/`. */
export function folderOf(prefix: string): string {
  return /[/\\:._|#!=-]$/.test(prefix) ? prefix : `${prefix}/`;
}

export function toVariables(stored: readonly StoredValue[], { folder, allowed }: ConversionOptions): Conversion {
  const variables = new Map<string, string>();
  const keysByName = new Map<string, Uint8Array>();
  const problems: string[] = [];
  for (const { key, value } of stored) {
    // Consul marks a folder with such a key.
    if (value.length === 0 && asBuffer(key).toString().endsWith('/')) continue;
    const path = asBuffer(key).toString('latin1', Buffer.byteLength(folder));
    const name = nameOf(path);
    const earlier = keysByName.get(name);
    const problem = problemOfPath(path) ?? problemOfName(name, earlier, allowed) ?? problemOfValue(name, value);
    if (problemOfPath(path) === undefined && earlier === undefined) keysByName.set(name, key);
    if (problem === undefined) variables.set(name, asBuffer(value).toString());
    else problems.push(`The key ${quoteKey(key)} ${problem}.`);
  }
  return problems.length === 0 ? { type: 'ok', variables } : { type: 'bad', problems };
}

/**
 * An acronym has two capitals, or a capital and a digit, so `OAuth` starts with none. It ends before the capital that
 * starts a word, as in `AWSRegion`. A plural or a version is no such word, as in `URLs` and `TLSv1`.
 */
function nameOf(path: string): string {
  return upperSnakeCase(path.replaceAll(/(?<=[A-Z]{2}|[A-Z]\d+)(?=[A-Z][a-z])(?!.s(?![a-z])|.v\d)/g, '_'));
}

/** Each `problemOf…` completes the sentence "The key …". */
function problemOfPath(path: string): string | undefined {
  const remedy = 'Rename it, or use another prefix';
  if (path === '') return `is the prefix itself, which leaves no name for a variable. ${remedy}`;
  if (/[^\x20-\x7e]/.test(path)) return `cannot name a variable, because it is not printable ASCII. ${remedy}`;
  if (/^\d/.test(path)) return `would be ${nameOf(path)}, but a variable cannot start with a digit. ${remedy}`;
  return undefined;
}

function problemOfName(
  name: string,
  earlier: Uint8Array | undefined,
  allowed: ConversionOptions['allowed'],
): string | undefined {
  if (earlier !== undefined) return `and the key ${quoteKey(earlier)} would both be ${name}. Rename or delete one`;
  const reason = allowed === 'all' || allowed.includes(name) ? undefined : reasonForReserving(name);
  if (reason === undefined) return undefined;
  return `would set ${name}, ${reason}. Rename it, or pass --allow ${name} if you trust all writers of the prefix`;
}

function problemOfValue(name: string, value: Uint8Array): string | undefined {
  const remedy = 'Store it in base64, or move it out of the prefix';
  if (value.includes(0)) return `has a value with a NUL byte, which a variable cannot hold. ${remedy}`;
  if (!isUtf8(value)) return `has a value that is not UTF-8. ${remedy}`;
  if (name.length + value.length + 2 <= variableBytesMax) return undefined;
  return 'is too large for a variable, which holds 128 KiB with its name. Move it out of the prefix';
}

export function shellScript(variables: Variables): string {
  return Array.from(variables, ([name, value]) => `export ${name}=${quoted(value)}\n`).join('');
}

/**
 * Safety: between single quotes, only the closing quote has a meaning in a POSIX shell, and also the backslash in fish.
 * Both are therefore escaped outside the quotes, where these shells agree.
 */
function quoted(value: string): string {
  return `'${value.replaceAll(/['\\]/g, String.raw`'\$&'`)}'`;
}
