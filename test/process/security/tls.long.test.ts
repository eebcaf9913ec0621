/** TLS on real nodes: what a wrong certificate leaves on disk, renewal, and refusing to start. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, createServer, type SecureContextOptions } from 'node:tls';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createCa, type Credentials } from '../../../src/network/pki/certificates.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { startCluster, type SecureTestCluster, type TestNode } from '../../start-cluster.ts';
import { run, said } from '../../cli/program.ts';
import { issue, temporaryDirectory, writePem } from '../../network/sockets/pki.ts';
import { RawPeer } from '../../network/transport/raw-peer.ts';
import { helloFrom } from '../../network/transport/world.ts';

let cluster: SecureTestCluster;
let ca: Credentials;
let n1: TestNode, n3: TestNode;

beforeAll(async () => {
  cluster = await startCluster({ secure: true, partitions: 2, settings: { tls: { reloadIntervalMs: 50 } } });
  ca = { cert: cluster.ca, key: readFileSync(join(cluster.dataRoot, 'ca.key'), 'utf8') };
  [n1, , n3] = cluster.nodes as [TestNode, TestNode, TestNode];
});
afterAll(() => cluster.close());

const portOf = (address: string): number => Number(address.split(':').at(-1));

function storedIdentity({ dataDir }: TestNode): {
  readonly formation: { readonly clusterId: string };
  readonly peers: readonly { readonly nodeId: string; readonly incarnation: number }[];
} {
  return (JSON.parse(readFileSync(join(dataDir, 'identity.json'), 'utf8')) as { content: never }).content;
}

it('exits with one line, before it creates its data directory, if its certificate is unusable', async () => {
  const paths = writePem(await issue(ca, 'n2'));
  const dataDir = join(temporaryDirectory(), 'data');
  const settings = Object.entries(paths).flatMap(([name, path]) => ['--set', `tls.${name}=${path}`]);
  const { code, stderr } = await run(['start', '--data', dataDir, ...settings]);
  expect(said(stderr)).toEqual([
    expect.stringMatching(/^flotilla: tls.certFile \S+: the certificate is not for node n1/),
  ]);
  expect(code).toBe(1);
  expect(existsSync(dataDir)).toBe(false);
});

it('presents a renewed certificate on both ports without a restart', async () => {
  const { cert, key } = await issue(ca, 'n1');
  const serialAt = async (address: string): Promise<string> => {
    const socket = connect({ host: '127.0.0.1', port: portOf(address), ca: ca.cert });
    await once(socket, 'secureConnect');
    const { serialNumber } = socket.getPeerCertificate();
    socket.destroy();
    return serialNumber;
  };
  const before = await serialAt(n1.url);
  writeFileSync(join(cluster.dataRoot, 'n1.pem'), cert);
  await expect.poll(() => n1.stderr()).toContain('the key does not match');
  expect(await serialAt(n1.url)).toBe(before);
  writeFileSync(join(cluster.dataRoot, 'n1.key'), key);
  const { serialNumber } = new X509Certificate(cert);
  await expect.poll(() => Promise.all([serialAt(n1.url), serialAt(n1.peer)])).toEqual([serialNumber, serialNumber]);
});

it("records no start of a node that does not hold that node's certificate", async () => {
  await n3.kill('SIGTERM');
  const { formation } = storedIdentity(n1);
  const recordOfN3 = () => storedIdentity(n1).peers.find(({ nodeId }) => nodeId === 'n3');
  const before = recordOfN3();
  // If this were recorded, n1 would refuse the real n3 as a stale copy.
  const hello = helloFrom('n3' as NodeId, 'n1' as NodeId, {
    clusterId: formation.clusterId,
    featureLevel: 99,
    incarnation: 1000,
  });
  const greet = async (peer: RawPeer): Promise<string | undefined> => {
    peer.sendHello(hello);
    await expect.poll(() => peer.frames.length).toBeGreaterThan(0);
    peer.socket.destroy();
    return peer.frames[0]?.type;
  };
  const dialWith = (credentials: SecureContextOptions): RawPeer =>
    new RawPeer(connect({ host: '127.0.0.1', port: portOf(n1.peer), ...credentials, ca: ca.cert }));
  const wrong = [await issue(await createCa(), 'n3'), await issue(ca, 'n2')];

  expect(await greet(await RawPeer.dial(portOf(n1.peer)))).toBe('refusal');
  for (const credentials of [{}, ...wrong]) expect(await greet(dialWith(credentials))).toBe('refusal');

  for (const [index, credentials] of wrong.entries()) {
    const logged = n1.stderr().length;
    const server = createServer(credentials, (socket) => new RawPeer(socket).sendHello(hello));
    await once(server.listen(portOf(n3.peer), '127.0.0.1'), 'listening');
    const reason = ['SELF_SIGNED_CERT_IN_CHAIN', 'the certificate is not for node n3'][index];
    await expect.poll(() => n1.stderr().slice(logged)).toContain(reason);
    await new Promise((resolve) => server.close(resolve));
  }

  expect(recordOfN3()).toEqual(before);
  await n3.restart();
  await cluster.waitReady();

  // The same hello is recorded with the right certificate, so nothing else about it caused the refusals.
  expect(await greet(dialWith(await issue(ca, 'n3')))).toBe('hello');
  expect(recordOfN3()?.incarnation).toBe(1000);
});
