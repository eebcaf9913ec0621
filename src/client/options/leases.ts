/** Option and result types of leases, locks and elections. */
import type { CallOptions, Key, SetOptions } from '../options.ts';

export interface LeaseOptions extends CallOptions {
  /**
   * How long the lease outlives its last renewal, 1 s to 24 h: seconds, or a duration such as `5s`. Default 10. A number
   * that may be meant as milliseconds, such as 30000, is refused.
   */
  readonly ttl?: number | string;
  /** Places the lease in this key's partition, where attaching keys is cheapest. */
  readonly near?: Key;
}

export interface LeaseTerm {
  readonly id: string;
  readonly ttlMs: number;
}

export interface LeaseInfo extends LeaseTerm {
  readonly remainingMs: number;
  /** The id of the token that granted the lease, if any. */
  readonly owner: string | undefined;
  /** Up to 1,000 attached keys, if they were requested. Each is a string if it is valid UTF-8, otherwise bytes. */
  readonly keys?: readonly Key[];
  /** Set along with `keys`. True if the lease has others. */
  readonly moreKeys?: boolean;
}

export interface GetLeaseOptions extends CallOptions {
  /** Also lists the attached keys. Default false. */
  readonly keys?: boolean;
}

export interface ElectionOptions {
  /** How long the lock outlives a holder that has stopped renewing it, written like a lease's `ttl`. Default 10. */
  readonly ttl?: number | string;
}

export interface WaitOptions {
  /** The longest wait, after which the call fails with `lock_held`. 0 does not wait. Default: no limit. */
  readonly timeoutMs?: number;
  /** Ends the wait with the error `aborted`. It has no effect once the lock is held. */
  readonly signal?: AbortSignal;
}

export interface LockOptions extends ElectionOptions, WaitOptions {
  /** Describes the holder in `locks.get` and `locks.list`. Default: empty. */
  readonly value?: string;
}

export type TryLockOptions = Omit<LockOptions, 'timeoutMs'> & CallOptions;

export type FencedSetOptions = Omit<SetOptions, 'ifMatch' | 'ifNoneMatch'>;

export interface ListLocksOptions extends CallOptions {
  /** Only locks whose names have this prefix. A token must be allowed to read all that match. */
  readonly prefix?: string;
}

export interface LockHolder {
  /** The fencing token. */
  readonly token: number;
  readonly value: string;
  /** The id of the holder's lease. Revoking it breaks the lock. */
  readonly lease: string;
}

export interface LockInfo {
  readonly name: string;
  readonly holder: LockHolder | undefined;
  readonly waiters: number;
}
