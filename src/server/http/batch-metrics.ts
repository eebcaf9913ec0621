/** A batch responds with 200 even if all its operations fail, so each of them is counted on its own. */
import { errorTable, type ErrorCode } from '../../api/errors.ts';
import type { BatchedOperation } from '../metrics/ports.ts';
import type { HttpContext } from './http-context.ts';
import { outcomeOf } from './server/request-observer.ts';

export function countBatched({ metrics }: HttpContext, operation: BatchedOperation, error?: ErrorCode): void {
  metrics.requests.batched(operation, error === undefined ? 'ok' : outcomeOf(errorTable[error].status));
  if (error !== undefined) metrics.requests.refused(error);
}
