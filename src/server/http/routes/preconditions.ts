/** Refuses a conditional header that the endpoint would ignore, because the client relies on it. */
import { failure, type Failure } from '../failure.ts';
import type { Exchange } from '../server/exchange.ts';
import type { Input } from './route.ts';

/**
 * Two conditions need no evaluation. `If-Match: *` holds for every request that can succeed only if its target exists.
 * And a read that ignores `If-None-Match`, which caches send, merely returns more than it had to.
 */
export function checkPreconditions({ request: { headers }, safe }: Exchange, input?: Input): Failure | undefined {
  if (input?.conditional === true) return undefined;
  const match = headers['if-match'];
  const isImplied = match === '*' && (safe || input?.needsTarget === true);
  if (match !== undefined && !isImplied) return unsupported('If-Match');
  return safe || headers['if-none-match'] === undefined ? undefined : unsupported('If-None-Match');
}

function unsupported(header: string): Failure {
  const detail =
    `This route does not support ${header}. For a condition on several keys, use ifMatch or ifNoneMatch on each ` +
    'batch operation, or compare in a transaction.';
  return failure('invalid_request', detail);
}
