/** Grants, renews and revokes the leases of a store. All of them share one timer and batched keepalives. */
import { isUtf8 } from 'node:buffer';
import { performance } from 'node:perf_hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { closedRefusal, jsonOf } from '../calls/responses.ts';
import type { Call, Caller, CallLimits } from '../calls/caller.ts';
import { FlotillaError, hasCode } from '../flotilla-error.ts';
import { RetryWarning } from '../calls/retry-warning.ts';
import { leaseLimits } from './limits.ts';
import { ttlText } from '../calls/request-parts.ts';
import { LeaseState } from './lease-state.ts';
import { anyPartition, change, homeOf } from './requests.ts';

type KeepAliveResult = ResponseBody<'leaseRenewals'>['results'][number];

/** A renewal that fails with one of these needs an operator, or a new token. */
const lastingCodes: ReadonlySet<string> = new Set(['unauthenticated', 'forbidden', 'tls_failed']);

/** Learns which leases end with this store. An embedded store records them for its host. */
export interface KeptLeases {
  /** Whether the leases that the store fails to revoke end with it all the same. */
  readonly isComplete: boolean;
  keep(id: string): void;
  /** The cluster has confirmed that the lease is gone. */
  ended(id: string): void;
  /** The lease is meant to outlive the store. */
  abandon(id: string): void;
}

