/** `GET /v1/watch` as a client sees it: its event formats, parameters and errors. */
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { formatCursor, nameOf, type WatchCursor, type WatchTarget } from '../../../src/server/service/watch/cursor.ts';
import type { WatchOutcome } from '../../../src/server/service/watch/hub.ts';
import type { WatchSink } from '../../../src/server/service/watch/watcher.ts';
import type { Change } from '../../../src/core/kv/changes.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { expectJson, expectProblem } from './expect-response.ts';
import { freezeClock } from './freeze-clock.ts';
import { send } from './http-client.ts';
import { onePartition } from './fake-node.ts';
import { startFront, type Front } from './start-front.ts';
import { WatchClient } from './watch-client.ts';

let front: Front;
const clients: WatchClient[] = [];
beforeAll(async () => {
  front = await startFront();
});
afterEach(() => {
  for (const client of clients.splice(0)) client.leave();
});
afterAll(() => front.close());

const ndjson = { Accept: 'application/x-ndjson' };

async function open(query = '', headers: Record<string, string> = {}): Promise<WatchClient> {
  const before = front.node.watches.length;
  const opened = WatchClient.open(front.baseUrl, `/v1/watch${query}`, headers);
  // Unlike an event stream, NDJSON has no preamble, so send a first line.
  if (headers['Accept'] === ndjson.Accept) {
    await expect.poll(() => front.node.watches.length).toBeGreaterThan(before);
    lastSink().bookmark('c0');
  }
  const client = await opened;
  clients.push(client);
  return client;
}

const lastSink = (): WatchSink => front.node.watches.at(-1)?.sink as WatchSink;
const version = { revision: 12, generation: 3 };
const text = Buffer.from('a\nü "🚢"');
const put: Change = { type: 'put', key: Buffer.from('ü/1'), value: text, contentType: 'text/plain', ...version };
const binary: Change = {
  type: 'put',
  key: Buffer.from([0xff]),
  value: Buffer.from([0xfe, 0]),
  contentType: '',
  ...version,
};
const removed: Change = { type: 'delete', key: Buffer.from('a'), ...version };
const expired: Change = { type: 'expire', key: Buffer.from([0xff]), ...version };

function tellAll(sink: WatchSink): void {
  for (const [at, change] of [put, binary, removed, expired].entries()) {
    sink.event(change, (onePartition + at) as PartitionId, `c${at + 1}`);
  }
  sink.bookmark('c5');
}

const putData = String.raw`{"key":"ü/1","value":"a\nü \"🚢\"","contentType":"text/plain","revision":12,"etag":"\"3-12\"","partition":1}`;
const binaryData = String.raw`{"keyBase64":"/w==","valueBase64":"/gA=","revision":12,"etag":"\"3-12\"","partition":2}`;
const removedData = String.raw`{"key":"a","revision":12,"etag":"\"3-12\"","partition":3}`;
const expiredData = String.raw`{"keyBase64":"/w==","revision":12,"etag":"\"3-12\"","partition":4}`;
const endData = String.raw`{"type":"urn:flotilla:problem:shutting_down","title":"Node shutting down","status":503,"detail":"This node is shutting down. Resume on another node.","code":"shutting_down","outcome":"not_applied","retryable":true,"requestId":"mine"}`;

