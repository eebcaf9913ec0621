/** Option and result types of the client. */
import type { FlotillaError } from './flotilla-error.ts';
import type { TlsOptions, TokenOptions } from './options/security.ts';

/** 1 to 1,024 bytes. Strings are encoded as UTF-8. */
export type Key = string | Uint8Array;

/** Up to 1 MiB. Strings are encoded as UTF-8. */
export type Value = string | Uint8Array;

/** A lease, or its id. */
export type LeaseRef = string | { readonly id: string };

export interface ConnectOptions extends TokenOptions {
  /** Uses TLS for every node; an address without a scheme then means `https://`. */
  readonly tls?: TlsOptions | undefined;
  /** The timeout of each call, including redirects and retries: 1 to 60,000 ms. Default 5,000. */
  readonly timeoutMs?: number;
  /** The maximum number of connections in use to each node. Default 64. */
  readonly connectionsPerNode?: number;
  /** Lets concurrent calls share requests. Default true. */
  readonly autoBatch?: boolean;
  /** Fail as soon as every known node is unreachable, instead of retrying until the deadline. Default false. */
  readonly failFast?: boolean;
  /**
   * Also use the addresses that the nodes advertise. Default true. If false, the store connects only to the given
   * addresses, such as a load balancer's, and asks their nodes to forward its calls.
   */
  readonly discovery?: boolean;
  /** Use only nodes of this cluster; `status()` returns the id. Default: the cluster found by the first call. */
  readonly clusterId?: string;
}

export interface CloseOptions {
  /**
   * Waits up to this long for all calls in flight, and ends watches without an error. New calls fail with `closed`,
   * except while an earlier call that makes calls itself is still running, such as `withLock` or a loop over a scan.
   */
  readonly drainMs?: number | undefined;
}

export interface NamespaceOptions {
  /**
   * Accepts a text prefix that ends in a letter or digit. The namespace `tenant1` then also lists, watches and clears the
   * keys of `tenant12`. Default false.
   */
  readonly overlapping?: boolean;
}

export interface CallOptions {
  /** Overrides the store's timeout for this call. */
  readonly timeoutMs?: number;
  /** Ends the call with the error `aborted`. A write that was already sent has outcome `unknown`. */
  readonly signal?: AbortSignal;
}

export interface GetOptions extends CallOptions {
  /**
   * `linearizable` (the default) sees every write acknowledged before the read. `stale` reads from any replica, even
   * without a leader, and sets `stalenessMs` on the entry.
   */
  readonly consistency?: 'linearizable' | 'stale';
  /** The maximum age of a stale read, in whole ms. Fails with `too_stale` if no reachable replica is fresh enough. */
  readonly maxStalenessMs?: number;
  /** Falls back to a stale read if no leader responds in time. */
  readonly fallback?: 'stale';
}

export interface Conditions {
  /**
   * Fails with `precondition_failed` unless the key has this ETag (quotes included). `*` matches any existing key, and
   * null only an absent one. Undefined is refused, so write `entry?.etag ?? null`, or use `update`.
   */
  readonly ifMatch?: string | null;
  /** Pass `*` to create only: the call fails with `precondition_failed` if the key exists. */
  readonly ifNoneMatch?: string;
}

export interface WriteOptions extends CallOptions, Conditions {
  /**
   * Identifies this write across retries: 1 to 128 visible ASCII characters. By default each call generates one, so
   * automatic retries apply at most once. Pass `error.idempotencyKey` to retry a call whose outcome is unknown.
   */
  readonly idempotencyKey?: string;
}

export interface SetOptions extends WriteOptions {
  /** Time to live: a number of seconds, or a duration such as `1500ms`, `60s` or `1h30m`. Default: no expiry. */
  readonly ttl?: number | string;
  /** An existing key keeps its expiry time. Cannot be combined with `ttl`. Default false. */
  readonly keepTtl?: boolean;
  /** Deletes the key when this lease ends. A later `set` without it or `keepLease` detaches the key. */
  readonly lease?: LeaseRef;
  /** An existing key stays attached to its lease. Cannot be combined with `lease`. Default false. */
  readonly keepLease?: boolean;
  /** Stored with the value and returned on reads. Default `application/octet-stream`. */
  readonly contentType?: string;
}

