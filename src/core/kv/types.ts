/** The state machine's types: values, results, and the state that it reads and writes. */
import type { RangeRecord } from './range-record.ts';
import type { RestoreRecord } from './restore-record.ts';
import type { Decision, TransactionRecord } from './intents.ts';
import type { Version } from './revision.ts';
import type { ReadonlyTransactionTable } from './transaction-table.ts';
import type { Attachment, LeaseId, LeaseRecord } from './leases.ts';

export interface ValueRecord {
  /** 0 to valueBytesMax bytes. */
  readonly value: Uint8Array;
  /** Empty for `application/octet-stream`, which is never stored. */
  readonly contentType: string;
  /** The revision of the write that stored the value (`revision.ts`). */
  readonly revision: number;
  /** The partition's generation at that write. Together with `revision`, it forms the ETag. */
  readonly generation: number;
  /** The expiry time in ms of log time, or 0 for none. */
  readonly expiresAt: number;
}

/** Whether a key has expired by `logTime`, in ms. An expired key counts as absent. */
export function isExpired({ expiresAt }: { readonly expiresAt: number }, logTime: number): boolean {
  return expiresAt !== 0 && expiresAt <= logTime;
}

/** A record without its value, which most commands do not need. */
export interface RecordHeader {
  readonly valueBytes: number;
  readonly revision: number;
  readonly generation: number;
  readonly expiresAt: number;
}

/** The result of a request, kept for its retries. */
export interface RecordedResult {
  /** A retry has the same request digest. */
  readonly digest: Uint8Array;
  readonly result: CommandResult;
}

/** The result of a request with an ordinary idempotency key. */
export interface RememberedResult extends RecordedResult {
  /** Log time in ms at which it was applied. */
  readonly at: number;
}

/** The latest request of a client session (`sessions.ts`). */
export interface SessionRecord {
  /** Log time in ms from which its retention counts. */
  readonly at: number;
  readonly sequence: number;
  /** By position in the request. Only the entry that creates this object adds to them. */
  readonly results: Map<number, RecordedResult>;
}

/** The record's name determines its type. */
export type IdempotencyRecord = RememberedResult | SessionRecord;

/** A key's expiry time in ms of log time, and the version that expires then. */
export interface ExpiringKey extends Version {
  readonly key: Uint8Array;
  readonly expiresAt: number;
}

/** An idempotency record's name, and the log time in ms from which its retention counts. */
export interface RememberedAt {
  readonly name: RequestName;
  readonly at: number;
}

/** One read of the keys with `from` <= key < `to` in byte order. Without `to`, there is no upper bound. */
export interface KeyRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly reverse: boolean;
  /** The maximum number of keys, at least 1. */
  readonly limit: number;
  /** Limits the total size of keys and values. The first record is returned whatever its size. */
  readonly bytesMax: number;
  /** Returns empty values, and without `markLeased` also empty content types. */
  readonly keysOnly: boolean;
  /** Returns `valueBytes` and empty values. */
  readonly sizesOnly?: true;
  /** Only the first key of each folder is needed, without its value. */
  readonly folding?: Folding | undefined;
  /** Sets `leased` on the values. */
  readonly markLeased?: true;
  /** The page ends before a locked key instead of waiting for it. */
  readonly stopsAtLock?: true;
  /** With `keysOnly`: returns `counted` instead of the values. */
  readonly countOnly?: true;
  /** Sets `point` on the page. Nodes below feature level 3 ignore it. */
  readonly reportsPoint?: true;
}

/** How a scan groups keys into folders (`folders.ts`). */
export interface Folding {
  /** At least one byte. */
  readonly delimiter: Uint8Array;
  /** The length of the scanned prefix, in which delimiters do not count. */
  readonly prefixBytes: number;
}

export interface KeyValue {
  readonly key: Uint8Array;
  readonly record: ValueRecord;
  /** The key is attached to a lease. Set only for a range with `markLeased`. */
  readonly leased?: true | undefined;
  /** The size of the omitted value, for a range with `sizesOnly`. */
  readonly valueBytes?: number | undefined;
}

/** One committed state of a partition. */
export interface StatePosition {
  readonly generation: number;
  readonly index: number;
  /** Log time in ms. In this state, every key whose TTL ended by then has expired. */
  readonly logTime: number;
}

