/** The client's public methods. */
import { randomUUID } from 'node:crypto';
import { dateHeader, jsonOf, numberHeader } from './answers.ts';
import { runBatch, runOperation } from './batch.ts';
import { Caller, type Call, type CallerOptions } from './caller.ts';
import { ClusterCalls } from './cluster.ts';
import { deletePrefix } from './delete-prefix.ts';
import { FlotillaError, invalidArgument } from './flotilla-error.ts';
import type { HttpAnswer } from './http-exchange.ts';
import { clientLimits } from './limits.ts';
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
import { bytesOf, keyBytes, keyPath, readQuery, ttlText } from './request-parts.ts';
import { scanPages } from './scan.ts';
import { Watches } from './watch.ts';
import type { WatchBookmark, WatchChange, WatchCursorOptions, WatchOptions } from './watch-options.ts';

export interface StoreOptions extends CallerOptions {
  readonly timeoutMs: number;
}

/**
 * A cluster client, created by `connect`. Calls may run concurrently. Each ends within its `timeoutMs` and may fail
 * with a `FlotillaError`. By default, a read sees every write acknowledged before it started.
 */
export class Store {
  /** Membership changes, rebalancing and leadership transfer. */
  readonly cluster: ClusterCalls;
  readonly #caller: Caller;
  readonly #watches: Watches;
  readonly #timeoutMs: number;

