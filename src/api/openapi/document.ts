/** Generates the OpenAPI 3.1 document from the route descriptions in this folder, the schemas and the error table. */
import { errorTable, problemContentType, type ErrorCode } from '../errors.ts';
import { allowingNulls } from '../null-fields.ts';
import type { JsonSchema } from '../schema-parts.ts';
import { requestSchemas, schemas } from '../schemas.ts';
import { authRouteDescriptions } from './auth.ts';
import { leaseRouteDescriptions } from './leases.ts';
import { lockRouteDescriptions } from './locks.ts';
import { changeRouteDescriptions } from './changes.ts';
import { backupRouteDescription, confirmBackupRouteDescription, restoreRouteDescription } from './backup.ts';
import { clusterRouteDescriptions, nodeRouteDescriptions } from './cluster.ts';
import { diagnosisRouteDescriptions } from './diagnosis.ts';
import { headersOf } from './error-headers.ts';
import { keyRoutes } from './keys.ts';
import { manyKeysRoutes } from './many-keys.ts';
import { snapshotRoutes } from './snapshots.ts';
import { headers, parameters, type HeaderName } from './parameters.ts';
import { simpleRouteDescriptions } from './simple.ts';
import {
  tags,
  type ResponseDescription,
  type BodyDescription,
  type ContentDescription,
  type OperationDescription,
  type RouteDescription,
  type TagName,
} from './types.ts';
import { watchRoutes } from './watch.ts';

type Json = Readonly<Record<string, unknown>>;

export const routeDescriptions: readonly RouteDescription[] = [
  ...keyRoutes,
  ...manyKeysRoutes,
  ...snapshotRoutes,
  ...watchRoutes,
  ...simpleRouteDescriptions,
  ...clusterRouteDescriptions,
  ...diagnosisRouteDescriptions,
  backupRouteDescription,
  confirmBackupRouteDescription,
  restoreRouteDescription,
  ...changeRouteDescriptions,
  ...leaseRouteDescriptions,
  ...lockRouteDescriptions,
  ...authRouteDescriptions,
  ...nodeRouteDescriptions,
];

/** The errors that any route can return. */
const commonErrors: readonly ErrorCode[] = [
  'invalid_request',
  'tls_required',
  'request_timeout',
  'uri_too_long',
  'expectation_failed',
  'wrong_cluster',
  'cross_site_refused',
  'overloaded',
  'headers_too_large',
  'internal_error',
  'shutting_down',
];

const authErrors: readonly ErrorCode[] = ['unauthenticated', 'forbidden', 'auth_unavailable'];

/** Generators take the first media type of a body, and treat it as JSON unless its schema has this format. */
const binary = { schema: { type: 'string', format: 'binary' } };
const anyBytes = { 'application/octet-stream': binary, '*/*': { schema: {} } };

export function openApiDocument(): Json {
  return {
    openapi: '3.1.0',
    info: {
      title: 'Flotilla',
      summary: 'A strongly consistent, partitioned key-value store.',
      description:
        'Any node accepts any request. Errors are problem details (RFC 9457): `code` is stable, `outcome` says ' +
        'whether a write may have been applied, and `retryable` says whether the same request can be retried. ' +
        'An operation that does not list `If-Match` or `If-None-Match` refuses a condition that could fail. ' +
        'A web page of another origin can call the routes for keys, watches, leases and locks if the setting ' +
        '`cors.origins` lists it.',
      version: '1',
      license: { name: 'MIT', identifier: 'MIT' },
    },
    servers: [{ url: '/', description: 'The node that served this document. Any other node also works.' }],
    // The empty alternative stands for a cluster that requires no tokens.
    security: [{ bearer: [] }, {}],
    tags: Object.entries(tags).map(([name, description]) => ({ name, description })),
    paths: Object.fromEntries(routeDescriptions.map((route) => [route.path, pathItem(route)])),
    components: {
      schemas: {
        ...schemas,
        ...Object.fromEntries(
          Object.entries(requestSchemas).map(([name, schema]) => [requestName(name), allowingNulls(schema)]),
        ),
      },
      parameters,
      headers,
      securitySchemes: {
        bearer: { type: 'http', scheme: 'bearer', description: 'A token from `POST /v1/auth/tokens`.' },
      },
    },
  };
}

/** The suffix separates a request body from a response of the same name. */
function requestName(name: string): string {
  return `${name}Request`;
}

