/** The JSON schemas (draft 7) of all request and response bodies, and their types. Unknown fields are invalid. */
import { authRequestSchemas, authSchemas } from './auth-schemas.ts';
import { diagnosisSchemas } from './diagnosis-schemas.ts';
import { monitorSchemas } from './monitor-schemas.ts';
import { clusterRequestSchemas, clusterSchemas } from './cluster-schemas.ts';
import { errorCodes, errorTable } from './errors.ts';
import { leaseRequestSchemas, leaseSchemas } from './lease-schemas.ts';
import { operationsMax, rangesMax } from './limits.ts';
import { lockRequestSchemas, lockSchemas } from './lock-schemas.ts';
import { putOptionSchemas } from './put-options.ts';
import {
  anyObject,
  base64,
  condition,
  count,
  duration,
  flag,
  hash,
  list,
  name,
  needs,
  nodeIdOrNull,
  object,
  oneOfPairs,
  text,
  time,
  withKey,
  type Properties,
} from './schema-parts.ts';
import type { FieldPaths, InferJson, UnlessMismatched } from './schema-types.ts';

const problem = object(
  {
    type: name,
    title: name,
    status: { enum: [...new Set(Object.values(errorTable).map((entry) => entry.status))] },
    detail: name,
    code: { enum: errorCodes },
    outcome: { enum: ['not_applied', 'unknown'] },
    retryable: flag,
    requestId: name,
  },
  { partition: count, leader: name, revision: count, stalled: { enum: [true] }, deleted: count, keyBytesMax: count },
);

/** The result of one operation of a batch or a transaction. */
const result = {
  oneOf: [
    withKey({ status: { enum: [200, 201] }, revision: count, etag: name, created: flag }, { expiresAt: time }),
    withKey({ status: { const: 200 }, revision: count, deleted: { const: true } }),
    withKey(
      { status: { const: 200 }, revision: count, etag: name, value: text },
      { contentType: name, expiresAt: time },
    ),
    withKey(
      { status: { const: 200 }, revision: count, etag: name, valueBase64: base64 },
      { contentType: name, expiresAt: time },
    ),
    withKey({ status: { type: 'integer', minimum: 400 }, error: problem }, { revision: count, etag: name }),
  ],
} as const;

/** The forms of one key in a scan. The value is omitted with `keys_only`. */
function scanItems<const Key extends Properties>(key: Key) {
  const version = { revision: count, etag: name };
  const optional = { expiresAt: time, contentType: name, ttlMs: count, leased: { const: true } } as const;
  return [
    object({ ...key, ...version }, optional),
    object({ ...key, value: text, ...version }, optional),
    object({ ...key, valueBase64: base64, ...version }, optional),
  ] as const;
}

const scanned = { oneOf: [...scanItems({ key: name }), ...scanItems({ keyBase64: base64 })] };

/** A folder of a scan with a delimiter. */
const folder = { oneOf: [object({ prefix: name }), object({ prefixBase64: base64 })] } as const;

const changed = { revision: count, etag: name, partition: count };

/** The three forms of a change in a watch. */
function changeEvents<const Resuming extends Properties>(resuming: Resuming) {
  const put = { event: { const: 'put' }, ...resuming } as const;
  return [
    object({ ...put, data: withKey({ value: text, ...changed }, { contentType: name }) }),
    object({ ...put, data: withKey({ valueBase64: base64, ...changed }, { contentType: name }) }),
    object({ event: { enum: ['delete', 'expire'] }, ...resuming, data: withKey(changed) }),
  ] as const;
}

