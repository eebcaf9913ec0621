/**
 * Redirects a request to its leader without putting its body at risk. Nodes before 0.8 refuse `body_length` as an
 * unknown parameter, so what a request with a body gets depends on the leader:
 *
 * - One that checks the length: a redirect that names it.
 * - One of an earlier release: a redirect without it.
 * - One without a connection, which may have been upgraded or rolled back since: no redirect. The request is forwarded.
 */
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { RequestContext } from '../../service/context.ts';
import type { KeyOutcome } from '../../service/kv-service.ts';
import type { TransactionOutcome } from '../../service/transactions/transactions.ts';
import type { Failure } from '../failure.ts';
import { memberUrl } from '../member-urls.ts';
import { outcomeFailure, unavailable } from '../outcome-failure.ts';
import { withBodyLength } from '../parse/body-length.ts';
import type { Call } from './key-call.ts';

type NotLeader = Extract<KvOutcome, { type: 'not_leader' }>;

export function redirectFailure({ context, exchange }: Call, outcome: NotLeader): Failure {
  const { bodyBytes, request } = exchange;
  const leader = outcome.hint.nodeId;
  const checks = bodyBytes > 0 && context.kv.checksBodyLength(leader);
  if (checks === undefined) {
    const detail = `This node has no connection to the leader, ${leader}. Retry, or send the request to that node.`;
    return unavailable('no_leader', detail, outcome.partition);
  }
  const target = withBodyLength(request.url ?? '', checks ? bodyBytes : undefined);
  const shown = { ...outcome, http: memberUrl(context, exchange, outcome.http) };
  return outcomeFailure(shown, exchange.safe ? 'read' : 'write', target);
}

/**
 * The options with which to send the request again, if `outcome` is a redirect that it must not get. It was first sent
 * at `sentAt`, in monotonic ms. Safety: a request that ended as `not_leader` was not applied.
 */
export function forwardedInstead<Options extends RequestContext>(
  { context, exchange }: Call,
  outcome: KeyOutcome | TransactionOutcome,
  options: Options,
  sentAt: number,
): Options | undefined {
  if (outcome.type !== 'not_leader' || options.route !== 'redirect' || exchange.bodyBytes === 0) return undefined;
  const { kv, admin, config } = context;
  if (kv.checksBodyLength(outcome.hint.nodeId) !== undefined) return undefined;
  const leftMs = (options.timeoutMs ?? config.limits.requestTimeoutMsDefault) - (admin.nowMs() - sentAt);
  return leftMs < 1 ? undefined : { ...options, route: 'forward', timeoutMs: Math.floor(leftMs) };
}