/** A part of a range, in the order of reading. */
export interface RangePage {
  readonly values: readonly KeyValue[];
  /** The key after which the range continues, or undefined at its end. It may be set even if `values` is empty. */
  readonly moreAfter: Uint8Array | undefined;
  /** With `stopsAtLock`: the locked key at which the page ends and the range continues. `moreAfter` is unset. */
  readonly lockedAt?: Uint8Array | undefined;
  /** With `countOnly`: the number of keys in the page. `values` is empty. */
  readonly counted?: number | undefined;
  /** With `reportsPoint`: the partition's generation, and the applied index whose state the page shows exactly. */
  readonly point?: { readonly generation: number; readonly index: number } | undefined;
  /** For a read with `since`: the state that the page shows, and whether its keys have been the same since then. */
  readonly checked?: (StatePosition & { readonly isUnchanged: boolean }) | undefined;
}

/** Identifies a command across retries: the idempotency key, followed by the position in a batch. */
export type RequestName = Uint8Array;

/** Reads the state as of everything applied so far, flushed or not. A corrupt record throws. */
export interface StateReader {
  get(key: Uint8Array): ValueRecord | undefined;
  /** Much cheaper than `get` for recently used keys. */
  header(key: Uint8Array): RecordHeader | undefined;
  /** Every request checks it, so it is kept in memory. */
  restoreRecord(): RestoreRecord;
  /** Also kept in memory. Undefined until the partition takes part in a split. */
  rangeRecord(): RangeRecord | undefined;
  /** `expectedAt` does not change the result. Finding a record of that log time is cheaper. */
  remembered(name: RequestName, expectedAt?: number): IdempotencyRecord | undefined;
  /** The latest issue time of any session whose record was removed, or -1. */
  sessionHorizon(): number;
  transactions(): ReadonlyTransactionTable;
  lease(id: LeaseId): LeaseRecord | undefined;
  /** The number of leases and stubs. */
  leaseCount(): number;
  attachment(key: Uint8Array): Attachment | undefined;
}

/** `expiresBefore` is the replaced record's expiry time, or 0. Storage removes that entry from the expiry index. */
export type StateWrite =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly record: ValueRecord; readonly expiresBefore: number }
  | { readonly type: 'delete'; readonly key: Uint8Array; readonly expiresBefore: number }
  | { readonly type: 'restore'; readonly record: RestoreRecord }
  | { readonly type: 'range'; readonly record: RangeRecord }
  | {
      readonly type: 'remember';
      readonly name: RequestName;
      readonly remembered: IdempotencyRecord;
      /** The time of the record that it replaces. */
      readonly previousAt?: number | undefined;
    }
  /** An undefined row is deleted. `previous` is the indexed revision of the row that it replaces. */
  | {
      readonly type: 'lease';
      readonly id: LeaseId;
      readonly record: LeaseRecord | undefined;
      readonly previous: number | undefined;
    }
  | {
      readonly type: 'attachment';
      readonly key: Uint8Array;
      readonly attachment: Attachment | undefined;
      readonly previous: number | undefined;
    }
  | { readonly type: 'transaction'; readonly slot: number; readonly record: TransactionRecord | undefined }
  | { readonly type: 'slot_count'; readonly count: number }
  | { readonly type: 'commit_horizon'; readonly revision: number }
  | { readonly type: 'lease_count'; readonly count: number }
  | { readonly type: 'horizon'; readonly issuedAt: number }
  | { readonly type: 'forget'; readonly name: RequestName; readonly at: number };

/** The state machine's metadata. It is stored in the same batch as the writes that it describes. */
export interface MachineState {
  /** The index and term of the last applied entry. */
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** Log time in ms of the newest applied command. It never decreases. */
  readonly logTime: number;
  /** The number of keys, and the total size of keys and values. Expired keys count until they are removed. */
  readonly keys: number;
  readonly bytes: number;
  /** The number of keys with an expiry time. */
  readonly expiring: number;
  /** The number of idempotency records. */
  readonly remembered: number;
}

/**
 * The preconditions of a write (RFC 9110, section 13.1). `any` matches an existing key, and a list matches a value with
 * one of those versions.
 */
export interface Conditions {
  readonly match: 'any' | readonly Version[] | undefined;
  readonly noneMatch: 'any' | readonly Version[] | undefined;
}

export const unconditional: Conditions = { match: undefined, noneMatch: undefined };

