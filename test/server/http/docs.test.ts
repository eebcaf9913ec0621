/**
 * The page at `/docs`, and the requests that it prefills. `process/console/api-viewer.long.test.ts` runs it in a
 * browser.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { canTry, forViewer, type ViewedDocument } from '../../../src/console/api-viewer/document.ts';
import { openApiDocument } from '../../../src/api/openapi/document.ts';
import { expectProblem } from './expect-response.ts';
import { send } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

let front: Front;
beforeAll(async () => {
  front = await startFront();
  front.node.watchOutcome = ({ begin, cursorOnly }) => {
    if (cursorOnly === true) begin().bookmark('c0');
    else begin().end({ type: 'shutting_down' });
    return { type: 'watching', close: () => undefined };
  };
});
afterAll(() => front.close());

const document = forViewer(openApiDocument() as unknown as ViewedDocument);
const calls = Object.entries(document.paths).flatMap(([path, item]) =>
  Object.entries(item).map(([method, operation]) => ({ id: operation.operationId, path, method, operation })),
);

it('is served under a policy that allows only its own files and calls to its node', async () => {
  const { status, headers, body } = await send(front.baseUrl, { path: '/docs' });
  expect([status, headers['content-type']]).toEqual([200, 'text/html; charset=utf-8']);
  expect(headers['content-security-policy']).toBe(
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; " +
      "form-action 'none'; frame-ancestors 'none'",
  );
  expect(body.toString()).toMatch(/content="script-src 'sha256-[^' ]+' 'sha256-[^' ]+'"/);
  expectProblem(await send(front.baseUrl, { path: '/docs?url=/v1/kv/other' }), 'invalid_request');
});

it('offers to try every operation but a watch', () => {
  expect(calls.filter(({ operation }) => !canTry(operation)).map(({ id }) => id)).toEqual(['watch']);
});

const refusals: Readonly<Record<string, number[]>> = {
  // Needs an admin token even on an open node.
  enableAuth: [401],
  // The fake node has no log.
  restore: [503],
  abortRestore: [503],
  openSnapshot: [409],
  // The user must paste the id of a snapshot.
  releaseSnapshot: [400],
  renewSnapshot: [400],
  getFromSnapshot: [400],
  // The user must type the prefix, and confirm it.
  deletePrefix: [400],
  // The user must choose a key or a prefix.
  listKeyChanges: [400],
  // Needs a watch, which this node ends at once.
  acquireLock: [503],
};

it.each(calls)('prefills a request for $id that the node takes', async ({ id, path, method, operation }) => {
  const query = new URLSearchParams();
  const headers: Record<string, string> = { 'Flotilla-Route': 'forward' };
  for (const one of operation.parameters) {
    const parameter = '$ref' in one ? document.components.parameters[one.$ref.split('/').at(-1)!]! : one;
    const value = (parameter.example ?? parameter.schema.default)?.toString();
    if (value === undefined) continue;
    if (parameter.in === 'path') path = path.replace(`{${parameter.name}}`, encodeURIComponent(value));
    else if (parameter.in === 'query') query.set(parameter.name, value);
    else headers[parameter.name] = value;
  }
  const [type, content] = Object.entries(operation.requestBody?.content ?? {})[0] ?? [];
  if (type !== undefined) headers['Content-Type'] = type;
  const body = content?.example === undefined ? '' : JSON.stringify(content.example);
  const answer = await send(front.baseUrl, { method, path: `${path}?${query.toString()}`, headers, body });
  expect(refusals[id] ?? [200, 201, 202, 204, 303, 404], answer.body.toString()).toContain(answer.status);
  // The example may name something that does not exist, but its route must.
  if (answer.status === 404) expect(answer.body.toString()).toMatch(/"(?!route)\w*not_found"/);
});
