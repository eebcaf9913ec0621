/** The request parameters and response headers. Routes refer to them by name. */
import { omittedIfEmpty } from '../empty-parameters.ts';
import { eventsDefault, eventsMax } from '../limits.ts';
import { putOptions, type PutOptionName } from '../put-options.ts';
import type { JsonSchema } from '../schema-parts.ts';

export interface OpenApiParameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly description: string;
  readonly required?: true;
  readonly allowEmptyValue?: true;
  readonly schema: JsonSchema;
  readonly example?: string | number;
}

const text: JsonSchema = { type: 'string' };
const nonEmptyText: JsonSchema = { type: 'string', minLength: 1 };
const count: JsonSchema = { type: 'integer', minimum: 0 };

function inPath(name: string, description: string, schema: JsonSchema = nonEmptyText): OpenApiParameter {
  return { name, in: 'path', required: true, description, schema };
}

export function inQuery(name: string, description: string, schema: JsonSchema = text): OpenApiParameter {
  return { name, in: 'query', description, schema, ...(omittedIfEmpty.has(name) && { allowEmptyValue: true }) };
}

function inHeader(name: string, description: string, schema: JsonSchema = text): OpenApiParameter {
  return { name, in: 'header', description, schema };
}

const lifetime =
  '1 ms to 10 years, written as `1500ms`, `60s`, `1.5s`, `5m`, `1h30m`, `5 min`, `1d`, `1w`, `PT1H` or ' +
  'seconds, and rounded up to milliseconds. A write without `ttl` clears the existing TTL.';

const putParameters = Object.fromEntries(
  putOptions.map(({ name, parameter, description, excludes, schema }) => {
    const full = excludes === undefined ? description : `${description} Cannot be combined with \`${excludes}\`.`;
    return [name, inQuery(parameter, full, schema.type === 'boolean' ? { ...schema, default: false } : schema)];
  }),
) as Record<PutOptionName, OpenApiParameter>;

