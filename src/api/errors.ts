/**
 * The errors of the HTTP API, as problem details (RFC 9457). Match on `code`, which is stable; titles and details may
 * change.
 */

/** `not_applied`: nothing was changed. `unknown`: the write may have been applied, or may still be, at most once. */
export type Outcome = 'not_applied' | 'unknown';

export interface ErrorKind {
  readonly status: number;
  readonly title: string;
  readonly outcome: Outcome;
  /** Retrying the same request is safe and may succeed. */
  readonly retryable: boolean;
}

export const errorTable = {
  not_leader: kind(307, 'Not the leader', 'not_applied', true),
  invalid_request: kind(400, 'Invalid request', 'not_applied', false),
  invalid_key: kind(400, 'Invalid key', 'not_applied', false),
  /** No node since 0.9 responds with it, but programs may still name it. */
  cross_partition: kind(400, 'Keys span multiple partitions', 'not_applied', false),
  /** The file is truncated, corrupt, of a newer format, or not a backup. None of it was served. */
  invalid_backup: kind(400, 'Invalid backup', 'not_applied', false),
  invalid_ttl: kind(400, 'Invalid TTL', 'not_applied', false),
  /** The request has no token, or one that is unknown, revoked or expired. */
  unauthenticated: kind(401, 'Authentication required', 'not_applied', false),
  /** The token's roles do not allow the request. */
  forbidden: kind(403, 'Permission denied', 'not_applied', false),
  /** A plain HTTP request reached a port that serves only HTTPS. */
  tls_required: kind(400, 'TLS required', 'not_applied', false),
  cross_site_refused: kind(403, 'Request from a browser rejected', 'not_applied', false),
  key_not_found: kind(404, 'Key not found', 'not_applied', false),
  /** The lease is unknown, revoked or expired. */
  lease_not_found: kind(404, 'Lease not found', 'not_applied', false),
  route_not_found: kind(404, 'Route not found', 'not_applied', false),
  not_found: kind(404, 'Resource not found', 'not_applied', false),
  method_not_allowed: kind(405, 'Method not allowed', 'not_applied', false),
  /** The detail gives the reason, such as loss of quorum. */
  change_refused: kind(409, 'Cluster change rejected', 'not_applied', false),
  /** The operation needs a feature level that the cluster has not activated. */
  feature_not_enabled: kind(409, 'Feature not enabled', 'not_applied', false),
  /** The lock was not acquired within the wait. */
  lock_held: kind(409, 'Lock is held', 'not_applied', true),
  /** A transaction kept a key locked until the request's deadline. */
  txn_conflict: kind(409, 'Transaction conflict', 'not_applied', true),
  not_an_integer: kind(409, 'Value is not an integer', 'not_applied', false),
  integer_overflow: kind(409, 'Integer overflow', 'not_applied', false),
  /** An earlier request with this idempotency key did not complete before the deadline. */
  request_in_progress: kind(409, 'Request still in progress', 'unknown', true),
  /** The watch cannot resume because changes after its cursor are no longer available. */
  cursor_expired: kind(410, 'Cursor expired', 'not_applied', false),
  /** The snapshot was released, lost or closed at a limit, and the keys that the read needs have changed since. */
  snapshot_expired: kind(410, 'Snapshot expired', 'not_applied', false),
  /** The retry slot no longer has the result of this request, so an earlier attempt may have been applied. */
  session_expired: kind(410, 'Retry slot expired', 'unknown', false),
  precondition_failed: kind(412, 'Precondition failed', 'not_applied', false),
  request_timeout: kind(408, 'Request timeout', 'not_applied', true),
  value_too_large: kind(413, 'Content too large', 'not_applied', false),
  uri_too_long: kind(414, 'URI too long', 'not_applied', false),
  unsupported_media_type: kind(415, 'Unsupported media type', 'not_applied', false),
  expectation_failed: kind(417, 'Expectation failed', 'not_applied', false),
  /** The request's `Flotilla-Cluster` header names another cluster. */
  wrong_cluster: kind(421, 'This node belongs to another cluster', 'not_applied', false),
  idempotency_key_reused: kind(422, 'Idempotency key reused', 'not_applied', false),
  overloaded: kind(429, 'Node overloaded', 'not_applied', true),
  headers_too_large: kind(431, 'Request headers too large', 'not_applied', false),
  /** A bug or a node failure. The outcome is `unknown` for writes and `not_applied` for reads. */
  internal_error: kind(500, 'Internal error', 'unknown', false),
  no_leader: kind(503, 'No leader available', 'not_applied', true),
  /** The node could not confirm its tokens and roles with the metadata group recently enough to trust them. */
  auth_unavailable: kind(503, 'Cannot verify tokens', 'not_applied', true),
  too_stale: kind(503, 'Replica too stale', 'not_applied', true),
  /** The transferee is shutting down, or did not catch up within an election timeout. */
  leader_not_moved: kind(503, 'Leadership transfer failed', 'not_applied', true),
  /** No consistent cut could be taken before the deadline, or a node with a part of it was lost. */
  backup_failed: kind(503, 'Backup failed', 'not_applied', true),
  partition_stopped: kind(503, 'Partition stopped', 'not_applied', true),
  /** The partition is closed to clients until a restore has finished or is aborted. */
  restoring: kind(503, 'Restore in progress', 'not_applied', true),
  /** The restore was interrupted. The cluster may stay closed until it is repeated or aborted. */
  restore_failed: kind(503, 'Restore failed', 'unknown', true),
  shutting_down: kind(503, 'Node shutting down', 'not_applied', true),
  /** A node that must store the write is low on disk space. Reads and deletes still work. */
  disk_full: kind(507, 'Insufficient disk space', 'not_applied', true),
  outcome_unknown: kind(504, 'Outcome unknown', 'unknown', false),
} as const satisfies Record<string, ErrorKind>;

