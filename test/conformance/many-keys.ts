/** Scan pages, batches and transactions on a connection that stays open, as the fast path requires. */
import { randomUUID } from 'node:crypto';
import { Agent } from 'node:http';
import { expect, it, onTestFinished } from 'vitest';
import { expectJson, expectProblem } from '../server/http/expect-response.ts';
import type { Call } from '../server/http/http-client.ts';
import { ask } from './keys.ts';
import type { Way } from './suite.ts';

function open(way: Way) {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  onTestFinished(() => agent.destroy());
  const request = (call: Call) => ask(way, { ...call, agent });
  const post = (path: string, json: unknown) =>
    request({ method: 'POST', path, body: Buffer.from(JSON.stringify(json)) });
  return { request, post, prefix: `{${randomUUID()}}/` };
}

export function manyKeyCases(way: Way): void {
  it('lists the writes of a transaction and a batch in pages, and then as lines', async () => {
    const { request, post, prefix } = open(way);
    const put = (name: string) => ({ op: 'put', key: prefix + name, value: `${name}é` });
    expect(expectJson(await post('/v1/txn', { then: [put('a'), put('b')] }), 'transaction')).toMatchObject({
      succeeded: true,
    });
    expect(expectJson(await post('/v1/batch', { ops: [put('c')] }), 'batch')).toMatchObject({
      results: [{ status: 201 }],
    });
    const path = `/v1/kv?prefix=${encodeURIComponent(prefix)}&limit=2`;
    const first = expectJson(await request({ path }), 'scan') as { readonly cursor: string };
    expect(first).toMatchObject({ items: [{ value: 'aé' }, { value: 'bé' }] });
    const second = await request({ path: `${path}&cursor=${first.cursor}` });
    expect(expectJson(second, 'scan')).toMatchObject({ items: [{ value: 'cé' }] });
    expect(second.headers).toMatchObject({ 'flotilla-consistency': 'linearizable', vary: 'Accept' });
    const lines = await request({ path, headers: { Accept: 'application/x-ndjson' } });
    expect(JSON.parse(lines.body.toString().trim().split('\n').at(-1) ?? '')).toMatchObject({ end: true, count: 2 });
  });

  it('explains a bad scan or transaction, and serves the next request', async () => {
    const { request, post } = open(way);
    expectProblem(await request({ path: '/v1/kv?limit=x' }), 'invalid_request');
    const detailOf = async (json: unknown) => expectProblem(await post('/v1/txn', json), 'invalid_request').detail;
    expect(await detailOf({ then: [{ op: 'set', key: 'k' }] })).toContain('Use "put" instead of "set"');
    expect(await detailOf({ then: [{ op: 'get', key: 'k', keyBase64: 'aw==' }] })).toBe(
      'then[0] must have key or keyBase64, not both.',
    );
    expect(await detailOf({ them: [] })).toContain('Unknown field: them.');
    expect(expectProblem(await request({ method: 'POST', path: '/v1/txn' }), 'invalid_request').detail).toContain(
      'empty',
    );
    const image = { method: 'POST', path: '/v1/txn', headers: { 'Content-Type': 'image/png' }, body: '{}' };
    expectProblem(await request(image), 'unsupported_media_type');
    expectJson(await post('/v1/txn', {}), 'transaction');
  });

  it('returns a page that counts against the memory budget, and serves the next request', async () => {
    const { request, prefix } = open(way);
    const value = 'v'.repeat(300_000);
    await ask(way, { method: 'PUT', path: `/v1/kv/${encodeURIComponent(prefix)}`, body: value });
    for (let round = 0; round < 2; round += 1) {
      const page = await request({ path: `/v1/kv?prefix=${encodeURIComponent(prefix)}` });
      expect(expectJson(page, 'scan')).toMatchObject({ items: [{ value }] });
    }
  });
}