export class LeaseKeeper {
  observer: KeptLeases | undefined;
  readonly #caller: Caller;
  readonly #kept = new Set<LeaseState>();
  readonly #revoking = new Set<string>();
  readonly #warning = new RetryWarning('FLOTILLA_LEASE_BLOCKED');
  /** Keeps the process alive while there is a lease to renew. */
  #timer: NodeJS.Timeout | undefined;
  #wakeAtMs = Infinity;
  /** Only those without `near`. */
  #grantsInFlight = 0;
  #closed = false;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  get hasLeases(): boolean {
    return this.#kept.size > 0;
  }

  /** The ids of the revocations in flight. */
  get revoking(): ReadonlySet<string> {
    return this.#revoking;
  }

  /** A grant whose response is lost leaves an empty lease behind, which expires. */
  grant(ttl: number | string | undefined, near: Buffer | undefined, limits: CallLimits): Promise<LeaseState> {
    // The route takes only text. `near` is a hint, so other bytes go without it.
    const hint = near !== undefined && isUtf8(near) ? near.toString() : undefined;
    const json = { ttl: ttlText(ttl ?? leaseLimits.leaseTtlDefault), near: hint };
    const call = { ...change('POST', '/v1/leases', json), ...limits };
    if (near !== undefined) return this.#start({ key: near, ...call });
    this.#grantsInFlight += 1;
    const grant = this.#grantsInFlight > 1 ? 'concurrent' : 'alone';
    return this.#start({ grant, ...call }).finally(() => (this.#grantsInFlight -= 1));
  }

  renewOnce(id: string, limits: CallLimits): Promise<LeaseState> {
    return this.#start({ ...change('POST', `${leasePath(id)}/keepalive`), partition: homeOf(id), ...limits });
  }

  /** Returns false if the lease does not exist, possibly because an earlier attempt revoked it. */
  async revoke(id: string, limits: CallLimits): Promise<boolean> {
    this.#revoking.add(id);
    try {
      await this.#caller.write({ ...change('DELETE', leasePath(id)), partition: homeOf(id), ...limits });
      this.observer?.ended(id);
      return true;
    } catch (error) {
      if (!hasCode(error, 'lease_not_found')) throw error;
      this.observer?.ended(id);
      return false;
    } finally {
      this.#revoking.delete(id);
    }
  }

  /** Renews the lease until it ends or is dropped. Throws if it has ended already, or the store is closed. */
  keep(lease: LeaseState): void {
    const error = this.#closed ? new FlotillaError(closedRefusal) : lease.check();
    if (error !== undefined) throw error;
    this.#kept.add(lease);
    this.observer?.keep(lease.id);
    this.#wakeBy(lease.renewAtMs);
    // Renewals must find another node when the only known one fails.
    if (!this.#caller.routing.leaders.hasMap) this.#learnNodes();
  }

  drop(lease: LeaseState): void {
    this.#kept.delete(lease);
    if (this.#kept.size === 0) this.#cancelTimer();
  }

  /** Ends every lease locally, and returns those that remain to be revoked. */
  close(): LeaseState[] {
    this.#closed = true;
    const leases = [...this.#kept];
    for (const lease of leases) {
      this.drop(lease);
      lease.end(new FlotillaError(closedRefusal));
    }
    return leases;
  }

  async #start(call: Call): Promise<LeaseState> {
    let sentAtMs = -Infinity;
    const response = await this.#caller.call({ ...call, onAttempt: () => (sentAtMs = performance.now()) });
    return new LeaseState(jsonOf(response, 'unknown') as ResponseBody<'leaseGrant'>, sentAtMs);
  }

  #wakeBy(atMs: number): void {
    if (atMs >= this.#wakeAtMs) return;
    clearTimeout(this.#timer);
    this.#wakeAtMs = atMs;
    this.#timer = setTimeout(() => this.#tick(), Math.max(1, atMs - performance.now()));
  }

  #cancelTimer(): void {
    clearTimeout(this.#timer);
    this.#wakeAtMs = Infinity;
  }

  #tick(): void {
    this.#cancelTimer();
    const nowMs = performance.now();
    for (const lease of this.#kept) if (lease.check(nowMs) !== undefined) this.#kept.delete(lease);
    const leases = [...this.#kept];
    if (leases.some(({ renewAtMs }) => renewAtMs <= nowMs)) {
      // Leases that are nearly due are renewed too, so that leases granted at different times converge on shared
      // requests. Sorting keeps those with a short TTL out of requests that may take long.
      const due = leases.filter((lease) => isNearlyDue(lease, nowMs)).sort((one, other) => one.ttlMs - other.ttlMs);
      for (const group of groupsOf(due)) {
        while (group.length > 0) void this.#renew(group.splice(0, leaseLimits.keepAliveIdsMax), nowMs);
      }
    }
    this.#wakeBy(leases.reduce((atMs, lease) => Math.min(atMs, lease.renewAtMs, lease.lostAtMs), Infinity));
  }

  /**
   * Never rejects. A request that is stuck on a frozen node is not waited for: the next tick sends another one to a
   * different node, and whichever succeeds counts. A slow request therefore still renews the leases.
   */
  async #renew(leases: readonly LeaseState[], nowMs: number): Promise<void> {
    const [{ ttlMs, attemptedAtMs, renewedAtMs, attemptedOn }] = leases as [LeaseState];
    const isRetry = attemptedAtMs > renewedAtMs;
    if (isRetry) this.#learnNodes(attemptedOn);
    for (const lease of leases) lease.attemptedAtMs = nowMs;
    let sentAtMs = nowMs;
    try {
      const response = await this.#caller.call({
        // `repeatable` is omitted, because its advice on retrying is meant for the application.
        method: 'POST',
        path: '/v1/leases/keepalive',
        headers: { 'Content-Type': 'application/json' },
        body: Buffer.from(JSON.stringify({ ids: leases.map(({ id }) => id) })),
        // A node reports the partitions that succeeded only when the slowest one has timed out.
        timeoutMs: Math.min(ttlMs * leaseLimits.keepAliveTimeoutShare, leaseLimits.keepAliveTimeoutMsMax),
        unqueued: true,
        ...(isRetry ? { avoid: attemptedOn } : routeOf(leases)),
        onAttempt: (node) => {
          sentAtMs = performance.now();
          for (const lease of leases) lease.attemptedOn = node;
        },
      });
      const { results } = jsonOf(response, 'unknown') as ResponseBody<'leaseRenewals'>;
      leases.forEach((lease, i) => this.#settle(lease, results[i], sentAtMs));
    } catch (error) {
      if (error instanceof FlotillaError) for (const lease of leases) this.#renewalFailed(lease, error);
      await this.#loseIfReplaced(leases);
    }
  }

  /** The lease holds until its TTL ends, whatever the error, and a later renewal may still succeed. */
  #renewalFailed(lease: LeaseState, error: FlotillaError): void {
    lease.renewalError = error;
    if (!lastingCodes.has(error.code) || !this.#kept.has(lease)) return;
    this.#warning.maybeEmit(`Lease ${lease.id} cannot be renewed, and will be lost when its TTL ends. ${error.detail}`);
  }

  /** Safety: a new cluster does not know these leases, and grants their locks to others without waiting for the TTL. */
  async #loseIfReplaced(leases: readonly LeaseState[]): Promise<void> {
    const error = await this.#caller.pin.replacement();
    if (error === undefined) return;
    for (const lease of leases) {
      this.drop(lease);
      lease.lose(`cannot be renewed. ${error.detail}`, error);
    }
  }

  #settle(lease: LeaseState, result: KeepAliveResult | undefined, sentAtMs: number): void {
    if (result?.status === 200) return lease.renewed(sentAtMs);
    const code = result?.code ?? 'unexpected_answer';
    if (code === 'lease_not_found') {
      this.drop(lease);
      this.observer?.ended(lease.id);
      return lease.lose('has expired or was revoked.');
    }
    const detail = `The last keepalive failed with ${code}.`;
    this.#renewalFailed(lease, new FlotillaError({ code, detail, outcome: 'not_applied', retryable: false }));
  }

  #learnNodes(except?: string): void {
    this.#caller.learnNodes(this.#caller.nodes.any(new Set(except === undefined ? [] : [except])));
  }
}

/**
 * A node responds only when every partition of a request has succeeded or timed out. Retries therefore go by partition,
 * which an id starts with, so that an unavailable one does not cost the leases of the others.
 */
function groupsOf(leases: readonly LeaseState[]): Iterable<LeaseState[]> {
  const groups = new Map<number | undefined, LeaseState[]>();
  for (const lease of leases) {
    const name = lease.attemptedAtMs > lease.renewedAtMs ? (homeOf(lease.id) ?? -1) : undefined;
    groups.getOrInsert(name, []).push(lease);
  }
  return groups.values();
}

/** Only a first attempt prefers a leader. A retry goes to any other node, because the leader may be frozen. */
function routeOf(leases: readonly LeaseState[]): Pick<Call, 'partition' | 'prefix'> {
  const homes = new Set(leases.map(({ id }) => homeOf(id)));
  return homes.size === 1 ? { partition: [...homes][0] } : anyPartition;
}

function isNearlyDue({ renewAtMs, renewedAtMs, attemptedAtMs }: LeaseState, nowMs: number): boolean {
  return nowMs >= (Math.max(renewedAtMs, attemptedAtMs) + renewAtMs) / 2;
}

export function leasePath(id: string): string {
  return `/v1/leases/${encodeURIComponent(id)}`;
}
