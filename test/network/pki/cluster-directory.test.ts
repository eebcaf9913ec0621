/**
 * The files of `flotilla init` and `flotilla cert`. `process/security/secure-cluster.long.test.ts` runs a cluster from
 * them.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { tokenHash } from '../../../src/api/tokens.ts';
import { loadConfiguration } from '../../../src/config/configuration.ts';
import { createCa, dayMs } from '../../../src/network/pki/certificates.ts';
import { addNodes, createCluster, renewNodes } from '../../../src/network/pki/cluster-directory.ts';
import { writeFiles } from '../../../src/network/pki/files.ts';
import { parseNodes } from '../../../src/network/pki/node-list.ts';
import { skipWithout, systemHas, withSlashes } from '../../system.ts';

let root: string;
let directory: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'flotilla-init-'));
  directory = join(root, 'new', 'cluster');
});
afterEach(() => rmSync(root, { recursive: true }));

const target = (days = 30) => ({ directory, days });
const read = (path: string) => readFileSync(join(directory, path), 'utf8');
const write = (path: string, text: string) => writeFileSync(join(directory, path), text);
const certificate = (nodeId: string) => new X509Certificate(read(`${nodeId}/cert.pem`));
const paths = () => readdirSync(directory, { recursive: true, encoding: 'utf8' }).map(withSlashes).sort();
const contents = () =>
  Object.fromEntries(paths().map((path) => [path, statSync(join(directory, path)).isFile() ? read(path) : '']));

function init(list = 'n1=10.0.0.1,n2=[fd00::2],n3=db3.example.com', altNames: string[] = []) {
  const inventory = { clusterName: 'shop', altNames, nodes: parseNodes(list.split(',')) };
  return createCluster(target(), inventory, { partitions: 4, replicationFactor: 1 });
}

function configIn(nodeDirectory: string) {
  const loaded = loadConfiguration({ file: join(nodeDirectory, 'config.json'), flags: [], environment: {} });
  if (loaded.type === 'bad') throw new Error(loaded.problems.join('\n'));
  return loaded.config;
}

test('only certificates and scrape targets are readable by others', async () => {
  skipWithout('POSIX file modes');
  await init('n1=h');
  const modes = ['', ...paths()].map((path) => `${(statSync(join(directory, path)).mode & 0o777).toString(8)} ${path}`);
  expect(modes.filter((line) => !/\b(ca\.pem|cert\.pem|prometheus-targets\.json)$/.test(line))).toEqual([
    '700 ',
    '600 admin.token',
    '600 ca.key',
    '600 inventory.json',
    '600 join.token',
    '700 n1',
    '600 n1/config.json',
    '600 n1/join.token',
    '600 n1/key.pem',
  ]);
});

test("a node's directory works after it is moved, and holds neither the CA's key nor the admin token", async () => {
  await init();
  const secrets = [read('ca.key').split('\n')[2]!, read('admin.token').trim()];
  const leaking = Object.entries(contents()).filter(([, text]) => secrets.some((secret) => text.includes(secret)));
  expect(leaking.map(([path]) => path)).toEqual(['admin.token', 'ca.key']);

  const moved = join(root, 'elsewhere');
  renameSync(join(directory, 'n2'), moved);
  const config = configIn(moved);
  expect(config).toMatchObject({
    nodeId: 'n2',
    clusterName: 'shop',
    dataDir: join(moved, 'data'),
    insecure: false,
    http: { host: 'fd00::2', advertise: 'https://[fd00::2]:7001' },
    peer: { host: 'fd00::2', advertise: '[fd00::2]:7101' },
    tls: { http: 'required', peer: 'required' },
    auth: { required: true, bootstrapTokenHash: tokenHash(secrets[1]!) },
    bootstrap: configIn(join(directory, 'n1')).bootstrap,
  });
  for (const file of [config.tls.certFile, config.tls.keyFile, config.tls.caFile, config.auth.joinTokenFile]) {
    expect(file?.startsWith(moved) === true && existsSync(file)).toBe(true);
  }
  expect(configIn(join(directory, 'n3')).http.host).toBe('0.0.0.0');
});

test('nothing is overwritten, and a refusal leaves nothing behind', async () => {
  for (const list of ['n1=a,ca.pem=b', 'n1=a,n2=n1']) await expect(init(list)).rejects.toThrow(/Choose another/);
  await expect(init('n1=a,lb=b', ['lb'])).rejects.toThrow(/lb is both a node id and a host name/);
  expect(readdirSync(root)).toEqual([]);

  mkdirSync(join(directory, 'n3'), { recursive: true });
  await expect(init()).rejects.toThrow(/n3 already exists/);
  expect(paths()).toEqual(['n3']);

  await init('n1=a');
  const before = contents();
  await expect(init('n9=a')).rejects.toThrow(/already exists/);
  await expect(addNodes(target(), ['n4=d', 'n3=c'])).rejects.toThrow(/n3 already exists/);
  await expect(addNodes(target(), ['a=d'])).rejects.toThrow(/a is both a node id and a host name/);
  await expect(renewNodes(target(), ['n1', 'n7'])).rejects.toThrow(/unknown node "n7"/);
  expect(contents()).toEqual(before);
});

test('a write that fails is undone', () => {
  mkdirSync(directory, { recursive: true });
  write('old', 'old');
  const file = (path: string) => ({ path: join(directory, path), text: 'new' });
  expect(() => writeFiles({ create: [file('a/b/c'), file('old')] })).toThrow(/EEXIST/);
  expect(() => writeFiles({ create: [file('a')], replace: [file('old'), file('old/below')] })).toThrow(
    systemHas('POSIX error codes') ? /ENOTDIR/ : /ENOENT/,
  );
  expect(contents()).toEqual({ old: 'old' });
});

test('a later node joins the others, also when their directories are gone', async () => {
  await init('n1=h', ['lb.example.com']);
  rmSync(join(directory, 'n1'), { recursive: true });
  // An editor on Windows has saved these.
  for (const path of ['inventory.json', 'ca.pem', 'ca.key', 'join.token']) {
    write(path, `\ufeff${read(path).replaceAll('\n', '\r\n')}`);
  }
  await addNodes(target(), ['n2=h']);
  await addNodes(target(), ['n3=other']);
  const config = configIn(join(directory, 'n3'));
  expect(config).toMatchObject({ clusterName: 'shop', join: ['https://h:7001', 'https://h:7002'] });
  expect(config.auth.required).toBe(true);
  expect(read('n3/join.token')).toMatch(/^flt_\S+\n$/);
  expect(certificate('n3').subjectAltName).toBe('DNS:other, DNS:lb.example.com');
  expect(certificate('n3').verify(new X509Certificate(read('n2/ca.pem')).publicKey)).toBe(true);
});

test('of two commands at once, one is refused instead of losing its node', async () => {
  await init('n1=h');
  const results = await Promise.allSettled([addNodes(target(), ['n2=b']), addNodes(target(), ['n3=c'])]);
  expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
  expect((await renewNodes(target(), [])).nodes.map(({ nodeId }) => nodeId)).toEqual(
    paths().filter((path) => /^n\d$/.test(path)),
  );
});

test('renewal replaces only the certificate and key, and never outlasts the CA', async () => {
  await init();
  const [before, names] = [contents(), certificate('n2').subjectAltName];
  await renewNodes(target(90), ['n2']);
  const changed = Object.entries(contents()).filter(([path, text]) => text !== before[path]);
  expect(changed.map(([path]) => path)).toEqual(['n2/cert.pem', 'n2/key.pem']);
  if (systemHas('POSIX file modes')) expect(statSync(join(directory, 'n2/key.pem')).mode & 0o777).toBe(0o600);
  expect(certificate('n2').subjectAltName).toBe(names);
  expect(certificate('n2').checkPrivateKey(createPrivateKey(read('n2/key.pem')))).toBe(true);
  expect(Math.round((Date.parse(certificate('n2').validTo) - Date.now()) / dayMs)).toBe(90);

  const ca = await createCa({ notAfter: new Date(Date.now() + dayMs) });
  write('ca.pem', ca.cert);
  write('ca.key', ca.key);
  await renewNodes({ ...target(90), replacesCa: true }, []);
  expect(certificate('n3').validTo).toBe(new X509Certificate(ca.cert).validTo);
});

test('each step of replacing the CA leaves files that fit each other and those of the step before', async () => {
  await init();
  const [oldCa, newCa] = [read('ca.pem'), await createCa()];
  const steps: [string, string, string][] = [
    ['ca.pem', oldCa + newCa.cert, oldCa],
    ['ca.key', newCa.key, newCa.cert],
    ['ca.pem', newCa.cert, newCa.cert],
  ];
  for (const [index, [path, text, signer]] of steps.entries()) {
    write(path, text);
    await renewNodes(target(), []);
    await addNodes(target(), [`new${index}=h`]);
    for (const nodeId of ['n1', `new${index}`]) {
      expect(read(`${nodeId}/ca.pem`)).toBe(read('ca.pem'));
      expect(certificate(nodeId).verify(new X509Certificate(signer).publicKey)).toBe(true);
    }
  }
});

test('a CA that is replaced in one step is refused, unless that is meant', async () => {
  await init();
  const ca = await createCa();
  write('ca.pem', ca.cert);
  write('ca.key', ca.key);
  const before = read('n1/cert.pem');
  await expect(renewNodes(target(), [])).rejects.toThrow(/the CA has changed.*--replace-ca/);
  await expect(addNodes(target(), ['n9=h'])).rejects.toThrow(/the CA has changed.*cert renew/);
  expect(read('n1/cert.pem')).toBe(before);
  await renewNodes({ ...target(), replacesCa: true }, []);
  expect(read('n1/ca.pem')).toBe(ca.cert);
});

test('a CA in UTF-16 needs its byte order mark', async () => {
  await init();
  const pem = read('ca.pem');
  writeFileSync(join(directory, 'ca.pem'), pem, 'utf16le');
  await expect(renewNodes(target(), [])).rejects.toThrow(/ca.pem: it is not UTF-8, or UTF-16 with a byte order mark/);
  writeFileSync(join(directory, 'ca.pem'), `\ufeff${pem}`, 'utf16le');
  await expect(renewNodes(target(), [])).resolves.toBeDefined();
});

test('an unusable CA or inventory is named', async () => {
  await expect(renewNodes(target(), [])).rejects.toThrow(/inventory.json does not exist/);
  await init();
  const expired = await createCa({ notAfter: new Date(Date.now() - 60_000) });
  const steps: [string, string, RegExp][] = [
    ['ca.key', 'secret', /both in PEM/],
    ['ca.key', expired.key, /key does not belong/],
    ['ca.pem', expired.cert, /the CA expired/],
    ['ca.pem', read('n1/cert.pem'), /not that of a CA/],
    ['inventory.json', '{ "clusterName": "shop", "nodes": ["n1"] }', /inventory.json: invalid node "n1"/],
    ['inventory.json', '{ "clusterName": "shop", "nodes": [1] }', /inventory.json: expected \{/],
    ['inventory.json', '{ "clusterName": "shop", "nodes": ["n1=a"], "leaders": "one" }', /expected "leaders" to be/],
    ['inventory.json', '{', /inventory.json, line 1/],
  ];
  for (const [path, text, message] of steps) {
    write(path, text);
    await expect(renewNodes(target(), [])).rejects.toThrow(message);
  }
});
