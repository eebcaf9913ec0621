/** The nginx configuration in docs/operations/security.md, in front of a secure cluster. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { freePorts } from '../../../src/testing/ports.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';
import { ManualPage, PageShell, type Background } from '../support/page-shell.ts';

const patience = { timeout: 120_000 };
const example = /^```nginx\n(.*?)^```/ms.exec(new ManualPage('docs/operations/security.md').markdown)![1]!;

test('nginx lets a restore stop reading for as long as it lets it stay silent', () => {
  const long = /location = \/flotilla-long \{.*?^ {2}\}/ms.exec(example)![0];
  expect(long).toContain('proxy_read_timeout 30m;');
  expect(long).toContain('proxy_send_timeout 30m;');
});

describe.skipIf(spawnSync('nginx', ['-v']).error !== undefined)('behind nginx', () => {
  let shell: PageShell;
  let url: string;
  let token: string;
  let nodes: Background[];
  const request = (path: string, init: Omit<RequestInit, 'headers'> & { headers?: object } = {}) =>
    fetch(url + path, { ...init, headers: { Authorization: `Bearer ${token}`, ...init.headers } });

  beforeAll(async () => {
    shell = await PageShell.open();
    const [proxy, ...ports] = await freePorts(7);
    const members = [1, 2, 3].map((n) => `n${n}=127.0.0.1:${ports[n - 1]!}:${ports[n + 2]!}`);
    await shell.run(`flotilla init --nodes ${members.join()} --partitions 1 --alt-names flotilla --out cluster`);
    token = readFileSync(join(shell.directory, 'cluster/admin.token'), 'utf8').trim();
    nodes = [1, 2, 3].map((n) => shell.start(`flotilla start --config cluster/n${n}/config.json --data data${n}`));
    await shell.run('flotilla bootstrap --data data1');
    for (const node of nodes) await vi.waitFor(() => expect(node.output()).toContain('ready nodeId='), patience);

    const site = example
      .replaceAll(/\bn(\d):7001/g, (_, n: string) => `127.0.0.1:${ports[Number(n) - 1]!}`)
      .replaceAll(
        /proxy_read_timeout (\w+);/g,
        '$& add_header Read-Timeout $1 always; add_header Tried $$upstream_addr;',
      )
      .replace('/etc/flotilla/ca.pem', join(shell.directory, 'cluster/ca.pem'))
      .replace(/# Add listen.*/, `listen 127.0.0.1:${proxy!};`);
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
    const main = 'daemon off; master_process off; pid nginx.pid; events {}';
    writeFileSync(join(shell.directory, 'nginx.conf'), `${main} http { access_log off; ${paths.join(' ')}\n${site}}`);
    const nginx = shell.start('nginx -p "$PWD" -c nginx.conf -e stderr');
    url = `http://127.0.0.1:${proxy!}/flotilla`;
    await vi.waitFor(async () => expect((await request('/readyz')).status, nginx.output()).toBe(200), patience);
  });
  afterAll(() => shell.close());

  test('keys are neither decoded nor normalized', async () => {
    const response = await request('/v1/kv/a//b%2F..%2Fc%3F', { method: 'PUT', body: 'value' });
    expect(await response.json()).toMatchObject({ key: 'a//b/../c?', created: true });
  });

  test('a watch is streamed', async () => {
    await request('/v1/kv/watched', { method: 'PUT', body: 'value' });
    const { body } = await request('/v1/watch?prefix=watched&initial=true');
    let text = '';
    for await (const part of body!.pipeThrough(new TextDecoderStream())) {
      text += part;
      if (text.includes('synced')) break;
    }
    expect(text).toContain('"key":"watched"');
  });

  test('the prefix without a slash leads to the console', async () => {
    const response = await fetch(url, { headers: { Accept: 'text/html' } });
    expect([response.url, response.status]).toEqual([`${url}/`, 200]);
  });

  describe.skipIf(browserMissing() !== undefined)('in a browser', () => {
    const tab = new ConsoleTab();

    test('the console signs in, follows a folder, saves a key and restores it', async () => {
      tab.allowFailedRequests('401');
      const path = '/v1/kv/site/a%2F%2Fb%3F';
      const stored = async () => (await request(path)).text();
      const strays: string[] = [];
      tab.page.on('request', (sent) => sent.url().startsWith(url) || strays.push(sent.url()));
      await tab.page.goto(`${url}#/keys/site/a//`);
      await tab.page.locator('input[type=password]').fill(token);
      await tab.page.keyboard.press('Enter');
      await tab.isLive();
      const written = await request(path, { method: 'PUT', body: 'first' });
      const { revision } = (await written.json()) as { revision: number };
      await tab.link('b?').click();
      await expect.poll(() => tab.field('Value').innerText()).toBe('first');
      await tab.field('Value').fill('second');
      await tab.press('Save');
      await tab.sees(/^Saved$/);
      expect(await stored()).toBe('second');
      await tab.link('Changes').click();
      await tab.press(`Restore revision ${revision}`);
      await tab.sees('Restored as revision');
      expect(await stored()).toBe('first');
      expect(strays).toEqual([]);
    });
  });

  test.each([
    ['GET', '/v1/kv/watch', '5000', '12s'],
    ['DELETE', '/v1/kv/k', '5000', '12s'],
    ['GET', '/v1/kv?prefix=a', '5000', '12s'],
    ['GET', '/v1/kv/k', '10000', '30m'],
    ['GET', '/v1/watch?prefix=a', '5000', '30m'],
    ['GET', '/v1/backup', '5000', '30m'],
    ['GET', '/v1/count', '5000', '30m'],
    ['POST', '/v1/restore', '5000', '30m'],
    ['POST', '/v1/locks/report', '5000', '30m'],
    ['DELETE', '/v1/kv?prefix=a&confirm=a', '5000', '30m'],
  ])('%s %s with a timeout of %s ms may be silent for %s', async (method, path, timeoutMs, expected) => {
    const response = await request(path, { method, headers: { 'Flotilla-Timeout-Ms': timeoutMs } });
    await response.body?.cancel();
    expect([response.headers.get('Read-Timeout'), response.headers.has('Flotilla-Node')]).toEqual([expected, true]);
  });

  test('a frozen node leaves the rotation, even if clients give up before nginx does', async () => {
    nodes[2]!.child.kill('SIGSTOP');
    await vi.waitFor(async () => {
      for (let count = 0; count < 12; count += 1) {
        const response = await request('/livez', { signal: AbortSignal.timeout(300) });
        expect([response.status, response.headers.get('Tried')]).toEqual([200, expect.not.stringContaining(',')]);
      }
    }, patience);
  });
});
