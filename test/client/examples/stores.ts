/** The stores and clusters on which examples run. Each is new, and ends with the test. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect, type PartitionStatus, type Store, type StoreStatus } from 'flotilla';
import { expect, onTestFinished } from 'vitest';
import { open } from '../../../src/embedded/open.ts';
import { NodeProcess } from '../../../src/testing/node-process.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { startCluster, type ClusterOptions, type TestCluster } from '../../start-cluster.ts';

const timeoutMs = 60_000;

export async function embeddedStore(directory?: string, token?: string): Promise<Store> {
  const store = await open(directory, { temporary: true, timeoutMs, token });
  onTestFinished(() => store.close());
  return store;
}

/** By default, the cluster has one partition. In a secure one, the store has the admin token. */
export async function clusterStore(options: ClusterOptions): Promise<{ store: Store; cluster: TestCluster }> {
  const cluster = await startCluster({ partitions: 1, ...options });
  onTestFinished(() => cluster.close());
  const { ca, token } = cluster;
  const store = connect(cluster.nodes[0]!.url, { timeoutMs, ...(ca !== undefined && { tls: { ca }, token }) });
  onTestFinished(() => store.close());
  await expect.poll(() => store.status()).toSatisfy(isHealthy);
  return { store, cluster };
}

/** A new cluster serves as soon as it has quorums, while the last replicas may still be connecting. */
function isHealthy({ nodes, partitions, metadata }: StoreStatus): boolean {
  const isInSync = ({ quorum, replicas }: PartitionStatus): boolean =>
    quorum === undefined && replicas.every(({ state }) => state === 'ok');
  return nodes.every(({ state }) => state === 'up') && [...partitions, metadata].every(isInSync);
}

/** Starts a node that waits to be added to a cluster, and returns its addresses. */
export async function waitingNode(nodeId: string, directory: string): Promise<{ http: string; peer: string }> {
  const host = '127.0.0.1';
  const [http, peer] = (await freePorts(2)).map((port) => ({ host, port }));
  const configFile = join(directory, `${nodeId}.json`);
  await writeFile(configFile, JSON.stringify({ nodeId, dataDir: join(directory, nodeId), http, peer, join: [] }));
  const node = new NodeProcess({ nodeId, configFile, logFile: join(directory, `${nodeId}.log`) });
  onTestFinished(() => node.kill());
  // The node is not ready until it has been added.
  node.start().catch(() => undefined);
  const addresses = { http: `${host}:${http!.port}`, peer: `${host}:${peer!.port}` };
  await expect.poll(async () => (await fetch(`http://${addresses.http}/readyz`)).text()).toContain('waiting to join');
  return addresses;
}