export interface SetResult {
  /** The revision of this write. Revisions increase within a partition. */
  readonly revision: number;
  /** The value's version, including quotes. Pass it as `ifMatch`. */
  readonly etag: string;
  /** False if the write replaced an existing value. */
  readonly created: boolean;
  readonly expiresAt: Date | undefined;
}

export interface DeleteResult {
  /** False if the key did not exist. */
  readonly deleted: boolean;
  /** The revision of the deletion. Undefined if the key did not exist. */
  readonly revision: number | undefined;
}

export interface DeletePrefixResult {
  /** The number of deleted keys. It is exact unless `atLeast` is set. */
  readonly deleted: number;
  /** A step timed out and was retried, so more keys may have been deleted than were counted. */
  readonly atLeast?: true;
}

export interface IncrementOptions extends WriteOptions {
  /** The amount to add, which may be negative: a safe integer, or a bigint within 64 bits. Default 1. */
  readonly by?: number | bigint;
  /** Time to live, as in `set`. Applies only if the counter is new or has no TTL. */
  readonly ttl?: number | string;
  /** An existing counter stays attached to its lease. Default true. */
  readonly keepLease?: boolean;
}

export interface IncrementResult {
  /** The new count as decimal text, because it may exceed a safe integer. Convert it with `Number` or `BigInt`. */
  readonly value: string;
  readonly revision: number;
  readonly etag: string;
  readonly expiresAt: Date | undefined;
}

export interface TouchResult {
  /** False if the key does not exist or has expired. The other fields are then undefined. */
  readonly touched: boolean;
  /** A touch changes neither the revision nor the ETag. */
  readonly revision: number | undefined;
  readonly etag: string | undefined;
  readonly expiresAt: Date | undefined;
}

export interface Content {
  readonly value: Uint8Array;
  /**
   * The value as UTF-8.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * const entry = await store.get('person/7');
   * console.log(entry?.text()); // => Ada
   * ```
   */
  readonly text: () => string;
  /**
   * Parses the value as JSON, or throws `invalid_json`. The result is not checked against `Type`.
   *
   * @example
   * ```ts
   * await store.setJson('settings', { theme: 'dark' });
   * const entry = await store.get('settings');
   * console.log(entry?.json<{ theme: string }>().theme); // => dark
   * ```
   */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- a cast, as in other clients
  readonly json: <Type = unknown>() => Type;
  /**
   * Makes `JSON.stringify` write the value as text, or as `valueBase64` if it is not UTF-8.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * const entry = await store.get('person/7');
   * console.log(JSON.stringify(entry)); // => {…"value":"Ada"…}
   * ```
   */
  readonly toJSON?: () => object;
}

export interface Entry extends Content {
  readonly revision: number;
  /** The value's version, including quotes. Pass it as `ifMatch`. */
  readonly etag: string;
  readonly contentType: string;
  readonly expiresAt: Date | undefined;
  /** A stale read reflects every write committed at least this many ms ago. Undefined for a linearizable read. */
  readonly stalenessMs: number | undefined;
}

/** Returns the new value, null to delete the key, or undefined to leave it as it is. It may run several times. */
export type Updater<Result = Value | null | undefined> = (entry: Entry | undefined) => Result | PromiseLike<Result>;

