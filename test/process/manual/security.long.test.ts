/**
 * Follows security.md, cluster.md and sizing.md of docs/operations on real nodes from deployment.md. The machine
 * 10.0.0.N of the pages is the address 127.0.0.N and a directory, to which a stand-in for scp copies.
 * `test/process/security/tls-migration.long.test.ts` follows "Move a running cluster to TLS".
 */
import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { parse } from 'yaml';
import { connect as connectStore, type Store, type StoreStatus } from '../../../src/client/connect.ts';
import { freePortBlock } from '../../../src/testing/ports.ts';
import { hasNoMovesLeft } from '../support/moves-left.ts';
import { ManualPage, PageShell, type Background } from '../support/page-shell.ts';
import { scp } from '../support/scp.ts';

const deployment = new ManualPage('docs/operations/deployment.md');
const tls = new ManualPage('docs/operations/security.md', { except: ['Authentication', 'Rate limits and quotas'] });
const cluster = new ManualPage('docs/operations/cluster.md', { except: ['Zones and regions'] });
const sizing = new ManualPage('docs/operations/sizing.md');
const initCommand = deployment.block('Create the configuration');
const copyCommand = deployment.block('Create the configuration', 1);
const hasOpenssl = /^OpenSSL [3-9]/.test(String(spawnSync('openssl', ['version']).stdout));
const patiently = { timeout: 120_000, interval: 250 };
/** For attempts that start a process, which slows the nodes that they wait for. */
const sparingly = { ...patiently, interval: 1000 };

/** The machines of one cluster, and its operator's shell. */
class Site {
  readonly shell: PageShell;
  readonly #port: number;
  readonly #nodes = new Map<string, Background>();

  static async open(): Promise<Site> {
    return new Site(await PageShell.open(), await freePortBlock([0, 1, 100, 101]));
  }

  private constructor(shell: PageShell, port: number) {
    this.shell = shell;
    this.#port = port;
    symlinkSync(fileURLToPath(new URL('../../../config', import.meta.url)), join(shell.directory, 'config'));
    shell.define('scp', scp);
    shell.replace(/=10\.0\.0\.(\d)/g, `=127.0.0.$1:${port}:${port + 100}`);
    shell.replace('10.0.0.', '127.0.0.');
    shell.replace(':7001', `:${port}`);
    shell.replace(/db\d\.example\.com/g, 'localhost');
  }

  /** Gives the nodes that a command creates the free ports of a host's second node. */
  onSecondPorts(command: string): string {
    return command.replaceAll(/=10\.0\.0\.(\d)/g, `=127.0.0.$1:${this.#port + 1}:${this.#port + 101}`);
  }

  read(path: string): string {
    return readFileSync(join(this.shell.directory, path), 'utf8');
  }

  /** Starts a node as deployment.md does, and waits for it. */
  async start(nodeId: string, cwd = `machines/127.0.0.${nodeId.slice(1)}`): Promise<void> {
    const command = deployment.block('Other supervisors').replace('n1/', `${nodeId}/`);
    const node = this.shell.start(`FLOTILLA_TLS_RELOAD_INTERVAL_MS=100 ${command}`, cwd);
    this.#nodes.set(nodeId, node);
    await vi.waitFor(() => expect(node.output()).toMatch(/^ready /m), patiently);
  }

  /** Starts the initial members and creates the cluster, as deployment.md does. */
  async create(nodeIds: readonly string[], cwd?: string): Promise<void> {
    const command = deployment.block('Other supervisors', 1).replace('n1/', `${nodeIds[0]}/`);
    const started = nodeIds.map((nodeId) => this.start(nodeId, cwd));
    await Promise.all([...started, this.shell.run(command, cwd ?? 'machines/127.0.0.1')]);
  }

  /** Points commands at the cluster, as deployment.md does. */
  async exportVariables(): Promise<void> {
    await this.shell.run(deployment.block('Connect').replace('flotilla status', ''));
  }

  async kill(nodeId: string): Promise<void> {
    const node = this.#nodes.get(nodeId)!;
    node.child.kill('SIGKILL');
    await node.finished;
  }

  async stop(nodeId: string): Promise<void> {
    const node = this.#nodes.get(nodeId)!;
    node.child.kill('SIGTERM');
    expect((await node.finished).code).toBe(0);
  }

  /** Open connections outlive a change of certificates, so only a restart shows that the files work. */
  async restart(n: number): Promise<void> {
    await this.stop(`n${n}`);
    await this.start(`n${n}`);
    await this.expectWrites(n);
  }

