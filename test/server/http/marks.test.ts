/** Marks, `ranges` and snapshot pages over HTTP: their forms, limits, feature level and authorization. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { CreatedTokenBody } from '../../../src/api/auth-schemas.ts';
import { rangesMax } from '../../../src/api/limits.ts';
import { formatMark, parseMark } from '../../../src/server/service/scan/mark.ts';
import { expectJson, expectProblem } from './expect-response.ts';
import { localOrigin, type FakeNode } from './fake-node.ts';
import { send, type Answer } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

let front: Front;
let token: string | undefined;
beforeEach(async () => {
  token = undefined;
  front = await startFront({ limits: { commandBytesMax: 10_000 } });
  answerRangeChecks(front.node);
});
afterEach(() => front.close());

/** The fake node keeps no log, so any write counts as a change. */
function answerRangeChecks(node: FakeNode): void {
  const execute = node.execute.bind(node);
  const point = { generation: 1, index: 0 };
  node.execute = async (request, options) => {
    if (request.type === 'write') point.index += 1;
    if (request.type === 'unchanged') {
      const verdict = request.ranges.every(({ index }) => index === point.index) ? 'unchanged' : 'changed';
      node.answerNext(() => ({ type: 'point', origin: localOrigin, point, verdict }));
    }
    const outcome = await execute(request, options);
    return outcome.type === 'values' ? { ...outcome, page: { ...outcome.page, point: { ...point } } } : outcome;
  };
}

function call(request: string, body?: object, headers = {}): Promise<Answer> {
  const [method = '', path = ''] = request.split(' ');
  return send(front.baseUrl, {
    method,
    path,
    headers: { ...(token !== undefined && { Authorization: `Bearer ${token}` }), ...headers },
    ...(body && { body: JSON.stringify(body) }),
  });
}

async function markOf(query: string): Promise<string> {
  return (expectJson(await call(`GET /v1/kv?mark=true&${query}`), 'scan') as { mark: string }).mark;
}

const compared = async (ranges: readonly string[]): Promise<unknown> =>
  expectJson(await call('POST /v1/txn', { ranges }), 'transaction');

it('a page has a mark on request, which a transaction compares, also among batches', async () => {
  expect(expectJson(await call('GET /v1/kv?prefix=a/'), 'scan')).toEqual({ items: [] });
  const mark = await markOf('prefix=a/');
  expect(await compared([mark])).toEqual({ succeeded: true, results: [] });
  await call('PUT /v1/kv/a/1', {});
  expect(await compared([mark])).toEqual({ succeeded: false, results: [] });
  expect(await compared([])).toEqual({ succeeded: true, results: [] });
  const lines = await call('POST /v1/batches', { batches: [{ txn: { ranges: [mark] } }] });
  expect(JSON.parse(lines.body.toString())).toMatchObject({ batch: 0, succeeded: false });
});

it('a snapshot page says so, and has a mark only on request', async () => {
  const answer = await call('GET /v1/kv?consistency=snapshot');
  expect([expectJson(answer, 'scan'), answer.headers['flotilla-scan']]).toEqual([{ items: [] }, 'snapshot']);
  expect(await compared([await markOf('consistency=snapshot')])).toMatchObject({ succeeded: true });
});

it('a stream refuses a mark', async () => {
  const answer = await call('GET /v1/kv?mark=true', undefined, { Accept: 'application/x-ndjson' });
  expect(expectProblem(answer, 'invalid_request').detail).toContain('applies to one page');
});

it('malformed, too many and too large marks are refused before anything is sent', async () => {
  const [mark, long] = [await markOf('prefix=a/'), await markOf(`prefix=${'k'.repeat(1000)}`)];
  const refused = (ranges: unknown): Promise<Answer> =>
    call('POST /v1/txn', { ranges, then: [{ op: 'delete', key: 'k' }] });
  front.node.seen.length = 0;
  expect(expectProblem(await refused([mark, 'nonsense']), 'invalid_request').detail).toMatch(
    /^ranges\[1\]: Invalid mark/,
  );
  expect(expectProblem(await refused(Array(rangesMax + 1).fill(mark)), 'invalid_request').detail).toContain('100');
  expectProblem(await refused(mark), 'invalid_request');
  expect(expectProblem(await refused(Array(6).fill(long)), 'value_too_large').detail).toContain('at most 10000');
  const batches = Array(11).fill({ txn: { ranges: Array(rangesMax).fill(mark) } });
  expectProblem(await call('POST /v1/batches', { batches }), 'invalid_request');
  expect(front.node.seen).toEqual([]);
  expect(await compared(Array<string>(rangesMax).fill(mark))).toMatchObject({ succeeded: true });
});

it('a mark names only keys of its scan, and needs read access to its whole range', async () => {
  const create = async (roles: string[]): Promise<string> =>
    (expectJson(await call('POST /v1/auth/tokens', { name: roles.join(), roles }), 'createdToken') as CreatedTokenBody)
      .token;
  for (const key of ['a/1', 'a0secret']) await call(`PUT /v1/kv/${key}`, {});
  const foreign = await markOf('prefix=b/');
  token = await create(['admin']);
  await call('PUT /v1/auth/roles/app', { read: ['a/'], write: ['a/', 'b/'] });
  await call('POST /v1/auth/enable');
  token = await create(['app']);

  const own = parseMark(await markOf('prefix=a/&limit=1'))!;
  expect([String(own.from), String(own.to)]).toEqual(['a/', 'a0']);
  expect(await compared([formatMark(own)])).toMatchObject({ succeeded: true });
  front.node.seen.length = 0;
  const widened = [{ to: Buffer.from('a0\0') }, { to: undefined }, { from: Buffer.from('a') }];
  for (const mark of [foreign, ...widened.map((bounds) => formatMark({ ...own, ...bounds }))]) {
    expectProblem(await call('POST /v1/txn', { ranges: [formatMark(own), mark, formatMark(own)] }), 'forbidden');
  }
  expectProblem(await call('GET /v1/kv?prefix=b/&consistency=snapshot'), 'forbidden');
  expect(front.node.seen).toEqual([]);
});
