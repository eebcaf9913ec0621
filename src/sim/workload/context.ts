import { anonymous } from '../../service/access.ts';
import type { RequestContext } from '../../service/context.ts';

/** The context of a simulated client's request. */
export function clientContext(timeoutMs: number, idempotencyKey?: string): RequestContext {
  return { principal: anonymous, timeoutMs, idempotencyKey };
}