function pathItem({ operations, withoutHead }: RouteDescription): Json {
  const item = Object.fromEntries(Object.entries(operations).map(([method, one]) => [method, operation(one)]));
  if (operations.get === undefined || withoutHead === true) return item;
  return { ...item, head: operation(operations.get, { isHead: true }) };
}

function operation(one: OperationDescription, { isHead } = { isHead: false }): Json {
  const { operationId, tag, summary, description, body, access = 'token' } = one;
  return {
    operationId: isHead ? `${operationId}Head` : operationId,
    tags: [tag],
    summary: isHead ? `${summary} (headers only)` : summary,
    ...(description === undefined ? {} : { description }),
    // OpenAPI 3.1 lists the required roles where OAuth has its scopes.
    ...(access === 'token' ? {} : { security: access === 'public' ? [] : [{ bearer: [access] }, {}] }),
    parameters: [...(one.parameters ?? []), 'clusterId', 'client', ...(hasMapHints(tag) ? ['leaderOf'] : [])].map(
      (each) => (typeof each === 'string' ? reference('parameters', each) : each),
    ),
    ...(body === undefined ? {} : { requestBody: requestBody(body) }),
    responses: {
      ...problemResponses(one, isHead),
      ...Object.fromEntries(one.responses.map((each) => [each.status, response(each, tag, isHead)])),
    },
  };
}

function requestBody(body: BodyDescription): Json {
  if (body.type === 'bytes') return { required: false, content: anyBytes };
  return {
    required: body.optional !== true,
    content: {
      'application/json': {
        schema: reference('schemas', requestName(body.schema)),
        example: body.example,
      },
    },
  };
}

function response(
  { description, headers: own = [], content }: ResponseDescription,
  tag: TagName,
  isHead: boolean,
): Json {
  const named = hasMapHints(tag) ? ([...own, 'Flotilla-Partition-Count', 'Flotilla-Leader-Of'] as const) : own;
  return {
    description,
    headers: headerReferences(['Flotilla-Node', 'Flotilla-Cluster', 'X-Request-Id', ...named]),
    ...(content === undefined || isHead ? {} : { content: contentOf(content) }),
  };
}

function hasMapHints(tag: TagName): boolean {
  return tag === 'many keys' || tag === 'leases' || tag === 'locks';
}

function contentOf(content: ContentDescription): Json {
  switch (content.type) {
    case 'bytes':
      return anyBytes;
    case 'gzip':
      return { 'application/gzip': binary };
    case 'html':
      return { 'text/html; charset=utf-8': { schema: { type: 'string' } } };
    case 'metrics':
      return { 'text/plain; version=0.0.4; charset=utf-8': { schema: { type: 'string' } } };
    case 'lines':
      return { 'application/x-ndjson': { schema: reference('schemas', content.lines) } };
    case 'events':
      return {
        'text/event-stream': { schema: { type: 'string' } },
        'application/x-ndjson': { schema: reference('schemas', content.lines) },
      };
    case 'json':
      return {
        'application/json': { schema: reference('schemas', content.schema) },
        ...(content.lines === undefined
          ? {}
          : { 'application/x-ndjson': { schema: reference('schemas', content.lines) } }),
        ...(content.binary === undefined ? {} : { [content.binary]: binary }),
      };
  }
}

/** One response for each status, naming the codes it may carry. */
function problemResponses({ access, problems = [] }: OperationDescription, isHead: boolean): Json {
  const codes = new Map<number, ErrorCode[]>();
  for (const code of new Set([...commonErrors, ...(access === 'public' ? [] : authErrors), ...problems])) {
    const { status } = errorTable[code];
    codes.set(status, [...(codes.get(status) ?? []), code]);
  }
  return Object.fromEntries([...codes].map(([status, named]) => [status, problemResponse(named, isHead)]));
}

function problemResponse(codes: readonly ErrorCode[], isHead: boolean): Json {
  const sentences = codes.map((code) => `\`${code}\`: ${errorTable[code].title}.`);
  const content = { [problemContentType]: { schema: reference('schemas', 'problem') } };
  return {
    description: sentences.join(' '),
    headers: headerReferences([
      ...new Set(['Flotilla-Node', 'Flotilla-Cluster', 'X-Request-Id', ...codes.flatMap(headersOf)] as const),
    ]),
    ...(isHead ? {} : { content }),
  };
}

function headerReferences(names: readonly HeaderName[]): Json {
  return Object.fromEntries(names.map((name) => [name, reference('headers', name)]));
}

function reference(kind: 'schemas' | 'parameters' | 'headers', name: string): JsonSchema {
  return { $ref: `#/components/${kind}/${name}` };
}
