/** Pages from other origins cannot change state through any route. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { routes } from '../../../../src/server/http/application.ts';
import { isCrossSite } from '../../../../src/server/http/server/cross-site.ts';
import { expectProblem } from '../expect-response.ts';
import { send } from '../http-client.ts';
import { startFront, type Front } from '../start-front.ts';

const setByGet = { method: 'GET', path: '/set?key=k&value=v' };
const put = { method: 'PUT', path: '/v1/kv/k' };
const changes = [...routes, ...['/v1/kv/k', '/v1/kv64/YQ'].map((path) => ({ path, methods: ['PUT', 'DELETE'] }))]
  .flatMap(({ path, methods }) => methods.map((method) => ({ method, path: path.replace('{id}', '1') })))
  .filter(({ method }) => method !== 'GET' && method !== 'HEAD')
  .concat(setByGet, { method: 'GET', path: '/set/?key=k&value=v' });

describe.each([true, false])('fast path: %s', (fastPath) => {
  let front: Front;
  beforeAll(async () => {
    const http = { host: '127.0.0.1', port: 0, advertise: 'http://db.test:8000' };
    front = await startFront({ limits: { fastPath }, config: { http } });
  });
  afterAll(() => front.close());
  const ask = (call: typeof put, headers: Record<string, string>) =>
    send(front.baseUrl, { ...call, headers: { Host: 'db.test:8000', Connection: 'keep-alive', ...headers } });

  it.each<Record<string, string>>([
    { Origin: 'http://other.test' },
    { Origin: 'null' },
    { Origin: 'http://db.test:3000', 'Sec-Fetch-Site': 'same-site' },
    { Origin: 'http://other.test', Referer: 'http://db.test:8000/' },
    { Origin: 'http://other.test', 'X-Forwarded-Host': 'proxy.test' },
    { Referer: 'http://other.test/db.test:8000' },
  ])('refuses every change with %j, and no read', async (headers) => {
    const before = front.node.seen.length;
    for (const call of changes) expectProblem(await ask(call, headers), 'cross_site_refused');
    expect(front.node.seen).toHaveLength(before);
    expectProblem(await ask({ method: 'GET', path: '/v1/kv/set' }, headers), 'key_not_found');
  });

  const go = { 'User-Agent': 'Go-http-client/1.1', 'Accept-Encoding': 'gzip' };

  it.each<Record<string, string>>([
    { 'User-Agent': 'Mozilla/5.0 (X11; Linux x86_64; rv:52.0) Gecko/20100101 Firefox/52.0' },
    { 'User-Agent': 'Opera/9.80 (X11; Linux x86_64) Presto/2.12.388 Version/12.16' },
    { 'User-Agent': 'Lynx/2.9.0', 'Accept-Language': 'en', 'Accept-Encoding': 'gzip' },
    { ...go, 'Sec-Fetch-Site': 'same-site' },
    { ...go, Origin: 'http://db.test:3000' },
  ])('refuses a page whose URL looks like the start of a redirect, with %j', async (headers) => {
    for (const call of changes) {
      expectProblem(await ask(call, { ...headers, Referer: `http://db.test:3000${call.path}` }), 'cross_site_refused');
    }
  });

  it('accepts a program that names the URL which redirected it', async () => {
    const transaction = { method: 'POST', path: '/v1/txn', body: '{"then":[{"op":"put","key":"k","value":"v"}]}' };
    for (const call of [put, transaction, setByGet]) {
      for (const headers of [
        { ...go, Referer: `http://localhost:7002${call.path}` },
        { ...go, 'Accept-Language': 'en', Referer: `http://localhost:7002${call.path}` },
        { 'User-Agent': 'curl/8.0', Referer: `https://proxy.test/flotilla${call.path}` },
        { ...go, 'User-Agent': 'OpenTofu/1.8', Referer: 'http://proxy.test/rewritten' },
      ]) {
        expect((await ask(call, headers)).status, headers.Referer).toBeLessThan(300);
      }
    }
  });

  const browser = { 'User-Agent': 'Mozilla/5.0 (X11; Linux x86_64)', 'Accept-Language': 'en' };
  const addressBar = { ...browser, Accept: 'text/html,image/avif,*/*' };

  it.each<Record<string, string>>([
    { ...addressBar, 'Sec-Fetch-Site': 'none', 'Sec-Purpose': 'prefetch;prerender' },
    { 'Sec-Fetch-Site': 'same-origin', 'Sec-Purpose': 'prefetch' },
    { Purpose: 'prefetch' },
    { 'X-Purpose': 'Preview' },
    { 'X-Moz': 'prefetch' },
    { 'X-Sec-Purpose': 'prefetch' },
    { 'Next-Router-Prefetch': '1' },
    { Accept: 'image/avif,image/webp,*/*' },
    { Accept: 'image/avif,image/webp,*/*', Referer: 'http://db.test:8000/wiki' },
    { 'Sec-Fetch-Site': 'same-origin', 'Sec-Fetch-Dest': 'image' },
    { 'Sec-Fetch-Site': 'same-origin', 'Sec-Fetch-Dest': 'iframe' },
    { ...addressBar, 'Sec-Fetch-Site': 'same-site' },
    // A script or a fetch over plain HTTP, whose page has suppressed the referrer.
    { ...browser, Accept: '*/*' },
    { 'User-Agent': browser['User-Agent'], Accept: '*/*', 'Accept-Encoding': 'gzip, deflate' },
  ])('refuses a GET with an effect that the user has not asked for, and no read: %j', async (headers) => {
    const before = front.node.seen.length;
    for (const path of [setByGet.path, `http://db.test${setByGet.path}`, '/v1/backup']) {
      expectProblem(await ask({ method: 'GET', path }, headers), 'cross_site_refused');
    }
    expect(front.node.seen).toHaveLength(before);
    expectProblem(await ask({ method: 'GET', path: '/get?key=absent' }, headers), 'key_not_found');
  });

  it.each<Record<string, string>>([
    { Accept: '*/*' },
    addressBar,
    { ...addressBar, 'Sec-Fetch-Site': 'none', 'Sec-Fetch-Dest': 'document' },
    { ...browser, Accept: '*/*', 'Flotilla-Route': 'forward' },
    { ...browser, Accept: '*/*', Authorization: 'Bearer x' },
    { 'User-Agent': 'Mozilla/5.0', Accept: '*/*' },
    { 'User-Agent': 'node', Accept: '*/*', 'Accept-Language': '*', 'Sec-Fetch-Mode': 'cors' },
    { Origin: 'http://db.test:8000' },
    { Referer: 'http://db.test:8000/docs' },
    { Origin: 'https://db.test', Host: 'DB.test:443' },
    { Origin: 'http://[::1]:8000', Host: '[::1]:8000' },
    { Origin: 'https://proxy.test', 'Sec-Fetch-Site': 'same-origin' },
    { Origin: 'http://proxy.test', 'X-Forwarded-Host': 'proxy.test, inner.test' },
    { Origin: 'http://proxy.test:81', Forwarded: 'for=unknown;host="proxy.test:81"' },
    { Origin: 'http://proxy.test', 'Flotilla-Route': 'forward' },
  ])('accepts %j', async (headers) => {
    for (const call of [put, setByGet]) expect((await ask(call, headers)).status).toBeLessThan(300);
  });

  it('grants no CORS preflight', async () => {
    for (const { method, path } of changes) {
      const preflight = { Origin: 'http://other.test', 'Access-Control-Request-Method': method };
      const { headers } = await ask({ method: 'OPTIONS', path }, preflight);
      expect(headers['access-control-allow-origin']).toBeUndefined();
    }
  });
});

it('treats any other Origin as foreign', async () => {
  const refused = fc.property(fc.oneof(fc.string(), fc.webUrl()), fc.string(), (origin, forwarded) =>
    isCrossSite({
      method: 'POST',
      httpVersion: '1.1',
      complete: true,
      headers: { host: 'db.test', origin, forwarded },
    }),
  );
  await fc.assert(refused);
});
