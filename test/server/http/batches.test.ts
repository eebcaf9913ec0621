/** `POST /v1/batches`, and sessions over HTTP. */
import { describe, expect, test } from 'vitest';
import { expectJson, expectProblem } from './expect-response.ts';
import { RawConnection, type Answer } from './http-client.ts';
import { get, put, resultsOf, startServer } from './json-requests.ts';

const increment = (key: string) => ({ op: 'increment', key });
const parseLines = (text: string) =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as { batch: number });
const linesOf = ({ body }: Answer) => parseLines(body.toString()).toSorted((one, other) => one.batch - other.batch);

describe('batches', () => {
  test('count each of their operations and errors in the metrics, like single requests', async () => {
    const { post, request } = await startServer();
    await request({ method: 'PUT', path: '/v1/kv/single', body: 'x' });
    await post('/v1/batch', { ops: [put('a'), put('b'), get('missing')] });
    const invalid = { ops: [put('c'), put('c', 'v', { ttl: 'soon' })] };
    await post('/v1/batches', {
      batches: [{ ops: [put('d'), increment('n')] }, invalid, { txn: { then: [put('e')] } }],
    });
    await post('/v1/batches', '{');
    const lines = (await request({ path: '/metrics' })).body.toString().split('\n');
    const prefix = 'flotilla_operations_total';
    expect(lines.flatMap((line) => (line.startsWith(prefix) ? line.slice(prefix.length) : [])).toSorted()).toEqual([
      '{operation="batches",outcome="refused"} 1',
      '{operation="get",outcome="not_found"} 1',
      '{operation="increment",outcome="ok"} 1',
      '{operation="put",outcome="ok"} 4',
      '{operation="put",outcome="refused"} 2',
      '{operation="txn",outcome="ok"} 1',
    ]);
    expect(lines).toContain('flotilla_http_refusals_total{reason="key_not_found"} 1');
  });

  test('succeed or fail independently, each under its own idempotency key', async () => {
    const { post } = await startServer();
    const batches = [
      { ops: [increment('n')], idempotencyKey: 'a' },
      { ops: [put('k'), put('k', 'v', { ttl: 'soon' })] },
      { ops: [get('k')] },
    ];
    for (const _attempt of [1, 2]) {
      expect(linesOf(await post('/v1/batches', { batches }))).toMatchObject([
        { batch: 0, servedBy: ['n1'], results: [{ value: '1' }] },
        { batch: 1, error: { code: 'invalid_ttl', outcome: 'not_applied' } },
        { batch: 2, results: [{ status: 404 }] },
      ]);
    }
  });

  test('may give each write the idempotency key of a single request', async () => {
    const { post, request } = await startServer();
    const putAlone = (key: string, idempotencyKey: string) =>
      request({ method: 'PUT', path: `/v1/kv/${key}`, body: 'x', headers: { 'Idempotency-Key': idempotencyKey } });
    await putAlone('a', 'one');
    const batch = { ops: [put('b'), put('a'), put('c'), put('b')], idempotencyKeys: ['two', 'one', 'two', 'two'] };
    const b = { status: 201, revision: 2 };
    expect(linesOf(await post('/v1/batches', { batches: [batch] }))).toMatchObject([
      { results: [b, { status: 201, revision: 1 }, { error: { code: 'idempotency_key_reused' } }, b] },
    ]);
    expect(await putAlone('b', 'two')).toMatchObject({ status: 201, headers: { 'idempotency-replayed': 'true' } });
  });

  test.each([
    ['too few', { ops: [put('a'), put('b')], idempotencyKeys: ['a'] }],
    ['too many', { ops: [put('a')], idempotencyKeys: ['a', 'b'] }],
    ['beside a key of the batch', { ops: [put('a')], idempotencyKeys: ['a'], idempotencyKey: 'b' }],
    ['for a get', { ops: [get('a')], idempotencyKeys: ['a'] }],
    ['for an increment', { ops: [increment('a')], idempotencyKeys: ['a'] }],
    ['for a transaction', { txn: { then: [put('a')] }, idempotencyKeys: ['a'] }],
    ['of a retry slot', { ops: [put('a')], idempotencyKeys: [`flotilla-session:${'f'.repeat(32)}:1:1`] }],
    ['with a control character', { ops: [put('a')], idempotencyKeys: ['token\x01a'] }],
    ['that are too long', { ops: [put('a')], idempotencyKeys: ['a'.repeat(129)] }],
    ['that are null', { ops: [put('a')], idempotencyKeys: [null] }],
  ])('write nothing with idempotencyKeys %s', async (_, batch) => {
    const { post, node } = await startServer();
    const [line] = linesOf(await post('/v1/batches', { batches: [batch] })) as { error?: object }[];
    expect(line?.error ?? line).toMatchObject({ code: 'invalid_request', outcome: 'not_applied' });
    expect(node.seen).toEqual([]);
  });

  test('may be transactions, whose idempotency keys also hold on their own route', async () => {
    const { post } = await startServer();
    const counting = { compare: [{ key: '{t}k', exists: false }], then: [increment('{t}n')] };
    const batches = [
      { txn: counting, idempotencyKey: 'a' },
      { txn: { compare: [{ key: 'k', exists: true }], else: [put('k', 'text')] }, idempotencyKey: 'b' },
      { txn: { then: [put('{u}k', 'text'), increment('{u}k')] } },
      { txn: {} },
    ];
    for (const _attempt of [1, 2]) {
      expect(linesOf(await post('/v1/batches', { batches }))).toMatchObject([
        { batch: 0, servedBy: ['n1'], succeeded: true, results: [{ value: '1' }] },
        { batch: 1, succeeded: false, results: [{ status: 201 }] },
        { batch: 2, error: { code: 'not_an_integer', outcome: 'not_applied' } },
        { batch: 3, servedBy: [], succeeded: true, results: [] },
      ]);
    }
    expect(resultsOf(await post('/v1/txn', counting, { 'Idempotency-Key': 'a' }))).toMatchObject([{ value: '1' }]);
  });

  test('are reported as they complete', async () => {
    const { baseUrl, node } = await startServer();
    let resume = (): void => undefined;
    node.answerNext((_, store) => new Promise((resolve) => (resume = () => resolve(store()))));
    const body = JSON.stringify({ batches: [{ ops: [put('slow')] }, { ops: [put('fast')] }] });
    const response = await fetch(`${baseUrl}/v1/batches`, { method: 'POST', body });
    const order: number[] = [];
    for await (const text of response.body!.pipeThrough(new TextDecoderStream())) {
      order.push(...parseLines(text).map(({ batch }) => batch));
      if (order.length === 1) resume();
    }
    expect(order).toEqual([1, 0]);
  });

  test.each([true, false])('are sent in chunks on a connection that stays usable (fast path: %s)', async (fastPath) => {
    const { baseUrl, node, request } = await startServer({ fastPath });
    await request({ method: 'PUT', path: '/v1/kv/text', body: 'é€😀' });
    let resume = (): void => undefined;
    node.answerNext((_, store) => new Promise((resolve) => (resume = () => resolve(store()))));
    const connection = await RawConnection.open(baseUrl);
    let received = '';
    connection.socket.on('data', (chunk: Buffer) => (received += chunk.toString('latin1')));
    const body = JSON.stringify({ batches: [{ ops: [put('slow')] }, { ops: [get('text')] }] });
    connection.write(`POST /v1/batches HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
    await expect.poll(() => received).toContain('"batch":1');
    // This request is pipelined after an unfinished response.
    connection.write('GET /v1/kv/slow HTTP/1.1\r\nHost: x\r\n\r\n');
    resume();
    await expect.poll(() => received).toMatch(/\r\n\r\nx$/);
    connection.destroy();
    const [, head, ...chunks] = /^(.*?)\r\n\r\n(\w+)\r\n(.*?)\r\n(\w+)\r\n(.*?)\r\n0\r\n\r\nHTTP\/1.1 200 /s.exec(
      received,
    )!;
    expect(head).toContain('\r\nTransfer-Encoding: chunked');
    const [firstSize, first, secondSize, second] = chunks;
    expect([firstSize, secondSize].map((size) => parseInt(size!, 16))).toEqual([first!.length, second!.length]);
    expect(parseLines(Buffer.from(first! + second!, 'latin1').toString())).toMatchObject([
      { batch: 1, results: [{ value: 'é€😀' }] },
      { batch: 0, results: [{ status: 201 }] },
    ]);
  });

  test.each([
    ['no batch', { batches: [] }, {}],
    ['too many operations', { batches: [1, 2].map(() => ({ ops: Array.from({ length: 501 }, () => put('k')) })) }, {}],
    [
      'too many comparisons',
      { batches: [{ ops: [put('k')] }, { txn: { compare: Array(1000).fill({ key: 'k' }) } }] },
      {},
    ],
    ['a transaction that reads', { batches: [{ ops: [put('k')] }, { txn: { else: [get('k')] } }] }, {}],
    ['both ops and txn', { batches: [{ ops: [put('k')], txn: {} }] }, {}],
    ['neither ops nor txn', { batches: [{}] }, {}],
    ['a bad key', { batches: [{ ops: [put('k')], idempotencyKey: 'a\u0000b' }] }, {}],
    ['a key for the whole request', { batches: [{ ops: [put('k')] }] }, { 'Idempotency-Key': 'a' }],
  ])('are refused whole for %s', async (_, body, headers) => {
    const { post, node } = await startServer();
    expectProblem(await post('/v1/batches', body, headers), 'invalid_request');
    expect(node.seen).toEqual([]);
  });
});

describe('a session', () => {
  async function started() {
    const server = await startServer();
    const answer = await server.request({ method: 'POST', path: '/v1/sessions' });
    expectJson(answer, 'session');
    const { id } = JSON.parse(answer.body.toString()) as { id: string };
    const as = (suffix: string) => ({ 'Idempotency-Key': `flotilla-session:${id}:${suffix}` });
    return { ...server, as };
  }

  test('replays a batch or one of its operations, until the next request of the slot', async () => {
    const { batch, as } = await started();
    const ops = [increment('a'), increment('b')];
    const first = await batch(ops, as('0:1'));
    await batch([increment('b')], as('1:1'));
    expect(await batch(ops, as('0:1'))).toEqual(first);
    expect(await batch([ops[1]!], as('0:1:1'))).toEqual([first[1]]);
    await batch([put('c')], as('0:2'));
    expect(await batch([ops[1]!, get('b')], as('0:1:1'))).toMatchObject([
      { status: 410, error: { code: 'session_expired', outcome: 'unknown' } },
      { value: '2' },
    ]);
  });

  test('rejects a superseded put or transaction', async () => {
    const { request, post, as } = await started();
    const set = (suffix: string) => request({ method: 'PUT', path: '/v1/kv/k', body: 'v', headers: as(suffix) });
    await set('0:2');
    expect((await set('0:2')).headers['idempotency-replayed']).toBe('true');
    expectProblem(await set('0:1'), 'session_expired');
    expectProblem(await post('/v1/txn', { then: [put('k')] }, as('0:1')), 'session_expired');
  });

  test('from the future never reaches the log', async () => {
    const { request, post, node, as } = await started();
    const nowMs = node.wallMs();
    node.wallMs = () => nowMs - 31_000;
    const headers = as('0:1');
    expectProblem(await request({ method: 'PUT', path: '/v1/kv/k', body: 'v', headers }), 'session_expired');
    expectProblem(await post('/v1/batch', { ops: [put('k')] }, headers), 'session_expired');
    expectProblem(await post('/v1/txn', { then: [put('k')] }, headers), 'session_expired');
    const batches = [{ ops: [put('k')], idempotencyKey: headers['Idempotency-Key'] }];
    expect(linesOf(await post('/v1/batches', { batches }))).toMatchObject([{ error: { code: 'session_expired' } }]);
    expect(node.seen).toEqual([]);
  });
});
