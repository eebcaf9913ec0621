import { anonymous } from '../../../../src/server/service/access.ts';
import type { RequestContext } from '../../../../src/server/service/context.ts';
import type { IncomingRequest } from '../world/machine/machine.ts';

export function clientContext(timeoutMs: number, idempotencyKey?: string): RequestContext {
  return { principal: anonymous, timeoutMs, idempotencyKey };
}

/** How a node's queue of requests sees the calls of the ordinary clients. */
export const smallRequest: Pick<IncomingRequest, 'account' | 'work'> = {
  account: { owner: 'clients', client: '', connection: '' },
  work: { cost: 1, readsRanges: false },
};