export const parameters = {
  key: {
    ...inPath(
      'key',
      'The key: 1 to 1,024 bytes of UTF-8, percent-decoded once and never normalized. A slash may be `/` or `%2F`.',
    ),
    example: 'user/1',
  },
  keyBase64: {
    ...inPath('keyBase64', 'The key as unpadded base64url, for keys that cannot be written in a path.', {
      type: 'string',
      pattern: '^[A-Za-z0-9_-]+$',
    }),
    example: 'dXNlci8x',
  },
  keyOfLocate: { ...inPath('key', 'The key, percent-decoded once.'), example: 'user/1' },
  partitionId: {
    ...inPath('id', 'The partition id. Partition 0 is the metadata group and holds no keys.', count),
    example: 1,
  },
  nodeId: { ...inPath('id', 'The node id.'), example: 'n3' },
  assetFile: { ...inPath('file', 'The file name.'), example: 'swagger-ui.css' },
  leaseId: { ...inPath('id', 'The lease id.'), example: '3-42' },
  leaseKeys: inQuery('keys', 'Also lists the attached keys, at most 1,000.', { type: 'boolean', default: false }),
  leaseLimit: inQuery('limit', 'The most leases in a page.', { ...count, minimum: 1, maximum: 1000, default: 100 }),
  leaseCursor: inQuery('cursor', 'The cursor of the previous page.'),
  leaseOwner: { ...inQuery('owner', 'The id of a token.'), required: true, example: '5d41402abc4b2a76' },
  lockName: { ...inPath('name', 'The name of the lock, without braces.'), example: 'nightly-report' },
  lockLease: { ...inQuery('lease', 'The lease of the holder or waiter.'), required: true, example: '3-42' },
  lockToken: inQuery('token', 'A fencing token. Releases only that grant, and no later one of the same lease.', {
    ...count,
    minimum: 1,
  }),
  lockPrefix: inQuery('prefix', 'Only the locks whose names start with this text.'),
  lockLimit: inQuery('limit', 'The most locks in a page.', { ...count, minimum: 1, maximum: 1000, default: 100 }),
  lockCursor: inQuery('cursor', 'The cursor of the previous page.'),
  roleName: { ...inPath('name', 'The role name.'), example: 'orders' },
  roleIfMatch: inHeader('If-Match', 'Only replaces the role: it must have this ETag, or with `*` exist.', {
    anyOf: [{ enum: ['*'] }, { type: 'string', pattern: '^"[^"]*"$' }],
  }),
  roleIfNoneMatch: inHeader('If-None-Match', 'Only creates the role: it must be absent.', { enum: ['*'] }),
  tokenId: { ...inPath('id', 'The token id, not the token itself.'), example: '5d41402abc4b2a76' },
  force: inQuery('force', 'Revokes even the last admin token.', { type: 'boolean', default: false }),
  clusterId: inHeader(
    'Flotilla-Cluster',
    'The expected cluster id. A node of another cluster responds 421.',
    nonEmptyText,
  ),
  client: inHeader(
    'Flotilla-Client',
    'Names the calling process, which then gets a share of its own under overload. Up to 64 visible ASCII characters.',
    { type: 'string' },
  ),
  eventsLimit: inQuery('limit', 'The maximum number of events.', {
    type: 'integer',
    minimum: 1,
    maximum: eventsMax,
    default: eventsDefault,
  }),
  historyLast: {
    ...inQuery('last', 'How far to look back: a duration such as `90s`, or seconds. Default and maximum: `30m`.'),
    example: '5m',
  },
  restoreGeneration: inQuery(
    'generation',
    'The lowest generation in which revisions continue. It must exceed the backup’s. Default: the backup’s plus one.',
    { type: 'integer', minimum: 2, maximum: 512 },
  ),
  restoreCredentials: inQuery(
    'credentials',
    'Whether to restore the backup’s roles and tokens. It is required if the backup has some and the cluster has ' +
      'tokens. Otherwise they are skipped by default.',
    { type: 'boolean' },
  ),
  restorePauseTtls: inQuery(
    'pause_ttls',
    'Gives each key the TTL that it had left, instead of counting the time since the backup.',
    { type: 'boolean', default: false },
  ),
  restoreCredentialsOnly: inQuery(
    'credentials_only',
    'Restores only the roles and tokens, also into a cluster that holds keys. The counts and `generation` are then 0.',
    { type: 'boolean', default: false },
  ),
  dryRun: inQuery('dry_run', 'Returns the planned moves and their risks without changing anything.', {
    type: 'boolean',
    default: false,
  }),
  simpleKeyInPath: { ...inPath('key', 'The key, percent-encoded; it ends at the first slash.'), example: 'user1' },
  simpleKey: { ...inPath('key', 'The key, percent-encoded.'), example: 'user1' },
  simpleValueInPath: {
    ...inPath('value', 'The value, as percent-encoded UTF-8. It may contain slashes.', text),
    example: 'Ada',
  },
  simpleKeyInQuery: { ...inQuery('key', 'The key.', nonEmptyText), required: true, example: 'user/1' },
  simpleValueInQuery: { ...inQuery('value', 'The value, as text.'), required: true, example: 'Ada' },
  ttl: { ...inQuery('ttl', `Time to live: ${lifetime}`), example: '60s' },
  ...putParameters,
  route: inQuery(
    'route',
    'With `redirect`, a node that is not the leader responds with 307 instead of forwarding the request. The default ' +
      'is the setting `routing`. A request is always forwarded if it has credentials, an origin listed in ' +
      '`cors.origins`, or a path that URL parsers would change, such as `a/../b`.',
    {
      enum: ['redirect', 'forward'],
    },
  ),
  bodyLength: inQuery(
    'body_length',
    'The length of the body in bytes. A 307 adds it to `Location`, because some clients follow a redirect with an ' +
      'empty or shortened body. A body of another length gets 400, and nothing is applied.',
    { type: 'integer', minimum: 0 },
  ),
  consistency: inQuery('consistency', 'The consistency level.', { enum: ['linearizable'], default: 'linearizable' }),
  scanConsistency: inQuery(
    'consistency',
    'By default the response shows one instant. `latest` reads each part of the range as it is by then, which never ' +
      'waits for a pause of writes. `snapshot` differs from the default only while a member runs 0.9.',
    { enum: ['linearizable', 'snapshot', 'latest'], default: 'linearizable' },
  ),
  atSnapshot: inQuery('snapshot', 'The id of a snapshot that covers the range. The response shows its instant.'),
  snapshotId: { ...inQuery('snapshot', 'The id of the snapshot.'), required: true },
  scanPaging: inHeader(
    'Flotilla-Scan',
    'With `hold`, a page that has a cursor also has a `snapshot`, with which to request the next one. With ' +
      '`hold-if-short`, only a page with fewer than `limit` items does. `latest` is like `consistency=latest`.',
    { enum: ['hold', 'hold-if-short', 'latest'] },
  ),
  mark: inQuery(
    'mark',
    'Adds a `mark` for the `ranges` of a transaction. It covers the range up to the cursor, or to its end on the ' +
      'last page. It has up to about ten characters per partition, plus its bounds. Not for NDJSON.',
    { type: 'boolean', default: false },
  ),
  readConsistency: inQuery('consistency', '`stale` reads from any replica and reports its staleness.', {
    enum: ['linearizable', 'stale'],
    default: 'linearizable',
  }),
  maxStaleness: {
    ...inQuery('max_staleness', 'The maximum age of a stale read. An older one fails with `too_stale`.'),
    example: '500ms',
  },
  fallback: inQuery('fallback', 'Falls back to a stale read if no leader responds in time.', { enum: ['stale'] }),
  readyPartitions: inQuery(
    'partitions',
    'With `any`, the node is ready if it can serve at least one partition, itself or by forwarding. Use it for a load ' +
      'balancer, and never for a rolling restart. Other values are ignored.',
    { enum: ['any'] },
  ),
  prefix: { ...inQuery('prefix', 'Only keys with this prefix.'), example: 'user/' },
  prefixBase64: inQuery('prefixBase64', '`prefix` in standard base64, for bytes that are not UTF-8.'),
  watchedKey: {
    ...inQuery('key', 'The key to watch. Cannot be combined with a prefix.', nonEmptyText),
    example: 'user/1',
  },
  watchedKeyBase64: inQuery('keyBase64', '`key` in standard base64.', nonEmptyText),
  from: inQuery('from', 'The cursor to resume after. Without it, the watch starts now.'),
  initial: inQuery(
    'initial',
    'Sends the current entries as puts, then `synced`, then changes. Can be combined with `from` only if that cursor ' +
      'was issued before `synced`.',
    { type: 'boolean', default: false },
  ),
  transactions: inQuery(
    'transactions',
    'Sends each change within a `transaction` event, which has all the watched changes of its transaction. A new ' +
      'watch or cursor then starts between transactions.',
    { type: 'boolean', default: false },
  ),
  start: inQuery('start', 'The lower bound of the key range, inclusive.'),
  startBase64: inQuery('startBase64', '`start` in standard base64.'),
  end: inQuery('end', 'The upper bound of the key range, exclusive. An empty one selects no key.'),
  endBase64: inQuery('endBase64', '`end` in standard base64.'),
  after: inQuery('after', 'Continues after this key, or after its folder, in the direction of the scan.'),
  afterBase64: inQuery('afterBase64', '`after` in standard base64.'),
  limit: inQuery('limit', 'The maximum number of keys. An NDJSON scan is unlimited by default.', {
    type: 'integer',
    minimum: 1,
    maximum: 10_000,
    default: 100,
  }),
  delimiter: inQuery(
    'delimiter',
    'Lists folders. A key that contains the delimiter after `prefix` is left out of `items`, and its part up to and ' +
      'including the delimiter appears once in `prefixes`. Keys and prefixes both count toward `limit`. ' +
      'A page ends early, with a cursor, once half of the timeout has passed.',
  ),
  delimiterBase64: inQuery('delimiterBase64', 'The delimiter in base64, for bytes that are not UTF-8.'),
  cursor: inQuery('cursor', 'The cursor from the previous page of the same scan. It cannot widen the range.'),
  keysOnly: inQuery('keys_only', 'Omits values.', { type: 'boolean', default: false }),
  scanMetadata: inQuery(
    'metadata',
    "Adds each key's `contentType` (unless it is the default), remaining `ttlMs`, and `leased` if it has a lease. " +
      'In a partition with leases, the page is then not read at one instant.',
    {
      type: 'boolean',
      default: false,
    },
  ),
  reverse: inQuery('reverse', 'Scans in descending order. `start` is still the lower bound.', {
    type: 'boolean',
    default: false,
  }),
  credentials: inQuery('credentials', 'Includes the roles and the hashes of the tokens.', {
    type: 'boolean',
    default: true,
  }),
  backupSince: inQuery('since', 'The `position` in the header of an earlier backup or increment.'),
  backupHold: {
    ...inQuery('hold', 'How long the nodes should keep their logs for the next increment: up to 2h.'),
    example: '5m',
  },
  backupStored: inQuery('stored', 'Reports for the metrics that the state at `since` is stored and can be restored.', {
    type: 'boolean',
    default: false,
  }),
  backupConfirm: inQuery(
    'confirm',
    'The backup counts in the metrics only after `POST /v1/backup/confirm`. With `hold`, it also marks the caller as a continuous backup.',
    {
      type: 'boolean',
      default: false,
    },
  ),
  maxPause: {
    ...inQuery(
      'max_pause',
      'The longest time for which one attempt may pause writes: 10ms to 2s. ' +
        'Default: 200ms, and more if the nodes are far apart.',
    ),
    example: '500ms',
  },
  removedPrefix: {
    ...inQuery('prefix', 'The non-empty prefix to delete. Either this or `prefixBase64` is required.'),
    example: 'user/',
  },
  confirm: {
    ...inQuery('confirm', 'Must equal `prefix`, to prevent accidental deletion.'),
    example: 'user/',
  },
  confirmBase64: inQuery('confirmBase64', 'Must equal `prefixBase64`.'),
  countCursor: inQuery(
    'cursor',
    'Counts in several requests: pass `0`, then each returned cursor until there is none, and add up the counts.',
  ),
  deleteCursor: inQuery(
    'cursor',
    'Deletes in several requests: pass `0`, then each returned cursor until there is none.',
  ),
  routeHeader: inHeader('Flotilla-Route', 'Same as the `route` parameter, which takes precedence.', {
    enum: ['redirect', 'forward'],
  }),
  timeoutMs: inHeader('Flotilla-Timeout-Ms', 'The request timeout in milliseconds.', {
    type: 'integer',
    minimum: 1,
    maximum: 60_000,
    default: 5000,
  }),
  failOnStall: inHeader(
    'Flotilla-Fail-On-Stall',
    'With `true`, the request does not wait for a key that a stalled transaction has locked. It fails at once, ' +
      'with `stalled` in the error.',
    { type: 'boolean' },
  ),
  leaderHints: inHeader(
    'Flotilla-Leader-Hints',
    'With `true` and JSON lines, the response has `Flotilla-Watch-Load`. While that is low, a bookmark names as ' +
      '`leader` any other node that leads most of the watched partitions, and so would send events sooner.',
    { type: 'boolean' },
  ),
  balanceHints: inHeader(
    'Flotilla-Balance-Hints',
    'With `true` and `Flotilla-Leader-Hints`, a node with a high load asks a few watches at a time to move. Their ' +
      'bookmark names as `quieter` a node that serves fewer watches.',
    { type: 'boolean' },
  ),
  listingPages: inHeader(
    'Flotilla-Listing-Pages',
    'With `true` and JSON lines, the initial listing may have `page` events in place of runs of puts. The data of each ' +
      'is a binary scan page in base64, without expiry times.',
    { type: 'boolean' },
  ),
  transactionsHeader: inHeader('Flotilla-Transactions', 'Like `transactions`.', { type: 'boolean' }),
  leaderOf: inHeader('Flotilla-Leader-Of', 'A partition whose leader the response should name.', { type: 'integer' }),
  lastEventId: inHeader('Last-Event-ID', 'Overrides `from`. Browsers send it when they reconnect.'),
  ifMatch: inHeader('If-Match', 'Requires the key to have one of these ETags. `*` requires it to exist.'),
  ifNoneMatch: inHeader(
    'If-None-Match',
    'Requires the key to have none of these ETags. `*` requires it to be absent. On a match, a read returns 304.',
  ),
  idempotencyKey: inHeader(
    'Idempotency-Key',
    'A retry with the same idempotency key returns the original response and is not applied again, for ten ' +
      'minutes by default.',
    { type: 'string', pattern: '^[\\x21-\\x7e]{1,128}$' },
  ),
  requestId: inHeader('X-Request-Id', 'A client-chosen request id, echoed in the response and in errors.', {
    type: 'string',
    pattern: '^[\\x21-\\x7e]{1,128}$',
  }),
} as const satisfies Record<string, OpenApiParameter>;