export interface UpdateOptions extends CallOptions {
  /** Bounds the whole update. By default each request has the store's timeout, and conflicts are retried for 60 s. */
  readonly timeoutMs?: number;
  /** A new time to live, as in `set`. With `keepTtl: true`, it applies only if the key is created. */
  readonly ttl?: number | string;
  /** An existing key keeps its expiry time. Default: true unless `ttl` is set. */
  readonly keepTtl?: boolean;
  /** Attaches the key to this lease, as in `set`. With `keepLease: true`, it applies only if the key is created. */
  readonly lease?: LeaseRef;
  /** An existing key stays attached to its lease. Default: true unless `lease` is set. */
  readonly keepLease?: boolean;
  /** Default: the content type of the current value. */
  readonly contentType?: string;
}

export interface GetManyOptions extends GetOptions {
  /**
   * Reads all keys at one moment. Default true, except for a stale read. If false, each key is read at a moment of its
   * own, so the result can hold half of a transaction.
   */
  readonly atomic?: boolean;
}

export type TxSetOptions = Pick<SetOptions, 'ttl' | 'keepTtl' | 'lease' | 'keepLease' | 'contentType'>;
export type TxIncrementOptions = Pick<IncrementOptions, 'by' | 'ttl' | 'keepLease'>;
export type TxScanOptions = Omit<ScanOptions, keyof CallOptions | 'consistency'>;

/** The reads and writes of one run of `store.transaction`. Writes are buffered until the function returns. */
export interface Tx {
  /**
   * Reads each key once. A value that this transaction has set comes back with revision 0 and an empty `etag`. The commit
   * fills in both, so the function can return the entry for its new version.
   *
   * @example
   * ```ts
   * await store.set('person/7', 'Ada');
   * await store.transaction(async (tx) => {
   *   const entry = await tx.get('person/7');
   *   if (entry !== undefined) tx.set('archive/7', entry.value);
   * });
   * console.log((await store.get('archive/7'))?.text()); // => Ada
   * ```
   */
  get(key: Key): Promise<Entry | undefined>;
  /**
   * Like `store.getJson`. The function runs again if the key changes before the commit.
   *
   * @example
   * ```ts
   * await store.transaction(async (tx) => {
   *   const tags = (await tx.getJson<string[]>('tags')) ?? [];
   *   tx.setJson('tags', [...tags, 'new']);
   * });
   * console.log(await store.getJson('tags')); // => [ 'new' ]
   * ```
   */
  getJson<Type = unknown>(key: Key): Promise<Type | undefined>;
  /**
   * Whether a key exists. Like `get`, it makes the transaction depend on the key, even an absent one.
   *
   * @example
   * ```ts
   * await store.transaction(async (tx) => {
   *   if (await tx.has('name/ada')) throw new Error('the name is taken');
   *   tx.set('name/ada', '7');
   * });
   * ```
   */
  has(key: Key): Promise<boolean>;
  /**
   * Like `get` for each key. Returns the entries in order, with undefined for a missing key.
   *
   * @example
   * ```ts
   * await store.set('account/ada', '70');
   * const entries = await store.transaction((tx) => tx.getMany(['account/ada', 'account/bob']));
   * console.log(entries.map((entry) => entry?.text())); // => [ '70', undefined ]
   * ```
   */
  getMany(keys: Iterable<Key> & object): Promise<(Entry | undefined)[]>;
  /**
   * Like `store.scan`, with this transaction's writes applied. The function runs again if a key is added, changed or
   * deleted in the part of the range that it has iterated over. A transaction may read 100 pages.
   *
   * @example
   * ```ts
   * // The team never gets a fourth member, however many transactions run at once.
   * await store.transaction(async (tx) => {
   *   let members = 0;
   *   for await (const _ of tx.scan('team/red/', { keysOnly: true })) members += 1;
   *   if (members < 3) tx.set('team/red/ada', '');
   * });
   * ```
   */
  scan<KeysOnly extends boolean = false, Delimiter extends Key | undefined = undefined>(
    ...options: [] | [TxScanOptions & ListingShape<KeysOnly, Delimiter>]
  ): AsyncIterable<Listed<KeysOnly, Delimiter>>;
  scan<KeysOnly extends boolean = false, Delimiter extends Key | undefined = undefined>(
    prefix: Key,
    options?: TxScanOptions & ListingShape<KeysOnly, Delimiter>,
  ): AsyncIterable<Listed<KeysOnly, Delimiter>>;
  /**
   * Like `store.set`, it clears the key's TTL and lease unless it has `keepTtl` and `keepLease`.
   *
   * @example
   * ```ts
   * await store.transaction((tx) => {
   *   // Writes are buffered until the commit, so there is nothing to await.
   *   tx.set('person/7', 'Ada');
   *   tx.set('invitation/7', 'sent', { ttl: '1h' });
   * });
   * ```
   */
  set(key: Key, value: Value, options?: TxSetOptions): void;
  /**
   * Like `set`, but stores `JSON.stringify(value)`, by default as `application/json`.
   *
   * @example
   * ```ts
   * await store.transaction((tx) => {
   *   tx.setJson('person/7', { name: 'Ada' });
   *   tx.set('name/ada', '7');
   * });
   * console.log(await store.getJson('person/7')); // => { name: 'Ada' }
   * ```
   */
  setJson(key: Key, value: unknown, options?: TxSetOptions): void;
  /**
   * Deletes a key at the commit. A missing key is not an error.
   *
   * @example
   * ```ts
   * await store.set('draft/7', 'Hello');
   * await store.transaction(async (tx) => {
   *   const draft = await tx.get('draft/7');
   *   if (draft !== undefined) tx.set('post/7', draft.value);
   *   tx.delete('draft/7');
   * });
   * console.log(await store.has('draft/7')); // => false
   * ```
   */
  delete(key: Key): void;
  /**
   * Adds to a counter at the commit. It does not read the key, so other writers of the counter cause no conflict.
   *
   * @example
   * ```ts
   * await store.transaction((tx) => {
   *   tx.set('order/7', 'paid');
   *   tx.increment('revenue', 30);
   * });
   * console.log((await store.get('revenue'))?.text()); // => 30
   * ```
   */
  increment(key: Key, ...byOrOptions: [] | [number | bigint | TxIncrementOptions]): void;
  increment(key: Key, by: number | bigint, options: Omit<TxIncrementOptions, 'by'>): void;
}

