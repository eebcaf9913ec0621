/** An operator revokes a certificate, removes a node and readmits it, on a secure cluster of real processes. */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { HttpClient } from '../../../src/testing/http.ts';
import { NodeProcess } from '../../../src/testing/node-process.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { run } from '../../cli/program.ts';

const cwd = mkdtempSync(join(tmpdir(), 'flotilla-removal-'));
const ports = await freePorts(8);
const patiently = { timeout: 60_000, interval: 200 };
const url = (n: number) => `https://127.0.0.1:${ports[n - 1]!}`;
const environment = { FLOTILLA_TLS_RELOAD_INTERVAL_MS: '200' };
const nodes = [1, 2, 3, 4].map((n) => {
  const [configFile, logFile] = [join(cwd, `c/n${n}/config.json`), join(cwd, `n${n}.log`)];
  return new NodeProcess({ nodeId: `n${n}`, configFile, logFile, environment });
});
const [n1, n2] = nodes as [NodeProcess, NodeProcess];
let client: HttpClient;

const access = ['--server', url(1), '--ca', 'c/ca.pem', '--token-file', 'c/admin.token', '--timeout', '60s'];
const flotilla = (line: string) => run([...line.split(' '), ...access], { cwd });
const printed = async (line: string) => (await flotilla(line)).stdout;
const get = (n: number, path: string) =>
  client.request('GET', url(n) + path).then(
    (response) => `${response.status} ${response.text()}`,
    () => 'no response',
  );
const stateOfN2 = async () => /"nodeId":"n2".*?"state":"(\w+)"/.exec(await get(1, '/v1/cluster'))?.[1];

async function restartN2({ wiped }: { wiped: boolean }): Promise<void> {
  await n2.kill('SIGTERM');
  expect(await n2.exited()).toEqual({ code: 0, signal: null });
  if (wiped) rmSync(join(cwd, 'c/n2/data'), { recursive: true });
  n2.start().catch(() => undefined);
}

beforeAll(async () => {
  const entries = [1, 2, 3, 4].map((n) => `n${n}=127.0.0.1:${ports[n - 1]!}:${ports[n + 3]!}`);
  await run(['init', '--nodes', entries.join(','), '--partitions', '2', '--out', 'c'], { cwd });
  const [ca, token] = await Promise.all(
    ['ca.pem', 'admin.token'].map((name) => readFile(join(cwd, 'c', name), 'utf8')),
  );
  client = new HttpClient({ ca, token: token!.trim() });
  await Promise.all([...nodes.map((node) => node.start()), run(['bootstrap', '--data', 'c/n1/data'], { cwd })]);
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.kill()));
  client.close();
  rmSync(cwd, { recursive: true });
});

test('a revoked certificate is cut off, unless that costs a majority, and a new one works', async () => {
  await expect.poll(() => get(1, '/v1/cluster/certificates'), patiently).not.toContain('"reachable":false');
  copyFileSync(join(cwd, 'c/n2/cert.pem'), join(cwd, 'leaked.pem'));
  expect(await printed('cert revoke leaked.pem')).toContain('n2 cannot connect to peers');
  await expect.poll(stateOfN2, patiently).toBe('down');
  await expect.poll(() => n2.stderr(), patiently).toContain('was revoked');
  expect(n1.stderr()).toMatch(/"action":"certificate.revoke".*"outcome":"done"/);

  const refused = await flotilla('cert revoke c/n3/cert.pem');
  expect(refused.stderr).toContain('have no majority');
  expect(await printed('cert revoke c/n3/cert.pem --force --dry-run')).toContain('have no majority');
  expect((await flotilla('cert revoke c/ca.pem')).stderr).toContain('is a CA certificate');

  await n1.kill('SIGKILL');
  n1.start().catch(() => undefined);
  await expect.poll(() => get(1, '/v1/cluster/certificates'), patiently).toMatch(/"revoked":\[\{[^}]*"n2"[^}]*\}\]/);
  expect(await stateOfN2()).toBe('down');

  await run(['cert', 'renew', 'n2', '--dir', 'c'], { cwd });
  await expect.poll(stateOfN2, patiently).toBe('up');
  expect(await printed('cert ls')).toMatch(/^n2 +\w+ +in use$[^]*^n2 +\w+ +revoked /m);
});

test('a removed node serves nothing and says why, until it is readmitted', async () => {
  const removed = /^503 .*n2 was removed from the cluster.*flotilla node readmit n2/;
  await expect.poll(() => printed('node drain n2'), patiently).toContain('n2 is draining');
  await expect.poll(() => get(2, '/readyz'), patiently).toMatch(removed);
  // The node first drains its server and reopens its port. No request may succeed meanwhile.
  for (const path of ['/v1/kv/k?consistency=stale', '/v1/cluster', '/metrics']) {
    const responses: string[] = [];
    const next = async () => responses[responses.push(await get(2, path)) - 1];
    await expect.poll(next, patiently).toMatch(/^503 .*was removed/);
    expect(responses.filter((response) => !/^(503 |no response$)/.test(response))).toEqual([]);
  }
  expect(n2.stderr()).toContain('n2 was removed from the cluster');
  for (const wiped of [false, true]) {
    await restartN2({ wiped });
    await expect.poll(() => get(2, '/readyz'), patiently).toMatch(removed);
  }
  expect(await stateOfN2()).toBe('removed');

  expect(await printed('node readmit n2')).toContain('n2 may join again');
  await expect.poll(() => get(2, '/readyz'), patiently).toMatch(/^200/);
  expect(n1.stderr()).toMatch(/"action":"node.readmit".*"outcome":"done"/);
});
