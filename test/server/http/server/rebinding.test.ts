/** A page whose own host name has come to resolve to a node can neither read nor change anything. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { expectProblem } from '../expect-response.ts';
import { send } from '../http-client.ts';
import { startFront, type Front } from '../start-front.ts';

const http = {
  host: '127.0.0.1',
  port: 0,
  advertise: 'http://n1.test:7001',
  allowedHosts: ['Console.test', 'ported.test:8080'],
};
const browser = {
  'User-Agent': 'Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0',
  'Accept-Language': 'en',
  'Accept-Encoding': 'gzip, deflate',
};
const calls = [
  { path: '/v1/kv?prefix=' },
  { path: '/v1/kv/k' },
  { path: '/v1/kv/k', method: 'DELETE' },
  { path: '/v1/txn', method: 'POST', body: '{"then":[{"op":"put","key":"k","value":"v"}]}' },
  { path: '/set?key=k&value=v' },
  { path: '/v1/watch' },
  { path: '/v1/backup' },
  { path: '/v1/cluster' },
  { path: '/metrics' },
  { path: '/' },
];

describe.each([true, false])('with fastPath %s', (fastPath) => {
  let front: Front;
  beforeAll(async () => {
    front = await startFront({ limits: { fastPath }, config: { http, cors: { origins: ['https://app.test'] } } });
  });
  afterAll(() => front.close());

  const ask = (headers: Record<string, string>, call = calls[0]!) =>
    send(front.baseUrl, { ...call, headers: { Host: 'rebound.test:7001', Connection: 'keep-alive', ...headers } });

  it('refuses every route, and names the remedy', async () => {
    for (const call of calls) {
      const { detail } = expectProblem(await ask(browser, call), 'cross_site_refused');
      expect(detail).toMatch(/"rebound\.test".*http\.allowedHosts/);
    }
    expect(front.node.seen).toEqual([]);
  });

  it.each<Record<string, string>>([
    { Origin: 'http://rebound.test:7001' },
    { 'Sec-Fetch-Site': 'same-origin' },
    { 'User-Agent': browser['User-Agent'] },
    // A page can set each of these headers on a request to its own origin.
    { ...browser, 'User-Agent': 'curl/8.5.0' },
    { ...browser, 'User-Agent': 'node', 'Accept-Language': '' },
    { ...browser, 'User-Agent': 'node', Range: 'bytes=0-', 'Accept-Encoding': 'identity' },
    { ...browser, 'X-Forwarded-Host': 'localhost', 'X-Forwarded-Proto': 'https', Forwarded: 'host=localhost' },
    { ...browser, 'Flotilla-Route': 'forward', Authorization: 'Bearer flt_x' },
  ])('refuses %j', async (headers) => {
    expectProblem(await ask(headers), 'cross_site_refused');
  });

  it.each(['localhost.rebound.test', '127.0.0.1.rebound.test', 'notlocalhost', 'sub.console.test', 'app.test'])(
    'refuses the host %s',
    async (Host) => {
      expectProblem(await ask({ ...browser, Host }), 'cross_site_refused');
    },
  );

  it.each([
    'localhost',
    'LOCALHOST.:7001',
    'app.localhost:80',
    '192.0.2.1:7001',
    '[::1]:7001',
    '[::1]',
    'n1.test:9000',
    'console.test:443',
    'ported.test',
  ])('serves a browser at %s', async (Host) => {
    expect((await ask({ ...browser, Host })).status).toBe(200);
  });

  it.each<Record<string, string>>([
    {},
    { 'User-Agent': 'curl/8.5.0', Accept: '*/*' },
    { 'User-Agent': 'python-requests/2.32.3', 'Accept-Encoding': 'gzip, deflate' },
    { 'User-Agent': 'node', 'Accept-Language': '*', 'Sec-Fetch-Mode': 'cors', 'Accept-Encoding': 'gzip, deflate' },
    { 'User-Agent': 'Deno/2.1.4', 'Accept-Language': '*', 'Accept-Encoding': 'gzip,br' },
    { 'User-Agent': 'Mozilla/5.0 (Windows NT 10.0; Microsoft Windows 10.0.22631; en-US) PowerShell/7.4.6' },
    { 'User-Agent': 'Mozilla/5.0 (compatible; Google-Apps-Script)' },
    { 'User-Agent': 'Go-http-client/1.1', 'Accept-Encoding': 'gzip', Referer: 'http://other.test/v1/kv?prefix=' },
    { ...browser, Origin: 'https://app.test' },
  ])('serves %j under any name', async (headers) => {
    expect((await ask(headers)).status).toBe(200);
  });

  it('serves health checks under any name', async () => {
    for (const path of ['/livez', '/readyz?partitions=any']) expect((await ask(browser, { path })).status).toBe(200);
  });

  it('leaves the decision to tokens once they are required', async () => {
    front.node.auth.required = true;
    onTestFinished(() => void (front.node.auth.required = false));
    expectProblem(await ask(browser), 'unauthenticated');
    expect((await ask({ ...browser, Accept: 'text/html' }, { path: '/' })).status).toBe(200);
  });
});