/** A command's idempotency key, and a digest that distinguishes a retry from another request with the same key. */
export interface Dedup {
  readonly name: RequestName;
  /** `dedupDigestBytes` long. */
  readonly digest: Uint8Array;
}

/** Why an operation cannot be applied to the key's current value. Stored by position: only append. */
export const rejectionReasons = [
  'not_an_integer',
  'integer_overflow',
  'touches_too_large',
  'lease_not_found',
  'too_many_leases',
  'too_many_transactions',
] as const;

export type RejectionReason = (typeof rejectionReasons)[number];

export type OperationResult =
  | {
      readonly type: 'put';
      readonly revision: number;
      readonly generation: number;
      readonly created: boolean;
      /** Log time in ms; 0 for never. */
      readonly expiresAt: number;
    }
  | { readonly type: 'deleted'; readonly revision: number }
  | { readonly type: 'not_found' }
  | { readonly type: 'value'; readonly record: ValueRecord }
  /** `current`: undefined when the key is absent. */
  | { readonly type: 'condition_failed'; readonly current: Version | undefined }
  /** Nothing was changed. */
  | { readonly type: 'rejected'; readonly reason: RejectionReason }
  /** The same idempotency key was used for another request: nothing was changed. */
  | { readonly type: 'key_reused' }
  /** The request's session no longer has its result. This attempt changed nothing, but an earlier one may have. */
  | { readonly type: 'session_expired' };

/** The result of a transaction, or of one branch of a share. */
export type Trial =
  | { readonly type: 'transaction'; readonly succeeded: boolean; readonly results: readonly OperationResult[] }
  /** The operation at `position` of the chosen branch was rejected, so nothing was changed. */
  | {
      readonly type: 'aborted';
      readonly succeeded: boolean;
      readonly position: number;
      readonly reason: RejectionReason;
    };

export type CommandResult =
  | OperationResult
  | { readonly type: 'batch'; readonly results: readonly OperationResult[] }
  | Trial
  /** The share is locked. `holds`: its comparisons hold. If they do not, `then` was not tried and has no results. */
  | {
      readonly type: 'prepared';
      readonly revision: number;
      readonly holds: boolean;
      readonly then: Trial;
      readonly otherwise: Trial;
    }
  /** The transaction has committed here, or this step has ended it in this partition, or it has no record. */
  | { readonly type: 'settled'; readonly state: 'committed'; readonly decision: Decision }
  | { readonly type: 'settled'; readonly state: 'released' | 'absent' }
  /** A transaction has locked one of the command's keys: nothing was changed. */
  | { readonly type: 'locked' }
  /** Records that do not exist are omitted. */
  | { readonly type: 'leases'; readonly records: readonly LeaseRecord[] }
  /** A page of attached keys. It is the result of a read, and never stored. */
  | { readonly type: 'keys'; readonly keys: readonly Uint8Array[]; readonly more: boolean }
  | { readonly type: 'swept'; readonly expired: number; readonly forgotten: number }
  /** A transaction that would have read more than `transactionReadBytesMax`: nothing was changed. */
  | { readonly type: 'result_too_large' }
  | RestoreResult
  | SplitResult
  /** The partition is closed for a restore: nothing was changed. */
  | { readonly type: 'restoring' }
  /** The partition does not own the command's keys: nothing was changed. Retry with the newer map. */
  | { readonly type: 'wrong_epoch'; readonly epoch: number };

export interface RestoreResult {
  readonly type: 'restore';
  /** The step has taken effect, now or at an earlier delivery. */
  readonly accepted: boolean;
  /** The version of the step's own entry. */
  readonly generation: number;
  readonly revision: number;
  /** The number of keys before the step. */
  readonly keys: number;
  /** After the step. */
  readonly record: RestoreRecord;
}

export interface SplitResult {
  readonly type: 'split';
  /** The step has taken effect, now or at an earlier delivery. */
  readonly accepted: boolean;
  /** The revision of the step's own entry. */
  readonly revision: number;
}

/** A change reported to watchers. It is the entry's net effect on a key, even if several operations wrote it. */
export type StateEvent =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly record: ValueRecord }
  | { readonly type: 'delete'; readonly key: Uint8Array; readonly revision: number }
  | { readonly type: 'expire'; readonly key: Uint8Array; readonly revision: number };
