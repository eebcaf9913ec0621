/** Network and node failures, and the errors that the application gets. */
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { connect, FlotillaError, type ConnectOptions, type Store } from '../../../src/client/connect.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { fixDistances } from '../support/fixed-distances.ts';
import { useFakeTimersInSteps } from '../support/stepped-clock.ts';
import { ok, redirectRule, refusal, startStub, written, type Script, type StubNode } from '../support/stub-node.ts';

const toClose: { close(): Promise<void> }[] = [];
afterEach(async () => {
  for (const one of toClose.splice(0)) await one.close();
});

async function stub(script: Script): Promise<StubNode> {
  const node = await startStub(script);
  toClose.push(node);
  return node;
}

function storeOf(servers: string | readonly string[], options?: ConnectOptions): Store {
  const store = connect(servers, options);
  toClose.push(store);
  return store;
}

async function errorOf(promise: Promise<unknown>): Promise<FlotillaError> {
  const error = await promise.then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(FlotillaError);
  return error as FlotillaError;
}

const idempotencyKeys = ({ requests }: StubNode) => new Set(requests.map(({ headers }) => headers['idempotency-key']));

describe('a wrong address', () => {
  it('is named with the reason, once the deadline has passed', async () => {
    useFakeTimersInSteps();
    const [port] = await freePorts(1);
    const store = storeOf(`127.0.0.1:${port}`, { timeoutMs: 200 });
    const error = await errorOf(store.set('k', 'v'));
    expect(error).toMatchObject({ code: 'unreachable', status: undefined, outcome: 'not_applied', retryable: true });
    expect(error.message).toBe(
      `No node can be reached (127.0.0.1:${port}: connection refused). Check the addresses and that the nodes are running.`,
    );
  });

  it('is named with its reason, even if the last attempt was cut short', async () => {
    useFakeTimersInSteps();
    const sockets: Socket[] = [];
    const server = createServer((socket) => {
      // Late enough that the second attempt has less than the usual time.
      if (sockets.push(socket) === 1) setTimeout(() => socket.destroy(), 650);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const close = (): Promise<void> => {
      for (const socket of sockets) socket.destroy();
      return new Promise((resolve) => server.close(() => resolve()));
    };
    toClose.push({ close });
    const { port } = server.address() as AddressInfo;
    const error = await errorOf(storeOf(`127.0.0.1:${port}`, { timeoutMs: 1000 }).get('k'));
    expect(sockets).toHaveLength(2);
    expect(error.message).toContain(`127.0.0.1:${port}: connection lost`);
  });

  it('fails at once with failFast', async () => {
    useFakeTimersInSteps();
    const [one, two] = await freePorts(2);
    const beganAtMs = performance.now();
    const error = await errorOf(storeOf(`127.0.0.1:${one},127.0.0.1:${two}`, { failFast: true }).get('k'));
    expect(performance.now() - beganAtMs).toBeLessThan(1000);
    expect(error.message).toContain(`127.0.0.1:${one}: connection refused, 127.0.0.1:${two}: connection refused`);
  });

  it('is reported if another kind of server responds', async () => {
    const other = await stub(() => ({ status: 200, body: '<html>' }));
    const error = await errorOf(storeOf(other.url).get('k'));
    expect(error).toMatchObject({ code: 'unexpected_answer', status: 200, outcome: 'not_applied' });
    expect(error.message).toBe(`${other.url} responded 200, but not as a Flotilla node. Check the address.`);
    expect(await errorOf(storeOf(other.url).set('k', 'v'))).toMatchObject({ outcome: 'unknown', retryable: false });
  });

  it.each([
    ['', 'No server address was given'],
    ['ftp://a:1', 'must use HTTP or HTTPS'],
    ['http://a:1/v1', 'must not include /v1'],
    ['http://a:1/v1/kv/key', 'must not include /v1'],
    ['http://a:1/?route=forward', 'must not have a query or fragment'],
    ['u:p@a:1', 'must not contain credentials'],
    ['a b', 'is not a valid address'],
    ['localhost:99999', 'is not a valid address'],
  ])('is refused before anything is sent: %o', (address, problem) => {
    expect(() => connect(address)).toThrow(problem);
  });
});

describe('a lost response', () => {
  it('is retried with the same idempotency key', async () => {
    const node = await stub((_, count) => (count === 1 ? undefined : written));
    expect(await storeOf(node.url).set('k', 'v')).toMatchObject({ revision: 7, etag: '"1-7"' });
    expect(node.requests).toHaveLength(2);
    expect(idempotencyKeys(node).size).toBe(1);
    expect([...idempotencyKeys(node)][0]).toMatch(/^[\x21-\x7e]{1,128}$/);
  });

  it('is retried if it breaks in the middle', async () => {
    const node = await stub((_, count) => (count === 1 ? 'torn' : written));
    expect(await storeOf(node.url).set('k', 'v')).toMatchObject({ revision: 7 });
    expect(idempotencyKeys(node).size).toBe(1);
  });

  it('on a connection that the node has just closed is no reason to avoid the node', async () => {
    fixDistances();
    const one = await stub((_, count) => (count === 2 ? undefined : written));
    const two = await stub(() => written);
    const store = storeOf([one.url, two.url]);
    for (let n = 0; n < 3; n += 1) await store.set('k', 'v');
    expect([one.requests.length, two.requests.length]).toEqual([4, 0]);
  });

  it('leaves a write unknown if no retry settles it, and the error has its idempotency key', async () => {
    useFakeTimersInSteps();
    const node = await stub(() => undefined);
    const error = await errorOf(storeOf(node.url, { timeoutMs: 300 }).set('k', 'v'));
    expect(error).toMatchObject({ code: 'unreachable', outcome: 'unknown', retryable: false });
    expect([...idempotencyKeys(node)]).toEqual([error.idempotencyKey]);
    expect(error.message).toContain('may have been applied, or may still be');
  });

  it('stays unknown if the retries are only refused', async () => {
    useFakeTimersInSteps();
    const node = await stub((_, count) => (count === 1 ? undefined : refusal('no_leader')));
    const error = await errorOf(storeOf(node.url, { timeoutMs: 300 }).set('k', 'v'));
    expect(error).toMatchObject({ code: 'no_leader', status: 503, outcome: 'unknown', retryable: false });
  });

  it("is settled by the log's result for the retry", async () => {
    const node = await stub((_, count) => (count === 1 ? undefined : refusal('precondition_failed')));
    const error = await errorOf(storeOf(node.url).set('k', 'v', { ifNoneMatch: '*' }));
    expect(error).toMatchObject({ code: 'precondition_failed', outcome: 'not_applied' });
  });

  it('never makes a read unknown', async () => {
    useFakeTimersInSteps();
    const node = await stub(() => undefined);
    const error = await errorOf(storeOf(node.url, { timeoutMs: 200 }).get('k'));
    expect(error).toMatchObject({ outcome: 'not_applied', retryable: true, idempotencyKey: undefined });
  });
});

describe('a node that refuses', () => {
  it('for lack of a leader is not retried before another node', async () => {
    useFakeTimersInSteps();
    const one = await stub(() => refusal('no_leader', { 'Retry-After': '1' }));
    const two = await stub(() => written);
    const beganAtMs = performance.now();
    await storeOf([one.url, two.url]).set('k', 'v');
    expect(performance.now() - beganAtMs).toBeLessThan(900);
    expect([one.requests.length, two.requests.length]).toEqual([1, 1]);
  });

  it('because it is overloaded is retried after its Retry-After', async () => {
    const overloaded = refusal('overloaded', { 'Retry-After': '1' });
    const one = await stub((_, count) => (count === 1 ? overloaded : written));
    const two = await stub(() => written);
    await storeOf([one.url, two.url]).set('k', 'v');
    expect(two.requests).toEqual([]);
    expect(one.requests[1]!.atMs - one.requests[0]!.atMs).toBeGreaterThanOrEqual(990);
  });

  it('because a disk is full is retried later, and no other node is tried', async () => {
    useFakeTimersInSteps();
    const full = refusal('disk_full', { 'Retry-After': '1' });
    const one = await stub((_, count) => (count === 1 ? full : written));
    const two = await stub(() => written);
    await storeOf([one.url, two.url]).set('k', 'v');
    expect(two.requests).toEqual([]);
    expect(one.requests[1]!.atMs - one.requests[0]!.atMs).toBeGreaterThanOrEqual(990);
    const still = await stub(() => full);
    const error = await errorOf(storeOf(still.url, { timeoutMs: 1500 }).set('k', 'v'));
    expect(error).toMatchObject({ code: 'disk_full', status: 507, outcome: 'not_applied', retryable: true });
    expect(still.requests).toHaveLength(2);
  });

  it('is not waited for beyond the deadline', async () => {
    useFakeTimersInSteps();
    const node = await stub(() => refusal('overloaded', { 'Retry-After': '30' }));
    const beganAtMs = performance.now();
    const error = await errorOf(storeOf(node.url).set('k', 'v'));
    expect(performance.now() - beganAtMs).toBeLessThan(1000);
    expect(error).toMatchObject({ code: 'overloaded', status: 429, retryAfterMs: 30_000, outcome: 'not_applied' });
    expect(error).toMatchObject({ retryable: true, requestId: 'r1', detail: 'The stub says overloaded.' });
  });

  it('permanently is tried once', async () => {
    const node = await stub(() => refusal('value_too_large'));
    expect(await errorOf(storeOf(node.url).set('k', 'v'))).toMatchObject({ code: 'value_too_large', status: 413 });
    expect(node.requests).toHaveLength(1);
  });
});

describe('a cluster without a quorum', () => {
  it('is reported with the error of the surviving node, whichever node was tried last', async () => {
    useFakeTimersInSteps();
    const dead = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const left = await stub((_, count) => (count === 1 ? refusal('no_leader') : 'never'));
    const error = await errorOf(storeOf([left.url, ...dead], { timeoutMs: 2000 }).get('k'));
    expect(error).toMatchObject({ code: 'no_leader', status: 503 });
    expect(error.detail).toContain(`${dead[1]}: connection refused`);
  });

  it('is also reported by the calls that were queued behind the refused ones', async () => {
    const left = await stub((_, count) => (count === 1 ? refusal('no_leader') : 'never'));
    const store = storeOf(left.url, { connectionsPerNode: 1, timeoutMs: 60_000 });
    store.get('k').catch(() => undefined);
    await expect.poll(() => left.requests).toHaveLength(2);
    expect(await errorOf(store.get('k', { timeoutMs: 50 }))).toMatchObject({ code: 'no_leader' });
  });

  it('is not hidden by a node that is shutting down', async () => {
    useFakeTimersInSteps();
    const left = await stub(() => refusal('no_leader'));
    const leaving = await stub(() => refusal('shutting_down', { 'Retry-After': '120' }));
    const error = await errorOf(storeOf([left.url, leaving.url], { timeoutMs: 2000 }).get('k'));
    expect(error.code).toBe('no_leader');
  });
});

describe('an unresponsive node', () => {
  it('gets only a part of the timeout before another is tried', async () => {
    useFakeTimersInSteps();
    const frozen = await stub(() => 'never');
    const two = await stub(() => written);
    await storeOf([frozen.url, two.url], { timeoutMs: 1000 }).set('k', 'v');
    expect(two.requests[0]!.atMs - frozen.requests[0]!.atMs).toBeGreaterThan(350);
    expect(two.requests[0]!.headers['idempotency-key']).toBe(frozen.requests[0]!.headers['idempotency-key']);
    expect(Number(frozen.requests[0]!.headers['flotilla-timeout-ms'])).toBeLessThanOrEqual(400);
  });

  it('gives a long batch all its time if it is the only node', async () => {
    const node = await stub(() => refusal('forbidden'));
    const operations = Array.from({ length: 500 }, () => ({ op: 'increment', key: 'k' }) as const);
    await errorOf(storeOf(node.url, { timeoutMs: 60_000 }).batch(operations));
    const sent = node.requests.find(({ url }) => url.pathname === '/v1/batch');
    expect(Number(sent!.headers['flotilla-timeout-ms'])).toBeGreaterThan(30_000);
  });

  it('ends a call at its deadline', async () => {
    useFakeTimersInSteps();
    const frozen = await stub(() => 'never');
    const beganAtMs = performance.now();
    const error = await errorOf(storeOf(frozen.url).set('k', 'v', { timeoutMs: 200 }));
    expect(performance.now() - beganAtMs).toBeLessThan(600);
    expect(error).toMatchObject({ code: 'deadline_exceeded', outcome: 'unknown', retryable: false });
  });
});

describe('a busy client process', () => {
  it('blames no node if it is blocked for longer than the timeout', async () => {
    const [one, two] = [await stub(() => written), await stub(() => written)];
    const store = storeOf([one.url, two.url], { timeoutMs: 500 });
    for (let n = 0; n < 2; n += 1) {
      // The first call opens a connection, and the second reuses it.
      const call = store.set('k', 'v');
      const until = performance.now() + 700;
      while (performance.now() < until);
      await call;
    }
    expect([one.requests.length, two.requests.length]).toEqual([2, 0]);
  });
});

describe('a call that has to wait for a free connection', () => {
  /** Holds each response until the test releases it. */
  function holding(): { readonly script: Script; readonly held: (() => void)[] } {
    const held: (() => void)[] = [];
    const script: Script = () => (response) => {
      held.push(() => void response.writeHead(written.status, written.headers).end(written.body));
    };
    return { script, held };
  }
  const until = (condition: () => boolean) => expect.poll(condition, { interval: 5 }).toBe(true);

  it('ends at its own deadline and says why; nothing was sent, and the node has not failed', async () => {
    const { script, held } = holding();
    const [one, two] = [await stub(script), await stub(() => written)];
    const store = storeOf([one.url, two.url], { connectionsPerNode: 1, timeoutMs: 10_000 });
    const first = store.set('k', 'v');
    await until(() => held.length === 1);
    const error = await errorOf(store.set('k', 'v', { timeoutMs: 100 }));
    expect(held).toHaveLength(1);
    expect(error).toMatchObject({ code: 'deadline_exceeded', outcome: 'not_applied', retryable: true });
    expect(error.message).toBe(
      `Timed out after 100 ms waiting for a free connection to ${one.url} ` +
        '(1 in use). Make fewer concurrent calls, or raise connectionsPerNode.',
    );
    const third = store.set('k', 'v');
    held[0]!();
    await first;
    await until(() => held.length === 2);
    held[1]!();
    await third;
    expect([one.requests.length, two.requests.length]).toEqual([2, 0]);
  });

  it('does not blame the node if it had little time left afterwards', async () => {
    useFakeTimersInSteps();
    const { script, held } = holding();
    const [one, two] = [await stub(script), await stub(() => written)];
    const store = storeOf([one.url, two.url], { connectionsPerNode: 1, timeoutMs: 10_000 });
    const first = store.set('k', 'v');
    await until(() => held.length === 1);
    const late = errorOf(store.set('k', 'v', { timeoutMs: 800 }));
    setTimeout(() => held[0]!(), 550);
    await first;
    expect(await late).toMatchObject({ code: 'deadline_exceeded', outcome: 'unknown', retryable: false });
    const next = store.set('k', 'v');
    await until(() => held.length === 3);
    held[2]!();
    await next;
    expect(Number(one.requests[1]!.headers['flotilla-timeout-ms'])).toBeLessThanOrEqual(250);
  });

  it('goes to another node once earlier calls have found this one unresponsive', async () => {
    useFakeTimersInSteps();
    const [frozen, two] = [await stub(() => 'never'), await stub(() => written)];
    const store = storeOf([frozen.url, two.url], { connectionsPerNode: 1, timeoutMs: 1000 });
    await Promise.all(Array.from({ length: 20 }, () => store.set('k', 'v')));
    const puts = two.requests.filter(({ method }) => method === 'PUT');
    expect([frozen.requests.length, puts.length]).toEqual([1, 20]);
  });
});

describe('an address that works within the cluster only', () => {
  it('is bypassed: the node that redirected forwards the request', async () => {
    useFakeTimersInSteps();
    const [nowhere] = await freePorts(1);
    const elsewhere = refusal('not_leader', {
      Location: `http://127.0.0.1:${nowhere}/v1/kv/k`,
      'Flotilla-Leader': 'n2',
    });
    for (const options of [{}, { timeoutMs: 1000 }]) {
      const redirects = redirectRule();
      const node = await stub(({ headers }) => (redirects(headers) ? elsewhere : written));
      expect(await storeOf(node.url).set('k', 'v', options)).toMatchObject({ revision: 7 });
    }
  });

  it('does not cause an endless loop between two nodes that redirect to each other', async () => {
    useFakeTimersInSteps();
    const urls: string[] = [];
    const pointAt =
      (index: number): Script =>
      () =>
        refusal('not_leader', { Location: `${urls[index]}/v1/kv/k` });
    const [one, two] = [await stub(pointAt(1)), await stub(pointAt(0))];
    urls.push(one.url, two.url);
    const error = await errorOf(storeOf(urls, { timeoutMs: 400 }).get('k'));
    expect(error).toMatchObject({ code: 'not_leader', status: 307, outcome: 'not_applied', retryable: true });
    expect(error.message).toBe("Too many redirects: the nodes disagree about this key's leader. Retry shortly.");
    expect(one.requests.length + two.requests.length).toBeLessThan(60);
  });
});

describe('a scan', () => {
  const item = (key: string) => ({ key, value: `v-${key}`, revision: 1, etag: '"1-1"' });
  const pages: Record<string, unknown> = {
    first: { items: [item('a'), item('b')], cursor: 'c1' },
    c1: { items: [], cursor: 'c2' },
    c2: {
      items: [
        { keyBase64: '/w==', valueBase64: 'AP8=', revision: 2, etag: '"1-2"', expiresAt: '2030-01-01T00:00:00.000Z' },
      ],
    },
  };
  const pageOf: Script = ({ url }) => ok(pages[url.searchParams.get('cursor') ?? 'first']);

  it('follows cursors from page to page, on demand', async () => {
    const node = await stub(pageOf);
    const found = [];
    for await (const { key, text, value, expiresAt } of storeOf(node.url).scan({
      prefix: 'ü ',
      start: Uint8Array.of(0xff),
    })) {
      found.push([key, text(), value.length, expiresAt?.getTime()]);
      if (found.length === 2) expect(node.requests).toHaveLength(1);
    }
    expect(found).toEqual([
      ['a', 'v-a', 3, undefined],
      ['b', 'v-b', 3, undefined],
      [Buffer.of(0xff), '\0\ufffd', 2, Date.UTC(2030, 0)],
    ]);
    expect(node.requests.map(({ url }) => url.pathname)).toEqual(['/v1/kv', '/v1/kv', '/v1/kv']);
    const [first, ...later] = node.requests.map(({ url }) => Object.fromEntries(url.searchParams));
    expect(first).toEqual({ prefix: 'ü ', startBase64: '/w==', limit: '100' });
    expect(later.map(({ cursor }) => cursor)).toEqual(['c1', 'c2']);
  });

  it('requests no more than the limit, and only keys with keysOnly', async () => {
    const node = await stub(() => ok({ items: [item('a'), item('b')], cursor: 'more' }));
    const found = [];
    for await (const entry of storeOf(node.url).scan({ limit: 3, pageSize: 2, reverse: true, keysOnly: true }))
      found.push(entry);
    // The stub returns two items where one was requested, and the limit still holds.
    expect(found).toEqual(
      ['a', 'b', 'a'].map((key) => ({ key, keyText: key, revision: 1, etag: '"1-1"', expiresAt: undefined })),
    );
    const queries = node.requests.map(({ url }) => Object.fromEntries(url.searchParams));
    expect(queries).toEqual([
      { limit: '2', reverse: 'true', keys_only: 'true' },
      { limit: '1', cursor: 'more', reverse: 'true', keys_only: 'true' },
    ]);
  });

  it('continues on another node when one fails between pages', async () => {
    const one = await stub(() => undefined);
    const two = await stub(pageOf);
    const found = [];
    for await (const { key } of storeOf([one.url, two.url]).scan()) found.push(key);
    expect(found).toHaveLength(3);
  });
});
