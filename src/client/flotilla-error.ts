/** The client's error type and its codes. */
import type { ErrorCode, Outcome } from '../api/errors.ts';

/** Codes of errors raised by the client rather than returned by a node. */
export type ClientErrorCode =
  /** No node could be reached, or all connections broke. */
  | 'unreachable'
  /** No node passed the TLS handshake. The message says why, for example an untrusted or expired certificate. */
  | 'tls_failed'
  /** The call timed out waiting for a response or a free connection. */
  | 'deadline_exceeded'
  /** The response is not a valid Flotilla response. The address is probably wrong. */
  | 'unexpected_answer'
  /** An argument was invalid. A call with several steps, such as a bulk write, may have completed earlier ones. */
  | 'invalid_argument'
  /** `json()` was called on a value that is not JSON. */
  | 'invalid_json'
  /** The call's `signal` was aborted. The error's `cause` is the signal's reason. */
  | 'aborted'
  /** A lease was not renewed in time, or was revoked by another client. */
  | 'lease_lost'
  /** A lock's lease was lost, or its key was deleted. */
  | 'lock_lost'
  /** A collection or queue refused a value that does not fit its schema, or would not read back from JSON. */
  | 'invalid_value'
  /** A stored record or job does not fit the schema. */
  | 'invalid_record'
  /** A collection already has a record with this id, or with this value of a unique index. */
  | 'duplicate'
  /** An index of a collection was used before `buildIndexes` had finished. */
  | 'index_not_built'
  /** A job has passed, or may pass, to another attempt. */
  | 'claim_lost'
  /** `result`: the job is a dead letter. */
  | 'job_failed'
  /** `result`: there is no such job, and no kept result of one. */
  | 'job_not_found'
  /** `open`: another store or node uses the data directory. */
  | 'directory_in_use'
  /** `open`: the data directory belongs to a cluster with other members. */
  | 'cluster_member'
  /** An embedded store could not start, or has stopped, for example after a disk error. The message says why. */
  | 'storage_failed'
  /** The store was closed before the call or during it, or the application has ended the lease or lock. */
  | 'closed';

export interface FlotillaErrorDetails {
  readonly code: ErrorCode | ClientErrorCode;
  readonly detail: string;
  readonly outcome: Outcome;
  readonly retryable: boolean;
  readonly status?: number | undefined;
  readonly requestId?: string | undefined;
  readonly etag?: string | undefined;
  readonly revision?: number | undefined;
  readonly retryAfterMs?: number | undefined;
  readonly idempotencyKey?: string | undefined;
  readonly deleted?: number | undefined;
  readonly keyBytesMax?: number | undefined;
  readonly lastKey?: string | Uint8Array | undefined;
  readonly key?: string | undefined;
  readonly index?: string | undefined;
  readonly issues?: FlotillaError['issues'];
  readonly written?: readonly string[] | undefined;
  readonly undecided?: readonly string[] | undefined;
  readonly results?: FlotillaError['results'];
  readonly cause?: unknown;
}

/** Shared by all copies of the client: those of `flotilla` and `flotilla-client`, as ES modules and as CommonJS. */
const brand = Symbol.for('flotilla.FlotillaError');

/** The client's only error type. Match on `code`, `outcome` and `retryable`; messages may change. */
export class FlotillaError extends Error {
  static {
    Object.defineProperty(this.prototype, brand, { value: true });
  }

