/** Starts a request when the node's scheduler gives it its turn. */
import type { LimitsConfig } from '../../../config/config.ts';
import type { HttpContext } from '../http-context.ts';
import { parseClientTimeout } from '../parse/key-options.ts';
import { refuse } from '../watch-resume.ts';
import type { Exchange } from './exchange.ts';
import { busy, isMonitoring, isRenewal } from './gate.ts';
import { workOf } from './request-work.ts';

/** A client that has closed its side may still read, but one that has also waited this long has presumably left. */
const halfClosedWaitMsMax = 1000;

/** Returns whether the request may start now. If not, it is refused, or `start` is called later. */
export function maybeStartNow(context: HttpContext, exchange: Exchange, start: (exchange: Exchange) => void): boolean {
  const { request, account, connection } = exchange;
  const { requests } = context.scheduler;
  const { limits } = context.config;
  if (isMonitoring(request) || isRenewal(request)) return true;
  const work = workOf(request, limits);
  if (requests.maybeStart(account, work)) return true;
  const queuedAt = context.admin.nowMs();
  requests.wait({
    account,
    giveUpAt: queuedAt + waitMsMax(exchange, limits),
    start() {
      exchange.waitedMs = Math.floor(context.admin.nowMs() - queuedAt);
      if (!connection.socket.readableEnded || exchange.waitedMs < halfClosedWaitMsMax) start(exchange);
      else refuse(context, exchange, busy('the connection was closed while the request waited'));
    },
    refuse: (reason) => refuse(context, exchange, busy(reason)),
    ...work,
  });
  return false;
}

/** A request keeps half of the timeout that its client has set, and half of the time for sending its body. */
function waitMsMax(exchange: Exchange, limits: LimitsConfig): number {
  const timeoutMs = parseClientTimeout(exchange, limits);
  return Math.min(typeof timeoutMs === 'number' ? timeoutMs : Infinity, limits.receiveTimeoutMs) / 2;
}
