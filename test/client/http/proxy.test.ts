/** The client behind a reverse proxy. */
import { expect, it, onTestFinished } from 'vitest';
import { parseServers } from '../../../src/client/http/addresses.ts';
import { connect, type ConnectOptions, type Store } from '../../../src/client/connect.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { all } from '../support/intercepted.ts';
import { startPrefixProxy } from '../support/prefix-proxy.ts';
import { useFakeTimersInSteps } from '../support/stepped-clock.ts';
import {
  backedUp,
  backupFile,
  put,
  redirectRule,
  refusal,
  startStub,
  watched,
  written,
  type Script,
} from '../support/stub-node.ts';

function storeOf(servers: string | string[], options: ConnectOptions = {}): Store {
  const store = connect(servers, { timeoutMs: 30_000, ...options });
  onTestFinished(() => store.close());
  return store;
}

async function proxied(script: Script) {
  const node = await startStub(script);
  onTestFinished(() => node.close());
  return { node, proxy: await startPrefixProxy(node.url) };
}

it.each([
  ['https://proxy/flotilla/', 'https://proxy/flotilla'],
  ['proxy:80/a/v1', 'http://proxy/a/v1'],
  ['proxy/a:1', 'http://proxy:7001/a:1'],
  ['[::1]:8080/a', 'http://[::1]:8080/a'],
])('reads %s as %s', (given, url) => expect(parseServers(given)).toEqual([url]));

it('stays under the path prefix for calls, watches, backups and rewritten redirects', async () => {
  const redirects = redirectRule();
  const { node, proxy } = await proxied(({ url, headers }) => {
    if (url.pathname === '/v1/backup') return backedUp;
    if (!url.pathname.startsWith('/v1/kv/')) return watched([put('k', 'v', 'c1')], (response) => response.end());
    const redirect = refusal('not_leader', { Location: `http://leader${url.pathname}` });
    return redirects(headers) ? redirect : written;
  });
  const store = storeOf(`${proxy.url}/`, { token: 'flt_secret' });
  await store.set('k', 'v');
  for await (const event of store.watch({ prefix: 'k' })) if (event.type === 'put') break;
  expect(Buffer.concat(await all(store.backup()))).toEqual(backupFile);
  expect(proxy.strays).toEqual([]);
  expect(new Set(node.requests.map(({ headers }) => headers.authorization))).toEqual(new Set(['Bearer flt_secret']));
});

it('says so if the prefix reaches the node', async () => {
  const node = await startStub(() => refusal('route_not_found'));
  onTestFinished(() => node.close());
  const store = storeOf(`${node.url}/flotilla`, { failFast: true });
  await expect(store.get('k')).rejects.toThrow('does not know the path /flotilla');
});

it.each([
  [413, /request body exceeds the proxy's limit/],
  [414, /URL exceeds the proxy's limit/],
  [431, /headers exceed the proxy's limit/],
])("reports %d as the proxy's limit, also if other addresses do not work", async (status, message) => {
  const { proxy } = await proxied(() => written);
  proxy.refuse = ({ method }) => (method === 'PUT' ? status : undefined);
  const [closed] = await freePorts(1);
  for (const servers of [[proxy.url], [`127.0.0.1:${closed}`, proxy.url]]) {
    await expect(storeOf(servers).set('k', 'v')).rejects.toMatchObject({
      ...{ code: 'unexpected_answer', status, outcome: 'not_applied', retryable: false },
      message: expect.stringMatching(message) as string,
    });
  }
});

it.each([502, 503, 504])("reports %d as the proxy's, with and without a token", async (status) => {
  useFakeTimersInSteps();
  const { proxy } = await proxied(() => written);
  proxy.refuse = () => status;
  const message = `responded ${status}: the proxy`;
  await expect(storeOf(proxy.url, { timeoutMs: 1000 }).set('k', 'v')).rejects.toThrow(message);
  await expect(storeOf(proxy.url, { failFast: true, token: 'flt_secret' }).get('k')).rejects.toThrow(message);
});

it('does not resend a restore that a proxy has refused, or call it unapplied', async () => {
  const { node, proxy } = await proxied(() => written);
  proxy.refuse = ({ method }) => (method === 'POST' ? 413 : undefined);
  const restored = storeOf([proxy.url, node.url]).restore(Buffer.from('backup'));
  await expect(restored).rejects.toMatchObject({ status: 413, outcome: 'unknown' });
  expect(node.requests).toEqual([]);
});
