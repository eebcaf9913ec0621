import { anonymous } from '../../../server/service/access.ts';
import type { RequestContext } from '../../../server/service/context.ts';

export function clientContext(timeoutMs: number, idempotencyKey?: string): RequestContext {
  return { principal: anonymous, timeoutMs, idempotencyKey };
}
