/** The client's constants for leases and locks. */
export const leaseLimits = {
  /** In seconds, like the option. */
  leaseTtlDefault: 10,
  /** Fractions of a lease's TTL: between renewals, before one without a response is retried, and the safety margin. */
  leaseRenewShare: 1 / 3,
  leaseRetryShare: 0.1,
  leaseMarginShare: 0.1,
  leaseRetryMsMax: 2000,
  /** With `attemptShare`, one node gets about a third of the TTL for a keepalive. */
  keepAliveTimeoutShare: 0.8,
  keepAliveTimeoutMsMax: 10_000,
  /** The number of ids that a node accepts in one request. */
  keepAliveIdsMax: 1000,
  /** The timeout of a revocation in the background or at `close`. */
  revokeTimeoutMs: 3000,
  /** The pause before a failed revocation is repeated doubles from the minimum to the maximum. */
  revokeRetryMsMin: 100,
  revokeRetryMsMax: 2000,
  /** How long `close` leaves its lock to a running function of `withLock`, which may itself be waiting for `close`. */
  workOnCloseMs: 1000,
  /** How long a released lock's lease is kept for reuse, and the fraction of its TTL that may have elapsed. */
  spareLeaseMs: 1000,
  spareLeaseAgeShare: 0.4,
  /** The wait of one lock request. A frozen node can delay a hand-off by this plus the timeout of one attempt. */
  lockWaitMs: 3000,
  lockRetryMs: 100,
  /** A store's waiters for one lock that keep a request open. With several, a hand-off never waits for a request. */
  activeWaiters: 8,
  /**
   * A waiting request has a connection of its own. With this many open, a contender first joins the queue in a request
   * that does not wait. A contender with a spare lease gets the higher limit, because hand-offs already pace those.
   */
  openRequestsMax: 32,
  openRequestsWithSpareMax: 512,
  /** A store that waits for more locks than this, or observes more elections, shares a watch among them. */
  unwatchedLocksMax: 4,
  /** A prefix is too wide for that watch if it has this many locks that the store does not follow. */
  otherLocksMax: 20_000,
  /**
   * Nodes confirm that watch with a bookmark every 2.5 s by default. After this long without one, its waiters read their
   * holders' keys, at once and then periodically. A frozen node thus delays them no longer than a request that waits.
   */
  queueWatchStallMs: 3500,
  holderCheckMs: 2000,
  /** Observers give that watch the time to move to another node, before each of them starts its own. */
  observerStallMs: 13_000,
  /** The least time between two starts of that watch, and the pause after an error that is not retryable. */
  queueWatchRetryMs: 1000,
  queueWatchPauseMs: 30_000,
  /** The limit of join requests in flight for one lock. */
  concurrentJoinsMax: 16,
  /** Contenders of one partition that get their lease or try their lock at once. */
  concurrentStartsMax: 4,
} as const;
