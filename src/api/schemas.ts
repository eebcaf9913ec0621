/** JSON schemas (draft 7) of every JSON body that is answered, and of those that are taken. Nothing else may appear: `additionalProperties` is false throughout. */
import { authRequestSchemas, authSchemas, type AuthRequestBodies } from './auth-schemas.ts';
import { monitorSchemas } from './monitor-schemas.ts';
import {
  addNode,
  certificates,
  cluster,
  operations,
  partition,
  plan,
  restoreSchemas,
  revokeCertificate,
  setReplicas,
  upgrade,
  type AddNodeBody,
} from './cluster-schemas.ts';
import { errorTable } from './errors.ts';
import { leaseRequestSchemas, leaseSchemas, type LeaseRequestBodies } from './lease-schemas.ts';
import { operationsMax } from './limits.ts';
import { lockRequestSchemas, lockSchemas, type LockRequestBodies } from './lock-schemas.ts';
import {
  anyObject,
  base64,
  count,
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
  type JsonSchema,
} from './schema-parts.ts';

const problem: JsonSchema = object(
  {
    type: name,
    title: name,
    status: { enum: [...new Set(Object.values(errorTable).map((entry) => entry.status))] },
    detail: name,
    code: { enum: Object.keys(errorTable) },
    outcome: { enum: ['not_applied', 'unknown'] },
    retryable: { type: 'boolean' },
    requestId: name,
  },
  { partition: count, leader: name, revision: count, stalled: { enum: [true] } },
);

