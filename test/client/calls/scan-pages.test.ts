/** How the client fetches the pages of a scan: in binary form, and in growing sizes. */
import { performance } from 'node:perf_hooks';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { binaryPageType } from '../../../src/api/binary-page.ts';
import { problem } from '../../../src/api/errors.ts';
import type { ResponseBody } from '../../../src/api/schemas.ts';
import { Caller } from '../../../src/client/calls/caller.ts';
import type { Refusal } from '../../../src/client/calls/responses.ts';
import { connect, type ScanEntry, type ScanOptions } from '../../../src/client/connect.ts';
import { createTransport } from '../../../src/client/http/tls.ts';
import { formatCursor } from '../../../src/client/keys/page.ts';
import { Store } from '../../../src/client/store.ts';
import { expectJson } from '../../server/http/expect-response.ts';
import { send } from '../../server/http/http-client.ts';
import { startFront } from '../../server/http/start-front.ts';
import { ok, refusal, startStub, type Script } from '../support/stub-node.ts';

const toClose: { close(): Promise<void> }[] = [];
afterEach(async () => {
  for (const one of toClose.splice(0).reverse()) await one.close();
});

function closing<Open extends { close(): Promise<void> }>(open: Open): Open {
  toClose.push(open);
  return open;
}

const asServer = (url: string): Store => connect(url);

function asEmbedded(url: string): Store {
  const transport = { ...createTransport(false, undefined), explain: (refused: Refusal) => refused };
  return new Store({ servers: [url], connectionsPerNode: 4, failFast: false, timeoutMs: undefined, transport });
}

async function stubbed(script: Script, connectTo = asServer) {
  const node = closing(await startStub(script));
  return { node, store: closing(connectTo(node.url)) };
}

async function all(store: Store, options: ScanOptions = {}): Promise<object[]> {
  const items: object[] = [];
  for await (const item of store.scan(options)) items.push(item);
  return items;
}

describe.each([true, false])('a binary page, with fastPath %s,', (fastPath) => {
  async function start() {
    const { baseUrl } = closing(await startFront({ limits: { fastPath } }));
    const store = closing(connect(baseUrl));
    await store.set('a', '');
    await store.set('b/1', 'in a folder');
    await store.set('\ufeff\ufffd🚢', 'text', { ttl: '1h', contentType: 'text/csv' });
    await store.set(Buffer.of(0xff), Buffer.of(0xfe, 0));
    return { baseUrl, store };
  }

  it('is sent only on request', async () => {
    const { baseUrl } = await start();
    const typeFor = async (accept: string) =>
      (await send(baseUrl, { path: '/v1/kv', headers: { Accept: accept } })).headers['content-type'];
    expect([await typeFor('*/*'), await typeFor(binaryPageType)]).toEqual(['application/json', binaryPageType]);
  });

  it.each(['', 'keys_only=true', 'metadata=true'])('lists what the JSON page does: %j', async (query) => {
    const { baseUrl, store } = await start();
    const options = { keysOnly: query.startsWith('keys'), metadata: query.startsWith('meta') };
    const json = expectJson(await send(baseUrl, { path: `/v1/kv?${query}` }), 'scan') as ResponseBody<'scan'>;
    const bytesOf = (text?: string, base64?: string) =>
      base64 === undefined ? text && Buffer.from(text).toString('hex') : Buffer.from(base64, 'base64').toString('hex');
    const entries = (await all(store, options)) as Partial<ScanEntry>[];
    expect(entries).toHaveLength(4);
    for (const [at, item] of (json.items as readonly Record<string, string | undefined>[]).entries()) {
      const { key = '', value, revision, etag, expiresAt, metadata } = entries[at]!;
      expect(Buffer.from(key).toString('hex')).toBe(bytesOf(item['key'], item['keyBase64']));
      expect(value && Buffer.from(value).toString('hex')).toBe(bytesOf(item['value'], item['valueBase64']));
      expect([revision, etag, expiresAt?.toISOString()]).toEqual([item['revision'], item['etag'], item['expiresAt']]);
      expect(metadata?.contentType).toBe(
        options.metadata ? (item['contentType'] ?? 'application/octet-stream') : undefined,
      );
    }
  });

  it('is not kept in memory by one of its entries', async () => {
    const { store } = await start();
    await store.set('large', Buffer.alloc(100_000));
    const { entries } = await store.page();
    expect(entries.at(-1)?.value.buffer.byteLength).toBeLessThan(100_000);
  });
});