/** It may run several times, so it should have no effects outside `tx`. It must await every read that it starts. */
export type TransactionFunction<Result> = (tx: Tx) => Result | PromiseLike<Result>;

type OperationWith<Extra> =
  | { readonly op: 'get'; readonly key: Key }
  | ({ readonly op: 'delete'; readonly key: Key } & Extra)
  | ({ readonly op: 'increment'; readonly key: Key } & Pick<IncrementOptions, 'by' | 'ttl'> &
      Pick<IncrementOptions, 'keepLease'> &
      Extra)
  | ({ readonly op: 'touch'; readonly key: Key; readonly ttl: number | string } & Extra)
  | ({
      readonly op: 'put';
      readonly key: Key;
      readonly value: Value;
      /** Time to live, as in `set`. */
      readonly ttl?: number | string;
      readonly keepTtl?: boolean;
      readonly lease?: LeaseRef;
      readonly keepLease?: boolean;
      readonly contentType?: string;
    } & Extra);

export type BatchOperation = OperationWith<Conditions>;

/** The result of one operation. A failure does not roll back the other operations. */
export type BatchResult =
  | ({ readonly type: 'put' } & SetResult)
  | { readonly type: 'get'; readonly entry: Entry | undefined }
  | ({ readonly type: 'delete' } & DeleteResult)
  | ({ readonly type: 'increment' } & IncrementResult)
  | ({ readonly type: 'touch' } & TouchResult)
  | { readonly type: 'failed'; readonly error: FlotillaError };

export interface BatchOptions extends CallOptions {
  readonly idempotencyKey?: string;
}

/** Has no conditions of its own: use `compare`. */
export type TxnOperation = OperationWith<unknown>;

