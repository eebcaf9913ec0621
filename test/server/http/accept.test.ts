/** Every route that has several formats honours the weights in `Accept`. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { binaryPageType } from '../../../src/api/binary-page.ts';
import { eventSourceCursor } from '../../../src/server/http/watch-resume.ts';
import { send } from './http-client.ts';
import { startFiniteFront } from './operation-calls.ts';
import type { Front } from './start-front.ts';

const json = 'application/json';
const lines = 'application/x-ndjson';
const events = 'text/event-stream';

describe.each([true, false])('with fastPath %s', (fastPath) => {
  let front: Front;
  beforeAll(async () => {
    front = await startFiniteFront(fastPath);
  });
  afterAll(() => front.close());

  it.each([
    ['/v1/kv', `${lines};q=0`, json],
    ['/v1/kv', `${json}, ${lines} ; charset=utf-8 ; Q=0.000`, json],
    ['/v1/kv', `${lines};q=0.5, application/*`, json],
    ['/v1/kv', `${binaryPageType};q=0, */*`, json],
    ['/v1/kv', `${lines};q=0, ${binaryPageType}`, binaryPageType],
    ['/v1/kv', `${json}, ${binaryPageType}`, binaryPageType],
    ['/v1/kv', `${json}, ${lines}`, lines],
    ['/v1/kv', `${json};q=0, */*, ${lines};q=0.1`, lines],
    ['/v1/kv', 'Application/X-NDJSON', lines],
    ['/v1/kv', 'text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2', json],
    ['/v1/watch', `${events}, ${lines};q=0`, events],
    ['/v1/watch', `${events};q=0, ${lines}`, lines],
    ['/dashboard', `${json}, text/html;q=0`, json],
  ])('%s with %s is %s', async (path, accept, expected) => {
    const { headers } = await send(front.baseUrl, { path, headers: { Accept: accept, Connection: 'keep-alive' } });
    expect(headers['content-type']?.split(';')[0]).toBe(expected);
  });

  it.each([
    ['gzip;q=0', undefined],
    ['br, GZIP ; q=0.0', undefined],
    ['br, gzip;q=0.1', 'gzip'],
  ])('a file with Accept-Encoding: %s has the encoding %s', async (encodings, expected) => {
    const { headers } = await send(front.baseUrl, { path: '/openapi.json', headers: { 'Accept-Encoding': encodings } });
    expect(headers['content-encoding']).toBe(expected);
  });
});

it.each([
  [`${events};q=0`, undefined],
  [`${events}, ${lines};q=0`, 'c1'],
])('a watch with Accept: %s resumes as an EventSource from %s', (accept, cursor) => {
  const headers = { accept, 'last-event-id': 'c1' };
  const request = { method: 'GET', url: '/v1/watch', httpVersion: '1.1', complete: true, headers };
  expect(eventSourceCursor(request)).toBe(cursor);
});
