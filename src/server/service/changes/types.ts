/** A search of the Raft logs for the changes to a key or a prefix, and its result. All times are wall times. */
import type { Account } from '../../../cluster/scheduler/account.ts';

export interface ChangesQuery {
  readonly target: { readonly type: 'key' | 'prefix'; readonly bytes: Uint8Array };
  /** From 1 to 1,000. */
  readonly limit: number;
  /** Skips the changes after this time. */
  readonly untilMs: number | undefined;
  /** Skips the changes with another revision. */
  readonly revision: number | undefined;
  /** On the monotonic clock. */
  readonly deadlineAt: number;
  readonly account: Account | undefined;
  /** Gets the memory that the changes found so far need. Once it returns false, the search ends without any. */
  readonly mayHold?: (bytes: number) => boolean;
}

export interface LoggedChange {
  readonly atMs: number;
  /** `atMs` is only an upper bound, because the log clock may have lost time since, as when all replicas restart. */
  readonly mayBeEarlier: boolean;
  readonly type: 'put' | 'delete' | 'expire';
  readonly key: Uint8Array;
  readonly revision: number;
  /** The partition that had the key then. */
  readonly partition: number;
  /** The length of a put's value, even if the value is omitted. */
  readonly size: number | undefined;
  readonly value: Uint8Array | undefined;
  /** Empty for `application/octet-stream`. */
  readonly contentType: string | undefined;
  readonly tokenId: string | undefined;
}

/** Where the known history of a partition's keys ends. */
export interface SearchHorizon {
  readonly partition: number;
  readonly reason: 'compacted' | 'split' | 'recovered' | 'unread' | 'unavailable';
  readonly detail: string;
  /** All changes after this time are known. Undefined if none is. */
  readonly sinceMs: number | undefined;
}

export interface ChangesReport {
  /** Newest first. The changes of one key are always in their true order. */
  readonly changes: readonly LoggedChange[];
  /** The limit has cut off older changes. */
  readonly more: boolean;
  /** Omits those that lie before the point at which the limit cuts the list. */
  readonly horizons: readonly SearchHorizon[];
}
