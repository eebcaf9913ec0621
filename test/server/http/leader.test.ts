/** The leadership transfer route: the call that it makes, and the response for each outcome. */
import assert from 'node:assert/strict';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { ErrorCode } from '../../../src/api/errors.ts';
import type { TransferOutcome } from '../../../src/cluster/admin/transfer-types.ts';
import { expectJson, expectProblem } from './expect-response.ts';
import { freezeClock } from './freeze-clock.ts';
import { RawConnection, send, type Answer } from './http-client.ts';
import { onePartition } from './fake-node.ts';
import { startFront, type Front } from './start-front.ts';

const partition = onePartition;
const path = '/v1/cluster/partitions/1/leader';
const json = { 'Content-Type': 'application/json' };
const jsonBytesMax = 1000;

describe.each([
  ['with the fast path on', true],
  ['with Express alone', false],
])('%s', (_name, fastPath) => {
  let front: Front;
  beforeAll(async () => {
    front = await startFront({ limits: { fastPath, jsonBytesMax } });
  });
  beforeEach(() => {
    front.node.seenTransfers.length = 0;
  });
  afterAll(() => front.close());

  const post = (
    body: string | Uint8Array,
    headers: Record<string, string> = {},
    target: string = path,
  ): Promise<Answer> => send(front.baseUrl, { method: 'POST', path: target, body, headers: { ...json, ...headers } });

  it('passes on the requested timeout, and returns the leader and term', async () => {
    freezeClock(front.node);
    const answer = await post('{"nodeId":"n2"}', { 'Flotilla-Timeout-Ms': '60000' });
    expect(answer.status).toBe(200);
    expect(expectJson(answer, 'leader')).toEqual({ id: 1, leader: 'n2', term: 8 });
    expect(answer.headers).toMatchObject({
      'cache-control': 'no-store',
      'flotilla-node': 'n1',
      'flotilla-partition': '1',
      'flotilla-term': '8',
      'flotilla-leader': 'n2',
    });
    await post(' { "nodeId" : "n1" } ', { 'Content-Type': 'Application/JSON; charset=utf-8' });
    const [asked, plain] = front.node.seenTransfers;
    assert(asked !== undefined && plain !== undefined, 'both reached the node');
    expect(asked).toMatchObject({ partition: 1, to: 'n2' });
    expect(plain).toMatchObject({ partition: 1, to: 'n1' });
    expect(asked.timeoutMs).toBeGreaterThan(59_000);
    expect(asked.timeoutMs).toBeLessThanOrEqual(60_000);
    expect(plain.timeoutMs).toBeGreaterThan(4500);
    expect(plain.timeoutMs).toBeLessThanOrEqual(5000);
  });

  const refusals: readonly [TransferOutcome, ErrorCode, object][] = [
    [{ type: 'not_found', detail: 'no node n9' }, 'not_found', { outcome: 'not_applied', retryable: false }],
    [
      { type: 'refused', partition, detail: 'n4 holds no replica' },
      'invalid_request',
      { partition: 1, outcome: 'not_applied', retryable: false },
    ],
    [
      { type: 'no_leader', partition, detail: 'nobody leads' },
      'no_leader',
      { partition: 1, outcome: 'not_applied', retryable: true },
    ],
    [
      { type: 'not_moved', partition, detail: 'n2 lags' },
      'leader_not_moved',
      { status: 503, partition: 1, outcome: 'not_applied', retryable: true },
    ],
    [
      { type: 'unknown', partition, detail: 'not seen in time' },
      'outcome_unknown',
      { partition: 1, outcome: 'unknown', retryable: false },
    ],
  ];
  it.each(refusals)('reports the outcome %j', async (outcome, code, expected) => {
    front.node.answerNextTransfer(() => outcome);
    const answer = await post('{"nodeId":"n2"}');
    const problem = expectProblem(answer, code);
    expect(problem).toMatchObject({ ...expected, detail: 'detail' in outcome ? outcome.detail : '' });
    expect(answer.headers['retry-after']).toBe(problem.status === 503 ? '1' : undefined);
    expect(answer.headers['flotilla-partition']).toBe(outcome.type === 'not_found' ? undefined : '1');
  });

  it('survives an internal error, and reports an unknown outcome', async () => {
    front.node.answerNextTransfer(() => Promise.reject(new Error('broken below')));
    const problem = expectProblem(await post('{"nodeId":"n2"}'), 'internal_error');
    expect(problem.outcome).toBe('unknown');
    expect(problem.detail).not.toContain('broken below');
  });

  const wrongBodies: readonly [string, string | Uint8Array, string][] = [
    ['nothing', '', 'empty'],
    ['no JSON', '{"nodeId":', 'not JSON'],
    ['a form', 'nodeId=n2', 'not JSON'],
    ['no UTF-8', Buffer.from('{"nodeId":"\xff"}', 'latin1'), 'not JSON'],
    ['too many brackets', '['.repeat(jsonBytesMax), 'not JSON'],
    ['a list', '["n2"]', 'The body must be object'],
    ['null', 'null', 'The body must be object'],
    ['no field', '{}', 'Missing required field: nodeId'],
    ['another field besides', '{"nodeId":"n2","force":true}', 'Unknown field: force'],
    ['a prototype besides', '{"nodeId":"n2","__proto__":{}}', 'Unknown field: __proto__'],
    ['a prototype alone', '{"__proto__":{"nodeId":"n2"}}', 'Missing required field: nodeId'],
    ['a number', '{"nodeId":2}', 'nodeId must be string'],
    ['an empty name', '{"nodeId":""}', 'nodeId must not be empty'],
  ];
  it.each(wrongBodies)('refuses a body that is %s, and names what is wrong', async (_what, body, named) => {
    const { detail } = expectProblem(await post(body), 'invalid_request');
    expect(detail).toContain(named);
    expect(front.node.seenTransfers).toEqual([]);
  });

  it('truncates a long unknown field name in its error', async () => {
    const body = JSON.stringify({ nodeId: 'n2', ['x'.repeat(900)]: 1 });
    expect(expectProblem(await post(body), 'invalid_request').detail.length).toBeLessThan(200);
  });

  const wrongHeaders: readonly [string, string, ErrorCode][] = [
    ['Content-Type', 'text/xml', 'unsupported_media_type'],
    ['Content-Type', 'multipart/form-data', 'unsupported_media_type'],
    ['Content-Type', 'application/jsonp', 'unsupported_media_type'],
    ['Content-Encoding', 'gzip', 'unsupported_media_type'],
    ['Flotilla-Timeout-Ms', '0', 'invalid_request'],
    ['Flotilla-Timeout-Ms', '60001', 'invalid_request'],
    ['Flotilla-Timeout-Ms', 'soon', 'invalid_request'],
    ['Sec-Fetch-Site', 'cross-site', 'cross_site_refused'],
  ];
  it.each(wrongHeaders)('refuses it with %s: %s', async (name, value, code) => {
    expectProblem(await post('{"nodeId":"n2"}', { [name]: value }), code);
    expect(front.node.seenTransfers).toEqual([]);
  });

  it('accepts a body without a Content-Type', async () => {
    expect((await send(front.baseUrl, { method: 'POST', path, body: '{"nodeId":"n2"}' })).status).toBe(200);
  });

  it('lets a page of the same site and other tools through', async () => {
    for (const site of ['same-origin', 'same-site', 'none']) {
      expect((await post('{"nodeId":"n1"}', { 'Sec-Fetch-Site': site })).status).toBe(200);
    }
  });

  it.each([
    ['?dry_run=true', 'dry_run'],
    ['?route=forward', 'route'],
    ['?a=%zz', 'percent'],
  ])('takes no parameters: %s', async (query, named) => {
    const problem = expectProblem(await post('{"nodeId":"n2"}', {}, `${path}${query}`), 'invalid_request');
    expect(problem.detail).toContain(named);
    expect(front.node.seenTransfers).toEqual([]);
  });

  it('reads no more of a body than is allowed, declared or not', async () => {
    const body = JSON.stringify({ nodeId: 'n'.repeat(jsonBytesMax) });
    expectProblem(await post(body), 'value_too_large');
    expectProblem(await post(body, { 'Transfer-Encoding': 'chunked' }), 'value_too_large');
    expect(front.node.seenTransfers).toEqual([]);
    expect((await post('{"nodeId":"n1"}', { 'Transfer-Encoding': 'chunked' })).status).toBe(200);
  });

  it('does nothing if the client disconnects during the body', async () => {
    const gone = await RawConnection.open(front.baseUrl);
    const head = `POST ${path} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 16\r\n`;
    gone.write(`${head}Expect: 100-continue\r\n\r\n{"nodeId":"n2"}`);
    expect((await gone.answer())?.status).toBe(100);
    gone.destroy();
    await expect.poll(() => front.server.connections()).toBe(0);
    expect(front.node.seenTransfers).toEqual([]);
  });

  it('accepts only canonical ids, and lets the node decide whether the partition exists', async () => {
    for (const id of ['', '01', '1.0', '-1', '+1', '%31', 'one', '99999999999', '1e0']) {
      expectProblem(await post('{"nodeId":"n2"}', {}, `/v1/cluster/partitions/${id}/leader`), 'not_found');
    }
    expect(front.node.seenTransfers).toEqual([]);
    expectProblem(await post('{"nodeId":"n2"}', {}, '/v1/cluster/partitions/77/leader'), 'not_found');
    expect(front.node.seenTransfers).toMatchObject([{ partition: 77, to: 'n2' }]);
  });

  it('matches the absolute form too, and no other path', async () => {
    expect((await post('{"nodeId":"n1"}', {}, `http://elsewhere${path}`)).status).toBe(200);
    for (const other of [
      `${path}/`,
      `${path}/x`,
      '/v1/cluster/partitions/1/2/leader',
      '/v1/cluster/partitions/leader',
    ]) {
      const answer = await post('{"nodeId":"n2"}', {}, other);
      expectProblem(answer, 'method_not_allowed');
      expect(answer.headers.allow).toBe('GET, HEAD');
    }
  });
});
