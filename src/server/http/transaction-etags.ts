/**
 * A transaction is one log entry, so all its writes share a revision. If it writes a key twice, only the last value may
 * carry that revision's ETag: otherwise `If-Match` with the ETag of the first value would overwrite the second.
 */
import { asBuffer } from '../../base/bytes.ts';
import type { Operation } from '../../core/kv/commands/operation.ts';
import type { JsonOperationResult } from './parse/json-operations.ts';

/** Gives each overwritten value an ETag that matches no stored version: `"1-42.3"` for the put at position 3. */
export function retagOverwritten(
  operations: readonly Operation[],
  results: readonly JsonOperationResult[],
): JsonOperationResult[] {
  const keys = operations.map(({ key }) => asBuffer(key).toString('latin1'));
  const lastPut = new Map<string, number>();
  for (const [i, key] of keys.entries()) if (writesValue(operations[i])) lastPut.set(key, i);
  const currentPut = new Map<string, number>();
  return results.map((result, i) => {
    const key = keys[i] as string;
    if (writesValue(operations[i])) currentPut.set(key, i);
    const source = currentPut.get(key);
    if (result.etag === undefined || source === undefined || source === lastPut.get(key)) return result;
    return { ...result, etag: `${result.etag.slice(0, -1)}.${source}"` };
  });
}

function writesValue(operation: Operation | undefined): boolean {
  return operation?.type === 'put' || operation?.type === 'increment';
}