/** Of one operation of a batch or a transaction. */
const result: JsonSchema = {
  oneOf: [
    withKey(
      { status: { enum: [200, 201] }, revision: count, etag: name, created: { type: 'boolean' } },
      { expiresAt: time },
    ),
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
};

/** One key of a scan; its value is left out where only keys were asked for. */
const scanned: JsonSchema = {
  oneOf: ['key', 'keyBase64'].flatMap((keyName) =>
    [{}, { value: text }, { valueBase64: base64 }].map((valuePart) =>
      object(
        { [keyName]: keyName === 'key' ? name : base64, ...valuePart, revision: count, etag: name },
        { expiresAt: time, contentType: name, ttlMs: count, leased: { const: true } },
      ),
    ),
  ),
};

/** A folder of a scan with a delimiter. */
const folder: JsonSchema = { oneOf: [object({ prefix: name }), object({ prefixBase64: base64 })] };

const changed = { revision: count, etag: name, partition: count };

export const schemas = {
  scan: object({ items: list(scanned) }, { prefixes: list(folder), cursor: name }),
  /** A line of a scan that streams. */
  scanLine: {
    oneOf: [
      scanned,
      folder,
      object({ end: { const: true }, count }, { cursor: name }),
      object({ end: { const: false }, count, error: problem }, { cursor: name }),
    ],
  },
  /** A line of a watch: what happened to a key, that nothing is missing so far, or why it ends. */
  watchLine: {
    oneOf: [
      ...[{ value: text }, { valueBase64: base64 }].map((valuePart) =>
        object({
          event: { const: 'put' },
          cursor: name,
          data: withKey({ ...valuePart, ...changed }, { contentType: name }),
        }),
      ),
      object({ event: { enum: ['delete', 'expire'] }, cursor: name, data: withKey(changed) }),
      object({ event: { const: 'bookmark' }, cursor: name }),
      object({ event: { const: 'synced' }, cursor: name }),
      object({ event: { const: 'end' }, data: problem }),
    ],
  },
  watchCursor: object({ cursor: name }),
  prefixDelete: object({ deleted: count }, { cursor: name }),
  putResult: withKey({ revision: count, partition: count, created: { type: 'boolean' } }, { expiresAt: time }),
  deleteResult: withKey({ revision: count, deleted: { const: true } }),
  batch: object({ results: list(result) }),
  batchesLine: {
    oneOf: [
      object({ batch: count, servedBy: list(name), results: list(result) }),
      object({ batch: count, servedBy: list(name), succeeded: { type: 'boolean' }, results: list(result) }),
      object({ batch: count, error: problem }),
    ],
  },
  session: object({ id: name, ttlMs: count }),
  transaction: object({ succeeded: { type: 'boolean' }, results: list(result) }),
  simpleSet: {
    oneOf: [withKey({ value: text, revision: count }), withKey({ valueBase64: base64, revision: count })],
  },
  simpleGet: {
    oneOf: [withKey({ value: text }), withKey({ valueBase64: base64 })],
  },
  simpleDelete: withKey({ deleted: { const: true } }),
  problem,
  cluster,
  dashboard: object({ cluster, partitions: list(partition) }),
  partition,
  partitions: list(partition),
  leader: object({ id: count, leader: name, term: count }),
  plan,
  operations,
  certificates,
  upgrade,
  ...restoreSchemas,
  ...monitorSchemas,
  ...authSchemas,
  ...leaseSchemas,
  ...lockSchemas,
  locate: withKey({ hash, partition: count, leader: nodeIdOrNull, replicas: list(name) }),
  livez: object({ status: { const: 'ok' }, nodeId: name }),
  readyz: object(
    { status: { enum: ['ready', 'not_ready'] }, nodeId: name, reasons: list(text) },
    { warnings: list(text) },
  ),
  /** As far as we vouch for it: what stands in it is OpenAPI's own. */
  openApi: object({
    openapi: { const: '3.1.0' },
    info: anyObject,
    servers: list(anyObject),
    security: list(anyObject),
    tags: list(anyObject),
    paths: anyObject,
    components: anyObject,
  }),
} as const satisfies Record<string, JsonSchema>;

export type SchemaName = keyof typeof schemas;

/** One of the two, as the schemas see to. */
export interface KeyFields {
  readonly key?: string;
  readonly keyBase64?: string;
}

/** One of the two. */
export interface ValueFields {
  readonly value?: string | undefined;
  readonly valueBase64?: string | undefined;
}

interface ConditionFields {
  readonly ifMatch?: string;
  readonly ifNoneMatch?: string;
}

export type JsonOperation =
  | (KeyFields & { readonly op: 'get' })
  | (KeyFields & ConditionFields & { readonly op: 'delete' })
  | (KeyFields &
      ConditionFields & { readonly op: 'increment'; readonly by?: string | number; readonly ttl?: string | number })
  | (KeyFields & ConditionFields & { readonly op: 'touch'; readonly ttl: string | number })
  | (KeyFields &
      ValueFields &
      ConditionFields & {
        readonly op: 'put';
        readonly ttl?: string | number;
        readonly keepTtl?: boolean;
        readonly lease?: string;
        readonly contentType?: string;
      });

export interface JsonComparison extends KeyFields, ValueFields {
  readonly exists?: boolean;
  readonly revision?: number;
  readonly etag?: string;
}

export interface JsonTransaction {
  readonly compare?: readonly JsonComparison[];
  readonly then?: readonly JsonOperation[];
  readonly else?: readonly JsonOperation[];
}

export type JsonBatch = { readonly idempotencyKey?: string } & (
  | { readonly ops: readonly JsonOperation[] }
  | { readonly txn: JsonTransaction }
);

/** What a request body holds once its schema has passed it. */
export interface RequestBodies extends AuthRequestBodies, LeaseRequestBodies, LockRequestBodies {
  readonly batch: { readonly ops: readonly JsonOperation[] };
  readonly batches: { readonly batches: readonly JsonBatch[] };
  readonly transaction: JsonTransaction;
  readonly moveLeader: { readonly nodeId: string };
  readonly addNode: AddNodeBody;
  readonly revokeCertificate: { readonly serial: string; readonly force?: boolean };
  readonly setReplicas: { readonly factor: number };
  readonly simpleSet: KeyFields & {
    readonly value?: unknown;
    readonly valueBase64?: string;
    readonly ttl?: string | number;
  };
}

const lifetime: JsonSchema = { type: ['string', 'number'] };
/** Decimal text carries the 64-bit integers that a JSON number cannot. */
const amount: JsonSchema = { type: ['string', 'number'] };
const conditionFields = { ifMatch: text, ifNoneMatch: text };

/**
 * Operations are told apart by `op` first, so that a mistake is named by what was meant. `description`: of each of them; whoever sends a
 * field that it does not have is told it.
 */
function operationList(conditions: Readonly<Record<string, JsonSchema>>, description?: string): JsonSchema {
  const putOptions = {
    ...conditions,
    ttl: lifetime,
    keepTtl: { type: 'boolean' },
    lease: text,
    contentType: text,
  } as const;
  const oneOf = [
    oneOfPairs({ op: { const: 'get' } }, {}, ['key']),
    oneOfPairs({ op: { const: 'delete' } }, conditions, ['key']),
    oneOfPairs({ op: { const: 'put' } }, putOptions, ['key', 'value']),
    oneOfPairs({ op: { const: 'increment' } }, { ...conditionFields, by: amount, ttl: lifetime }, ['key']),
    oneOfPairs({ op: { const: 'touch' }, ttl: lifetime }, conditionFields, ['key']),
  ].map((one) => (description === undefined ? one : { ...one, description }));
  const operation = { type: 'object', required: ['op'], discriminator: { propertyName: 'op' }, oneOf };
  return { ...list(operation), maxItems: operationsMax };
}

const idempotencyKey: JsonSchema = {
  type: 'string',
  pattern: '^[!-~]{1,128}$',
  description: '1 to 128 visible ASCII characters, without spaces',
};
const batchOperations = operationList(conditionFields);
/** An operation that failed alone would leave the others applied. The route checks the exception. */
const transactionOperations = operationList(
  {},
  'Operations in a transaction cannot have their own conditions, except an increment or touch that is alone in its ' +
    'branch. Use compare with etag or exists.',
);
/** A command carries no larger number. */
const revision: JsonSchema = { ...count, maximum: Number.MAX_SAFE_INTEGER };
const comparison: JsonSchema = {
  ...oneOfPairs({}, { exists: { type: 'boolean' }, revision, etag: text, value: text, valueBase64: text }, ['key']),
  not: needs('value', 'valueBase64'),
};

const transaction = object(
  {},
  {
    compare: { ...list(comparison), maxItems: operationsMax },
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
        ...object({}, { ops: batchOperations, txn: transaction, idempotencyKey }),
        oneOf: [needs('ops'), needs('txn')],
      },
    },
  }),
  transaction,
  moveLeader: object({ nodeId: name }),
  addNode,
  revokeCertificate,
  setReplicas,
  ...authRequestSchemas,
  ...leaseRequestSchemas,
  ...lockRequestSchemas,
  // A value of any type, and a lifetime in seconds also as a number.
  simpleSet: oneOfPairs({}, { value: {}, ttl: lifetime }, ['key', 'value']),
} as const satisfies Record<keyof RequestBodies, JsonSchema>;
