/** A listed origin can also read the responses that no route sends. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../../src/base/logger.ts';
import { startWaitingServer } from '../../../../src/server/http/server/waiting-server.ts';
import { freePorts } from '../../../../src/testing/ports.ts';
import { RawConnection, send, type Answer } from '../http-client.ts';
import { frontConfig, startFront } from '../start-front.ts';

const listed = 'https://app.test';
const cors = { origins: [listed] };
const seen = (answer: Answer | undefined) => [answer?.status, answer?.headers['access-control-allow-origin']];
const callers = [
  { path: '/v1/kv/k', origin: listed, allowed: listed },
  { path: '/v1/kv/k', origin: 'https://other.test', allowed: undefined },
  { path: '/readyz', origin: listed, allowed: undefined },
];

describe('a node that waits to rejoin', () => {
  async function start(): Promise<string> {
    const [port = 0] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    const config = frontConfig({ config: { cors, http: { host: '127.0.0.1', port, advertise: url } } });
    const server = await startWaitingServer({
      config,
      logger: silentLogger,
      reasons: () => ['waiting'],
      noData: () => undefined,
    });
    onTestFinished(() => server.close());
    return url;
  }

  it.each([10, 20_000])('tells an EventSource with a cursor of %i characters to retry', async (length) => {
    const headers = { Origin: listed, Accept: 'text/event-stream', 'Last-Event-ID': 'c'.repeat(length) };
    const answer = await send(await start(), { path: '/v1/watch', headers });
    expect(seen(answer)).toEqual([200, listed]);
    expect(answer.body.toString()).toMatch(/^retry: /);
  });

  it.each(callers)('applies the usual rule to $path from $origin', async ({ path, origin, allowed }) => {
    const url = await start();
    const headers = { Origin: origin, 'Access-Control-Request-Method': 'PUT' };
    expect(seen(await send(url, { method: 'OPTIONS', path, headers }))).toEqual([allowed ? 204 : 503, allowed]);
    expect(seen(await send(url, { path, headers: { Origin: origin } }))).toEqual([503, allowed]);
  });
});

describe.each([true, false])('fast path: %s', (fastPath) => {
  it.each(callers)('the parser refuses $path from $origin', async ({ path, origin, allowed }) => {
    const front = await startFront({ limits: { fastPath }, config: { cors } });
    onTestFinished(() => front.close());
    const connection = await RawConnection.open(front.baseUrl);
    connection.write(`GET ${path}?${'k'.repeat(32_000)} HTTP/1.1\r\nHost: h\r\nOrigin: ${origin}\r\n\r\n`);
    expect(seen(await connection.answer())).toEqual([431, allowed]);
  });

  it.each(callers)(
    'a stopping node closes a connection after $path from $origin',
    async ({ path, origin, allowed }) => {
      const front = await startFront({ limits: { fastPath }, config: { cors } });
      const connection = await RawConnection.open(front.baseUrl);
      connection.write(`GET ${path} HTTP/1.1\r\nHost: h\r\nOrigin: ${origin}\r\n\r\n`);
      await connection.answer();
      await front.close();
      expect(seen(await connection.answer())).toEqual([503, allowed]);
    },
  );
});
