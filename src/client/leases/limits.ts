/** The client's constants for leases and locks. */
export const leaseLimits = {
  /** In seconds, like the option. */
  leaseTtlDefault: 10,
  /** Parts of a lease's TTL: between renewals, before an unanswered one is repeated, and the safety margin. */
  leaseRenewShare: 1 / 3,
  leaseRetryShare: 0.1,
  leaseMarginShare: 0.1,
  leaseRetryMsMax: 2000,
  /** With `attemptShare`, one node gets about a third of the TTL for a keepalive. */
  keepAliveTimeoutShare: 0.8,
  keepAliveTimeoutMsMax: 10_000,
  /** What a node accepts in one request. */
  keepAliveIdsMax: 1000,
  /** How long `close` tries to revoke the store's leases. The remaining ones expire. */
  revokeOnCloseMs: 3000,
  /** How long the lease of a released lock waits for the next lock, and the part of its TTL that it may have used. */
  spareLeaseMs: 1000,
  spareLeaseAgeShare: 0.4,
  /** One request for a lock waits this long. A frozen node can delay a hand-off by this plus its share of the timeout. */
  lockWaitMs: 3000,
  lockRetryMs: 100,
  /** A store's waiters for one lock that keep a request open. With several, a hand-off never waits for a request. */
  activeWaiters: 8,
  /**
   * A waiting request has a connection of its own. With this many open, a contender first joins the queue in a request that
   * does not wait. The limit is higher for one that joins a line with a spare lease, which hand-offs pace already.
   */
  openRequestsMax: 32,
  openRequestsWithSpareMax: 512,
  /** Such requests in flight for one lock. */
  joinsAtOnce: 16,
  /** Contenders of one partition that get their lease or try their lock at once. */
  startsAtOnce: 4,
} as const;
