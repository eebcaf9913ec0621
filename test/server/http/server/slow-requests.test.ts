/** A slow request logs one line that identifies it. A flood of them logs a few, and a count of the rest. */
import { once } from 'node:events';
import { afterEach, expect, it, vi } from 'vitest';
import { pino } from 'pino';
import type { LimitsConfig } from '../../../../src/config/config.ts';
import { SlowRequests } from '../../../../src/server/http/server/slow-requests.ts';
import type { Logger } from '../../../../src/base/logger.ts';
import { parseExposition, valueOf } from '../../metrics/exposition.ts';
import { RawConnection, send } from '../http-client.ts';
import { startFront, type Front } from '../start-front.ts';

type Line = Readonly<Record<string, unknown>>;

function noted(): { readonly logger: Logger; readonly lines: Line[] } {
  const lines: Line[] = [];
  const logger = pino({ base: null, timestamp: false }, { write: (line) => lines.push(JSON.parse(line) as Line) });
  return { logger, lines };
}

const fronts: Front[] = [];
afterEach(async () => {
  vi.useRealTimers();
  for (const front of fronts.splice(0)) await front.close();
});

/** The clock that times requests moves only when a test moves it, so a busy machine makes no request slow. */
async function start(limits: Partial<LimitsConfig>): Promise<{ readonly front: Front; readonly lines: Line[] }> {
  vi.useFakeTimers({ toFake: ['performance'] });
  const { logger, lines } = noted();
  const front = await startFront({ limits, logger });
  fronts.push(front);
  return { front, lines };
}

function slowNext({ node }: Front, ms: number): void {
  node.answerNext(async (_request, store) => {
    vi.advanceTimersByTime(ms);
    return store();
  });
}

it('logs a slow request with the request id of its response, and no other request', async () => {
  const { front, lines } = await start({ slowRequestMs: 60 });
  await send(front.baseUrl, { path: '/v1/kv/a' });
  slowNext(front, 80);
  const answer = await send(front.baseUrl, { method: 'PUT', path: '/v1/kv/secret', body: 'x' });
  slowNext(front, 80);
  await send(front.baseUrl, { path: '/v1/kv/none', headers: { 'X-Request-Id': 'mine' } });
  const common = { level: 40, msg: 'slow request', address: '127.0.0.1', partition: 1, term: 7, ms: 80 };
  expect(lines).toEqual([
    {
      ...common,
      requestId: answer.headers['x-request-id'],
      method: 'PUT',
      operation: 'put',
      outcome: 'ok',
      status: 201,
    },
    { ...common, requestId: 'mine', method: 'GET', operation: 'get', outcome: 'not_found', status: 404 },
  ]);
  expect(answer.headers['x-request-id']).toBeTruthy();
  const families = parseExposition((await send(front.baseUrl, { path: '/metrics' })).body.toString());
  expect(valueOf(families, 'flotilla_http_slow_requests_total')).toBe(2);
});

it('logs a request whose client disconnected', async () => {
  const { front, lines } = await start({ slowRequestMs: 60 });
  const leaving = await RawConnection.open(front.baseUrl);
  leaving.write('PUT /v1/kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\nExpect: 100-continue\r\n\r\n');
  // The interim response shows that the node has begun to time the request.
  await once(leaving.socket, 'data');
  leaving.write('half');
  vi.advanceTimersByTime(100);
  leaving.socket.destroy();
  await expect.poll(() => lines).toHaveLength(1);
  expect(lines[0]).toMatchObject({ msg: 'slow request', operation: 'put', outcome: 'gone', method: 'PUT' });
  expect(lines[0]).not.toHaveProperty('status');
});

it('logs nothing when it is disabled', async () => {
  const { front, lines } = await start({ slowRequestMs: 0 });
  slowNext(front, 30);
  await send(front.baseUrl, { path: '/v1/kv/a' });
  expect(lines).toEqual([]);
});

it('limits the lines per second, logs how many it suppressed, and resumes', () => {
  vi.useFakeTimers();
  const { logger, lines } = noted();
  const slow = new SlowRequests(logger, 3);
  const flood = (requests: number): void => {
    for (let n = 0; n < requests; n += 1) {
      slow.log({ requestId: `r${n}`, method: 'GET', operation: 'get', outcome: 'ok', status: 200, ms: 1500.4 });
    }
  };
  const said = (): unknown[] => lines.splice(0).map(({ requestId, leftOut }) => requestId ?? leftOut);
  flood(1000);
  expect(said()).toEqual(['r0', 'r1', 'r2']);
  vi.advanceTimersByTime(1000);
  expect(said()).toEqual([997]);
  vi.advanceTimersByTime(5000);
  expect(said()).toEqual([]);
  flood(4);
  slow.close();
  expect(said()).toEqual(['r0', 'r1', 'r2', 1]);
});
