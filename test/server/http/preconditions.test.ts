/** Every route honours a precondition or refuses it. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { expectJson, expectProblem } from './expect-response.ts';
import { send, type Answer } from './http-client.ts';
import { operationCalls, startFiniteFront } from './operation-calls.ts';
import type { Front } from './start-front.ts';

const changes = operationCalls.filter(({ call }) => call.method !== 'GET' || call.path.startsWith('/set'));
const reads = operationCalls.filter((one) => !changes.includes(one));

describe.each([true, false])('with fastPath %s', (fastPath) => {
  let front: Front;
  beforeAll(async () => {
    front = await startFiniteFront(fastPath);
  });
  afterAll(() => front.close());

  const refuses = ({ status, body }: Answer, header: string): boolean =>
    status === 412 || (status === 400 && body.includes(header));

  it.each([
    ['If-Match', '"9-9"'],
    ['If-None-Match', '*'],
    ['If-Unmodified-Since', 'Thu, 01 Jan 2015 00:00:00 GMT'],
  ])('no change ignores %s: %s', async (header, value) => {
    const ignoring: string[] = [];
    for (const { id, call } of changes) {
      // Whatever a route can create now exists.
      if (/^\/(?:v1\/kv|v1\/auth\/roles|set|put|delete)/.test(call.path)) {
        await send(front.baseUrl, call.method === 'DELETE' ? { method: 'PUT', path: '/v1/kv/user/1' } : call);
      }
      if (!refuses(await send(front.baseUrl, { ...call, headers: { [header]: value } }), header)) ignoring.push(id);
    }
    expect(ignoring).toEqual([]);
  });

  it('no change succeeds with If-Match: * if its target is absent', async () => {
    const empty = await startFiniteFront(fastPath);
    const succeeded: string[] = [];
    for (const { id, call } of changes) {
      if ((await send(empty.baseUrl, { ...call, headers: { 'If-Match': '*' } })).status < 400) succeeded.push(id);
    }
    await empty.close();
    expect(succeeded).toEqual([]);
  });

  it('no read ignores an ETag in If-Match', async () => {
    const ignoring: string[] = [];
    for (const { id, call } of reads) {
      const answer = await send(front.baseUrl, { ...call, headers: { 'If-Match': '"9-9"' } });
      if (!refuses(answer, 'If-Match')) ignoring.push(id);
    }
    expect(ignoring).toEqual([]);
  });

  it('serves the conditional reads of caches', async () => {
    const date = 'Thu, 01 Jan 2015 00:00:00 GMT';
    const headers = { 'If-None-Match': '"9-9"', 'If-Modified-Since': date, 'If-Unmodified-Since': date };
    for (const path of ['/v1/cluster', '/v1/kv?prefix=a', '/v1/auth/roles', '/livez']) {
      expect((await send(front.baseUrl, { path, headers: { ...headers, 'If-Match': '*' } })).status, path).toBe(200);
    }
  });

  it('lets If-Match take the place of If-Unmodified-Since', async () => {
    const put = { method: 'PUT', path: '/v1/kv/dated' };
    const { etag = '' } = (await send(front.baseUrl, put)).headers;
    const headers = { 'If-Match': etag, 'If-Unmodified-Since': 'Thu, 01 Jan 2015 00:00:00 GMT' };
    expect((await send(front.baseUrl, { ...put, headers })).status).toBe(200);
  });

  describe('a role', () => {
    const put = (name: string, prefix: string, headers: Record<string, string>): Promise<Answer> =>
      send(front.baseUrl, { method: 'PUT', path: `/v1/auth/roles/${name}`, headers, body: `{"read":["${prefix}"]}` });
    const read = async (name: string): Promise<unknown> =>
      expectJson(await send(front.baseUrl, { path: `/v1/auth/roles/${name}` }), 'role');

    it('is only created with If-None-Match: *, and only replaced or deleted with If-Match: *', async () => {
      const headers = { 'If-Match': '*' };
      expectProblem(await put('once', 'a/', headers), 'precondition_failed');
      expect((await put('once', 'b/', { 'If-None-Match': '*' })).status).toBe(201);
      expectProblem(await put('once', 'c/', { 'If-None-Match': '*' }), 'precondition_failed');
      expect(await read('once')).toMatchObject({ read: ['b/'] });
      expect((await put('once', 'd/', headers)).status).toBe(200);
      expect((await send(front.baseUrl, { method: 'DELETE', path: '/v1/auth/roles/once', headers })).status).toBe(200);
    });

    it('is replaced with an ETag only while it has that ETag', async () => {
      const { etag = '' } = (await put('tagged', 'a/', {})).headers;
      expect((await send(front.baseUrl, { path: '/v1/auth/roles/tagged' })).headers.etag).toBe(etag);
      const headers = { 'If-Match': etag };
      const rivals = await Promise.all(['b/', 'c/'].map((prefix) => put('tagged', prefix, headers)));
      expect(rivals.map(({ status }) => status).toSorted()).toEqual([200, 412]);
      expectProblem(await put('tagged', 'a/', headers), 'precondition_failed');
      expectProblem(await put('absent', 'a/', headers), 'precondition_failed');
      expectProblem(await put('tagged', 'a/', { 'If-Match': `W/${etag}` }), 'invalid_request');
    });
  });
});