  /** Use `connect`. */
  constructor(options: StoreOptions) {
    this.#timeoutMs = checkTimeout(options.timeoutMs);
    const caller = new Caller(options);
    this.#caller = caller;
    const learnNodes = (node: string): void => caller.learnNodes(node);
    this.#watches = new Watches({ nodes: caller.nodes, pin: caller.pin, failFast: options.failFast, learnNodes });
    this.cluster = new ClusterCalls(this.#caller, (own) => this.#timeoutOf(own));
  }

  /** Reads a key. Returns undefined if it does not exist. */
  async get(key: Key, options: GetOptions = {}): Promise<Entry | undefined> {
    const bytes = keyBytes(key);
    const call: Call = {
      method: 'GET',
      path: keyPath(bytes) + readQuery(options),
      timeoutMs: this.#timeoutOf(options),
    };
    // Any node has its own, or asks another one that has it.
    const answer = await this.#unlessAbsent(options.consistency === 'stale' ? call : { ...call, key: bytes });
    return answer === undefined ? undefined : entryOf(answer);
  }

  /**
   * Stores a value, replacing any previous value and TTL. Automatic retries apply at most once. If a condition is not
   * met, fails with `precondition_failed`; the error has the current `etag` and `revision`.
   */
  async set(key: Key, value: Value, options: SetOptions = {}): Promise<SetResult> {
    const bytes = keyBytes(key);
    const { ifMatch, ifNoneMatch, contentType } = options;
    const headers = headersOf({ 'If-Match': ifMatch, 'If-None-Match': ifNoneMatch, 'Content-Type': contentType });
    const query = options.ttl === undefined ? '' : `?ttl=${encodeURIComponent(ttlText(options.ttl))}`;
    const answer = await this.#caller.call({
      ...{ method: 'PUT', path: `${keyPath(bytes)}${query}`, key: bytes, headers, body: bytesOf(value, 'value') },
      ...this.#writing(options),
    });
    const { revision, created, expiresAt } = jsonOf(answer, 'unknown') as PutAnswer;
    const due = expiresAt === undefined ? undefined : new Date(expiresAt);
    return { revision, etag: answer.headers.etag ?? '', created, expiresAt: due };
  }

  /** Deletes a key. A missing key is not an error unless `ifMatch` is set. */
  async delete(key: Key, options: WriteOptions = {}): Promise<DeleteResult> {
    const bytes = keyBytes(key);
    const path = keyPath(bytes);
    const headers = headersOf({ 'If-Match': options.ifMatch, 'If-None-Match': options.ifNoneMatch });
    const call = { method: 'DELETE', path, key: bytes, headers, ...this.#writing(options) } as const;
    const answer = await this.#unlessAbsent(call);
    if (answer === undefined) return { deleted: false, revision: undefined };
    return { deleted: true, revision: (jsonOf(answer, 'unknown') as { readonly revision: number }).revision };
  }

  /**
   * Atomically adds to a counter, which starts at 0 if the key does not exist. A number in place of the options is the
   * amount. Automatic retries apply at most once. Fails with `not_an_integer` or `integer_overflow`, changing nothing.
   */
  async increment(key: Key, byOrOptions: number | bigint | IncrementOptions = {}): Promise<IncrementResult> {
    const options = typeof byOrOptions === 'object' ? byOrOptions : { by: byOrOptions };
    const { by = 1, ttl } = options;
    const operation = { op: 'increment', key, by, ...(ttl === undefined ? {} : { ttl }) } as const;
    return (await runOperation(this.#caller, operation, this.#writing(options))) as IncrementResult;
  }

  /**
   * Makes a key expire `ttl` from now: a number of seconds, or a duration such as `60s`. The value and ETag stay, and
   * watchers see no event. A missing or expired key is not an error, and is not revived.
   */
  async touch(key: Key, ttl: number | string, options: BatchOptions = {}): Promise<TouchResult> {
    if (!['number', 'string'].includes(typeof ttl)) {
      throw invalidArgument('ttl must be a number of seconds or a duration, as in touch(key, "60s").');
    }
    return (await runOperation(this.#caller, { op: 'touch', key, ttl }, this.#writing(options))) as TouchResult;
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
    return runBatch(this.#caller, operations, this.#writing(options));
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

  /** Undefined where the answer is that the key is absent. */
  async #unlessAbsent(call: Call): Promise<HttpAnswer | undefined> {
    try {
      return await this.#caller.call(call);
    } catch (error) {
      if (error instanceof FlotillaError && error.code === 'key_not_found') return undefined;
      throw error;
    }
  }

  #timeoutOf({ timeoutMs }: CallOptions): number {
    return timeoutMs === undefined ? this.#timeoutMs : checkTimeout(timeoutMs);
  }

  #writing(options: BatchOptions): {
    readonly timeoutMs: number;
    readonly idempotencyKey: string;
    readonly keySupplied: boolean;
  } {
    const { idempotencyKey = randomUUID() } = options;
    if (!/^[\x21-\x7e]{1,128}$/.test(idempotencyKey)) {
      throw invalidArgument('idempotencyKey must be 1 to 128 visible ASCII characters, without spaces.');
    }
    return { timeoutMs: this.#timeoutOf(options), idempotencyKey, keySupplied: options.idempotencyKey !== undefined };
  }
}

interface PutAnswer {
  readonly revision: number;
  readonly created: boolean;
  readonly expiresAt?: string;
}

/** Those that are given; throws a FlotillaError for what no header can carry. */
function headersOf(given: Readonly<Record<string, string | undefined>>): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined) continue;
    if (!/^[\t\x20-\x7e\x80-\xff]*$/.test(value)) {
      throw invalidArgument(
        `Invalid ${name} ${JSON.stringify(value)}: it contains characters not allowed in an HTTP header.`,
      );
    }
    headers[name] = value;
  }
  return headers;
}

function entryOf({ headers, body }: HttpAnswer): Entry {
  return {
    value: body,
    text: () => body.toString('utf8'),
    revision: numberHeader(headers, 'flotilla-revision') ?? 0,
    etag: headers.etag ?? '',
    contentType: headers['content-type'] ?? 'application/octet-stream',
    expiresAt: dateHeader(headers, 'flotilla-expires-at'),
    stalenessMs: numberHeader(headers, 'flotilla-staleness-ms'),
  };
}

function checkTimeout(timeoutMs: number): number {
  if (timeoutMs >= 1 && timeoutMs <= clientLimits.timeoutMsMax) return timeoutMs;
  throw invalidArgument(`timeoutMs must be from 1 to ${clientLimits.timeoutMsMax} milliseconds.`);
}