/** Holds if all its tests do. It needs at least one. */
export interface Comparison {
  readonly key: Key;
  readonly exists?: boolean;
  /** Null matches an absent key. */
  readonly etag?: string | null;
  /** 0 matches an absent key. */
  readonly revision?: number;
  readonly value?: Value;
}

/** Each list has at most 1,000 items. `then` is not a function, so awaiting this object is harmless. */
export interface Transaction {
  readonly compare?: readonly Comparison[];
  /** Up to 100 marks from `page({ marks: true })`. Each is a comparison: no key in its range has changed since. */
  readonly ranges?: readonly string[];
  /** Runs if every comparison holds. */
  readonly then?: readonly TxnOperation[];
  readonly else?: readonly TxnOperation[];
}

/**
 * With `any` as its arguments, this is `TxnResult`. The compiler compares two uses of one interface by their arguments,
 * so that is assignable to every typed result, and the reverse.
 */
export interface TxnOutcome<Succeeded, Results> {
  /** True if every comparison held, so that `then` ran. */
  readonly succeeded: [Succeeded] extends [symbol] ? boolean : Succeeded;
  /** One result for each operation of the branch that ran. */
  readonly results: [Results] extends [symbol] ? readonly Exclude<BatchResult, { type: 'failed' }>[] : Results;
  /** Set if it failed because a mark in `ranges` could no longer be checked. The range may be unchanged. */
  readonly markExpired?: true;
}

// oxlint-disable-next-line typescript/no-explicit-any
export type TxnResult = TxnOutcome<any, any>;

export interface ScanOptions extends CallOptions {
  /** Only keys with this prefix. `start` and `end` narrow the range further. */
  readonly prefix?: Key;
  /** The inclusive lower bound, also in a reverse scan. */
  readonly start?: Key;
  /** The exclusive upper bound. */
  readonly end?: Key;
  /** Continues after this key, or after its folder, in the direction of the scan. */
  readonly after?: Key;
  /** The maximum number of items across all pages. Default: no limit. */
  readonly limit?: number;
  /** Scans in descending key order. Default false. */
  readonly reverse?: boolean;
  /** Sets `metadata` on each item. Default false. */
  readonly metadata?: boolean;
  /**
   * Items per request, at most 10,000. Default 1,000 with `keysOnly`; otherwise 100 at first, and more if small. Without
   * it, a long scan also reads one page ahead of a fast consumer.
   */
  readonly pageSize?: number;
  /**
   * By default, all items show one instant. `latest` reads each part of the range when it gets there, so it can see later
   * writes and half of a transaction, but never waits for a snapshot or loses one. `snapshot` is like the default, but
   * while a member runs 0.9, it fails if the range does not fit one page or keeps changing.
   */
  readonly consistency?: 'linearizable' | 'snapshot' | 'latest';
}

export interface PageOptions extends Omit<ScanOptions, 'pageSize'> {
  /** The number of entries, from 1 to 10,000. Default 100. */
  readonly limit?: number;
  /** The previous page's cursor. Undefined, null and `''` select the first page. */
  readonly cursor?: string | null | undefined;
  /** Sets `marks` on the page. Default false. */
  readonly marks?: boolean;
}

export interface SnapshotOptions extends CallOptions {
  /**
   * The `id` of a snapshot that this or another process has taken. Undefined, null and `''` take a new one. It may come
   * from an untrusted client: it shows only keys that this store may read now.
   */
  readonly id?: string | null | undefined;
}

export interface Page<Item = ScanEntry> {
  readonly entries: Item[];
  /** Selects the next page, and is safe in a URL. Undefined on the last page. */
  readonly cursor: string | undefined;
  /** Only with `marks: true`. Pass them to `txn` as `ranges`. */
  readonly marks?: string[];
}

/** The options that decide the type of a listing's items. */
export interface ListingShape<KeysOnly, Delimiter> {
  /** Omits the values. Default false. */
  readonly keysOnly?: KeysOnly;
  /** Keys that contain this after the prefix are not listed. Their folder is listed instead, once. */
  readonly delimiter?: Delimiter;
}