  async expectWrites(n: number): Promise<void> {
    await this.shell.run(`flotilla put probe ${n} --timeout 30s --server https://10.0.0.${n}:7001`);
  }

  /** The certificate that a node presents to a client with the operator's CA file. */
  async served(n: number): Promise<X509Certificate> {
    const socket = connect({ host: `127.0.0.${n}`, port: this.#port, ca: this.read('cluster/ca.pem') });
    try {
      await once(socket, 'secureConnect');
      return socket.getPeerX509Certificate()!;
    } finally {
      socket.destroy();
    }
  }

  async expectServed(n: number, path: string): Promise<void> {
    const { serialNumber } = new X509Certificate(this.read(path));
    await expect.poll(async () => (await this.served(n)).serialNumber, patiently).toBe(serialNumber);
  }

  /** Waits until doctor says this about the certificates. */
  async expectDoctor(pattern: RegExp): Promise<void> {
    const lines = async () => (await this.shell.attempt('flotilla doctor')).stdout.match(/^\w+ +certificates .*/gm);
    await expect.poll(async () => (await lines())?.join('\n'), sparingly).toMatch(pattern);
  }

  async status(): Promise<StoreStatus> {
    return JSON.parse(await this.shell.run('flotilla status --json')) as StoreStatus;
  }

  async expectState(nodeId: string, state: string): Promise<void> {
    await using store = this.#connect();
    const stateOf = async () => (await store.status()).nodes.find((node) => node.nodeId === nodeId)?.state;
    await expect.poll(stateOf, patiently).toBe(state);
  }

  async expectNoMovesLeft(): Promise<void> {
    await using store = this.#connect();
    await expect.poll(() => hasNoMovesLeft(store), patiently).toBe(true);
  }

  #connect(): Store {
    return connectStore(`https://127.0.0.1:${this.#port}`, {
      tls: { ca: this.read('cluster/ca.pem') },
      token: this.read('cluster/admin.token').trim(),
    });
  }
}

describe('a cluster from deployment.md', () => {
  let site: Site;
  const run = (script: string) => site.shell.run(script);
  const renewAndCopy = () => run(tls.block('Renew certificates'));

  beforeAll(async () => {
    site = await Site.open();
    await run(initCommand);
    await run(copyCommand);
    await site.create(['n1', 'n2', 'n3']);
    await site.exportVariables();
  });
  afterAll(() => site.shell.close());

  async function expectFaultTolerance(): Promise<void> {
    const [, shown] = /```text\n(.*)/.exec(deployment.markdown)!;
    await expect.poll(() => run(deployment.block('Connect')), sparingly).toContain(shown);
  }

  test('may lose any one zone', expectFaultTolerance);

  test('reports its status while the zone of the first node is down', async ({ onTestFinished }) => {
    await site.kill('n1');
    onTestFinished(() => site.start('n1'));
    for (const exported of [deployment.block('Connect'), `${cluster.block('Cluster changes')}flotilla status`]) {
      await expect
        .poll(async () => (await site.shell.attempt(exported)).stdout, sparingly)
        .toContain('2 of 3 nodes up');
    }
  });

  test("serves an application's token", async () => {
    await run(deployment.block('Connect', 1));
    expect(await run('flotilla get shop/greeting')).toContain('hello');
  });

  test('adds a node, removes it, and reuses its address', async () => {
    await run(cluster.block('Add a node'));
    await site.start('n4');
    await site.expectWrites(4);
    expect(await run(cluster.block('Cancel a drain'))).toContain('n3 stays in the cluster');
    await run('flotilla node drain n4');
    await site.expectState('n4', 'removed');
    await site.stop('n4');
    await run(cluster.block('Remove a node').replace('n3', 'n4'));
    expect(await run('flotilla cert issue n5=10.0.0.4@a --dir cluster')).toContain('Created n5');
    await run(cluster.block('Remove a node').replace('n3', 'n5'));
    await run('rm -r cluster/n4 cluster/n5');
  });

  // Before any renewal, so that the open connections of n2 use the certificate in its directory.
  test('revokes a certificate, and takes the node back with a new one', async () => {
    const [revoke = '', ...rest] = tls.block('Revoke a certificate').split('\n');
    const { serialNumber } = await site.served(2);
    // A revocation is refused while a partition depends on the node.
    await vi.waitFor(() => run(revoke), sparingly);
    await site.expectState('n2', 'down');
    const revoked = new RegExp(`^n2 +0*${serialNumber.replace(/^0+/, '')} +revoked`, 'im');
    expect(await run(rest.join('\n'))).toMatch(revoked);
    await site.expectState('n2', 'up');
    await site.expectWrites(2);
  });

  test('renews its certificates', async () => {
    expect(await renewAndCopy()).toContain('Renewed n1, n2, n3 in');
    for (const n of [1, 2, 3]) await site.expectServed(n, `cluster/n${n}/cert.pem`);
  });

  test('replaces its CA, and can restart a node after every step', async () => {
    const oldCa = new X509Certificate(site.read('cluster/ca.pem'));
    for (const step of [0, 1, 2]) {
      await run(tls.block('Rotate the CA', step));
      await site.expectWrites(1);
      // The files have not been copied yet.
      await run('flotilla cert renew --dir cluster');
      await site.expectDoctor(/^WARN .* n1, n2, n3 versus cluster\/n1, /);
      expect(await renewAndCopy()).not.toContain('Warning');
      await site.expectDoctor(/^ok/);
      await site.restart(step + 1);
    }
    for (const n of [1, 2, 3]) {
      expect((await site.served(n)).verify(oldCa.publicKey)).toBe(false);
      expect(site.read(`machines/127.0.0.${n}/n${n}/ca.pem`)).not.toContain(oldCa.toString());
    }
  });

  test('has a doctor that notices a CA file that does not fit', async () => {
    await run('flotilla init --nodes unused=localhost --out other; cp other/ca.pem cluster/n2/');
    await site.expectDoctor(/^WARN .* ca.pem lacks the CA of cert.pem in cluster\/n2$/);
    await run('scp cluster/n2/ca.pem 10.0.0.2:n2/');
    await site.expectDoctor(/^FAIL .* n2 cannot load the TLS files on disk/);
    await renewAndCopy();
    await site.expectDoctor(/^ok/);
  });

  test('replaces a dead node', async () => {
    // The id n4 was removed above.
    const step = (index: number) => cluster.block('Replace a node', index).replaceAll('4', '6');
    await site.kill('n3');
    await run(cluster.block('Cluster changes'));
    await run(step(0));
    const node = site.shell.start(step(1), 'machines/127.0.0.6');
    await vi.waitFor(() => expect(node.output()).toMatch(/^ready /m), patiently);
    await run(step(2));
    await expectFaultTolerance();
    await site.expectState('n3', 'removed');
    await site.expectWrites(6);
    expect((await site.status()).partitions).toHaveLength(1);
  });
});

test('several nodes per host keep the replicas of each partition on different hosts', async ({ onTestFinished }) => {
  const site = await Site.open();
  onTestFinished(() => site.shell.close());
  await site.shell.run(sizing.block('Several nodes per host').replace('cluster-x2', 'cluster'));
  await site.create(['a-1', 'a-2', 'b-1', 'b-2', 'c-1', 'c-2'], 'cluster');
  await site.exportVariables();
  await site.expectNoMovesLeft();
  expectTwoNodesPerHost(await site.status());
});

test('a running cluster gets a second node on each host', async ({ onTestFinished }) => {
  const site = await Site.open();
  const { shell } = site;
  onTestFinished(() => shell.close());
  await shell.run('flotilla init --nodes a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 --out cluster');
  await site.create(['a', 'b', 'c'], 'cluster');
  await site.exportVariables();
  await shell.run('flotilla put before kept');

  await shell.run(site.onSecondPorts(sizing.block('Add nodes to a host', 0)));
  for (const nodeId of ['a2', 'b2', 'c2']) {
    const node = shell.start(sizing.block('Add nodes to a host', 1).replace('a2/', `${nodeId}/`), 'cluster');
    await vi.waitFor(() => expect(node.output()).toMatch(/^ready /m), patiently);
  }
  await shell.run(sizing.block('Add nodes to a host', 2));

  await vi.waitFor(async () => {
    const status = await site.status();
    expectTwoNodesPerHost(status);
    expect(new Set(status.partitions.flatMap(({ leader }) => leader ?? [])).size).toBe(6);
  }, sparingly);
  expect(await shell.run('flotilla get before')).toContain('kept');
});

function expectTwoNodesPerHost({ nodes, partitions }: StoreStatus): void {
  expect([nodes.length, partitions.length]).toEqual([6, 24]);
  const hostOf = new Map(nodes.map(({ nodeId, labels }) => [nodeId, labels['host']]));
  for (const { replicas } of partitions) {
    expect(replicas.map(({ nodeId }) => hostOf.get(nodeId)).sort()).toEqual(['127.0.0.1', '127.0.0.2', '127.0.0.3']);
  }
}

const [opensslCa = '', opensslNode = ''] = tls.block('With OpenSSL').split('\n\n');

test.runIf(hasOpenssl)('certificates from OpenSSL work, and their CA can be rotated', async ({ onTestFinished }) => {
  const site = await Site.open();
  const { shell } = site;
  onTestFinished(() => shell.close());
  const forNode = (text: string, n: number) => text.replaceAll('n1', `n${n}`).replaceAll('10.0.0.1', `10.0.0.${n}`);
  const issue = (ca: string, n: number) =>
    shell.run(`(cd ${ca}; ${forNode(opensslNode, n)})\nscp ${ca}/n${n}.pem ${ca}/n${n}.key 10.0.0.${n}:n${n}/`);
  const trust = (files: string) =>
    shell.run(`cat ${files} > cluster/ca.pem; for n in 1 2 3; do scp cluster/ca.pem 10.0.0.$n:n$n/; done`);

  // Only the tokens and the rest of the configuration come from init.
  await shell.run(`${initCommand}rm cluster/n?/*.pem\n${copyCommand}`);
  for (const ca of ['old', 'new']) await shell.run(`mkdir ${ca}; (cd ${ca}; ${opensslCa})`);
  await trust('old/ca.pem');
  for (const n of [1, 2, 3]) {
    await issue('old', n);
    const path = `machines/127.0.0.${n}/n${n}/config.json`;
    const settings = JSON.parse(forNode(/```json\n(.*?)```/s.exec(tls.markdown)![1]!, n)) as object;
    writeFileSync(join(shell.directory, path), JSON.stringify({ ...JSON.parse(site.read(path)), ...settings }));
  }
  await site.create(['n1', 'n2', 'n3']);
  await site.exportVariables();

  // Step 2 without step 1 on the other nodes. Both CAs have the same name.
  await shell.run('cat old/ca.pem new/ca.pem > cluster/ca.pem; scp cluster/ca.pem 10.0.0.3:n3/');
  await issue('new', 3);
  await site.expectDoctor(/^FAIL .* the CA file of n1, n2 lacks the CA of n3$/);

  await trust('old/ca.pem new/ca.pem');
  await site.expectDoctor(/^WARN .* from different CAs: n1, n2 versus n3$/);
  await site.restart(3);
  for (const n of [1, 2]) await issue('new', n);
  for (const n of [1, 2]) await site.expectServed(n, `new/n${n}.pem`);
  await trust('new/ca.pem');
  await site.expectDoctor(/^ok/);
  await site.restart(2);
});

test('the cert-manager example fits kubernetes.yaml', async ({ onTestFinished }) => {
  const shell = await PageShell.open();
  onTestFinished(() => shell.close());
  const manifest = readFileSync(new URL('../../../config/deploy/kubernetes.yaml', import.meta.url), 'utf8');
  await shell.run(/^(# {3}.*\n)*# {3}flotilla init .*/m.exec(manifest)![0].replaceAll(/^#/gm, ''));
  const [{ spec }, { name, projected }] = Array.from(
    tls.markdown.matchAll(/```yaml\n(.*?)```/gs),
    ([, text]) => parse(text!) as unknown,
  ) as [
    { spec: { secretName: string; dnsNames: string[] } },
    { name: string; projected: { sources: { secret: { name: string; items: { path: string }[] } }[] } },
  ];
  const directory = join(shell.directory, 'cluster', name);
  const { subjectAltName } = new X509Certificate(readFileSync(join(directory, 'cert.pem')));
  expect(spec.dnsNames).toEqual([name, ...subjectAltName!.replaceAll('DNS:', '').split(', ')]);
  expect(manifest).toContain(`{ name: ${name}, secret: { secretName: ${name},`);
  const secrets = projected.sources.map(({ secret }) => secret);
  expect(secrets.map((secret) => secret.name)).toEqual([name, spec.secretName]);
  expect(secrets.flatMap(({ items }) => items.map(({ path }) => path)).sort()).toEqual(readdirSync(directory).sort());
});

test('every shell block of the pages has been run', () => {
  expect([...tls.unused(), ...cluster.unused(), ...sizing.unused()]).toEqual([]);
});
