/** The words of the state machine: values, commands, results, and what it reads and writes. */
import type { RestoreResult } from './commands/restore.ts';
import type { RestoreRecord } from './restore-record.ts';
import type { Decision, TransactionRecord } from './intents.ts';
import type { ReadonlyTransactionTable } from './transaction-table.ts';
import type { Attachment, LeaseId, LeaseRecord } from './leases.ts';

/** A key's value as stored. */
export interface ValueRecord {
  /** 0 to valueBytesMax bytes. */
  readonly value: Uint8Array;
  /** Empty for `application/octet-stream`, which is never stored. */
  readonly contentType: string;
  /** Of the write that made it: its place in the partition's history (`revision.ts`). */
  readonly revision: number;
  /** The partition's incarnation at that write; with `revision` it makes the ETag. */
  readonly incarnation: number;
  /** Log time in ms at which it is due; 0 for never. */
  readonly expiresAt: number;
}

/** By then it is over, and the key is as good as absent. `logTime`: ms. */
export function isDue({ expiresAt }: { readonly expiresAt: number }, logTime: number): boolean {
  return expiresAt !== 0 && expiresAt <= logTime;
}

/** A record without its value: what most commands need to know of a key. */
export interface RecordHeader {
  readonly valueBytes: number;
  readonly revision: number;
  readonly incarnation: number;
  readonly expiresAt: number;
}

/** Which write made a value; as a header it is the ETag. No two writes to one partition share one. */
export interface Version {
  readonly incarnation: number;
  readonly revision: number;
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

/** The record's name tells which of the two it is. */
export type IdempotencyRecord = RememberedResult | SessionRecord;

/** A key and when it is due, in ms of log time; the version is the one that is due then. */
export interface DueKey extends Version {
  readonly key: Uint8Array;
  readonly expiresAt: number;
}

/** A result and since when it is kept, in ms of log time. */
export interface RememberedAt {
  readonly name: RequestName;
  readonly at: number;
}

/** What is read at once of the keys with `from` <= key < `to`, by their bytes; without `to` there is no upper end. */
export interface KeyRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  /** From the end backwards. */
  readonly reverse: boolean;
  /** So many at most, 1 and up. */
  readonly limit: number;
  /** Keys and values together; the first one comes whatever it takes. */
  readonly bytesMax: number;
  /** Values are left out: they come with no bytes. */
  readonly keysOnly: boolean;
  /** Only the first key of each folder is needed, without its value. A node of an earlier version returns them all. */
  readonly folding?: Folding | undefined;
  /** Sets `leased` on the values. A node of an earlier version ignores it, and has no leases. */
  readonly markLeased?: true;
  /** The page ends before a locked key instead of waiting for it. A node of an earlier version ignores it, and waits. */
  readonly stopsAtLock?: true;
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
}

/** A part of a range, in the order of reading. */
export interface RangePage {
  readonly values: readonly KeyValue[];
  /** The key behind which there are more; undefined when there are none. There may be more though no value is here. */
  readonly moreAfter: Uint8Array | undefined;
  /** With `stopsAtLock`: the page has all keys before this locked one, where the range continues. `moreAfter` is unset. */
  readonly lockedAt?: Uint8Array | undefined;
}

/** A command's name among its repeats: the idempotency key, and behind it the position in a batch. */
export type RequestName = Uint8Array;

/** Reads the state as of everything applied so far, flushed or not. A corrupt record throws. */
export interface StateReader {
  get(key: Uint8Array): ValueRecord | undefined;
  /** Far cheaper than `get` for keys used lately. */
  header(key: Uint8Array): RecordHeader | undefined;
  /** Every request checks it, so it is kept in memory. */
  restoreRecord(): RestoreRecord;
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

/** `expiresBefore`: when the record that gives way was due, 0 for never: the index of due times loses that entry. */
export type StateWrite =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly record: ValueRecord; readonly expiresBefore: number }
  | { readonly type: 'delete'; readonly key: Uint8Array; readonly expiresBefore: number }
  | { readonly type: 'restore'; readonly record: RestoreRecord }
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
  | { readonly type: 'lease_count'; readonly count: number }
  | { readonly type: 'horizon'; readonly issuedAt: number }
  | { readonly type: 'forget'; readonly name: RequestName; readonly at: number };

/** The part of the state that is not keys: written in the same batch as the writes it belongs to. */
export interface MachineState {
  /** The index and term of the last applied entry. */
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** Log time in ms of the newest applied entry that carries one; never goes back. */
  readonly logTime: number;
  /** How many keys, and the bytes of keys and values together. Keys that are due count until they are taken out. */
  readonly keys: number;
  readonly bytes: number;
  /** How many of the keys have a time at which they are due. */
  readonly expiring: number;
  /** Results that are kept for repeats. */
  readonly remembered: number;
}

/**
 * What must hold of a key for a command to change it (RFC 9110, section 13.1). `any`: that there is one. A list: that the
 * value is one of these versions.
 */
export interface Conditions {
  readonly match: 'any' | readonly Version[] | undefined;
  readonly noneMatch: 'any' | readonly Version[] | undefined;
}

export const unconditional: Conditions = { match: undefined, noneMatch: undefined };

/** A command's idempotency key, and what tells its repeat from another request under the same one. */
export interface Dedup {
  readonly name: RequestName;
  /** `dedupDigestBytes` of them. */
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

/** The result of one operation. */
export type OperationResult =
  | {
      readonly type: 'put';
      readonly revision: number;
      readonly incarnation: number;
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

/** What one command came to. */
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
  /** The transaction's record in this partition: a commit, an intent that this step has removed, or none. */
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
  /** The partition is closed for a restore: nothing was changed. */
  | { readonly type: 'restoring' }
  /** The range moved on between the door and apply: nothing was changed; ask again by the newer map. */
  | { readonly type: 'wrong_epoch'; readonly epoch: number };

/** A change that watchers will hear of. One entry changes a key once, whatever its operations did on the way. */
export type StateEvent =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly record: ValueRecord }
  | { readonly type: 'delete'; readonly key: Uint8Array; readonly revision: number }
  | { readonly type: 'expire'; readonly key: Uint8Array; readonly revision: number };
