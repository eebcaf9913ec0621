/** `transactions=true` on the watch routes: how it is asked for, and the `transaction` event in both formats. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Change } from '../../../src/core/kv/changes.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { sharedValueBytesMin } from '../../../src/server/http/watch-sink.ts';
import { formatCursor, nameOf } from '../../../src/server/service/watch/cursor.ts';
import { expectJson } from './expect-response.ts';
import { onePartition } from './fake-node.ts';
import { startFront, type Front } from './start-front.ts';
import { WatchClient } from './watch-client.ts';

let front: Front;
beforeAll(async () => {
  front = await startFront();
});
afterAll(() => front.close());

const ndjson = { Accept: 'application/x-ndjson' };

async function open(query: string, headers: Record<string, string> = {}) {
  const client = await WatchClient.open(front.baseUrl, `/v1/watch?${query}`, headers);
  onTestFinished(() => client.leave());
  return { client, ...front.node.watches.pop()! };
}

describe.each([
  { size: 'small', value: 'ü\n"' },
  { size: 'large', value: 'ü\n"'.repeat(sharedValueBytesMin) },
])('a transaction with $size values', ({ value }) => {
  const version = { revision: 12, generation: 3 };
  const put = (key: string): Change => ({
    ...{ type: 'put', key: Buffer.from(key), value: Buffer.from(value), contentType: 'text/plain' },
    ...version,
  });
  // A large value is written apart from the text around it: first, after another one, and last.
  const parts = [
    { partition: 1 as PartitionId, changes: [put('a'), put('b')] },
    { partition: 2 as PartitionId, changes: [{ type: 'delete', key: Buffer.of(0xff), ...version } as const, put('c')] },
  ];
  const versionIn = (partition: number) => ({ revision: 12, etag: '"3-12"', partition });
  const putIn = (partition: number, key: string) => ({
    event: 'put',
    data: { key, value, contentType: 'text/plain', ...versionIn(partition) },
  });
  const removal = { event: 'delete', data: { keyBase64: '/w==', ...versionIn(2) } };
  const data = { changes: [putIn(1, 'a'), putIn(1, 'b'), removal, putIn(2, 'c')] };

  it('is one server-sent event', async () => {
    const { client, sink } = await open('transactions=true');
    sink.transaction?.(parts, 'c1', { isBacklog: false });
    sink.bookmark('c2');
    expect(await client.until('data: {}\n\n')).toBe(
      `retry: 500\n\nid: c1\nevent: transaction\ndata: ${JSON.stringify(data)}\n\nid: c2\nevent: bookmark\ndata: {}\n\n`,
    );
  });

  it('is one line of JSON that matches the schema, for each watch', async () => {
    const watches = [await open('transactions=true', ndjson), await open('transactions=true', ndjson)];
    for (const { sink } of watches) sink.transaction?.(parts, 'c1', { isBacklog: false });
    for (const { client } of watches) {
      const answer = { status: 200, headers: client.answer.headers, body: Buffer.from(await client.until('\n')) };
      expect(expectJson(answer, 'watchLine', ndjson.Accept)).toEqual({ event: 'transaction', cursor: 'c1', data });
    }
  });

  it('says if it is part of a backlog', async () => {
    const { client, sink } = await open('transactions=true', ndjson);
    sink.transaction?.(parts, 'c1', { isBacklog: true });
    const answer = { status: 200, headers: client.answer.headers, body: Buffer.from(await client.until('\n')) };
    expect(expectJson(answer, 'watchLine', ndjson.Accept)).toEqual({
      event: 'transaction',
      cursor: 'c1',
      data: { ...data, backlog: true },
    });
  });

  it('follows the page of the entries that were listed before it', async () => {
    const { client, sink } = await open('transactions=true&initial=true', {
      ...ndjson,
      'Flotilla-Listing-Pages': 'true',
    });
    sink.listed?.({ ...put('a'), value: Buffer.of() } as Change, onePartition, () => 'c0');
    sink.transaction?.(parts, 'c1', { isBacklog: false });
    sink.synced('c2');
    const lines = (await client.until('"c2"}\n')).trimEnd().split('\n');
    expect(lines.map((line) => (JSON.parse(line) as { event: string }).event)).toEqual([
      'page',
      'transaction',
      'synced',
    ]);
  });
});

describe.each([
  { query: 'transactions=true', headers: {}, transactions: true },
  { query: '', headers: { 'Flotilla-Transactions': 'true' }, transactions: true },
  { query: 'transactions=false', headers: {}, transactions: false },
  { query: '', headers: {}, transactions: false },
])('the query "$query" with the headers $headers', ({ query, headers, transactions }) => {
  it(`starts a watch with transactions: ${transactions}, and the response says so`, async () => {
    const { client, call } = await open(query, headers);
    expect([call.transactions, client.answer.headers['flotilla-transactions']]).toEqual([
      transactions,
      transactions ? 'true' : undefined,
    ]);
  });

  it(`asks for a cursor with transactions: ${transactions}`, async () => {
    const response = fetch(`${front.baseUrl}/v1/watch/cursor?${query}`, { headers });
    await expect.poll(() => front.node.watches.length, { interval: 5 }).toBe(1);
    const { call, sink } = front.node.watches.pop()!;
    sink.bookmark('c0');
    expect(call).toMatchObject({ transactions, cursorOnly: true });
    expect(await (await response).json()).toEqual({ cursor: 'c0' });
  });
});

describe('a cursor that names transactions which were sent early', () => {
  const cursor = {
    cluster: 7,
    positions: new Map([[onePartition, { generation: 1, index: 5, done: 0 }]]),
    overtaking: new Map([[onePartition, new Set([7, 300])]]),
  };
  const name = nameOf({ type: 'prefix', bytes: Buffer.of() });

  it.each([false, true])('reaches the service as it was issued, with isSyncDue: %s', async (isSyncDue) => {
    const from = { ...cursor, isSyncDue };
    const { call } = await open(`transactions=true&initial=${isSyncDue}&from=${formatCursor(name, from)}`);
    expect([call.from, call.list]).toEqual([from, undefined]);
  });

  it('cannot be combined with initial after synced', async () => {
    const response = await fetch(
      `${front.baseUrl}/v1/watch?transactions=true&initial=true&from=${formatCursor(name, cursor)}`,
    );
    expect([response.status, await response.text()]).toEqual([400, expect.stringContaining('resumes changes only')]);
  });
});
