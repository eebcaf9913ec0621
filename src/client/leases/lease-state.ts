/**
 * How long a lease can be relied on, by this process's monotonic clock.
 *
 * Safety: the cluster keeps a lease for at least its TTL from the moment a successful grant or keepalive was sent. The
 * client counts from that moment too, and gives the lease up `leaseMarginShare` of the TTL earlier. The margin covers
 * differences in clock rate and lets the holder stop. A lease that was given up stays lost, whatever response follows.
 */
import { performance } from 'node:perf_hooks';
import { FlotillaError } from '../flotilla-error.ts';
import { leaseLimits } from './limits.ts';
import type { LeaseTerm } from '../options/leases.ts';

export class LeaseState {
  readonly id: string;
  readonly ttlMs: number;
  /** When the last successful grant or keepalive was sent. */
  renewedAtMs: number;
  /** When a keepalive was last started, and the node that it went to. */
  attemptedAtMs = -Infinity;
  attemptedOn: string | undefined;
  /** Why the last keepalive failed. */
  renewalError: FlotillaError | undefined;
  /** Called once, when the lease ends. */
  onEnd: ((reason: FlotillaError) => void) | undefined;
  /** Called after each successful renewal. */
  onRenewed: (() => void) | undefined;
  /** A store that closes waits for this before it revokes the lease. */
  beforeClose: (() => Promise<void>) | undefined;
  #endedBy: FlotillaError | undefined;

  constructor({ id, ttlMs }: LeaseTerm, sentAtMs: number) {
    this.id = id;
    this.ttlMs = ttlMs;
    this.renewedAtMs = sentAtMs;
  }

  get lostAtMs(): number {
    return this.renewedAtMs + this.ttlMs * (1 - leaseLimits.leaseMarginShare);
  }

  /** When to send the next keepalive. One that has no response yet does not hold back the next. */
  get renewAtMs(): number {
    const { leaseRenewShare, leaseRetryShare, leaseRetryMsMax } = leaseLimits;
    const retryMs = Math.min(this.ttlMs * leaseRetryShare, leaseRetryMsMax);
    return Math.max(this.renewedAtMs + this.ttlMs * leaseRenewShare, this.attemptedAtMs + retryMs);
  }

  /** Ends the lease if its time is up. Returns why it has ended, or undefined while it can be relied on. */
  check(nowMs = performance.now()): FlotillaError | undefined {
    if (this.#endedBy === undefined && nowMs >= this.lostAtMs) {
      const why = this.renewalError?.detail ?? 'The cluster did not respond, or this process was paused or busy.';
      this.lose(`was not renewed within its TTL of ${this.ttlMs} ms. ${why}`, this.renewalError);
    }
    return this.#endedBy;
  }

  renewed(sentAtMs: number): void {
    if (this.check() !== undefined) return;
    this.renewedAtMs = Math.max(this.renewedAtMs, sentAtMs);
    this.renewalError = undefined;
    this.onRenewed?.();
  }

  /** `predicate` completes a sentence about the lease. */
  lose(predicate: string, cause?: unknown): void {
    const detail = `Lease ${this.id} ${predicate}`;
    this.end(new FlotillaError({ code: 'lease_lost', detail, outcome: 'not_applied', retryable: false, cause }));
  }

  end(reason: FlotillaError): void {
    if (this.#endedBy !== undefined) return;
    this.#endedBy = reason;
    this.onEnd?.(reason);
  }
}

/** The reason of a signal that the application ended itself. */
export function closedError(detail: string): FlotillaError {
  return new FlotillaError({ code: 'closed', detail, outcome: 'not_applied', retryable: false });
}
