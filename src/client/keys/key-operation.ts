/** An operation as the client sends it: with its stored key, and without shorthands or extra properties. */
import { conflictingPutOptions, givenPutOptions } from '../../api/put-options.ts';
import { checkOperation, isBytes } from '../arguments/arguments.ts';
import { invalidArgument } from '../flotilla-error.ts';
import type { KeySpace } from './key-space.ts';
import type {
  BatchOperation,
  Conditions,
  IncrementOptions,
  Key,
  LeaseRef,
  SetOptions,
  Value,
  WriteOptions,
} from '../options.ts';
import { ownBytes } from '../calls/request-parts.ts';

interface ConditionalWrite {
  readonly key: Key;
  readonly ifMatch?: string | undefined;
  readonly ifNoneMatch?: string | undefined;
}

type Ttl = number | string;

/** The options of `set` that say how the value is stored. */
type Storing = { readonly [Name in Exclude<keyof SetOptions, keyof WriteOptions>]?: SetOptions[Name] | undefined };

export interface KeyPut extends ConditionalWrite, Storing {
  readonly op: 'put';
  readonly value: Value;
  readonly lease?: string | undefined;
}

interface Delete extends ConditionalWrite {
  readonly op: 'delete';
}

interface KeyIncrement extends ConditionalWrite {
  readonly op: 'increment';
  readonly by?: number | bigint | undefined;
  readonly ttl?: Ttl | undefined;
  readonly keepLease?: boolean | undefined;
}

interface Touch extends ConditionalWrite {
  readonly op: 'touch';
  readonly ttl: Ttl;
}

export type KeyOperation = { readonly op: 'get'; readonly key: Key } | KeyPut | Delete | KeyIncrement | Touch;

/** Checks the operations of a batch or of a transaction's branch. Throws a FlotillaError (`invalid_argument`). */
export function checkedOperations(
  method: 'batch' | 'txn',
  operations: readonly BatchOperation[],
  keys: KeySpace,
): KeyOperation[] {
  const given: unknown = operations;
  if (!Array.isArray(given)) throw invalidArgument(`${method} takes an array of operations.`);
  return Array.from(operations, (operation) => {
    checkOperation(method, operation);
    return keyOperationOf(operation, keys);
  });
}

function keyOperationOf(operation: BatchOperation, keys: KeySpace): KeyOperation {
  const key = keys.key(operation.key);
  switch (operation.op) {
    case 'get':
      return { op: 'get', key };
    case 'put':
      return putOf(key, operation.value, operation);
    case 'delete':
      return deleteOf(key, operation);
    case 'increment':
      return incrementOf(key, operation);
    case 'touch':
      return touchOf(key, operation.ttl, operation);
  }
}

export function putOf(key: Key, value: Value, options: SetOptions, contentType = options.contentType): KeyPut {
  if (!isBytes(value)) {
    throw invalidArgument(
      'The value must be a string or a Uint8Array. Store any other with setJson, or remove the key with delete.',
    );
  }
  const { ttl } = options;
  const ifMatch = match(options);
  const ifNoneMatch = noneMatch(options);
  const plain = { op: 'put', key, value: ownBytes(value), ttl, contentType, ifMatch, ifNoneMatch } as const;
  const given = givenPutOptions(options);
  if (given === undefined) return plain;
  const [conflict] = conflictingPutOptions(options);
  if (conflict !== undefined) throw invalidArgument(`Pass either ${conflict.excludes} or ${conflict.name}, not both.`);
  return { ...plain, ...given, lease: leaseIdOf(given.lease) };
}

export function deleteOf(key: Key, options: Conditions): Delete {
  return { op: 'delete', key, ifMatch: match(options), ifNoneMatch: noneMatch(options) };
}

export function incrementOf(key: Key, options: IncrementOptions): KeyIncrement {
  const { by = 1, ttl, keepLease } = options;
  return { op: 'increment', key, by, ttl, keepLease, ifMatch: match(options), ifNoneMatch: noneMatch(options) };
}

export function touchOf(key: Key, ttl: Ttl, options: Conditions): Touch {
  return { op: 'touch', key, ttl, ifMatch: match(options), ifNoneMatch: noneMatch(options) };
}

export function leaseIdOf(lease: LeaseRef | undefined): string | undefined {
  return typeof lease === 'object' ? lease.id : lease;
}

function match({ ifMatch }: Conditions): string | undefined {
  return ifMatch ?? undefined;
}

/** `ifMatch: null` requires an absent key, for which any other `ifNoneMatch` holds too. */
function noneMatch({ ifMatch, ifNoneMatch }: Conditions): string | undefined {
  return ifMatch === null ? '*' : ifNoneMatch;
}