describe('the stream', () => {
  it('is server-sent events, byte for byte', async () => {
    const client = await open('', { 'X-Request-Id': 'mine' });
    expect(client.answer.statusCode).toBe(200);
    expect(client.answer.headers).toMatchObject({
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-store',
      'x-accel-buffering': 'no',
      'flotilla-node': 'n1',
      'x-request-id': 'mine',
      vary: 'Accept',
    });
    tellAll(lastSink());
    lastSink().end({ type: 'shutting_down' });
    expect(await client.all()).toBe(
      [
        'retry: 500\n\n',
        `id: c1\nevent: put\ndata: ${putData}\n\n`,
        `id: c2\nevent: put\ndata: ${binaryData}\n\n`,
        `id: c3\nevent: delete\ndata: ${removedData}\n\n`,
        `id: c4\nevent: expire\ndata: ${expiredData}\n\n`,
        'id: c5\nevent: bookmark\ndata: {}\n\n',
        // It has no id, because it is not a position to resume from.
        `event: end\ndata: ${endData}\n\n`,
      ].join(''),
    );
  });

  it('is NDJSON on request, byte for byte, and each line matches its schema', async () => {
    const client = await open('', { ...ndjson, 'X-Request-Id': 'mine' });
    expect(client.answer.headers).toMatchObject({ 'content-type': 'application/x-ndjson', vary: 'Accept' });
    tellAll(lastSink());
    lastSink().end({ type: 'shutting_down' });
    const told = await client.all();
    expect(told).toBe(
      [
        '{"event":"bookmark","cursor":"c0"}\n',
        `{"event":"put","cursor":"c1","data":${putData}}\n`,
        `{"event":"put","cursor":"c2","data":${binaryData}}\n`,
        `{"event":"delete","cursor":"c3","data":${removedData}}\n`,
        `{"event":"expire","cursor":"c4","data":${expiredData}}\n`,
        '{"event":"bookmark","cursor":"c5"}\n',
        `{"event":"end","data":${endData}}\n`,
      ].join(''),
    );
    for (const line of told.trimEnd().split('\n')) {
      const answer = { status: 200, headers: client.answer.headers, body: Buffer.from(`${line}\n`) };
      expectJson(answer, 'watchLine', 'application/x-ndjson');
    }
  });

  it.each([
    [{ type: 'too_old', detail: 'the log begins at 9' }, 'cursor_expired', 'the log begins at 9'],
    [{ type: 'no_contact', detail: 'for 10 s nobody answered' }, 'no_leader', 'for 10 s nobody answered'],
  ] as const)('ends with a problem that says why: %j', async (end, code, detail) => {
    const client = await open();
    lastSink().end(end);
    // Nothing is sent after the end, and the response is complete.
    lastSink().bookmark('c9');
    lastSink().end({ type: 'shutting_down' });
    const [, told = ''] = (await client.all()).split('event: end\ndata: ');
    const problem = JSON.parse(told) as { readonly detail: string };
    expect(problem).toMatchObject({ code });
    expect(problem.detail).toContain(detail);
    expect(told.trimEnd()).not.toContain('\n');
    expect(client.answer.complete).toBe(true);
  });
});

const cursorAt = (index: number): WatchCursor => ({
  cluster: 7,
  positions: new Map([[onePartition, { generation: 1, index, done: 2 }]]),
});
const named = (target: WatchTarget): string => formatCursor(nameOf(target), cursorAt(5));
const prefixA: WatchTarget = { type: 'prefix', bytes: Buffer.from('a+') };
const everything: WatchTarget = { type: 'prefix', bytes: Buffer.alloc(0) };
const [ofPrefix, ofAll] = [named(prefixA), named(everything)];

describe('parameters', () => {
  const callOf = async (query: string, headers: Record<string, string> = {}): Promise<object> => {
    await open(query, headers);
    const { target, from } = front.node.watches.at(-1)?.call ?? {};
    return { type: target?.type, bytes: Buffer.from(target?.bytes ?? []).toString('latin1'), from };
  };
  const now = undefined;
  const place = cursorAt;

  it.each([
    ['', 'prefix', ''],
    ['?prefix=', 'prefix', ''],
    ['?prefix=a%2B', 'prefix', 'a+'],
    ['?prefix=a+b', 'prefix', 'a b'],
    ['?prefixBase64=/w==', 'prefix', '\xff'],
    ['?key=a%2Fb', 'key', 'a/b'],
    ['?keyBase64=/w==', 'key', '\xff'],
    ['?key=a&route=forward', 'key', 'a'],
    [`?key=${'k'.repeat(1024)}`, 'key', 'k'.repeat(1024)],
  ])('%s', async (query, type, bytes) => {
    expect(await callOf(query)).toEqual({ type, bytes, from: now });
  });

  it('resumes from a cursor, and prefers Last-Event-ID to the one in the URL', async () => {
    const query = `?prefix=a%2B&from=${ofPrefix}`;
    expect(await callOf(query)).toMatchObject({ from: place(5) });
    const later = formatCursor(nameOf(prefixA), cursorAt(9));
    expect(await callOf(query, { 'Last-Event-ID': later })).toMatchObject({ from: place(9) });
    expect(await callOf('?prefix=a%2B', { 'Last-Event-ID': later })).toMatchObject({ from: place(9) });
  });

  it('starts now if the cursor is empty, and an empty cursor does not override another', async () => {
    expect(await callOf('?from=')).toMatchObject({ from: now });
    expect(await callOf('', { 'Last-Event-ID': '' })).toMatchObject({ from: now });
    expect(await callOf(`?from=${ofAll}`, { 'Last-Event-ID': '' })).toMatchObject({ from: place(5) });
  });

  it('must start within the timeout', async () => {
    freezeClock(front.node);
    await open('', { 'Flotilla-Timeout-Ms': '1234' });
    const left = (front.node.watches.at(-1)?.call.deadlineAt ?? 0) - front.node.nowMs();
    expect(left).toBeGreaterThan(0);
    expect(left).toBeLessThanOrEqual(1234);
  });
});

