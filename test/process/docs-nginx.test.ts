/** The nginx configuration in docs/operations/deployment.md, in front of a secure node. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { freePorts } from '../../src/testing/ports.ts';
import { ManualPage, PageShell } from './support/page-shell.ts';

const patience = { timeout: 30_000 };
const example = /^```nginx\n(.*?)^```/ms.exec(new ManualPage('docs/operations/deployment.md').markdown)![1]!;

describe.skipIf(spawnSync('nginx', ['-v']).error !== undefined)('behind nginx', () => {
  let shell: PageShell;
  let url: string;
  let token: string;
  const request = (path: string, init: RequestInit = {}) =>
    fetch(url + path, { ...init, headers: { Authorization: `Bearer ${token}` } });

  beforeAll(async () => {
    shell = await PageShell.open();
    const [http, peer, proxy] = await freePorts(3);
    await shell.run(`flotilla init --nodes n1=127.0.0.1:${http!}:${peer!} --alt-names flotilla --out cluster`);
    token = readFileSync(join(shell.directory, 'cluster/admin.token'), 'utf8').trim();
    const node = shell.start('flotilla start --config cluster/n1/config.json --data data --set routing=forward');
    await vi.waitFor(() => expect(node.output()).toContain('ready nodeId=n1'), patience);

    const site = example
      .replaceAll(/\bn\d:7001/g, `127.0.0.1:${http!}`)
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
});