export type Listed<KeysOnly, Delimiter> =
  | (KeysOnly extends true ? ScanKey : ScanEntry)
  | (Delimiter extends Key ? ScanFolder : never);

/** The range to count. Without any bound, all keys. `reverse` only sets the direction of `after`. */
export type CountOptions = CallOptions &
  Pick<ScanOptions, 'prefix' | 'start' | 'end' | 'after' | 'reverse' | 'consistency'>;

export interface ScanKey {
  /** A string if the key is valid UTF-8, otherwise bytes. Other calls accept either. */
  readonly key: Key;
  /** The key as UTF-8. Invalid bytes become U+FFFD, so pass `key` to other calls. */
  readonly keyText: string;
  readonly revision: number;
  readonly etag: string;
  readonly expiresAt: Date | undefined;
  /** Only in a scan with `metadata: true`. */
  readonly metadata?: ScanMetadata;
}

export interface ScanMetadata {
  readonly contentType: string;
  /** The TTL that remained when the key was read. Unlike `expiresAt`, it is independent of this machine's clock. */
  readonly ttlMs: number | undefined;
  /** The key is attached to a lease. */
  readonly leased: boolean;
}

export interface ScanEntry extends ScanKey, Content {}

export interface FolderScanOptions extends ScanOptions {
  /** Keys that contain this after the prefix are not listed. Their folder is listed instead, once. */
  readonly delimiter: Key;
}

/** Stands for all keys that start with `key`, which ends with the delimiter. Test for it with `'folder' in item`. */
export interface ScanFolder extends Pick<ScanKey, 'key' | 'keyText'> {
  readonly folder: true;
}

export interface NodeStatus {
  readonly nodeId: string;
  /** The advertised client URL. */
  readonly http: string;
  /** The advertised peer address. */
  readonly peer: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly state: 'up' | 'down' | 'joining' | 'draining' | 'removed';
  /** The number of partitions that the node leads. */
  readonly leads: number;
  readonly replicas: number;
  /** The node has a replica of the metadata group, which `replicas` does not count. */
  readonly holdsMetadata?: boolean;
  /** The node is `joining` or `draining`, and would otherwise be `down`. */
  readonly unreachable?: boolean;
  /** The node runs an embedded store, so nothing listens at its addresses. */
  readonly embedded?: boolean;
}

export interface PartitionStatus {
  readonly id: number;
  /** The inclusive range of key hashes. */
  readonly range: readonly [number, number];
  readonly leader: string | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly replicas: readonly ReplicaStatus[];
  /** Absent while `replicas` lists the voters, and all in the state `ok` are in sync and linked. */
  readonly quorum?: {
    /** The leader's voters. During a move, they can differ from `replicas`. */
    readonly voters: readonly string[];
    /** While the voters change, a majority of these is needed too. */
    readonly outgoingVoters?: readonly string[];
    /** The voters that run and, if there is a leader, keep up with it. */
    readonly inSync: readonly string[];
    /** Pairs of running voters whose link does not work in both directions. */
    readonly cuts: readonly (readonly string[])[];
  };
  readonly keys?: number;
  readonly bytes?: number;
  /** Closed to clients by a restore that is running or was interrupted. */
  readonly restoring?: boolean;
}

export interface ReplicaStatus {
  readonly nodeId: string;
  readonly role: 'leader' | 'follower' | 'learner';
  readonly matchIndex: number;
  /** The number of log entries by which the replica lags. */
  readonly lag: number;
  readonly state: 'ok' | 'snapshot' | 'in_doubt' | 'stopped' | 'unreachable';
}

/** Counts replicas whether or not their nodes are up, and includes the metadata group. */
export interface ReplicationStatus {
  /** The replication factor. */
  readonly target: number;
  /** The fewest replicas that any partition has. */
  readonly achieved: number;
  /** The number of partitions with more or fewer replicas than the target. */
  readonly pending: number;
  /** Present and true while the factor is 1 and will rise to 3 by itself once three nodes are up. */
  readonly auto?: boolean;
}