it('a malformed binary page is an error', async () => {
  const { store } = await stubbed(() => ({
    ...ok({}),
    // Without a length, the page would count as cut short by a proxy, and be requested again.
    headers: { ...ok({}).headers, 'Content-Type': binaryPageType, 'Content-Length': '2' },
  }));
  await expect(all(store)).rejects.toMatchObject({ code: 'unexpected_answer', outcome: 'not_applied' });
});

describe('the pages of a long scan', () => {
  function tooMany(scanKeysMax: number) {
    const detail = `limit must be a whole number from 1 to ${scanKeysMax}.`;
    return {
      ...refusal('invalid_request'),
      body: JSON.stringify(problem({ code: 'invalid_request', detail, requestId: 'r1' })),
    };
  }

  /** The limits of the first requests to a node with endless keys. */
  async function limitsOf(
    options: ScanOptions,
    { valueBytes = 1, scanKeysMax = 10_000, connectTo = asServer } = {},
  ): Promise<number[]> {
    const item = { key: 'k', value: 'v'.repeat(valueBytes), revision: 1, etag: '"1-1"' };
    const limits: number[] = [];
    const { store } = await stubbed(({ url }) => {
      const limit = Number(url.searchParams.get('limit'));
      limits.push(limit);
      if (limit > scanKeysMax) return tooMany(scanKeysMax);
      return ok({ items: Array(limit).fill(item), cursor: limits.length < 6 ? 'more' : undefined });
    }, connectTo);
    await all(store, options);
    return limits;
  }

  it('grow, up to a number of items and of bytes', async () => {
    expect(await limitsOf({})).toEqual([100, 1000, 2000, 4000, 8000, 10_000]);
    expect(await limitsOf({}, { valueBytes: 1000 })).toEqual([100, 1000, 1006, 1006, 1006, 1006]);
    expect(await limitsOf({}, { valueBytes: 11_000 })).toEqual(Array(6).fill(100));
  });

  it('stay at 1,000 items in an embedded store, unless the application sets a size', async () => {
    expect(await limitsOf({}, { connectTo: asEmbedded })).toEqual([100, 1000, 1000, 1000, 1000, 1000]);
    expect(await limitsOf({ pageSize: 2000 }, { connectTo: asEmbedded })).toEqual(Array(6).fill(2000));
  });

  it('keep a size that the application has set, and its limit', async () => {
    expect(await limitsOf({ pageSize: 100 })).toEqual(Array(6).fill(100));
    expect(await limitsOf({ limit: 350 })).toEqual([350]);
    expect(await limitsOf({ limit: 1350 })).toEqual([100, 1000, 250]);
  });

  it("shrink to the node's limit if it refuses a size", async () => {
    expect(await limitsOf({}, { scanKeysMax: 300 })).toEqual([100, 1000, 300, 300, 300, 300]);
    expect(await limitsOf({}, { scanKeysMax: 1 })).toEqual([100, 1, 1, 1, 1, 1]);
    expect(await limitsOf({}, { scanKeysMax: 1000 })).toEqual([100, 1000, 2000, 1000, 1000, 1000]);
    expect(await limitsOf({ limit: 350 }, { scanKeysMax: 300 })).toEqual([350, 300, 50]);
  });

  it('shrink again for a node with a lower limit, and stay small in the next scan', async () => {
    const { node, store } = await stubbed(({ url }, count) => {
      const scanKeysMax = count === 1 ? 50 : 20;
      return Number(url.searchParams.get('limit')) > scanKeysMax ? tooMany(scanKeysMax) : ok({ items: [] });
    });
    await all(store);
    await all(store);
    expect(node.requests.flatMap(({ url }) => url.searchParams.get('limit') ?? [])).toEqual(['100', '50', '20', '20']);
  });
});