export type ParameterName = keyof typeof parameters;

export interface OpenApiHeader {
  readonly description: string;
  readonly schema: JsonSchema;
}

export const headers = {
  'Flotilla-Node': { description: 'The node that responded.', schema: nonEmptyText },
  'Flotilla-Cluster': { description: 'The id of the node’s cluster, once it has joined one.', schema: nonEmptyText },
  'Flotilla-Partition': { description: 'The partition of the key, or the one that caused the error.', schema: count },
  'Flotilla-Members': {
    description: 'A digest of the members and their addresses. When it changes, fetch `/v1/cluster` again.',
    schema: { type: 'string' },
  },
  'Flotilla-Partition-Count': { description: 'The number of partitions, which a split raises.', schema: count },
  'Flotilla-Term': { description: 'The term of the partition’s leader.', schema: count },
  'Flotilla-Leader-Of': {
    description: 'The partition from the request header of this name, a space, and its leader, if the node knows one.',
    schema: nonEmptyText,
  },
  'Flotilla-Leader': { description: 'The leader, if it is not the responding node.', schema: nonEmptyText },
  'Flotilla-Revision': { description: 'The revision at which the value was written.', schema: count },
  'Flotilla-Expires-At': {
    description: 'The expiry time, if the key has a TTL.',
    schema: { type: 'string', format: 'date-time' },
  },
  'Flotilla-Consistency': {
    description: 'The consistency level of the read.',
    schema: { enum: ['linearizable', 'stale'] },
  },
  'Flotilla-Staleness-Ms': {
    description: 'The stale read reflects every write committed at least this many milliseconds ago.',
    schema: count,
  },
  'Flotilla-Not-Held': {
    description: 'Present if the lock was no longer held with `token`: it had been released, broken or lost.',
    schema: { enum: ['true'] },
  },
  'Flotilla-Scan': {
    description: 'With `per-partition`, each partition is read linearizably. With `snapshot`, all at one instant.',
    schema: { enum: ['per-partition', 'snapshot'] },
  },
  'Flotilla-Watch-Load': {
    description: 'With `high`, the node serves many watches, so a client should not prefer it as the leader.',
    schema: { enum: ['low', 'high'] },
  },
  'Flotilla-Transactions': {
    description:
      'The watch sends whole transactions. If it is resumed, its second bookmark comes as soon as it has caught up.',
    schema: { const: 'true' },
  },
  'Idempotency-Replayed': {
    description: 'The response is replayed from an earlier request with the same idempotency key.',
    schema: { const: 'true' },
  },
  ETag: { description: 'The version of the value, role or file, in quotes.', schema: nonEmptyText },
  'Content-Disposition': { description: 'A name for the file.', schema: nonEmptyText },
  'Content-Encoding': {
    description: 'The body is compressed, if the request accepts that.',
    schema: { const: 'gzip' },
  },
  Location: {
    description:
      'The redirect target. For a 307, the same path and query on the leader, with `body_length` if the request has a body.',
    schema: text,
  },
  'Retry-After': { description: 'Seconds to wait before retrying.', schema: count },
  'WWW-Authenticate': { description: 'The `Bearer` challenge.', schema: nonEmptyText },
  'X-Request-Id': { description: 'The request id.', schema: nonEmptyText },
} as const satisfies Record<string, OpenApiHeader>;

export type HeaderName = keyof typeof headers;
