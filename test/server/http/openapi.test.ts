/** The OpenAPI document matches the application: the same routes, methods, parameters and bodies. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { errorTable } from '../../../src/api/errors.ts';
import { allowingNulls } from '../../../src/api/null-fields.ts';
import { openApiDocument } from '../../../src/api/openapi/document.ts';
import { requestSchemas, schemas } from '../../../src/api/schemas.ts';
import { routes } from '../../../src/server/http/application.ts';
import { namesOf } from '../../../src/server/http/parse/query.ts';
import { keyMethods } from '../../../src/server/http/routes/handlers.ts';
import { base64KeyPrefix, keyPrefix } from '../../../src/server/http/parse/key.ts';
import { expectJson, expectProblem } from './expect-response.ts';
import { send } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

let front: Front;
beforeAll(async () => {
  front = await startFront();
  // A watch would never end.
  front.node.watchOutcome = ({ begin }) => {
    begin().end({ type: 'shutting_down' });
    return { type: 'watching', close: () => undefined };
  };
});
afterAll(() => front.close());

interface Parameter {
  readonly name: string;
  readonly in: string;
}
interface Operation {
  readonly operationId: string;
  readonly parameters: readonly (Parameter | { readonly $ref: string })[];
  readonly requestBody?: { readonly required: boolean; readonly content: Record<string, { readonly schema: object }> };
  readonly responses: Record<string, { readonly content?: Record<string, unknown> }>;
}
interface Document {
  readonly security: readonly object[];
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: Record<'schemas' | 'parameters' | 'headers', Record<string, object>>;
}

const document = openApiDocument() as unknown as Document;
const operations = Object.entries(document.paths).flatMap(([path, item]) =>
  Object.entries(item).map(([method, operation]) => ({ path, method: method.toUpperCase(), operation })),
);

/** The methods of each route in the application. */
const registered = new Map<string, readonly string[]>([
  [keyPrefix, keyMethods.split(', ')],
  [base64KeyPrefix, keyMethods.split(', ')],
  ...routes.map(({ path, methods }) => [path, methods] as const),
]);

/** The path as the application registers it: whole, or up to its variable part. */
function registeredPath(path: string): string {
  return registered.has(path) ? path : path.slice(0, path.lastIndexOf('/', path.indexOf('{')) + 1);
}

