/** The routes for single keys. */
import type { ResponseDescription, OperationDescription, RouteDescription } from './types.ts';
import type { ErrorCode } from '../errors.ts';
import { putOptionNames } from '../put-options.ts';
import type { HeaderName, ParameterName } from './parameters.ts';

/** The headers that identify the partition and leader that served a key. */
export const origin = ['Flotilla-Partition', 'Flotilla-Term', 'Flotilla-Leader'] as const satisfies HeaderName[];
/** The errors that a write to any key can return. */
export const writeProblems = [
  'key_not_found',
  'request_in_progress',
  'precondition_failed',
  'idempotency_key_reused',
  'session_expired',
  'no_leader',
  'partition_stopped',
  'restoring',
  'txn_conflict',
  'outcome_unknown',
] as const satisfies ErrorCode[];
export const readProblems = ['no_leader', 'partition_stopped', 'restoring'] as const satisfies ErrorCode[];

const commonParameters = [
  'route',
  'consistency',
  'routeHeader',
  'timeoutMs',
  'failOnStall',
  'requestId',
] as const satisfies ParameterName[];
const readParameters = [
  'route',
  'readConsistency',
  'maxStaleness',
  'fallback',
  'routeHeader',
  'timeoutMs',
  'requestId',
] as const;
const writeParameters = [...commonParameters, 'ifMatch', 'ifNoneMatch', 'idempotencyKey'] as const;

interface KeyEncoding {
  readonly parameter: ParameterName;
  /** Appended to each operation id. */
  readonly suffix: string;
  readonly noun: string;
}

const asText: KeyEncoding = { parameter: 'key', suffix: '', noun: 'a key' };
const asBase64: KeyEncoding = { parameter: 'keyBase64', suffix: 'Base64', noun: 'a key given as base64url' };

export const keyRoutes: readonly RouteDescription[] = [
  { path: '/v1/kv/{key}', operations: operationsOn(asText) },
  { path: '/v1/kv64/{keyBase64}', operations: operationsOn(asBase64) },
];

function operationsOn(encoding: KeyEncoding): RouteDescription['operations'] {
  return { get: read(encoding), put: write(encoding), delete: remove(encoding) };
}

function read({ parameter, suffix, noun }: KeyEncoding): OperationDescription {
  const freshness = ['Flotilla-Consistency', 'Flotilla-Staleness-Ms'] as const;
  const version: HeaderName[] = ['ETag', 'Flotilla-Revision', 'Flotilla-Expires-At', ...freshness, ...origin];
  return {
    operationId: `getKey${suffix}`,
    tag: 'keys',
    summary: `Read ${noun}`,
    parameters: [parameter, ...readParameters, 'ifMatch', 'ifNoneMatch'],
    responses: [
      {
        status: 200,
        description: 'The value, byte for byte, with the Content-Type it was stored with.',
        headers: version,
        content: { type: 'bytes' },
      },
      { status: 304, description: 'Not modified: the ETag matches `If-None-Match`.', headers: version },
    ],
    problems: ['not_leader', 'invalid_key', 'key_not_found', 'precondition_failed', 'too_stale', ...readProblems],
  };
}

function write({ parameter, suffix, noun }: KeyEncoding): OperationDescription {
  const success = (status: number, description: string): ResponseDescription => ({
    status,
    description,
    headers: ['ETag', 'Idempotency-Replayed', ...origin],
    content: { type: 'json', schema: 'putResult' },
  });
  return {
    operationId: `putKey${suffix}`,
    tag: 'keys',
    summary: `Write ${noun}`,
    description:
      'Responds once the write is durable on a majority of replicas. The Content-Type is stored with the value.',
    parameters: [parameter, 'ttl', ...putOptionNames, ...writeParameters, 'bodyLength'],
    body: { type: 'bytes' },
    responses: [success(200, 'The value was replaced.'), success(201, 'The key was created.')],
    problems: [
      'not_leader',
      'invalid_key',
      'invalid_ttl',
      'lease_not_found',
      'feature_not_enabled',
      'value_too_large',
      'unsupported_media_type',
      'disk_full',
      ...writeProblems.filter((code) => code !== 'key_not_found'),
    ],
  };
}

function remove({ parameter, suffix, noun }: KeyEncoding): OperationDescription {
  return {
    operationId: `deleteKey${suffix}`,
    tag: 'keys',
    summary: `Delete ${noun}`,
    parameters: [parameter, ...writeParameters],
    responses: [
      {
        status: 200,
        description: 'The key was deleted.',
        headers: ['Idempotency-Replayed', ...origin],
        content: { type: 'json', schema: 'deleteResult' },
      },
    ],
    problems: ['not_leader', 'invalid_key', ...writeProblems],
  };
}