/** The failures after which every partition and the metadata group still have a quorum. */
export interface Survival {
  /** How many more nodes may fail, whichever they are. -1 if a quorum is already lost. */
  readonly nodes: number;
  /** The effect of losing each single zone. Empty without `zone` labels. */
  readonly zones: readonly ZoneSurvival[];
  /** The same in words, which may change. */
  readonly summary: string;
}

export interface ZoneSurvival {
  readonly zone: string;
  /** All of its nodes are down already. */
  readonly down: boolean;
  readonly mayFail: boolean;
  /** The groups that have no quorum without the zone. */
  readonly stops: { readonly partitions: number; readonly metadata: boolean };
}

/**
 * One node's view of the cluster. `replication`, `metadata` and `survival` are always present. They are optional so that
 * a store with the types of version 0.9 can be passed wherever one of this version can.
 */
export interface StoreStatus {
  readonly clusterId: string;
  readonly name: string;
  readonly nodes: readonly NodeStatus[];
  readonly partitions: readonly PartitionStatus[];
  readonly replication?: ReplicationStatus;
  /** The responding node's setting `placement.leaderZones`, unless it is empty. */
  readonly leaderZones?: readonly string[];
  /** The metadata group, which is partition 0. */
  readonly metadata?: PartitionStatus;
  readonly survival?: Survival;
}

export interface BackupOptions extends CallOptions {
  /** Includes the roles and the hashes of the tokens. Default: true. */
  readonly credentials?: boolean;
  /** The longest time for which one attempt may pause writes, from 10 to 2,000 ms. Default: 200, or more at a distance. */
  readonly maxPauseMs?: number;
  /**
   * The `position` in the header of an earlier backup or increment. The result is then an increment, with only the keys
   * that have changed since. Fails with `cursor_expired` if the logs no longer show them all.
   */
  readonly since?: string;
  /** Asks the nodes to keep their logs for the next increment for this long, up to 2 hours. */
  readonly holdMs?: number;
  /** Reports for the nodes' metrics that the state at `since` is stored and can be restored. Default: false. */
  readonly stored?: boolean;
  /** The backup counts in the nodes' metrics only once you call `confirmBackup`. Default: false. */
  readonly confirm?: boolean;
}

/** The bytes of a backup file: all at once, or a stream such as `createReadStream(path)` or `other.backup()`. */
export type BackupSource = Uint8Array | AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

export interface RestoreOptions extends CallOptions {
  /** The lowest generation in which revisions continue, up to 512. Default: the backup's plus one. */
  readonly generation?: number;
  /**
   * Whether to restore the backup's roles and tokens, as they were when it was taken. It is required if the backup has
   * some and the cluster has tokens. Otherwise they are skipped by default.
   */
  readonly credentials?: boolean;
  /** Gives each key the TTL that it had left, instead of counting the time since the backup. Default: false. */
  readonly pauseTtls?: boolean;
  /** Restores only the roles and tokens, even if the cluster has keys. The result's counts and `generation` are 0. */
  readonly credentialsOnly?: boolean;
}

export interface Restored {
  readonly backupId: string;
  /** The cluster that the backup was taken from. */
  readonly clusterId: string;
  readonly createdAt: Date;
  readonly keys: number;
  /** Keys and values together. */
  readonly bytes: number;
  /** The keys that the backup omits because they were attached to leases. */
  readonly leasedKeys: number;
  /** The keys that have expired since the backup was taken. `keys` and `bytes` omit them. */
  readonly expiredKeys?: number;
  readonly generation: number;
  readonly credentials: 'restored' | 'skipped' | 'absent';
  /** Warnings about roles and tokens for the operator. Absent if there are none. */
  readonly warnings?: readonly string[];
}
