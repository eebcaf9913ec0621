/** The options and results of `top`, `sizes` and `changes` on `store.cluster`. */
import type { CallOptions, Key } from '../options.ts';

export interface TopOptions extends CallOptions {
  /** The period, as seconds or a duration such as "30s". The default is 10 s, and the limit 60 s. */
  readonly last?: number | string | undefined;
  /** The most rows in each table. The default is 10, and the limit 100. */
  readonly limit?: number | undefined;
  /** Selects and orders the rows. The default is `cost`. */
  readonly sort?: 'cost' | 'calls' | 'read' | 'written' | 'refusals' | undefined;
  /** Only the calls on keys with this prefix. */
  readonly prefix?: Key | undefined;
  /** Only the calls of this token id, token name, address or client. */
  readonly caller?: string | undefined;
}

export interface SizesOptions extends CallOptions {
  readonly prefix?: Key | undefined;
  /** Ends a folder. The default is `/`. */
  readonly delimiter?: Key | undefined;
  /** The most entries. The default is 20, and the limit 1,000. */
  readonly limit?: number | undefined;
  /** Receives the number of keys that were read so far. */
  readonly onProgress?: ((keys: number) => void) | undefined;
}

/** Pass either `key` or `prefix`. */
export interface KeyChangesOptions extends CallOptions {
  readonly key?: Key | undefined;
  readonly prefix?: Key | undefined;
  /** The most changes. The default is 20, and the limit 1,000. */
  readonly limit?: number | undefined;
  /** Skips the changes after this time. */
  readonly until?: Date | undefined;
  /** Only the changes with this revision. */
  readonly revision?: number | undefined;
}

/** The parts that are unknown are absent. */
export interface ReportedCaller {
  readonly tokenId?: string;
  readonly tokenName?: string;
  readonly address?: string;
  /** The `Flotilla-Client` header. This library sends the name of the program, its process id and a random part. */
  readonly client?: string;
}

export interface ReportedCallers extends ReportedCaller {
  /** Present if this stands for several clients: at least so many. */
  readonly clients?: number;
}

export interface ReportedShare extends ReportedCallers {
  /** From 0 to 1. */
  readonly share: number;
}

/** Exactly one field is present. Bytes that are not UTF-8 come as base64. */
export interface ReportedTarget {
  readonly key?: string;
  readonly keyBase64?: string;
  readonly prefix?: string;
  readonly prefixBase64?: string;
}

export interface ReportedLoad {
  /** Each operation or comparison of a batch or a transaction is a call. */
  readonly callsPerSecond: number;
  readonly readBytesPerSecond: number;
  readonly writtenBytesPerSecond: number;
  /** A small put costs 1. */
  readonly costPerSecond: number;
  readonly refusalsPerSecond: number;
  /** The watches that are open now. */
  readonly watches: number;
  /** The kind of call with the largest share, such as `get`, `scan` or `txn`. */
  readonly operation: string;
  /** The keys of the widest transaction. */
  readonly transactionKeysMax?: number;
}

export interface TopRow extends ReportedTarget, ReportedLoad {
  /** Up to three, ordered by the sum of their token or address, and then by their own share. */
  readonly callers: readonly ReportedShare[];
}

export interface TopReport {
  readonly lastMs: number;
  /** The figures are estimated from a sample of the calls. */
  readonly sampled: boolean;
  readonly total: ReportedLoad;
  readonly callers: readonly (ReportedCallers & ReportedLoad)[];
  readonly keys: readonly TopRow[];
  /** Folders and scanned prefixes. Each but the empty one includes the calls on all keys below it. */
  readonly ranges: readonly TopRow[];
  /** The keys and prefixes with the most open watches. */
  readonly watches: readonly TopRow[];
  /** The members whose calls are not included. */
  readonly missing: readonly string[];
}

/** A folder, or a key that is in none. */
export interface SizeRow extends ReportedTarget {
  readonly keys: number;
  /** The size of the keys and values, in one replica. */
  readonly bytes: number;
  /** These two cover the last minute. */
  readonly writtenBytesPerSecond: number;
  readonly writers: readonly ReportedShare[];
}

export interface SizesReport {
  /** These two cover the whole prefix. */
  readonly keys: number;
  readonly bytes: number;
  /** Largest first. */
  readonly entries: readonly SizeRow[];
  /** The members whose callers are not included. */
  readonly missing: readonly string[];
}

export interface KeyChange extends Pick<ReportedTarget, 'key' | 'keyBase64'> {
  readonly at: Date;
  /** `at` is only an upper bound, because all replicas may have restarted since. */
  readonly mayBeEarlier?: boolean;
  readonly type: 'put' | 'delete' | 'expire';
  readonly revision: number;
  readonly partition: number;
  /** The bytes of a put's value. After about 4 MiB, a report omits the values. Ask for such a one by `revision`. */
  readonly size?: number;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly contentType?: string;
  readonly caller?: ReportedCaller;
}

/** Says that the earlier changes in a partition are unknown. */
export interface ChangeHorizon {
  readonly partition: number;
  /** `compacted`, `split`, `recovered`, `unread` or `unavailable`. More may be added. */
  readonly reason: string;
  readonly detail: string;
  /** All changes after this time are known. Absent if none is. */
  readonly since?: Date;
}

export interface KeyChangesReport {
  readonly changes: readonly KeyChange[];
  /** The logs hold older changes, which the limit has cut off. */
  readonly more: boolean;
  readonly horizons: readonly ChangeHorizon[];
  /** The members whose callers are not included. */
  readonly missing: readonly string[];
}