export type ErrorCode = keyof typeof errorTable;
export const errorCodes = Object.keys(errorTable) as readonly ErrorCode[];

/** The body of every error response, as `application/problem+json`. */
export interface Problem {
  /** A URN that identifies the problem type. */
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly code: ErrorCode;
  readonly outcome: Outcome;
  readonly retryable: boolean;
  readonly partition?: number;
  readonly leader?: string;
  /** The key's current revision, if a precondition failed. */
  readonly revision?: number;
  /** A stalled transaction holds a key, and the request had `Flotilla-Fail-On-Stall`. */
  readonly stalled?: true;
  /** The number of keys that a prefix delete deleted before it failed. */
  readonly deleted?: number;
  /** The limit that a bound of a range has exceeded. */
  readonly keyBytesMax?: number;
  readonly requestId: string;
}

export const problemContentType = 'application/problem+json';

export interface ProblemOptions {
  readonly code: ErrorCode;
  readonly detail: string;
  readonly requestId: string;
  readonly outcome?: Outcome | undefined;
  readonly retryable?: boolean | undefined;
  readonly partition?: number | undefined;
  readonly leader?: string | undefined;
  readonly revision?: number | undefined;
  readonly stalled?: true | undefined;
  readonly deleted?: number | undefined;
  readonly keyBytesMax?: number | undefined;
}

export function problem(options: ProblemOptions): Problem {
  const entry = errorTable[options.code];
  return {
    type: `urn:flotilla:problem:${options.code}`,
    title: entry.title,
    status: entry.status,
    detail: options.detail,
    code: options.code,
    outcome: options.outcome ?? entry.outcome,
    retryable: options.retryable ?? entry.retryable,
    ...(options.partition === undefined ? {} : { partition: options.partition }),
    ...(options.leader === undefined ? {} : { leader: options.leader }),
    ...(options.revision === undefined ? {} : { revision: options.revision }),
    ...(options.stalled === undefined ? {} : { stalled: options.stalled }),
    ...(options.deleted === undefined ? {} : { deleted: options.deleted }),
    ...(options.keyBytesMax === undefined ? {} : { keyBytesMax: options.keyBytesMax }),
    requestId: options.requestId,
  };
}

/** Some details have no full stop. Use this before appending another sentence to one. */
export function asSentence(detail: string): string {
  return /[.!?]$/.test(detail) ? detail : `${detail}.`;
}

function kind(status: number, title: string, outcome: Outcome, retryable: boolean): ErrorKind {
  return { status, title, outcome, retryable };
}
