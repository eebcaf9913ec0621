/** The browser guide's examples work in Chromium from a listed origin. The tests share a cluster and run in order. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { CreatedTokenBody } from '../../../src/api/auth-schemas.ts';
import { problem } from '../../../src/api/errors.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { browserMissing, openBrowser, pageTimeoutMs } from '../support/browser.ts';
import { readManual } from '../support/manual-text.ts';

const guide = readManual('docs/guides/other-languages.md', { only: ['Browsers'] });
const examples = [...guide.matchAll(/^```js\n(.*?)^```/gms)].map((match) => match[1]!);
const [readAndWrite = '', watch = '', eventSource = ''] = examples;

describe.skipIf(browserMissing() !== undefined)('a page of another origin', () => {
  const site = createServer((_request, response) => {
    response.writeHead(200, { 'Content-Type': 'text/html' }).end('<pre id="flags"></pre>');
  });
  let browser: Browser;
  let cluster: TestCluster;
  let listed: string;
  let unlisted: string;
  /** The followers come first. */
  let servers: string[];
  let admin: CreatedTokenBody | undefined;
  let web: CreatedTokenBody | undefined;

  beforeAll(async () => {
    await once(site.listen(0, '127.0.0.1'), 'listening');
    const { port } = site.address() as AddressInfo;
    // The nodes are on 127.0.0.1. So the first is another site, and the second differs only in its port.
    listed = `http://localhost:${port}`;
    unlisted = `http://127.0.0.1:${port}`;
    await Promise.all([
      openBrowser().then((opened) => (browser = opened)),
      startCluster({ partitions: 1, settings: { cors: { origins: [listed] } } }).then((started) => (cluster = started)),
    ]);
    const leader = (await cluster.leaderOf(1))!;
    servers = [...cluster.nodes.filter((node) => node !== leader), leader].map(({ url }) => url);
  });
  afterAll(async () => {
    site.close();
    await Promise.all([browser.close(), cluster.close()]);
  });

  /** Calls a node from outside the browser, as an administrator. */
  async function call(method: string, path: string, body?: string | object) {
    const headers = { 'Flotilla-Route': 'forward', ...(admin && { Authorization: `Bearer ${admin.token}` }) };
    const node = cluster.nodes.find(({ url }) => url === servers[2])!;
    const text = typeof body === 'object' ? JSON.stringify(body) : body;
    return cluster.request(method, path, { node, headers, ...(text !== undefined && { body: text }) });
  }

  async function createToken(role: string): Promise<CreatedTokenBody> {
    return JSON.parse(
      (await call('POST', '/v1/auth/tokens', { name: role, roles: [role] })).text(),
    ) as CreatedTokenBody;
  }

  async function open(origin: string): Promise<{ page: Page; logged: string[] }> {
    const page = await browser.newPage();
    page.setDefaultTimeout(pageTimeoutMs);
    const logged: string[] = [];
    page.on('console', (message) => message.type() === 'log' && logged.push(message.text()));
    await page.goto(origin);
    return { page, logged };
  }

  function run(page: Page, code: string, token = web?.token): Promise<unknown> {
    return page.evaluate(`(async (servers, token) => {\n${code}\n})(...${JSON.stringify([servers, token])})`);
  }

  /** The status that the page sees, or the name of the error. */
  function statusOf(page: Page, path: string, init: object = {}): Promise<unknown> {
    const request = `fetch(servers[0] + '${path}', ${JSON.stringify(init)})`;
    return run(page, `return ${request}.then(({ status }) => status, ({ name }) => name)`);
  }

  it('writes through a follower without a token, and follows changes with an EventSource', async () => {
    expect(examples).toHaveLength(3);
    const { page, logged } = await open(listed);
    await run(page, eventSource);
    expect(await statusOf(page, '/v1/kv/flags/dark', { method: 'PUT', body: 'on' })).toBe(201);
    await expect.poll(() => logged).toEqual(['flags/dark']);
    // This request needs no preflight, so the node itself must refuse it.
    await statusOf(page, '/v1/auth/tokens', { method: 'POST', body: '{"name":"page","roles":["admin"]}' });
    expect((await call('GET', '/v1/auth/tokens')).text()).not.toContain('"page"');
    await page.close();
  });

  it('can neither read nor write if it is not listed', async () => {
    const { page } = await open(unlisted);
    expect(await statusOf(page, '/v1/kv/flags/dark?route=forward')).toBe('TypeError');
    const put = { method: 'PUT', body: 'off', headers: { 'Flotilla-Route': 'forward' } };
    expect(await statusOf(page, '/v1/kv/flags/dark', put)).toBe('TypeError');
    await statusOf(page, '/set/flags%2Fdark/off', { method: 'POST', mode: 'no-cors' });
    await statusOf(page, '/set?key=flags/dark&value=off', { mode: 'no-cors' });
    expect((await call('GET', '/v1/kv/flags/dark')).text()).toBe('on');
    await page.close();
  });

  it('reads and writes with a token, sees errors, and cannot administer with an admin token', async () => {
    admin = await createToken('admin');
    await call('PUT', '/v1/auth/roles/web', { read: ['flags/', 'drafts/'], write: ['drafts/'] });
    web = await createToken('web');
    expect((await call('POST', '/v1/auth/enable', { insecure: true })).status).toBe(200);
    const { page, logged } = await open(listed);
    await expect.poll(() => statusOf(page, '/v1/kv/flags/dark')).toBe(401);
    await run(page, readAndWrite);
    await expect.poll(() => logged).toEqual([expect.stringMatching(/^Dear Ada "1-\d+"$/)]);
    await expect(run(page, readAndWrite)).rejects.toThrow('Precondition failed');

    const headers = { Authorization: `Bearer ${admin.token}`, 'Flotilla-Route': 'forward' };
    expect(await statusOf(page, '/v1/kv/flags/dark', { headers })).toBe(200);
    for (const path of ['/v1/cluster', '/v1/kv/../auth/tokens', '/v1/backup', '/metrics']) {
      expect(await statusOf(page, path, { headers }), path).toBe('TypeError');
    }
    expect(await statusOf(page, '/v1/auth/roles/web', { method: 'DELETE', headers })).toBe('TypeError');
    expect((await call('GET', '/v1/auth/roles/web')).status).toBe(200);
    await page.close();
  });

  it('discards its copy when its cursor has expired', async () => {
    const { page } = await open(listed);
    const expired = { event: 'end', data: problem({ code: 'cursor_expired', detail: '', requestId: '' }) };
    const events = [{ event: 'put', cursor: 'old', data: { key: 'flags/gone', value: '' } }, expired];
    const body = events.map((event) => `${JSON.stringify(event)}\n`).join('');
    await page.route(/\/v1\/watch/, (route) => route.fulfill({ body }), { times: 1 });
    const closed = run(page, watch).catch(() => undefined);
    await expect.poll(() => page.locator('#flags').textContent()).toBe('{"flags/dark":"on"}');
    await page.close();
    await closed;
  });

  it('watches with a token, resumes on another node, and stops when the token is revoked', async () => {
    const { page } = await open(listed);
    const ended = run(page, `try {\n${watch}\n} catch (error) { return error.cause.code; }`).catch(String);
    const shown = () => expect.poll(() => page.locator('#flags').textContent());
    await shown().toBe('{"flags/dark":"on"}');
    await call('PUT', '/v1/kv/flags/beta', 'größer');
    await shown().toBe('{"flags/dark":"on","flags/beta":"größer"}');

    await cluster.nodes.find(({ url }) => url === servers[0])!.kill();
    // The killed node may have led a partition.
    const remove = (path: string) => expect.poll(async () => (await call('DELETE', path)).status).toBeLessThan(500);
    // A watch that started again, instead of resuming, would not report this delete.
    await remove('/v1/kv/flags/dark');
    await shown().toBe('{"flags/beta":"größer"}');

    await remove(`/v1/auth/tokens/${web!.id}`);
    expect(await ended).toBe('unauthenticated');
  });
});
