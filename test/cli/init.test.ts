/** The flags, messages and exit codes of `flotilla init` and `flotilla cert`. */
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { run } from './program.ts';

let cwd: string;
beforeEach(() => void (cwd = mkdtempSync(join(tmpdir(), 'flotilla-init-'))));
afterEach(() => rmSync(cwd, { recursive: true }));

const flotilla = (line: string) => run(line.split(' '), { cwd });
const read = (path: string) => readFileSync(join(cwd, path), 'utf8');

test('the flags shape the cluster and its certificates', async () => {
  const flags = '--cluster-name shop --partitions 5 --alt-names LB.example.com,::1 --days 10';
  const { code, stdout } = await flotilla(`init --nodes a=h1,b=h2, --nodes c=h3,d=h4 --out c ${flags}`);
  expect(code).toBe(0);
  expect(stdout).toMatch(/ start --config c\/d\/config.json$/m);
  expect(stdout).not.toMatch(/flt_|PRIVATE/);
  expect(JSON.parse(read('c/d/config.json'))).toMatchObject({
    clusterName: 'shop',
    bootstrap: { partitions: 5, replicationFactor: 3 },
  });
  const { subjectAltName, validTo } = new X509Certificate(read('c/a/cert.pem'));
  expect(subjectAltName).toBe('DNS:h1, DNS:lb.example.com, IP Address:0:0:0:0:0:0:0:1');
  expect(Math.round((Date.parse(validTo) - Date.now()) / 86_400_000)).toBe(10);
});

test('one node is a valid cluster, with a warning', async () => {
  expect((await flotilla('init --nodes n1=localhost --out .')).stdout).toContain('Data is not replicated');
  expect((await flotilla('config --config n1/config.json')).stdout).toMatch(/^bootstrap.replicationFactor +1 /m);
});

test.each([
  ['init --nodes n1=a', /--out/],
  ['init --nodes , --out c', /1 to 256 nodes/],
  ['init --nodes n1=a --out ', /Expected a directory/],
  ['init --nodes n1=a\x1b[2J --out c', /"a\\u001b\[2J" is not a valid host/],
  ['init --nodes n1=a,n2=b --out c --replication-factor 3', /at least as many nodes/],
  ['init --nodes n1=a --out c --partitions 4097', /1 to 4096/],
  ['init --nodes n1=a --out c --cluster-name a/b', /invalid cluster name/],
  ['cert issue n4=d --dir c', /directory that "flotilla init" created/],
  [`init --nodes flt_${'a'.repeat(43)} --out c`, /invalid node "flt_\[redacted\]"/],
])('%j is a usage error', async (line, message) => {
  const { code, stdout, stderr } = await flotilla(line);
  expect({ code, stdout, files: readdirSync(cwd) }).toEqual({ code: 2, stdout: '', files: [] });
  expect(stderr).toMatch(/^flotilla: .*\n$/);
  expect(stderr).toMatch(message);
});

test('a directory that cannot be created is reported in one line', async () => {
  writeFileSync(join(cwd, 'file'), '');
  const { code, stderr } = await flotilla('init --nodes n1=a --out file/c');
  expect(code).toBe(1);
  expect(stderr).toMatch(/^flotilla: .*not a directory.*\n$/);
});

test('only the commands that issue certificates load the X.509 library', async () => {
  const environment = { NODE_DEBUG: 'esm' };
  expect((await run(['config'], { cwd, environment })).stderr).not.toContain('@peculiar');
  expect((await run(['init', '--nodes', 'n1=a', '--out', 'c'], { cwd, environment })).stderr).toContain('@peculiar');
});