describe('the document', () => {
  it('has every route that is registered, with its methods, and no other', () => {
    const described = new Map<string, string[]>();
    for (const { path, method } of operations) {
      const methods = described.get(registeredPath(path)) ?? [];
      described.set(registeredPath(path), [...methods, method]);
    }
    const sorted = (table: ReadonlyMap<string, readonly string[]>): [string, string[]][] =>
      [...table].map(([path, methods]): [string, string[]] => [path, methods.toSorted()]).toSorted();
    expect(sorted(described)).toEqual(sorted(registered));
  });

  it.each(operations.map(({ path, method }) => [method, path] as const))(
    'describes an existing route: %s %s',
    async (method, path) => {
      const answer = await send(front.baseUrl, { method, path: path.replaceAll(/\{[a-zA-Z0-9]+\}/g, 'YQ') });
      const { code } = JSON.parse(answer.body.toString().startsWith('{') ? answer.body.toString() : '{}') as {
        readonly code?: string;
      };
      expect(['route_not_found', 'method_not_allowed']).not.toContain(code);
      const { responses } = document.paths[path]?.[method.toLowerCase()] as Operation;
      expect(Object.keys(responses)).toContain(String(answer.status));
    },
  );

  it('uses the schemas by which bodies are checked, all of them and no others', () => {
    const named = Object.entries(requestSchemas).map(
      ([name, schema]) => [`${name}Request`, allowingNulls(schema)] as const,
    );
    const known: Record<string, object> = { ...schemas, ...Object.fromEntries(named) };
    expect(Object.keys(document.components.schemas).toSorted()).toEqual(Object.keys(known).toSorted());
    for (const [name, schema] of Object.entries(known)) expect(document.components.schemas[name]).toEqual(schema);
    const used = new Set(bodySchemas().map((schema) => schema.$ref));
    expect([...used].toSorted()).toEqual(
      Object.keys(known)
        .map((name) => `#/components/schemas/${name}`)
        .toSorted(),
    );
  });

  it('has no dangling reference and no unused component', () => {
    const references = new Set(
      [...JSON.stringify(document.paths).matchAll(/"#\/components\/(\w+\/[\w-]+)"/g)].map(([, name]) => name),
    );
    // A security requirement names its scheme without a reference.
    for (const name of document.security.flatMap(Object.keys)) references.add(`securitySchemes/${name}`);
    const { components } = document;
    const there = Object.entries(components).flatMap(([kind, table]) =>
      Object.keys(table).map((name) => `${kind}/${name}`),
    );
    expect([...references].toSorted()).toEqual(there.toSorted());
  });

  // Generators take the first media type, and send JSON unless its schema is binary.
  it('gives every body that is neither JSON nor text as binary first', () => {
    const binary = { schema: { type: 'string', format: 'binary' } };
    const bodies = operations.flatMap(({ operation: { operationId, requestBody, responses } }) =>
      [requestBody, ...Object.values(responses)].map((body) => ({ operationId, content: body?.content ?? {} })),
    );
    for (const { operationId, content } of bodies) {
      const types = Object.keys(content).filter((type) => !/json$|^text\//.test(type));
      if (types.includes('*/*')) expect(Object.keys(content), operationId).toEqual(['application/octet-stream', '*/*']);
      for (const type of types.filter((one) => one !== '*/*')) expect(content[type], operationId).toEqual(binary);
    }
  });

  it('names each operation once, and every code of the error table', () => {
    const names = operations.map(({ operation }) => operation.operationId);
    expect(new Set(names).size).toBe(names.length);
    const text = JSON.stringify(document.paths);
    const elsewhere = ['route_not_found', 'method_not_allowed'];
    const missing = Object.keys(errorTable).filter((code) => !text.includes(`\`${code}\``));
    expect(missing.toSorted()).toEqual(elsewhere.toSorted());
  });
});

describe('the input of an operation', () => {
  const inputOf = ({ path, method }: (typeof operations)[number]) =>
    routes.find((route) => route.path === registeredPath(path))?.endpoints?.get(method)?.input;
  /** Accepted only to tell the client that they belong to `/v1/watch`. */
  const undocumented: Record<string, readonly string[]> = { '/v1/watch/cursor': ['from', 'initial'] };
  /** Read by an endpoint that refuses no query. */
  const neverRefused: Record<string, readonly string[]> = { '/readyz': ['partitions'] };

  it.each(operations.filter(inputOf))('is what its endpoint declares: $method $path', (one) => {
    const { query = {}, body, mayBeEmpty = false, timed = false } = inputOf(one) ?? {};
    const { requestBody } = one.operation;
    const declaredBody =
      body === 'stream'
        ? { required: false, schemas: [{ type: 'string', format: 'binary' }, {}] }
        : { required: !mayBeEmpty, schemas: [{ $ref: `#/components/schemas/${body}Request` }] };
    expect({
      query: [...namesIn('query', one.operation), ...(undocumented[one.path] ?? [])].toSorted(),
      timed: namesIn('header', one.operation).includes('Flotilla-Timeout-Ms'),
      body: requestBody && {
        required: requestBody.required,
        schemas: Object.values(requestBody.content).map(({ schema }) => schema),
      },
    }).toEqual({
      query: query === 'ignored' ? (neverRefused[one.path] ?? []) : namesOf(query).toSorted(),
      timed,
      body: body === undefined || body === 'none' ? undefined : declaredBody,
    });
  });

  // These routes declare nothing, so each documented name is tried. A response to HEAD would not show the reason.
  const hotPath = operations.filter((one) => inputOf(one) === undefined && one.method !== 'HEAD');

  it.each(hotPath)('is what the hot path accepts: $method $path', async ({ path, method, operation }) => {
    const accepted: string[] = [];
    for (const name of new Set(hotPath.flatMap((one) => namesIn('query', one.operation)))) {
      const answer = await send(front.baseUrl, { method, path: `${path.replace(/\{\w+\}/, 'YQ')}?${name}=` });
      if (!answer.body.includes('Unknown query parameter')) accepted.push(name);
    }
    expect(namesIn('query', operation).toSorted()).toEqual(accepted.toSorted());
  });
});

it('is served as it is', async () => {
  const answer = await send(front.baseUrl, { path: '/openapi.json' });
  expect(answer.status).toBe(200);
  expect(expectJson(answer, 'openApi')).toEqual(JSON.parse(JSON.stringify(openApiDocument())));
  expect((await send(front.baseUrl, { method: 'HEAD', path: '/openapi.json' })).headers['content-length']).toBe(
    String(answer.body.length),
  );
  expectProblem(await send(front.baseUrl, { path: '/openapi.json?version=2' }), 'invalid_request');
});

function namesIn(place: 'query' | 'header', { parameters }: Operation): string[] {
  const resolve = (name: string) => document.components.parameters[name.split('/').at(-1) ?? ''] as Parameter;
  const resolved = parameters.map((one) => ('$ref' in one ? resolve(one.$ref) : one));
  return resolved.filter((one) => one.in === place).map(({ name }) => name);
}

/** The schemas of all JSON request and response bodies. Other bodies are bytes or HTML. */
function bodySchemas(): { readonly $ref: string }[] {
  const found: { readonly $ref: string }[] = [];
  const walk = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return;
    for (const [name, one] of Object.entries(value)) {
      if (/^application\/(problem\+json|json|x-ndjson)$/.test(name))
        found.push((one as { schema: { $ref: string } }).schema);
      else walk(one);
    }
  };
  walk(document.paths);
  return found;
}
