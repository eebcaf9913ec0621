/** The health check of the HAProxy example in docs/operations/security.md, on five nodes of which two are down. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { startCluster, type SecureTestCluster, type TestNode } from '../../../src/testing/cluster.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { ManualPage, PageShell } from '../support/page-shell.ts';

const patience = { timeout: 60_000, interval: 200 };
const example = /^```haproxy\n(.*?)^```/ms.exec(new ManualPage('docs/operations/security.md').markdown)![1]!;
const checkPath = /httpchk GET (\S+)/.exec(example)![1]!;

let cluster: SecureTestCluster;
let survivors: readonly TestNode[];
/** Its partition has kept a quorum. */
let key = '';

const statusesOf = (path: string): Promise<number[]> =>
  Promise.all(survivors.map(async (node) => (await cluster.request('GET', path, { node })).status));

beforeAll(async () => {
  const settings = { routing: 'forward' } as const;
  cluster = await startCluster({ nodes: 5, partitions: 16, replicationFactor: 3, secure: true, settings });
  // Each of the others shares a partition with both, and the metadata group keeps its quorum.
  const stopped = cluster.nodes.slice(0, 2);
  survivors = cluster.nodes.slice(2);
  for (let count = 0; key === ''; count += 1) {
    const { replicas } = JSON.parse((await cluster.request('GET', `/v1/locate/k${count}`)).text()) as {
      replicas: string[];
    };
    if (!stopped.every(({ nodeId }) => replicas.includes(nodeId))) key = `k${count}`;
  }
  expect((await cluster.request('PUT', `/v1/kv/${key}`, { body: 'value' })).status).toBe(201);
  await Promise.all(stopped.map((node) => node.kill()));
  await vi.waitFor(async () => expect(await statusesOf('/readyz')).toEqual([503, 503, 503]), patience);
});
afterAll(() => cluster.close());

test('every node that runs passes it and serves a key, although none passes plain /readyz', async () => {
  await expect.poll(() => statusesOf(checkPath), patience).toEqual([200, 200, 200]);
  await expect.poll(() => statusesOf(`/v1/kv/${key}`), patience).toEqual([200, 200, 200]);
  expect(await statusesOf('/readyz')).toEqual([503, 503, 503]);
});

test.skipIf(spawnSync('haproxy', ['-v']).error !== undefined)('HAProxy keeps exactly those nodes', async (context) => {
  await expect.poll(() => statusesOf(`/v1/kv/${key}`), patience).toEqual([200, 200, 200]);
  const shell = await PageShell.open();
  context.onTestFinished(() => shell.close());
  const [port] = await freePorts(1);
  const servers = cluster.nodes.map(({ nodeId, url }) => `  server ${nodeId} ${new URL(url).host}\n`);
  const config = example
    .replace(':7001', `127.0.0.1:${port!}`)
    .replace('/etc/flotilla/ca.pem', 'ca.pem')
    .replace(/( {2}server .*\n)+/, servers.join(''));
  writeFileSync(join(shell.directory, 'ca.pem'), cluster.ca);
  writeFileSync(join(shell.directory, 'haproxy.cfg'), `global\n  maxconn 100\n${config}  option log-health-checks\n`);
  const haproxy = shell.start('haproxy -db -f haproxy.cfg');
  const checks = (): string[] => [...new Set(haproxy.output().match(/n\d (succeeded|failed)/g))].toSorted();
  await expect
    .poll(checks, patience)
    .toEqual(['n1 failed', 'n2 failed', 'n3 succeeded', 'n4 succeeded', 'n5 succeeded']);
  const curl = `curl -sS --cacert ca.pem -H 'Authorization: Bearer ${cluster.token}' https://127.0.0.1:${port!}`;
  for (let count = 0; count < 6; count += 1) expect(await shell.run(`${curl}/v1/kv/${key}`)).toContain('value');
});