  /**
   * Makes `instanceof` recognize the errors of other copies of the client. A subclass keeps the usual test.
   *
   * @example
   * ```ts
   * import { FlotillaError } from 'flotilla';
   *
   * try {
   *   await store.set('person/7', 'Ada', { ifMatch: '*' });
   * } catch (error) {
   *   if (!(error instanceof FlotillaError)) throw error;
   *   console.log(error.code, error.outcome); // => precondition_failed not_applied
   * }
   * ```
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this !== FlotillaError) return Function.prototype[Symbol.hasInstance].call(this, value);
    return typeof value === 'object' && value !== null && brand in value;
  }

  override readonly name = 'FlotillaError';
  /** A stable code: either an HTTP API error code or a `ClientErrorCode`. */
  readonly code: ErrorCode | ClientErrorCode;
  /** A human-readable description. Same as `message`. */
  readonly detail: string;
  /** `not_applied`: nothing was changed. `unknown`: the write may have been applied, or may still be, at most once. */
  readonly outcome: Outcome;
  /**
   * Repeating the call with the same arguments is harmless and may succeed. False for a write that this call may have
   * applied: repeat that one with `idempotencyKey`.
   */
  readonly retryable: boolean;
  /** The HTTP status of the last response, if any. */
  readonly status: number | undefined;
  /** Identifies the request in the responding node's logs. */
  readonly requestId: string | undefined;
  /** The key's current ETag after a failed precondition. Undefined if the key does not exist. */
  readonly etag: string | undefined;
  readonly revision: number | undefined;
  /** How long the node asked the client to wait before retrying. */
  readonly retryAfterMs: number | undefined;
  /** Set for writes. Retrying with this key is safe for ten minutes by default, whatever the outcome. */
  readonly idempotencyKey: string | undefined;
  /** Only after a prefix delete or a collection's `clear`: at least this many keys or records were deleted. */
  declare readonly deleted?: number;
  /** Only if a bound of a range was too long: the node's limit. */
  declare readonly keyBytesMax?: number;
  /** Only with `snapshot_expired`, from a scan that has yielded items: the last one's key. Pass it as `after` to go on. */
  declare readonly lastKey?: string | Uint8Array;
  /** Only from a collection or queue: the key of the record or job, and the name of the index that refused. */
  declare readonly key?: string;
  declare readonly index?: string;
  /** Only with `invalid_value` and `invalid_record`: what is wrong with which field. */
  declare readonly issues?: readonly { readonly path: readonly PropertyKey[]; readonly message: string }[];
  /** Only from a bulk write of a collection: the ids that were written, and those that may have been. */
  declare readonly written?: readonly string[];
  declare readonly undecided?: readonly string[];
  /** Only from `batch`: the result of each operation, in order. Not enumerable, so that a log shows no values. */
  declare readonly results?: readonly (
    | { readonly type: 'get' | 'put' | 'delete' | 'increment' | 'touch' }
    | { readonly type: 'failed'; readonly error: FlotillaError }
  )[];

  constructor(details: FlotillaErrorDetails) {
    super(details.detail, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = details.code;
    this.detail = details.detail;
    this.outcome = details.outcome;
    this.retryable = details.retryable;
    this.status = details.status;
    this.requestId = details.requestId;
    this.etag = details.etag;
    this.revision = details.revision;
    this.retryAfterMs = details.retryAfterMs;
    this.idempotencyKey = details.idempotencyKey;
    if (details.deleted !== undefined) this.deleted = details.deleted;
    if (details.keyBytesMax !== undefined) this.keyBytesMax = details.keyBytesMax;
    if (details.lastKey !== undefined) this.lastKey = details.lastKey;
    if (details.key !== undefined) this.key = details.key;
    if (details.index !== undefined) this.index = details.index;
    if (details.issues !== undefined) this.issues = details.issues;
    if (details.written !== undefined) this.written = details.written;
    if (details.undecided !== undefined) this.undecided = details.undecided;
    if (details.results !== undefined) Object.defineProperty(this, 'results', { value: details.results });
  }
}

/** Creates the error for an argument that was rejected before the request that needed it was sent. */
export function invalidArgument(detail: string): FlotillaError {
  return new FlotillaError({ code: 'invalid_argument', detail, outcome: 'not_applied', retryable: false });
}

export function hasCode(error: unknown, code: FlotillaError['code']): error is FlotillaError {
  return error instanceof FlotillaError && error.code === code;
}

/** For a commit with an unknown outcome. It omits the usual advice to retry with a key, which `call` does not take. */
export function undecidedWrite(call: string, cause: FlotillaError): FlotillaError {
  const { code, status, requestId } = cause;
  const detail = `The ${call} failed (${code}), but its write may have been applied, or may still be. It was not rerun.`;
  return new FlotillaError({ code, status, requestId, detail, outcome: 'unknown', retryable: false, cause });
}
