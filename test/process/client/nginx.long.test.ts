/** The client behind nginx, which ends TLS, rewrites redirects, frames responses anew and closes pooled connections. */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { createCa, issueNodeCertificate } from '../../../src/network/pki/certificates.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { PageShell, type Background } from '../support/page-shell.ts';

const ca = await createCa();

/** By path prefix. A filter makes nginx drop the length of a body. */
const locations = {
  plain: '',
  chunked: 'sub_filter_types *; sub_filter absent absent;',
  closing: 'sub_filter_types *; sub_filter absent absent; chunked_transfer_encoding off;',
  brief: 'keepalive_requests 3; keepalive_timeout 20ms;',
  // The default of nginx, in which only the end of the node's connection ends a streamed response.
  old: 'proxy_http_version 1.0;',
  small: 'client_max_body_size 1k;',
};

describe.skipIf(spawnSync('nginx', ['-v']).error !== undefined)('the client behind nginx', () => {
  let cluster: TestCluster;
  let shell: PageShell;
  let nginx: Background;
  let port: number;

  const storeAt = (prefix: keyof typeof locations): Store => {
    const store = connect(`https://localhost:${port}/${prefix}`, { tls: { ca: ca.cert }, timeoutMs: 30_000 });
    onTestFinished(() => store.close());
    return store;
  };
  const accessLog = (): string => readFileSync(join(shell.directory, 'access.log'), 'utf8');
  /** While this file exists, the node redirects even a request that asks to be forwarded, as a new store's do. */
  const redirectFlag = (): string => join(shell.directory, 'redirect');
  const startNginx = (): void => void (nginx = shell.start('nginx -p "$PWD" -c nginx.conf -e stderr'));

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3, partitions: 6 });
    shell = await PageShell.open();
    [port] = (await freePorts(1)) as [number];
    const { cert, key } = await issueNodeCertificate(ca, { nodeId: 'proxy', hosts: ['localhost'] });
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
    const sites = Object.entries(locations).map(
      ([prefix, more]) =>
        `location /${prefix}/ { proxy_pass ${cluster.nodes[0]!.url}/; proxy_redirect ~^http://[^/]+(.*) /${prefix}$1; ${more} }`,
    );
    const config = `daemon off; master_process off; pid nginx.pid; events {}
      http {
        log_format brief '$status $uri $sent_http_transfer_encoding $sent_http_content_length'; access_log access.log brief; ${paths.join(' ')}
        server {
          listen 127.0.0.1:${port} ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem;
          set $route $http_flotilla_route; if (-f ${redirectFlag()}) { set $route redirect; }
          proxy_set_header Flotilla-Route $route;
          proxy_http_version 1.1; proxy_buffering off; ${sites.join('\n')}
        }
      }`;
    for (const [name, text] of Object.entries({ 'cert.pem': cert, 'key.pem': key, 'nginx.conf': config })) {
      writeFileSync(join(shell.directory, name), text);
    }
    startNginx();
  });
  afterAll(() => Promise.all([shell.close(), cluster.close()]));

  it.each([
    ['plain', '- 500000'],
    ['chunked', 'chunked -'],
    ['closing', '- -'],
    ['brief', '- 500000'],
  ] as const)('follows redirects, shares requests and reads large values: %s', async (prefix, framing) => {
    const store = storeAt(prefix);
    const keys = Array.from({ length: 100 }, (_, n) => `${prefix}/${n}`);
    writeFileSync(redirectFlag(), '');
    const firstReads = Promise.all(keys.slice(0, 15).map((key) => store.get(key)));
    await vi.waitFor(() => expect(accessLog()).toContain(`307 /${prefix}/v1/kv/`), 60_000);
    rmSync(redirectFlag());
    for (const entry of await firstReads) expect(entry).toBeUndefined();
    for (const key of keys.slice(0, 30)) await store.increment(key);
    await Promise.all(keys.map((key) => store.increment(key)));
    const entries = await Promise.all(keys.map((key) => store.get(key)));
    expect(entries.map((entry) => entry?.text())).toEqual(keys.map((_, n) => (n < 30 ? '2' : '1')));
    // A shared request that meets a closed connection continues as single ones, so one burst may show none.
    await vi.waitUntil(
      async () => {
        await Promise.all(keys.slice(0, 12).map((key) => store.increment(key)));
        return accessLog().includes(`200 /${prefix}/v1/batches`);
      },
      { timeout: 60_000, interval: 100 },
    );
    const large = Buffer.alloc(500_000, 'é\r\n0');
    for (const key of keys.slice(0, 12)) await store.set(key, large, { contentType: 'text/plain' });
    expect(large.equals((await store.get(keys[0]!))!.value)).toBe(true);
    await vi.waitFor(() => {
      const log = accessLog();
      expect(log).toContain(`200 /${prefix}/v1/kv/${keys[0]!} ${framing}`);
    }, 60_000);
  });

  it('reports a body that nginx refuses, and carries on', async () => {
    const store = storeAt('small');
    await expect(store.set('k', Buffer.alloc(900_000))).rejects.toMatchObject({ status: 413, outcome: 'not_applied' });
    expect(await store.get('k')).toBeUndefined();
  });

  it('applies each write once when nginx is killed with a full pool', async () => {
    const store = storeAt('plain');
    const add = (): Promise<unknown> => Promise.all(Array.from({ length: 10 }, () => store.increment('count')));
    await add();
    nginx.child.kill('SIGSTOP');
    const added = add();
    nginx.child.kill('SIGKILL');
    await nginx.finished;
    startNginx();
    await added;
    expect((await store.get('count'))?.text()).toBe('20');
  });

  it('fails a backup whose node stops, although nginx ends the response properly', async () => {
    const store = storeAt('old');
    for (let n = 0; n < 40; n += 1) await store.set(`large/${n}`, randomBytes(1_000_000));
    const download = async (): Promise<void> => {
      let stopped: Promise<void> | undefined;
      for await (const _ of store.backup()) await (stopped ??= cluster.nodes[0]!.kill());
    };
    await expect(download()).rejects.toMatchObject({
      code: 'backup_failed',
      message: expect.stringContaining('its end is missing') as string,
    });
  });
});