describe('refusals', () => {
  it.each([
    ['?key=a&prefix=a', 'invalid_request', 'Either key or prefix'],
    ['?keyBase64=YQ==&prefixBase64=YQ==', 'invalid_request', 'Either key or prefix'],
    ['?key=a&keyBase64=YQ==', 'invalid_request', 'Pass either key or keyBase64'],
    ['?colour=red', 'invalid_request', 'Unknown query parameter "colour"'],
    ['?key=a&key=b', 'invalid_request', 'Duplicate query parameter'],
    ['?keyBase64=YQ', 'invalid_request', 'standard base64'],
    ['?prefix=%ff', 'invalid_request', 'UTF-8'],
    ['?key=', 'invalid_key', 'at least one byte'],
    ['?keyBase64=', 'invalid_key', 'at least one byte'],
    [`?key=${'k'.repeat(1025)}`, 'invalid_key', 'at most 1024'],
    [`?prefix=${'k'.repeat(1025)}`, 'invalid_key', 'at most 1024'],
    ['?from=nonsense!', 'invalid_request', 'Invalid cursor'],
    ['?from=AAAA', 'invalid_request', 'Invalid cursor'],
    [`?from=${ofAll}AA`, 'invalid_request', 'Invalid cursor'],
    [`?from=${ofPrefix}`, 'invalid_request', 'belongs to another watch'],
    [`?key=a%2B&from=${ofPrefix}`, 'invalid_request', 'belongs to another watch'],
  ] as const)('%s', async (query, code, detail) => {
    const before = front.node.watches.length;
    expect(expectProblem(await send(front.baseUrl, { path: `/v1/watch${query}` }), code).detail).toContain(detail);
    expect(front.node.watches).toHaveLength(before);
  });

  it('cover invalid headers too', async () => {
    const refused = async (headers: Record<string, string>): Promise<string> =>
      expectProblem(await send(front.baseUrl, { path: '/v1/watch', headers }), 'invalid_request').detail;
    expect(await refused({ 'Last-Event-ID': 'nonsense' })).toContain('Invalid cursor');
    expect(await refused({ 'Flotilla-Timeout-Ms': '0' })).toContain('Flotilla-Timeout-Ms');
  });

  it.each(['HEAD', 'POST', 'PUT', 'DELETE'])('cover the method %s', async (method) => {
    const answer = await send(front.baseUrl, { method, path: '/v1/watch' });
    expect([answer.status, answer.headers['allow']]).toEqual([405, 'GET']);
    if (method !== 'HEAD') expectProblem(answer, 'method_not_allowed');
  });

  it.each<[Exclude<WatchOutcome, { type: 'watching' }>, Parameters<typeof expectProblem>[1], string | undefined]>([
    [{ type: 'too_old', detail: 'the log begins at 9' }, 'cursor_expired', undefined],
    [{ type: 'bad_cursor', detail: 'it is of another cluster' }, 'invalid_request', undefined],
    [{ type: 'too_many', detail: '7 watches are open at this node' }, 'overloaded', '1'],
    [
      { type: 'failed', outcome: { type: 'no_leader', partition: onePartition, detail: 'nobody leads' } },
      'no_leader',
      '1',
    ],
    [{ type: 'failed', outcome: { type: 'conflict', partition: onePartition } }, 'txn_conflict', '1'],
    [{ type: 'failed', outcome: { type: 'shutting_down' } }, 'shutting_down', '1'],
  ])('of the node are passed on: %j', async (outcome, code, retryAfter) => {
    const { watchOutcome } = front.node;
    front.node.watchOutcome = () => outcome;
    for (const headers of [{}, ndjson]) {
      const answer = await send(front.baseUrl, { path: '/v1/watch', headers });
      const problem = expectProblem(answer, code);
      if ('detail' in outcome) expect(problem.detail).toContain(outcome.detail);
      expect(answer.headers['retry-after']).toBe(retryAfter);
    }
    front.node.watchOutcome = watchOutcome;
  });
});

