import { origin, readProblems, writeProblems } from './keys.ts';
import type { HeaderName, ParameterName } from './parameters.ts';
import { jsonBody, type BodyDescription, type OperationDescription, type RouteDescription } from './types.ts';

const writeParameters = ['timeoutMs', 'ifMatch', 'ifNoneMatch', 'idempotencyKey', 'requestId'] as const;
const valueHeaders: readonly HeaderName[] = [
  'ETag',
  'Flotilla-Revision',
  'Flotilla-Expires-At',
  'Flotilla-Consistency',
  ...origin,
];
const setBody = jsonBody('simpleSet', { key: 'user/1', value: 'Ada', ttl: '60s' });

export const simpleRouteDescriptions: readonly RouteDescription[] = [
  {
    path: '/set',
    withoutHead: true,
    operations: {
      post: setOperation('setByBody', { body: setBody }),
      get: setOperation('setByQuery', { parameters: ['simpleKeyInQuery', 'simpleValueInQuery', 'ttl'] }),
    },
  },
  { path: '/put', operations: { put: setOperation('putByBody', { body: setBody }) } },
  {
    path: '/set/{key}/{value}',
    operations: { post: setOperation('setByPath', { parameters: ['simpleKeyInPath', 'simpleValueInPath'] }) },
  },
  { path: '/get', operations: { get: getOperation('getByQuery', 'simpleKeyInQuery') } },
  { path: '/get/key={key}', operations: { get: getOperation('getByPath', 'simpleKey') } },
  {
    path: '/delete',
    operations: {
      delete: {
        operationId: 'deleteByQuery',
        tag: 'simple routes',
        summary: 'Delete a key',
        parameters: ['simpleKeyInQuery', ...writeParameters],
        responses: [
          {
            status: 200,
            description: 'The key was deleted.',
            headers: ['Idempotency-Replayed', ...origin],
            content: { type: 'json', schema: 'simpleDelete' },
          },
        ],
        problems: ['invalid_key', ...writeProblems],
      },
    },
  },
];

function setOperation(
  operationId: string,
  from: { readonly parameters?: readonly ParameterName[]; readonly body?: BodyDescription },
): OperationDescription {
  const { parameters = [], body } = from;
  return {
    operationId,
    tag: 'simple routes',
    summary: 'Write a key',
    description:
      'Values are text. In a JSON body, a non-string value is stored as its JSON text; use `valueBase64` for ' +
      'binary data. Returns the value as stored.',
    parameters: [...parameters, ...writeParameters],
    ...(body === undefined ? {} : { body }),
    responses: [
      {
        status: 200,
        description: 'The value was stored.',
        headers: ['ETag', 'Idempotency-Replayed', ...origin],
        content: { type: 'json', schema: 'simpleSet' },
      },
    ],
    problems: [
      'invalid_key',
      'invalid_ttl',
      'value_too_large',
      'disk_full',
      ...(body === undefined ? [] : (['unsupported_media_type'] as const)),
      ...writeProblems.filter((code) => code !== 'key_not_found'),
    ],
  };
}

function getOperation(operationId: string, key: ParameterName): OperationDescription {
  return {
    operationId,
    tag: 'simple routes',
    summary: 'Read a key',
    parameters: [key, 'timeoutMs', 'ifMatch', 'ifNoneMatch', 'requestId'],
    responses: [
      {
        status: 200,
        description: 'The value as text, or as base64 if it is not UTF-8.',
        headers: valueHeaders,
        content: { type: 'json', schema: 'simpleGet' },
      },
      { status: 304, description: 'Not modified: the ETag matches `If-None-Match`.', headers: valueHeaders },
    ],
    problems: ['invalid_key', 'key_not_found', 'precondition_failed', ...readProblems],
  };
}
