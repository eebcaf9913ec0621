/** The context of a call to `KvService`. */
import type { RequestOptions } from '../../cluster/routing/requests.ts';
import type { Account } from '../../cluster/scheduler/account.ts';
import type { Principal } from './access.ts';
import type { ServicePorts } from './backend.ts';

export interface RequestContext {
  readonly principal: Principal;
  /** The scheduler charges the work to it, on every node. Default: the node's own. */
  readonly account?: Account | undefined;
  /**
   * Sets the deadline, counted from the call. Undefined selects `limits.requestTimeoutMsDefault`, which a batch or a
   * prefix delete renews while it makes progress.
   */
  readonly timeoutMs: number | undefined;
  /** 1 to 128 visible ASCII characters. A retry with the same key gets the first result. Reads ignore it. */
  readonly idempotencyKey: string | undefined;
  /** For a batch, instead of `idempotencyKey`: the key that each operation would have in a request of its own. */
  readonly idempotencyKeys?: readonly string[] | undefined;
  /**
   * With `redirect`, a node that is not the leader returns `not_leader`. It applies to transactions, single-key writes
   * and linearizable gets. Everything else is forwarded, which is also the default.
   */
  readonly route?: 'redirect' | 'forward';
  /** Fails as soon as a stalled transaction holds one of the keys, for a client that prefers to wait by itself. */
  readonly failOnStall?: boolean | undefined;
}

export function timeoutOf({ limits }: ServicePorts, context: RequestContext): number {
  return context.timeoutMs ?? limits.requestTimeoutMsDefault;
}

/** The deadline of a request that starts now, on the monotonic clock. */
export function deadlineOf(ports: ServicePorts, context: RequestContext): number {
  return ports.clock.monotonicMs() + timeoutOf(ports, context);
}

/** The routing options of a request to one leader that starts now. */
export function routed(ports: ServicePorts, context: RequestContext): RequestOptions {
  const { route = 'forward', account } = context;
  return { route, hops: 0, deadlineAt: deadlineOf(ports, context), account };
}

/** The routing options of a request that cannot be redirected, such as one of several to different leaders. */
export function forwarded(context: RequestContext, deadlineAt: number): RequestOptions {
  return { route: 'forward', hops: 0, deadlineAt, account: context.account };
}

/** The context for the rest of a request that must end by `deadlineAt`. */
export function until(ports: ServicePorts, context: RequestContext, deadlineAt: number): RequestContext {
  return { ...context, timeoutMs: Math.max(1, Math.floor(deadlineAt - ports.clock.monotonicMs())) };
}
