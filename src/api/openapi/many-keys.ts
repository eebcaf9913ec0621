/** The routes that take several keys in one request. */
import { binaryPageType } from '../binary-page.ts';
import { origin, readProblems, writeProblems } from './keys.ts';
import { jsonBody, type RouteDescription } from './types.ts';

export const manyKeysRoutes: readonly RouteDescription[] = [
  {
    path: '/v1/kv',
    operations: {
      get: {
        operationId: 'scan',
        tag: 'many keys',
        summary: 'Scan keys in order',
        description:
          'Scans all partitions in bytewise key order, as of one instant. A page ends at `limit` or at a size limit of a few ' +
          'megabytes, and has a cursor if more keys may follow. With `Accept: application/x-ndjson`, the ' +
          'response has one line per key or folder, in order, and a final status line. With ' +
          `\`Accept: ${binaryPageType}\`, the page has the binary form that the HTTP API reference describes.`,
        parameters: [
          'prefix',
          'prefixBase64',
          'start',
          'startBase64',
          'end',
          'endBase64',
          'after',
          'afterBase64',
          'delimiter',
          'delimiterBase64',
          'limit',
          'cursor',
          'keysOnly',
          'scanMetadata',
          'reverse',
          'scanConsistency',
          'atSnapshot',
          'scanPaging',
          'mark',
          'route',
          'timeoutMs',
          'failOnStall',
          'requestId',
        ],
        responses: [
          {
            status: 200,
            description:
              'A page of keys, with a cursor if more may follow. It can be short or empty if reading is slow.',
            headers: ['Flotilla-Scan', 'Flotilla-Consistency'],
            content: { type: 'json', schema: 'scan', lines: 'scanLine', binary: binaryPageType },
          },
        ],
        problems: ['invalid_key', 'feature_not_enabled', 'txn_conflict', 'snapshot_expired', ...readProblems],
      },
      delete: {
        operationId: 'deletePrefix',
        tag: 'many keys',
        summary: 'Delete all keys with a prefix',
        description:
          'Not atomic: a key written meanwhile may survive. Runs until it is complete, unless `Flotilla-Timeout-Ms` ' +
          'or `cursor` is given. After a failure, send the request again to delete the rest. The `deleted` of an ' +
          'error whose outcome is unknown is a minimum.',
        parameters: [
          'removedPrefix',
          'prefixBase64',
          'confirm',
          'confirmBase64',
          'deleteCursor',
          'route',
          'timeoutMs',
          'requestId',
        ],
        responses: [
          {
            status: 200,
            description:
              'The number of keys that this request deleted. A response with a `cursor` also has `atLeast`, which is true ' +
              'if a step timed out and may have deleted more. Otherwise the number is exact.',
            content: { type: 'json', schema: 'prefixDelete' },
          },
        ],
        problems: ['invalid_key', 'no_leader', 'partition_stopped', 'restoring', 'txn_conflict', 'outcome_unknown'],
      },
    },
  },
  {
    path: '/v1/count',
    operations: {
      get: {
        operationId: 'count',
        tag: 'many keys',
        summary: 'Count the keys in a range',
        description:
          'Counts the keys that a scan would list, as of one instant, without transferring them. Runs until it is ' +
          'complete, unless `Flotilla-Timeout-Ms` or `cursor` is given.',
        parameters: [
          'prefix',
          'prefixBase64',
          'start',
          'startBase64',
          'end',
          'endBase64',
          'after',
          'afterBase64',
          'countCursor',
          'scanConsistency',
          'atSnapshot',
          'route',
          'timeoutMs',
          'failOnStall',
          'requestId',
        ],
        responses: [
          {
            status: 200,
            description: 'The number of keys that this request counted, with a cursor if the count is unfinished.',
            content: { type: 'json', schema: 'count' },
          },
        ],
        problems: ['invalid_key', 'feature_not_enabled', 'snapshot_expired', ...readProblems],
      },
    },
  },
  {
    path: '/v1/batch',
    operations: {
      post: {
        operationId: 'batch',
        tag: 'many keys',
        summary: 'Run a batch of operations',
        description:
          'The keys may be in any partitions. Each operation is atomic and has its own status; the batch is not atomic. ' +
          'Operations on one key run in order, also across retries with the same `Idempotency-Key`, and each write has ' +
          'its own ETag. An operation that could overtake a failed one on its key is skipped and reports the same error. ' +
          'One malformed operation refuses the whole batch. `increment` adds `by` (default 1) to a 64-bit decimal ' +
          'counter and returns it as `value`; its `ttl` applies if the counter has none. `touch` sets a new TTL and keeps ' +
          'the ETag. A `put` with `keepTtl` leaves the expiry time of an existing key unchanged, and one with `lease` is deleted ' +
          'when that lease ends. A `put` with `keepLease` leaves an existing key attached to its lease, and so does an ' +
          '`increment` unless `keepLease` is false.',
        parameters: ['route', 'routeHeader', 'timeoutMs', 'failOnStall', 'idempotencyKey', 'requestId'],
        body: jsonBody('batch', {
          ops: [
            { op: 'put', key: 'user/1', value: 'Ada', ttl: '60s' },
            { op: 'get', key: 'user/2' },
            { op: 'delete', key: 'user/3' },
          ],
        }),
        responses: [
          {
            status: 200,
            description: 'One result per operation, in request order.',
            content: { type: 'json', schema: 'batch' },
          },
        ],
        problems: [
          'invalid_key',
          'invalid_ttl',
          'feature_not_enabled',
          'value_too_large',
          'unsupported_media_type',
          'no_leader',
          'restoring',
          'session_expired',
        ],
      },
    },
  },
  {
    path: '/v1/batches',
    operations: {
      post: {
        operationId: 'batches',
        tag: 'many keys',
        summary: 'Run independent batches and transactions concurrently',
        description:
          'Each batch runs as in `POST /v1/batch`, with its own `idempotencyKey`. The response has one line per batch, ' +
          'sent when that batch completes, so a slow partition delays only the batches that use it. A line has the ' +
          "batch's index, and its results or the error that refused it. `servedBy` lists the leaders that served it. " +
          'An item with `txn` instead of `ops` runs as in `POST /v1/txn`, but cannot contain a get. ' +
          'A batch of puts and deletes may have `idempotencyKeys` instead of `idempotencyKey`: one for each ' +
          'operation, which acts as the `Idempotency-Key` of a `PUT` or `DELETE`. They cannot be keys of retry slots.',
        parameters: ['route', 'routeHeader', 'timeoutMs', 'failOnStall', 'requestId'],
        body: jsonBody('batches', {
          batches: [{ ops: [{ op: 'put', key: 'user/1', value: 'Ada' }] }, { ops: [{ op: 'get', key: 'user/2' }] }],
        }),
        responses: [
          {
            status: 200,
            description: 'One line per batch, in order of completion.',
            content: { type: 'lines', lines: 'batchesLine' },
          },
        ],
        problems: ['value_too_large', 'unsupported_media_type'],
      },
    },
  },
  {
    path: '/v1/sessions',
    operations: {
      post: {
        operationId: 'createSession',
        tag: 'many keys',
        summary: 'Get a client id for retry slots',
        description:
          'For `ttlMs`, writes may use `flotilla-session:ID:SLOT:SEQUENCE` as their `Idempotency-Key`. Each retry slot ' +
          'has one request in flight. A higher sequence number releases the results of earlier requests.',
        parameters: ['requestId'],
        responses: [{ status: 200, description: 'A new client id.', content: { type: 'json', schema: 'session' } }],
        problems: ['feature_not_enabled', 'no_leader'],
      },
    },
  },
  {
    path: '/v1/txn',
    operations: {
      post: {
        operationId: 'transaction',
        tag: 'many keys',
        summary: 'Run a transaction',
        description:
          'Runs `then` if every condition in `compare` holds, and `else` otherwise. Atomic and strictly ' +
          'serializable. Keys of one partition, such as those with the same `{tag}`, take one log entry, and ' +
          'others a two-phase commit. The writes in one partition share a revision. ' +
          'Each mark in `ranges`, from a scan with `mark=true`, is a further comparison: no key in the range of its ' +
          'page was added, changed or deleted since. It can also fail without a change, if the mark is too old. ' +
          'A value that the transaction itself overwrites has an ETag that never matches. ' +
          'If an `increment` or `touch` is rejected, nothing is changed.',
        parameters: ['route', 'routeHeader', 'timeoutMs', 'failOnStall', 'idempotencyKey', 'requestId', 'bodyLength'],
        body: jsonBody('transaction', {
          compare: [{ key: '{user/1}/name', exists: false }],
          then: [{ op: 'put', key: '{user/1}/name', value: 'Ada' }],
          else: [{ op: 'get', key: '{user/1}/name' }],
        }),
        responses: [
          {
            status: 200,
            description: 'Whether all comparisons held, and the results of the branch that ran.',
            headers: ['Idempotency-Replayed', ...origin],
            content: { type: 'json', schema: 'transaction' },
          },
        ],
        problems: [
          'not_leader',
          'invalid_key',
          'invalid_ttl',
          'cross_partition',
          'lease_not_found',
          'feature_not_enabled',
          'not_an_integer',
          'integer_overflow',
          'value_too_large',
          'unsupported_media_type',
          'disk_full',
          ...writeProblems.filter((code) => code !== 'key_not_found' && code !== 'precondition_failed'),
        ],
      },
    },
  },
];
