/** Transactions: comparisons and two lists of operations, applied atomically. */
import { jsonOf } from './answers.ts';
import { partCheckers } from './arguments.ts';
import { operationInJson, resultOf, type JsonResult } from './batch.ts';
import type { Caller, CallPolicy } from './caller.ts';
import type { Connection } from './connection.ts';
import { invalidArgument } from './flotilla-error.ts';
import { checkedOperations, type KeyOperation } from './key-operation.ts';
import { KeySpace } from './key-space.ts';
import type { BatchOptions, Comparison, Transaction, TxnResult } from './options.ts';
import { bytesOf, jsonBytes, keyBytes } from './request-parts.ts';

export interface PreparedTransaction {
  /** Any of its keys, which leads to the partition. */
  readonly key: Buffer | undefined;
  readonly body: Buffer;
  readonly onSuccess: readonly KeyOperation[];
  readonly onFailure: readonly KeyOperation[];
  readonly writes: boolean;
}

interface TxnResponse {
  readonly succeeded: boolean;
  readonly results: readonly JsonResult[];
}

const headers = { 'Content-Type': 'application/json' };

/**
 * Checks and encodes a transaction. Throws a FlotillaError (`invalid_argument`).
 *
 * `fence` is a further comparison, on a stored key. The `else` branch then ends with a read of that key, which shows
 * whether it was the fence that failed.
 */
export function prepareTransaction(transaction: Transaction, keys: KeySpace, fence?: Comparison): PreparedTransaction {
  partCheckers.transaction.check(transaction);
  const { compare = [] } = transaction;
  const onSuccess = checkedOperations('txn', transaction.then ?? [], keys);
  const onFailure = checkedOperations('txn', transaction.else ?? [], keys);
  const comparisons = Array.from(compare, (comparison) => comparisonInJson(comparison, keys));
  if (fence !== undefined) {
    comparisons.push(comparisonInJson(fence, KeySpace.root));
    onFailure.push({ op: 'get', key: fence.key });
  }
  const json = {
    compare: comparisons,
    then: onSuccess.map(operationInJson),
    else: onFailure.map(operationInJson),
  };
  const operations = [...onSuccess, ...onFailure];
  const key = compare[0] === undefined ? operations[0]?.key : keys.key(compare[0].key);
  const writes = operations.some(({ op }) => op !== 'get');
  const body = Buffer.from(JSON.stringify(json));
  return { key: key === undefined ? undefined : keyBytes(key), body, onSuccess, onFailure, writes };
}

export function runTransaction(
  connection: Connection,
  prepared: PreparedTransaction,
  options: BatchOptions,
): Promise<TxnResult> {
  const { caller, operations } = connection;
  // One that only reads needs no idempotency record.
  if (!prepared.writes) return sendTransaction(caller, prepared, connection.limits(options));
  return operations.once(connection.writing(options), (policy) => sendTransaction(caller, prepared, policy));
}

async function sendTransaction(
  caller: Caller,
  { key, body, onSuccess, onFailure, writes }: PreparedTransaction,
  policy: CallPolicy,
): Promise<TxnResult> {
  const call = { method: 'POST', path: '/v1/txn', headers, body, ...policy } as const;
  const answer = await caller.call(key === undefined ? call : { ...call, key });
  const { succeeded, results } = jsonOf(answer, writes ? 'unknown' : 'not_applied') as TxnResponse;
  const outcomes = (succeeded ? onSuccess : onFailure).map((operation, i) => {
    const result = resultOf(operation, results[i] as JsonResult, policy, answer.resent === true);
    if (result.type === 'failed') throw result.error;
    return result;
  });
  return { succeeded, results: outcomes };
}

function comparisonInJson(comparison: Comparison, keys: KeySpace): object {
  partCheckers.comparison.check(comparison);
  const { key, exists, etag, revision, value } = comparison;
  // It would always hold. The usual cause is `etag: entry?.etag` for an absent key.
  if ([exists, etag, revision, value].every((test) => test === undefined)) {
    throw invalidArgument('A comparison needs exists, etag, revision or value. For an absent key, pass etag: null.');
  }
  if (etag === null && exists === true) throw invalidArgument('A comparison cannot have etag: null and exists: true.');
  return {
    ...jsonBytes('key', keyBytes(keys.key(key))),
    ...(etag === null ? { exists: false } : { exists, etag }),
    revision,
    ...(value === undefined ? {} : jsonBytes('value', bytesOf(value, 'value'))),
  };
}
