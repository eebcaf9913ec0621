/** The flags, messages and exit codes of `flotilla init` and `flotilla cert`. */
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { defaults } from '../../src/config/config.ts';
import { runInProcess } from './in-process.ts';
import { run } from './program.ts';
import { skipWithout, withSlashes } from '../system.ts';

let cwd: string;
beforeEach(() => void (cwd = mkdtempSync(join(tmpdir(), 'flotilla-init-'))));
afterEach(() => rmSync(cwd, { recursive: true }));

const flotilla = (line: string) => runInProcess(line.split(' '), { cwd });
const read = (path: string) => readFileSync(join(cwd, path), 'utf8');

interface NodeConfig {
  labels: object;
  storage?: object;
  placement?: object;
  bootstrap: { partitions: number; nodes: { nodeId: string; peer: string; labels: { host: string } }[] };
}
const config = (nodeId: string) => JSON.parse(read(`c/${nodeId}/config.json`)) as NodeConfig;
const reserves = (nodes: number) => ({
  diskFreeBytesMin: nodes * defaults.storage.diskFreeBytesMin,
  diskFreeBytesMargin: nodes * defaults.storage.diskFreeBytesMargin,
  diskFreeBytesStop: nodes * defaults.storage.diskFreeBytesStop,
});

test('nodes on this machine are started where they are', async () => {
  const { stdout } = await flotilla('init --nodes a=localhost,b=127.0.0.2 --out c');
  expect(withSlashes(stdout)).toMatch(/ start --config c\/b\/config.json$/m);
  expect(stdout).not.toContain('Copy');
});

