/** Starts a request when the node's scheduler gives it its turn. */
import type { LimitsConfig } from '../../../config/config.ts';
import { busy, closedWhileWaiting } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { parseClientTimeout } from '../parse/key-options.ts';
import { refuse } from '../watch-resume.ts';
import type { Exchange } from './exchange.ts';
import { isMonitoring, isRenewal } from './request-checks.ts';
import { workOf } from './request-work.ts';

/** Returns whether the request may start now. If not, it is refused, or `start` is called later. */
export function maybeStartNow(context: HttpContext, exchange: Exchange, start: (exchange: Exchange) => void): boolean {
  const { request, account } = exchange;
  const { requests } = context.scheduler;
  const { limits } = context.config;
  if (isMonitoring(request) || isRenewal(request)) return true;
  const work = workOf(request, limits);
  exchange.usage.cost = work.cost;
  if (requests.maybeStart(account, work)) return true;
  const queuedAt = context.admin.nowMs();
  requests.wait({
    account,
    giveUpAt: queuedAt + waitMsMax(exchange, limits),
    start() {
      exchange.waitedMs = Math.floor(context.admin.nowMs() - queuedAt);
      if (exchange.isAbandoned) refuse(context, exchange, closedWhileWaiting());
      else start(exchange);
    },
    refuse: (reason) => refuse(context, exchange, busy(reason)),
    ...work,
  });
  return false;
}

/** A request keeps a quarter of the timeout that its client has set, and half of the time for sending its body. */
function waitMsMax(exchange: Exchange, limits: LimitsConfig): number {
  const timeoutMs = parseClientTimeout(exchange, limits);
  return Math.min(typeof timeoutMs === 'number' ? 0.75 * timeoutMs : Infinity, limits.receiveTimeoutMs / 2);
}
