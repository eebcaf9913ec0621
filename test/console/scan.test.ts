import { expect, it, onTestFinished, vi } from 'vitest';
import { problem } from '../../src/api/errors.ts';
import { listKeys } from '../../src/console/api/keys.ts';
import { countKeys } from '../../src/console/api/prefixes.ts';
import { keyFromText } from '../../src/console/keys/key.ts';
import { queueStore } from '../../src/console/queues/queue-store.ts';

it('the list of keys asks for a smaller page if the node allows no more', async () => {
  const limits: unknown[] = [];
  const detail = 'limit must be a whole number from 1 to 7.';
  const refused = { status: 400, headers: { 'Content-Type': 'application/problem+json' } };
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal('location', new URL('http://localhost/console'));
  vi.stubGlobal('fetch', async (url: string) => {
    const limit = Number(new URL(url).searchParams.get('limit'));
    limits.push(limit);
    if (limit <= 7) return Response.json({ items: [], cursor: 'next' });
    return Response.json(problem({ code: 'invalid_request', detail, requestId: 'r1' }), refused);
  });
  const query = { prefix: keyFromText(''), delimiter: keyFromText('/'), flat: true, cursor: undefined };
  expect(await listKeys(query, new AbortController().signal)).toEqual({ rows: [], cursor: 'next' });
  expect(limits).toEqual([50, 7]);
});

/** Responds with the bodies in turn, and returns the list of the requests' cursors and `Flotilla-Scan` headers. */
function respondWith(...bodies: readonly object[]): { cursor: string | null; scan: string | null }[] {
  const requests: ReturnType<typeof respondWith> = [];
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal('location', new URL('http://localhost/console'));
  vi.stubGlobal('fetch', async (url: string, { headers }: { headers: Headers }) => {
    requests.push({ cursor: new URL(url).searchParams.get('cursor'), scan: headers.get('Flotilla-Scan') });
    return Response.json(bodies[requests.length - 1]);
  });
  return requests;
}

const { signal } = new AbortController();

it('the listings and counts that refresh themselves ask for no instant', async () => {
  const requests = respondWith({ items: [] }, { items: [] }, { count: 0 });
  await listKeys({ prefix: keyFromText('a/'), delimiter: keyFromText('/'), flat: false, cursor: undefined }, signal);
  const queues = queueStore(keyFromText(''), signal);
  await queues.keys({ prefix: 'mail/', limit: 1 });
  await queues.count({ prefix: 'mail/' });
  expect(requests.map(({ scan }) => scan)).toEqual(['latest', 'latest', 'latest']);
});

it.each([
  ['instant', null],
  ['latest', 'latest'],
] as const)('a count of the %s passes its cursor back unchanged', async (moment, scan) => {
  const cursor = '2.YS8-_w~AQID-_9';
  const requests = respondWith({ count: 5, cursor }, { count: 2 });
  expect(await Array.fromAsync(countKeys(keyFromText('a/'), moment, signal))).toEqual([5, 2]);
  expect(requests).toEqual([
    { cursor: '0', scan },
    { cursor, scan },
  ]);
});