export const schemas = {
  scan: object({ items: list(scanned) }, { prefixes: list(folder), cursor: name, mark: name, snapshot: name }),
  /** One line of a streamed scan. */
  scanLine: {
    oneOf: [
      scanned,
      folder,
      object({ end: { const: true }, count }, { cursor: name }),
      object({ end: { const: false }, count, error: problem }, { cursor: name, snapshot: name }),
    ],
  },
  /** One line of a watch: a change or a transaction, a bookmark, the end of the initial listing, or the error that ends the stream. */
  watchLine: {
    oneOf: [
      ...changeEvents({ cursor: name }),
      object({ event: { const: 'bookmark' }, cursor: name }, { leader: name, quieter: name }),
      object({ event: { const: 'synced' }, cursor: name }),
      object({ event: { const: 'end' }, data: problem }),
      object({ event: { const: 'page' }, cursor: name, data: base64 }),
      object({
        event: { const: 'transaction' },
        cursor: name,
        data: object({ changes: list({ oneOf: changeEvents({}) }) }, { backlog: { const: true } }),
      }),
    ],
  },
  watchCursor: object({ cursor: name }),
  count: object({ count }, { cursor: name }),
  snapshot: object({ snapshot: name, ttlMs: count }),
  snapshotItems: object({ items: list(scanned) }, { unread: list(count) }),
  prefixDelete: object({ deleted: count }, { atLeast: flag, cursor: name }),
  putResult: withKey({ revision: count, partition: count, created: flag }, { expiresAt: time }),
  deleteResult: withKey({ revision: count, deleted: { const: true } }),
  batch: object({ results: list(result) }),
  batchesLine: {
    oneOf: [
      object({ batch: count, servedBy: list(name), results: list(result) }),
      object({ batch: count, servedBy: list(name), succeeded: flag, results: list(result) }, { markExpired: flag }),
      object({ batch: count, error: problem }),
    ],
  },
  session: object({ id: name, ttlMs: count }),
  transaction: object({ succeeded: flag, results: list(result) }, { markExpired: flag }),
  simpleSet: {
    oneOf: [withKey({ value: text, revision: count }), withKey({ valueBase64: base64, revision: count })],
  },
  simpleGet: {
    oneOf: [withKey({ value: text }), withKey({ valueBase64: base64 })],
  },
  simpleDelete: withKey({ deleted: { const: true } }),
  problem,
  ...clusterSchemas,
  ...monitorSchemas,
  ...diagnosisSchemas,
  ...authSchemas,
  ...leaseSchemas,
  ...lockSchemas,
  locate: withKey({ hash, partition: count, leader: nodeIdOrNull, replicas: list(name) }),
  livez: object({ status: { const: 'ok' }, nodeId: name }),
  readyz: object(
    { status: { enum: ['ready', 'not_ready'] }, nodeId: name, reasons: list(text) },
    {
      warnings: list(text),
      diskStalledMs: count,
      noData: {
        ...object({ members: list(text), quarantined: { type: 'boolean' } }),
        description:
          'Present while the node has no data and waits to join. It asks the `members` at these URLs. With ' +
          '`quarantined`, its earlier data is in a quarantined directory.',
      },
    },
  ),
  /** Only the top level. The OpenAPI specification defines the rest. */
  openApi: object({
    openapi: { const: '3.1.0' },
    info: anyObject,
    servers: list(anyObject),
    security: list(anyObject),
    tags: list(anyObject),
    paths: anyObject,
    components: anyObject,
  }),
} as const satisfies Properties;

export type SchemaName = keyof typeof schemas;

/** A response body as a client parses it. */
export type ResponseBody<Name extends SchemaName> = InferJson<(typeof schemas)[Name]>;
/** A response body as the server builds it: an optional field may be undefined. */
export type OutgoingBody<Name extends SchemaName> = InferJson<(typeof schemas)[Name], undefined>;
/** Unlike `ResponseBody<'watchLine'>`, this union can be narrowed by `event`. It omits the events that are opt-in. */
export type WatchLine = Exclude<InferJson<(typeof schemas.watchLine.oneOf)[number]>, { event: 'page' | 'transaction' }>;

/**
 * The body of a response, provided that the client's public type `Public` has exactly its fields, apart from those in
 * `Undocumented`. Converting the body to `Public` then checks the types of the fields. Keep this type out of the
 * client's exported signatures: the declarations of the schemas are not published.
 */
export type Documented<Name extends SchemaName, Public, Undocumented = never> = UnlessMismatched<
  | Exclude<FieldPaths<ResponseBody<Name>>, FieldPaths<Public> | Undocumented>
  | Exclude<FieldPaths<Public>, FieldPaths<ResponseBody<Name>>>,
  ResponseBody<Name>
>;

