/** The client's public methods. */
import { jsonOf } from './answers.ts';
import { AuthCalls } from './auth.ts';
import { Caller, type CallerOptions, type CallLimits } from './caller.ts';
import { ClusterCalls } from './cluster.ts';
import { deletePrefix } from './delete-prefix.ts';
import { invalidArgument } from './flotilla-error.ts';
import { clientLimits } from './limits.ts';
import { Operations, type WriteSettings } from './operations.ts';
import type {
  BatchOperation,
  BatchOptions,
  BatchResult,
  CallOptions,
  DeletePrefixResult,
  DeleteResult,
  Entry,
  GetOptions,
  IncrementOptions,
  IncrementResult,
  Key,
  NodeStatus,
  PartitionStatus,
  ScanEntry,
  ScanKey,
  ScanOptions,
  SetOptions,
  SetResult,
  StoreStatus,
  TouchResult,
  Value,
  WriteOptions,
} from './options.ts';
import { scanPages } from './scan.ts';
import { Watches } from './watch.ts';
import type { WatchBookmark, WatchChange, WatchCursorOptions, WatchOptions } from './watch-options.ts';

export interface StoreOptions extends CallerOptions {
  /** Undefined selects the default. */
  readonly timeoutMs: number | undefined;
}

/**
 * A cluster client, created by `connect`. Calls may run concurrently. Each ends within its `timeoutMs` and may fail
 * with a `FlotillaError`. By default, a read sees every write acknowledged before it started.
 */
export class Store {
  /** Membership changes, rebalancing and leadership transfer. */
  readonly cluster: ClusterCalls;
  /** Roles and tokens. */
  readonly auth: AuthCalls;
  readonly #caller: Caller;
  readonly #watches: Watches;
  readonly #operations: Operations;
  readonly #timeoutMs: number;
  readonly #defaultTimeout: boolean;