describe('initial', () => {
  const target: WatchTarget = { type: 'prefix', bytes: Buffer.from('p') };
  const positions = new Map([[1 as PartitionId, { generation: 1, index: 5, done: 0 }]]);
  const cursorAt = (unlistedSuffix?: Buffer): string =>
    formatCursor(nameOf(target), { cluster: 7, positions, unlistedSuffix });
  const [listing, complete] = [cursorAt(Buffer.from('a\0')), cursorAt()];

  it.each<[string, Record<string, string>, boolean]>([
    ['&initial=true', {}, true],
    ['&initial=false', {}, false],
    [`&initial=true&from=${listing}`, {}, true],
    [`&from=${listing}`, {}, true],
    ['&initial=true', { 'Last-Event-ID': listing }, true],
    ['&initial=true', { 'Last-Event-ID': complete }, false],
  ])('with %s and %o lists: %s', async (query, headers, lists) => {
    await open(`?prefix=p${query}`, headers);
    expect(front.node.watches.at(-1)?.call.list !== undefined).toBe(lists);
  });

  it.each([
    ['/v1/watch?prefix=p&initial=maybe', 'initial must be true or false'],
    [`/v1/watch?prefix=p&initial=true&from=${complete}`, 'cannot be combined with initial'],
    [`/v1/watch?prefix=p&from=${cursorAt(Buffer.alloc(1025))}`, 'Invalid cursor'],
    [`/v1/watch?prefix=q&from=${listing}`, 'another watch'],
    ['/v1/watch/cursor?initial=true', 'use /v1/watch'],
  ])('is refused, case %#', async (path, detail) => {
    const response = await fetch(front.baseUrl + path);
    expect(await response.json()).toMatchObject({ status: 400, detail: expect.stringContaining(detail) as string });
  });
});

describe('leader hints', () => {
  const hinted = { ...ndjson, 'Flotilla-Leader-Hints': 'true' };

  /** A node of its own, whose three partitions have these leaders. The key `k` and the tag `{k}` are in the last. */
  async function nodeWith(leaders: readonly (string | undefined)[]) {
    const own = await startFront();
    onTestFinished(() => own.close());
    own.node.partitions = () => [1, 2, 3] as PartitionId[];
    own.node.partitionOf = () => 3 as PartitionId;
    own.node.leaderOf = (partition) => leaders[partition - 1] as NodeId | undefined;
    const watch = async (query: string, headers: Record<string, string>) => {
      const stop = new AbortController();
      onTestFinished(() => stop.abort());
      const response = await fetch(`${own.baseUrl}/v1/watch${query}`, { headers, signal: stop.signal });
      const { sink } = own.node.watches.at(-1)!;
      const reader = response.body!.getReader();
      const nextBookmark = async () => {
        sink.bookmark('c0');
        const { value } = (await reader.read()) as { value: Uint8Array };
        return JSON.parse(Buffer.from(value).toString()) as { leader?: string };
      };
      const { leader } = await nextBookmark();
      return { hints: [response.headers.get('Flotilla-Watch-Load'), leader], nextBookmark, close: () => stop.abort() };
    };
    return { own, watch };
  }

  it.each([
    ['?key=k', ['n2', 'n2', 'n3'], 'n3'],
    ['?prefix=%7Bk%7D/', ['n2', 'n2', 'n3'], 'n3'],
    ['?prefix=k', ['n2', 'n2', 'n3'], 'n2'],
    ['?prefix=k', ['n2', undefined, 'n3'], undefined],
    ['?key=k', ['n2', 'n2', 'n1'], undefined],
  ])('for %s with the leaders %j, a bookmark of n1 names %s', async (query, leaders, leader) => {
    const { watch } = await nodeWith(leaders);
    expect((await watch(query, hinted)).hints).toEqual(['low', leader]);
    expect((await watch(query, ndjson)).hints).toEqual([null, undefined]);
  });

  it('a crowded node names a quieter one, but only to a watch that has asked for that', async () => {
    const { own, watch } = await nodeWith([]);
    own.node.peerStreams.push({ nodeId: 'n2' as NodeId, streams: 0 });
    for (let count = 1; count <= 32; count += 1) await watch('', ndjson);
    const older = await watch('', hinted);
    const asking = await watch('', { ...hinted, 'Flotilla-Balance-Hints': 'true' });
    const bookmark = { event: 'bookmark', cursor: 'c0' };
    expect([await older.nextBookmark(), await asking.nextBookmark()]).toEqual([
      bookmark,
      { ...bookmark, quieter: 'n2' },
    ]);
  });

  it('a node with more than 32 streams reports a high load and names no leader, until some have closed', async () => {
    const { own, watch } = await nodeWith(['n2', 'n2', 'n2']);
    for (let count = 1; count <= 31; count += 1) await watch('', ndjson);
    const [last, surplus] = [await watch('', hinted), await watch('', hinted)];
    expect([last.hints, surplus.hints]).toEqual([
      ['low', 'n2'],
      ['high', undefined],
    ]);
    for (const one of [last, surplus]) one.close();
    await expect.poll(() => own.node.watchesClosed).toBe(2);
    expect((await watch('', hinted)).hints).toEqual(['low', 'n2']);
  });
});