describe('reading ahead', () => {
  /** Four pages of two keys. The clock stands still until the test moves it. */
  async function start(options: ScanOptions = {}, failsOnce = '') {
    const clock = { now: performance.now() };
    const now = vi.spyOn(performance, 'now').mockImplementation(() => clock.now);
    onTestFinished(() => now.mockRestore());
    const asked: string[] = [];
    const { store } = await stubbed(({ url }) => {
      if (url.pathname !== '/v1/kv') return ok({ count: 0 });
      const page = url.searchParams.get('cursor') ?? '1';
      asked.push(page);
      if (page === failsOnce && asked.indexOf(page) === asked.length - 1) return refusal('forbidden');
      const items = ['a', 'b'].map((name) => ({ key: page + name, value: 'v', revision: 1, etag: '"1-1"' }));
      return ok({ items, cursor: page === '4' ? undefined : String(Number(page) + 1) });
    });
    const items = store.scan(options)[Symbol.asyncIterator]();
    /** Two more round trips follow, so a request for a page has arrived if it was sent. */
    const take = async (count: number): Promise<string> => {
      const keys: unknown[] = [];
      while (keys.length < count) keys.push(((await items.next()).value as { key: string } | undefined)?.key);
      await store.count().then(() => store.count());
      return keys.join(' ');
    };
    return { clock, asked, items, take };
  }

  it('starts with the second page, stays one page ahead, and yields each key once', async () => {
    const { asked, take } = await start();
    expect([await take(2), asked.join()]).toEqual(['1a 1b', '1']);
    expect(await take(1)).toBe('2a');
    await expect.poll(() => asked.join()).toBe('1,2,3');
    expect([await take(6), asked.join()]).toEqual(['2b 3a 3b 4a 4b ', '1,2,3,4']);
  });

  it.each([{ pageSize: 2 }, { limit: 4 }])('does not happen with %j', async (options) => {
    const { asked, take } = await start(options);
    expect([await take(4), asked.join()]).toEqual(['1a 1b 2a 2b', '1,2']);
  });

  it('does not happen for a slow consumer', async () => {
    const { clock, asked, take } = await start();
    await take(1);
    clock.now += 101;
    expect([await take(3), asked.join()]).toEqual(['1b 2a 2b', '1,2']);
  });

  it('reports a failure only when its page is needed', async () => {
    const { take } = await start({}, '3');
    expect(await take(4)).toBe('1a 1b 2a 2b');
    await expect(take(1)).rejects.toMatchObject({ code: 'forbidden' });
  });

  it('repeats a request that failed while the consumer was slow', async () => {
    const { clock, take } = await start({}, '3');
    await take(3);
    clock.now += 101;
    expect(await take(3)).toBe('2b 3a 3b');
  });

  it.each(['break', 'abort'])('is given up after a %s', async (end) => {
    const calls = vi.spyOn(Caller.prototype, 'call');
    onTestFinished(() => calls.mockRestore());
    const controller = new AbortController();
    const { items } = await start({ signal: controller.signal });
    for (let count = 0; count < 3; count += 1) await items.next();
    const ahead: unknown = calls.mock.results.at(-1)?.value;
    if (end === 'abort') controller.abort();
    else await items.return?.();
    await expect(ahead).rejects.toMatchObject({ code: 'aborted' });
  });

  it('drops the failure of a page that is never needed', async () => {
    const { items, take } = await start({}, '3');
    await take(3);
    expect(await items.return?.()).toMatchObject({ done: true });
  });
});

it('a snapshot scan with a limit fails if the node ends its page early', async () => {
  const items = [{ key: 'a', value: 'v', revision: 7, etag: '"1-7"' }];
  const { store } = await stubbed(() => ok({ items, cursor: 'next' }));
  await expect(all(store, { consistency: 'snapshot', limit: 2 })).rejects.toThrow(/snapshot/i);
});

describe('one page', () => {
  it.each([
    { reverse: false, key: 'a' },
    { reverse: true, key: 'z' },
  ])('stays within its bounds if a forged cursor names $key', async ({ reverse, key }) => {
    const { node, store } = await stubbed(() => ok({ items: [] }));
    const range = { start: 'c', end: 'e', reverse };
    await store.page({ ...range, cursor: formatCursor(range, Buffer.from(key)) });
    expect(Object.fromEntries(node.requests[0]!.url.searchParams)).toMatchObject({ start: 'c', end: 'e' });
  });

  it('stays after the key that the application gave if a forged cursor names an earlier one', async () => {
    const { node, store } = await stubbed(() => ok({ items: [] }));
    await store.page({ after: 'c', cursor: formatCursor({}, Buffer.from('a')) });
    expect(node.requests[0]!.url.searchParams.get('start')).toBe('c\0');
  });

  it('of a snapshot is not filled up from a later moment if the node ends it early', async () => {
    const items = [{ key: 'a', value: 'v', revision: 7, etag: '"1-7"' }];
    const { store } = await stubbed(() => ok({ items, cursor: 'next' }));
    const page = await store.page({ consistency: 'snapshot', limit: 2 });
    expect(page.entries).toMatchObject([{ key: 'a' }]);
    expect(page.cursor).toBeDefined();
  });
});