  /** Use `connect`. */
  constructor(options: StoreOptions) {
    this.#timeoutMs = checkTimeout(options.timeoutMs ?? clientLimits.timeoutMsDefault);
    this.#defaultTimeout = options.timeoutMs === undefined;
    const caller = new Caller(options);
    this.#caller = caller;
    this.#operations = new Operations(caller);
    const learnNodes = (node: string): void => caller.learnNodes(node);
    this.#watches = new Watches({ nodes: caller.nodes, pin: caller.pin, failFast: options.failFast, learnNodes });
    this.auth = new AuthCalls(caller, (own) => this.#timeoutOf(own));
    this.cluster = new ClusterCalls(this.#caller, (own) => this.#timeoutOf(own));
  }

  /** Reads a key. Returns undefined if it does not exist. */
  async get(key: Key, options: GetOptions = {}): Promise<Entry | undefined> {
    return this.#operations.get(key, options, this.#limits(options));
  }

  /**
   * Stores a value, replacing any previous value and TTL. Automatic retries apply at most once. If a condition is not
   * met, fails with `precondition_failed`; the error has the current `etag` and `revision`.
   */
  async set(key: Key, value: Value, options: SetOptions = {}): Promise<SetResult> {
    return this.#operations.write({ ...options, op: 'put', key, value }, this.#writing(options));
  }

  /** Deletes a key. A missing key is not an error unless `ifMatch` is set. */
  async delete(key: Key, options: WriteOptions = {}): Promise<DeleteResult> {
    return this.#operations.write({ ...options, op: 'delete', key }, this.#writing(options));
  }

  /**
   * Atomically adds to a counter, which starts at 0 if the key does not exist. A number in place of the options is the
   * amount. Automatic retries apply at most once. Fails with `not_an_integer` or `integer_overflow`, changing nothing.
   */
  async increment(key: Key, byOrOptions: number | bigint | IncrementOptions = {}): Promise<IncrementResult> {
    const options = typeof byOrOptions === 'object' ? byOrOptions : { by: byOrOptions };
    const { by = 1, ttl } = options;
    const operation = { op: 'increment', key, by, ...(ttl === undefined ? {} : { ttl }) } as const;
    return this.#operations.write(operation, this.#writing(options));
  }

  /**
   * Makes a key expire `ttl` from now: a number of seconds, or a duration such as `60s`. The value and ETag stay, and
   * watchers see no event. A missing or expired key is not an error, and is not revived.
   */
  async touch(key: Key, ttl: number | string, options: BatchOptions = {}): Promise<TouchResult> {
    if (!['number', 'string'].includes(typeof ttl)) {
      throw invalidArgument('ttl must be a number of seconds or a duration, as in touch(key, "60s").');
    }
    return this.#operations.write({ op: 'touch', key, ttl }, this.#writing(options));
  }

  /**
   * Deletes every key with a non-empty prefix. `timeoutMs` applies to each request, not to the whole call. Not atomic:
   * a key written meanwhile may survive, and after an error with outcome `unknown` some keys may be deleted.
   */
  async deletePrefix(prefix: Key, options: CallOptions = {}): Promise<DeletePrefixResult> {
    return deletePrefix(this.#caller, prefix, this.#timeoutOf(options));
  }

  /**
   * Runs up to 1,000 operations in one request and returns their results in order. Each operation is atomic, but the
   * batch is not: some may fail while others succeed. Operations on one key run in order.
   *
   * If a response is lost, the batch is retried. Writes are not applied twice, and each key keeps its order.
   */
  async batch(operations: readonly BatchOperation[], options: BatchOptions = {}): Promise<BatchResult[]> {
    return this.#operations.batch(operations, this.#writing(options));
  }

  /**
   * Iterates over entries in bytewise key order, fetching pages on demand. `timeoutMs` applies to each page. Within a
   * page, each partition is read at one point in time, but the scan is not a single snapshot.
   */
  scan(options: ScanOptions & { readonly keysOnly: true }): AsyncIterable<ScanKey>;
  scan(options?: ScanOptions & { readonly keysOnly?: false }): AsyncIterable<ScanEntry>;
  scan(options: ScanOptions & { readonly keysOnly?: boolean }): AsyncIterable<ScanKey | ScanEntry>;
  scan(options: ScanOptions & { readonly keysOnly?: boolean } = {}): AsyncIterable<ScanKey | ScanEntry> {
    return scanPages(this.#caller, options, this.#timeoutOf(options));
  }

  /**
   * Watches a key, a prefix or all keys. Each change is delivered once, in order per key. Without `from`, the watch
   * starts on the first iteration, after every write acknowledged by then. It resumes on another node if its node
   * fails, and ends when the loop exits. If the consumer falls too far behind, it fails with `cursor_expired`.
   */
  watch(options?: WatchOptions & { readonly bookmarks?: false }): AsyncIterable<WatchChange>;
  watch(options: WatchOptions): AsyncIterable<WatchChange | WatchBookmark>;
  watch(options: WatchOptions = {}): AsyncIterable<WatchChange | WatchBookmark> {
    return this.#watches.begin(options, this.#timeoutOf(options));
  }

  /**
   * Returns a cursor for the current moment. Take a cursor, read the keys, then `watch` the same key or prefix `from`
   * it: no change is missed. The watch may repeat changes that the read already saw.
   */
  async watchCursor(options: WatchCursorOptions = {}): Promise<string> {
    return this.#watches.cursor(options, this.#timeoutOf(options));
  }

  /** Returns one node's view of the cluster's members and partitions. */
  async status(options: CallOptions = {}): Promise<StoreStatus> {
    const timeoutMs = this.#timeoutOf(options);
    const [cluster, partitions] = await Promise.all(
      ['/v1/cluster', '/v1/cluster/partitions'].map(async (path) => {
        return jsonOf(await this.#caller.call({ method: 'GET', path, timeoutMs }), 'not_applied');
      }),
    );
    const { clusterId, name, nodes } = cluster as Pick<StoreStatus, 'clusterId' | 'name'> & {
      readonly nodes: readonly NodeStatus[];
    };
    return { clusterId, name, nodes, partitions: partitions as readonly PartitionStatus[] };
  }

  /** Closes all connections. In-flight calls fail with `closed`; writes already sent have outcome `unknown`. */
  close(): Promise<void> {
    this.#watches.close();
    this.#caller.close();
    return Promise.resolve();
  }

  #timeoutOf({ timeoutMs }: CallOptions): number {
    return timeoutMs === undefined ? this.#timeoutMs : checkTimeout(timeoutMs);
  }

  #limits(options: CallOptions): CallLimits {
    const defaultTimeout = this.#defaultTimeout && options.timeoutMs === undefined;
    return { timeoutMs: this.#timeoutOf(options), defaultTimeout, signal: options.signal };
  }

  #writing(options: BatchOptions): WriteSettings {
    const { idempotencyKey } = options;
    if (idempotencyKey !== undefined && !/^[\x21-\x7e]{1,128}$/.test(idempotencyKey)) {
      throw invalidArgument('idempotencyKey must be 1 to 128 visible ASCII characters, without spaces.');
    }
    return { ...this.#limits(options), idempotencyKey };
  }
}

function checkTimeout(timeoutMs: number): number {
  if (timeoutMs >= 1 && timeoutMs <= clientLimits.timeoutMsMax) return timeoutMs;
  throw invalidArgument(`timeoutMs must be from 1 to ${clientLimits.timeoutMsMax} milliseconds.`);
}
