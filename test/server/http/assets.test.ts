/** The static files of the web pages, which the build must have written. */
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { expectProblem } from './expect-response.ts';
import { send } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

let front: Front;
beforeAll(async () => {
  front = await startFront();
});
afterAll(() => front.close());

const path = '/assets/swagger-ui-bundle.js';
const original = readFileSync('node_modules/swagger-ui-dist/swagger-ui-bundle.js');

it.each([
  ['gzip, deflate, br', 'gzip'],
  ['br;q=1.0, GZIP; q=0.5', 'gzip'],
  ['gzip;q=0', undefined],
  ['br', undefined],
  ['', undefined],
])('answers Accept-Encoding "%s" with the encoding %s', async (accepted, encoding) => {
  const { status, headers, body } = await send(front.baseUrl, { path, headers: { 'Accept-Encoding': accepted } });
  expect([status, headers['content-encoding'], headers.vary]).toEqual([200, encoding, 'Accept-Encoding']);
  expect(headers['content-type']).toBe('text/javascript; charset=utf-8');
  expect((encoding === undefined ? body : gunzipSync(body)).equals(original)).toBe(true);
});

it('confirms a cached copy only if it is current', async () => {
  const { headers } = await send(front.baseUrl, { method: 'HEAD', path });
  expect(headers['cache-control']).toBe('no-cache');
  const conditional = { 'If-None-Match': headers.etag! };
  expect((await send(front.baseUrl, { path, headers: conditional })).status).toBe(304);
  expect((await send(front.baseUrl, { path: '/assets/swagger-ui.css', headers: conditional })).status).toBe(200);
});

it('compresses the OpenAPI document too', async () => {
  const plain = await send(front.baseUrl, { path: '/openapi.json' });
  const { body } = await send(front.baseUrl, { path: '/openapi.json', headers: { 'Accept-Encoding': 'gzip' } });
  expect(gunzipSync(body).equals(plain.body)).toBe(true);
});

it.each(['', 'missing.js', '../flotilla.js', '..%2Fflotilla.js', './swagger-ui.css', 'swagger-ui.css.gz', 'docs.html'])(
  'has no file "%s"',
  async (name) => void expectProblem(await send(front.baseUrl, { path: `/assets/${name}` }), 'not_found'),
);
