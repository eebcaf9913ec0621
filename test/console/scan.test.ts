import { expect, it, onTestFinished, vi } from 'vitest';
import { problem } from '../../src/api/errors.ts';
import { listKeys } from '../../src/console/api/keys.ts';
import { keyFromText } from '../../src/console/keys/key.ts';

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
