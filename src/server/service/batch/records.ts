/**
 * Names the idempotency records of a batch. It has either one key, from which each operation's name is derived with its
 * position, or a key for each operation. The second form lets a client combine writes that their callers have named.
 */
import { parseSessionKey } from '../../../api/session-keys.ts';
import type { Operation } from '../../../core/kv/commands/operation.ts';
import type { Dedup } from '../../../core/kv/types.ts';
import type { RequestContext } from '../context.ts';
import { dedupFor } from '../idempotency.ts';
import { refusal, type Refusal } from '../refusal.ts';

export type BatchDedupOf = (operation: Operation, position: number) => Dedup;

/**
 * Undefined for a batch without idempotency keys.
 *
 * Safety: an operation with its own key gets the name and digest that `PUT` or `DELETE` would give it, so neither
 * depends on its position. A retry then finds the record by either route, at a node of any version.
 */
export function dedupOfBatch({ idempotencyKey, idempotencyKeys, principal }: RequestContext): BatchDedupOf | undefined {
  if (idempotencyKeys !== undefined) {
    return (operation, position) => dedupFor(idempotencyKeys[position] as string, principal.id)(operation);
  }
  return idempotencyKey === undefined ? undefined : dedupFor(idempotencyKey, principal.id);
}

/**
 * Safety: only puts and deletes have such a record. An increment or a touch by itself is a transaction, whose digest
 * and result differ. The key of a retry slot would bypass `checkSession`.
 */
export function checkIdempotencyKeys(
  operations: readonly Operation[],
  { idempotencyKey, idempotencyKeys }: RequestContext,
): Refusal | undefined {
  if (idempotencyKeys === undefined) return undefined;
  if (idempotencyKey !== undefined) {
    return refusal('invalid_request', 'Use either idempotencyKey or idempotencyKeys, not both.');
  }
  if (idempotencyKeys.length !== operations.length) {
    return refusal('invalid_request', 'idempotencyKeys must have one key for each operation.');
  }
  if (operations.some(({ type }) => type !== 'put' && type !== 'delete')) {
    return refusal('invalid_request', 'A batch with idempotencyKeys may have only puts and deletes.');
  }
  if (idempotencyKeys.every((key) => parseSessionKey(key) === undefined)) return undefined;
  return refusal('invalid_request', 'idempotencyKeys cannot name a retry slot. Send that key as idempotencyKey.');
}