test('the flags shape the cluster and its certificates', async () => {
  const flags = '--cluster-name shop --partitions 5 --alt-names LB.example.com,::1 --days 10';
  const { code, stdout } = await flotilla(`init --nodes a=h1,b=h2, --nodes c=h3,d=h4 --out c ${flags}`);
  expect(code).toBe(0);
  expect(withSlashes(stdout)).toMatch(/^Copy each [^]*^ {2}flotilla start --config d\/config.json {2}# on h4$/m);
  expect(stdout).not.toMatch(/flt_|PRIVATE/);
  expect(JSON.parse(read('c/d/config.json'))).toMatchObject({
    clusterName: 'shop',
    bootstrap: { partitions: 5, replicationFactor: 3 },
  });
  expect(config('d').placement, 'no node holds every partition').toBeUndefined();
  const { subjectAltName, validTo } = new X509Certificate(read('c/a/cert.pem'));
  expect(subjectAltName).toBe('DNS:h1, DNS:lb.example.com, IP Address:0:0:0:0:0:0:0:1');
  expect(Math.round((Date.parse(validTo) - Date.now()) / 86_400_000)).toBe(10);
});

test('several nodes per host get labels, ports, partitions and disk reserves', async () => {
  const { stdout } = await flotilla('init --nodes a=h1,b=[fd00::2],c=h3:8001:9001 --nodes-per-host 3 --out c');
  expect(stdout).not.toContain('loss of a host');
  const { labels, storage, bootstrap } = config('b-2');
  expect(labels).toEqual({ host: 'fd00::2' });
  expect(storage).toEqual(reserves(3));
  expect(bootstrap.partitions).toBe('auto');
  expect(stdout).toMatch(/on 3 of the 9 nodes .* pass --partitions 36\./);
  expect(bootstrap.nodes.map(({ nodeId, peer, labels }) => `${nodeId} ${peer} ${labels.host}`)).toEqual([
    ...[1, 2, 3].map((n) => `a-${n} h1:710${n} h1`),
    ...[1, 2, 3].map((n) => `b-${n} [fd00::2]:710${n} fd00::2`),
    ...[1, 2, 3].map((n) => `c-${n} h3:900${n} h3`),
  ]);
  expect(await flotilla('config --config c/b-2/config.json')).toMatchObject({ code: 0, stderr: '' });

  const issued = await flotilla('cert issue d=h4 e=h1 --nodes-per-host 2 --dir c');
  expect(config('d-2')).toMatchObject({ labels: { host: 'h4' }, storage: reserves(2) });
  expect(config('e-1')).toMatchObject({ labels: { host: 'h1' }, storage: reserves(5), peer: { port: 7104 } });
  expect(issued.stdout.match(/^.* also runs .*?\./gm)).toEqual(['h1 also runs a-1, a-2, a-3.']);
  const targets = JSON.parse(read('c/prometheus-targets.json')) as object[];
  expect(targets).toHaveLength(13);
  expect(targets[4]).toEqual({ targets: ['[fd00::2]:7002'], labels: { host: 'fd00::2' } });
});

test('leaders are together if every node holds every partition, also on a node that joins later', async () => {
  await flotilla('init --nodes n1=a,n2=b,n3=c --out c');
  await flotilla('cert forget n3 --dir c');
  await flotilla('cert issue n4=d --dir c');
  expect([config('n1').placement, config('n4').placement]).toEqual(Array(2).fill({ leaders: 'together' }));
});

test('zones and leader zones reach every node, also one that joins later', async () => {
  await flotilla('init --nodes x=h1@a,y=h2:8001:9001@b,z=h3@c --nodes-per-host 2 --leader-zones a,b --out c');
  const placement = { leaderZones: ['a', 'b'] };
  expect(config('y-2')).toMatchObject({ labels: { host: 'h2', zone: 'b' }, placement });
  expect(config('y-2').bootstrap.nodes[0]?.labels).toEqual({ host: 'h1', zone: 'a' });
  expect(await flotilla('config --config c/y-2/config.json')).toMatchObject({ code: 0, stderr: '' });
  await flotilla('cert forget x-1 x-2 --dir c');
  await flotilla('cert renew y-1 --dir c');
  expect((await flotilla('cert issue v=h4@d w=h5 --dir c')).stderr).toContain('w has no zone');
  expect((await flotilla('cert issue v=h4@B --dir c')).stderr).toContain('differ only in case');
  await flotilla('cert issue v=h4@d z-3=h3 --dir c');
  expect(config('z-3')).toMatchObject({ labels: { zone: 'c' } });
  expect(config('v')).toMatchObject({ labels: { zone: 'd' }, placement });
  expect(read('c/inventory.json')).toContain('"y-1=h2:8001:9001@b"');
});

test.each([
  ['n1=h1,n2=h2,n3=h3', /tolerance: 1 node may fail\.\nKeep/],
  ['n1=h1@a,n2=h2@a,n3=h3@b,n4=h4@b,n5=h5@c', /1 node may fail, or any one of zones a, b and c\.\nKeep/],
  [
    'n1=h1@a,n2=h2@a,n3=h3@b',
    /zone a would stop the only partition and the metadata group\.\nSurviving .* three zones/,
  ],
])('init says what %s survives', async (nodes, expected) => {
  expect((await flotilla(`init --nodes ${nodes} --out c`)).stdout).toMatch(expected);
});

test('a repeated host counts as one, also under the names of loopback', async () => {
  const { stdout } = await flotilla('init --nodes n1=localhost,n2=127.0.0.1,n3=H --out c');
  expect(stdout).toContain('The nodes are on two hosts');
  expect(config('n1').bootstrap).toMatchObject({
    partitions: 'auto',
    nodes: ['127.0.0.1', '127.0.0.1', 'h'].map((host) => ({ labels: { host } })),
  });
  expect([config('n1').storage, config('n3').storage]).toEqual([reserves(2), undefined]);
});

test('a forgotten node frees its address, and is neither renewed nor joined', async () => {
  await flotilla('init --nodes n1=a,n2=b,n3=c --out c');
  // The release ead60f5 wrote this inventory, and no scrape targets.
  rmSync(join(cwd, 'c/prometheus-targets.json'));
  const nodes = ['n1=a:7001:7101', 'n2=b:7001:7101', 'n3=c:7001:7101'];
  writeFileSync(join(cwd, 'c/inventory.json'), JSON.stringify({ clusterName: 'flotilla', altNames: [], nodes }));

  for (const entry of ['n4=b:7001:7101', 'n2=d']) {
    expect((await flotilla(`cert issue ${entry} --dir c`)).stderr).toContain('run "flotilla cert forget n2"');
  }
  expect((await flotilla('cert forget n2 n9 --dir c')).stderr).toContain('unknown node "n9"');
  expect((await flotilla('cert forget n1,n2 n3 --dir c')).stderr).toContain('at least one node must remain');
  expect((await flotilla('cert forget n2 --dir c')).code).toBe(0);
  expect((await flotilla('cert issue n4=b:7001:7101 --dir c')).code).toBe(0);
  expect(config('n4')).toMatchObject({ join: ['https://a:7001', 'https://c:7001'] });
  expect(config('n4').placement, 'the other nodes of that release spread leaders').toBeUndefined();
  expect((await flotilla('cert renew --dir c')).stdout).toContain('Renewed n1, n3, n4 in');
  expect(JSON.parse(read('c/prometheus-targets.json'))).toHaveLength(3);
});

test('one node is a valid cluster, with a warning', async () => {
  expect((await flotilla('init --nodes n1=localhost --out .')).stdout).toContain('once the cluster has three nodes');
  expect((await flotilla('config --config n1/config.json')).stdout).toMatch(/^bootstrap.replicationFactor +"auto" /m);
});

test.each([
  ['init --nodes n1=a', /--out/],
  ['init --nodes , --out c', /1 to 256 nodes/],
  ['init --nodes n1=a --out ', /Expected a directory/],
  ['init --nodes n1=a\x1b[2J --out c', /"a\\u001b\[2J" is not a valid host/],
  ['init --nodes n1=a,n2=b --out c --replication-factor 3', /at least as many nodes/],
  ['init --nodes n1=a --out c --partitions 4097', /1 to 4096/],
  ['init --nodes n1=a --out c --nodes-per-host 0', /1 to 64/],
  ...['0', '-2', '1.5', 'many', '', '4097'].map((cores): [string, RegExp] => [
    `init --nodes n1=a --out c --cores ${cores}`,
    /--cores.*1 to 4096/,
  ]),
  ['init --nodes a=a,b=b,c=c,d=d,e=e --out c --nodes-per-host 64', /1 to 256 nodes/],
  ['init --nodes a=h:7001:7002 --out c --nodes-per-host 2', /a-2 cannot use h:7002/],
  ['init --nodes a=h:65535:7002 --out c --nodes-per-host 2', /Ports range/],
  ['init --nodes n1=a --out c --cluster-name a/b', /invalid cluster name/],
  ['init --nodes n1=h@a --out c --leader-zones a,A', /"A", but no node is in that zone. Choose from a\./],
  ['init --nodes n1=h --out c --leader-zones ,', /is empty. Give each node a zone/],
  ['init --nodes n1=root@db1,n2=root@db2 --out c', /host root cannot be in both zones db1 and db2/],
  ['init --nodes n1=h1@a,n2=h2@A --out c', /zones a and A differ only in case/],
  ['init --nodes n1=h1@a,n2=h2 --out c', /n2 has no zone, but n1 has one/],
  ['cert renew , --dir c', /name the nodes to renew/],
  ['cert issue n4=d --dir c', /directory that "flotilla init" created/],
  [`init --nodes flt_${'a'.repeat(43)} --out c`, /invalid node "flt_\[redacted\]"/],
])('%j is a usage error', async (line, message) => {
  const { code, stdout, stderr } = await flotilla(line);
  expect({ code, stdout, files: readdirSync(cwd) }).toEqual({ code: 2, stdout: '', files: [] });
  expect(stderr).toMatch(/^flotilla: .*\n$/);
  expect(stderr).toMatch(message);
});

test('a directory that cannot be created is reported in one line', async () => {
  skipWithout('POSIX error codes');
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