/** The request bodies, once they have been validated. */
export type RequestBodies = {
  readonly [Name in keyof typeof requestSchemas]: InferJson<(typeof requestSchemas)[Name]>;
};
export type JsonOperation = InferJson<typeof batchOperations.items>;
export type JsonComparison = InferJson<typeof comparison>;
export type JsonTransaction = RequestBodies['transaction'];
export type JsonBatch = { readonly idempotencyKey?: string; readonly idempotencyKeys?: readonly string[] } & (
  | RequestBodies['batch']
  | { readonly txn: JsonTransaction }
);
/** The schemas require exactly one field of each of these pairs. */
export type KeyFields = Pick<JsonComparison, 'key' | 'keyBase64'>;
export type ValueFields = Pick<InferJson<typeof comparison, undefined>, 'value' | 'valueBase64'>;

/** Decimal text carries the 64-bit integers that a JSON number cannot. */
const amount = { type: ['string', 'number'] } as const;
const conditionFields = { ifMatch: condition(text), ifNoneMatch: condition(text) };

/**
 * The discriminator selects an operation's schema by `op`, so that a validation error refers to the intended operation.
 * `description` is appended to the error for an unknown field.
 */
function operationList<Conditions extends Properties>(conditions: Conditions, description?: string) {
  const putOptions = { ...conditions, ttl: duration, ...putOptionSchemas, contentType: text };
  const oneOf = [
    oneOfPairs({ op: { const: 'get' } }, {}, ['key']),
    oneOfPairs({ op: { const: 'delete' } }, conditions, ['key']),
    oneOfPairs({ op: { const: 'put' } }, putOptions, ['key', 'value']),
    oneOfPairs({ op: { const: 'increment' } }, { ...conditionFields, by: amount, ttl: duration, keepLease: flag }, [
      'key',
    ]),
    oneOfPairs({ op: { const: 'touch' }, ttl: duration }, conditionFields, ['key']),
  ].map((one) => (description === undefined ? one : { ...one, description }));
  const operation = { type: 'object', required: ['op'], discriminator: { propertyName: 'op' }, oneOf };
  return { ...list(operation), maxItems: operationsMax };
}

const idempotencyKey = {
  type: 'string',
  pattern: '^[!-~]{1,128}$',
  description: '1 to 128 visible ASCII characters, without spaces',
} as const;
const idempotencyKeys = { ...list(idempotencyKey), maxItems: operationsMax } as const;
const batchOperations = operationList(conditionFields);
/** No conditions: one failed operation would leave the others applied. The route enforces the exception below. */
const transactionOperations = operationList(
  {},
  'Operations in a transaction cannot have their own conditions, except an increment or touch that is alone in its ' +
    'branch. Use compare with etag or exists.',
);
/** A command cannot encode a larger number. */
const revision = { ...count, maximum: Number.MAX_SAFE_INTEGER } as const;
const comparedFields = {
  exists: condition(flag),
  revision: condition(revision),
  etag: condition(text),
  value: condition(text),
  valueBase64: condition(text),
};
const comparison = {
  ...oneOfPairs({}, comparedFields, ['key']),
  not: needs('value', 'valueBase64'),
} as const;

const transaction = object(
  {},
  {
    compare: { ...list(comparison), maxItems: operationsMax },
    ranges: { ...list(name), maxItems: rangesMax },
    then: transactionOperations,
    else: transactionOperations,
  },
);

export const requestSchemas = {
  batch: object({ ops: batchOperations }),
  batches: object({
    batches: {
      type: 'array',
      minItems: 1,
      maxItems: operationsMax,
      items: {
        ...object({}, { ops: batchOperations, txn: transaction, idempotencyKey, idempotencyKeys }),
        oneOf: [needs('ops'), needs('txn')],
      },
    },
  }),
  transaction,
  snapshotKeys: object({ keys: { ...list(oneOfPairs({}, {}, ['key'])), minItems: 1, maxItems: operationsMax } }),
  ...clusterRequestSchemas,
  ...authRequestSchemas,
  ...leaseRequestSchemas,
  ...lockRequestSchemas,
  // The value may be any JSON.
  simpleSet: oneOfPairs({}, { value: {}, ttl: duration }, ['key', 'value']),
} as const satisfies Properties;
