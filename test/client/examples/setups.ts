/** The state in which each example starts: an empty embedded store, unless `setups` names its method. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { Store } from 'flotilla';
import { queue } from 'flotilla/queue';
import { expect, onTestFinished } from 'vitest';
import { describeBackup, followBackup } from '../../../src/archive/backup.ts';
import type { ClusterOptions } from '../../start-cluster.ts';
import type { Surroundings } from './run.ts';
import { scopeOf } from './scope.ts';
import { clusterStore, embeddedStore, waitingNode } from './stores.ts';

type Setup = (directory: string) => Promise<{ store: Store; addresses?: Surroundings['addresses'] }>;

/** A key is a method, or a class or interface for all its methods. */
export const setups: Readonly<Record<string, Setup>> = {
  connect: onCluster({ nodes: 1 }),
  'Store.[Symbol.asyncDispose]': onCluster({ nodes: 1 }),
  'Store.status': onCluster({ nodes: 3 }),
  'LeaseCalls.revokeAll': withAdminToken,

  AuthCalls: withAdminToken,
  'AuthCalls.enable': beforeTokensAreRequired,
  'AuthCalls.useToken': onCluster({ nodes: 1 }),

  'ClusterCalls.addNode': withWaitingNode,
  'ClusterCalls.removeNode': onCluster({ nodes: 4 }),
  'ClusterCalls.readmitNode': withRemovedNode,
  'ClusterCalls.cancelDrain': duringDrain,
  'ClusterCalls.operations': duringDrain,
  'ClusterCalls.prepareStop': onCluster({ nodes: 3 }),
  'ClusterCalls.certificates': onCluster({ nodes: 1, secure: true }),
  'ClusterCalls.revokeCertificate': onCluster({ nodes: 3, secure: true }),
  'ClusterCalls.rebalance': onCluster({ nodes: 3 }),
  'ClusterCalls.setReplicas': onCluster({ nodes: 3, replicationFactor: 1 }),
  'ClusterCalls.moveLeader': onCluster({ nodes: 3 }),
  'ClusterCalls.cancelSplits': duringSplit,

  Listings: withIndexes,
  Index: withIndexes,
  Records: withIndexes,
  'Collection.repairIndexes': withIndexes,

  'Queue.deadLetters': withDeadLetter,
  'Queue.retry': withDeadLetter,
  'Queue.retryAll': withDeadLetter,
  'Queue.discard': withDeadLetter,

  'Store.restore': withBackupFiles,
  'Store.abortRestore': afterFailedRestore,
  describeBackup: withBackupFiles,
  applyIncrements: withBackupFiles,
  restoreArchive: withArchive,
};

export async function surroundingsFor(method: string): Promise<Surroundings> {
  const directory = await mkdtemp(join(tmpdir(), 'flotilla-example-'));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  const setup = setups[method] ?? setups[method.split('.')[0]!];
  const { store, addresses = {} } = (await setup?.(directory)) ?? { store: await embeddedStore() };
  return { scope: scopeOf(store), directory, addresses };
}

function onCluster(options: ClusterOptions): Setup {
  return async () => {
    const { store, cluster } = await clusterStore(options);
    return { store, addresses: { 'localhost:7001': new URL(cluster.nodes[0]!.url).host } };
  };
}

async function withAdminToken(directory: string) {
  const anonymous = await embeddedStore(join(directory, 'store'));
  const { token } = await anonymous.auth.createToken({ name: 'operator', roles: ['admin'] });
  await anonymous.close();
  const store = await embeddedStore(join(directory, 'store'), token);
  await store.auth.enable({ insecure: true });
  return { store };
}

function beforeTokensAreRequired() {
  return clusterStore({ nodes: 1, secure: true, settings: { auth: { required: false } } });
}

async function withWaitingNode(directory: string) {
  const [{ store }, { http, peer }] = await Promise.all([clusterStore({ nodes: 3 }), waitingNode('n4', directory)]);
  return { store, addresses: { 'localhost:7004': http, 'localhost:7104': peer } };
}

async function withRemovedNode() {
  const { store } = await clusterStore({ nodes: 4 });
  await store.cluster.removeNode('n4');
  await expect.poll(async () => (await store.status()).nodes.at(-1)).toMatchObject({ nodeId: 'n4', state: 'removed' });
  return { store };
}

/** At this rate, copying the data of `fill` takes minutes, so a drain or split lasts for the whole example. */
const slowCopies = { placement: { moveBytesPerSecondMax: 65_536 } };

async function fill(store: Store): Promise<void> {
  for (let at = 0; at < 64; at += 1) await store.set(`file/${at}`, randomBytes(262_144));
}

async function duringDrain() {
  const { store } = await clusterStore({ nodes: 2, partitions: 2, settings: slowCopies });
  await fill(store);
  await store.cluster.removeNode('n2');
  // The metadata group, which is partition 0, may move too.
  await expect
    .poll(() => store.cluster.operations())
    .toMatchObject([{ partition: expect.toBeOneOf([1, 2]) as number }]);
  return { store };
}

async function duringSplit() {
  const { store } = await clusterStore({ nodes: 1, settings: slowCopies });
  await fill(store);
  await store.cluster.splitPartition(1);
  await expect.poll(() => store.cluster.partitioning()).toMatchObject({ splits: [{ step: 'copy' }] });
  return { store };
}

async function withIndexes() {
  const store = await embeddedStore();
  await scopeOf(store).users.buildIndexes();
  return { store };
}

async function withDeadLetter() {
  const store = await embeddedStore();
  const emails = queue(store, 'emails', { attempts: 1 });
  await emails.add({ to: 'ada' }, { id: 'welcome-7' });
  const worker = emails.work(() => Promise.reject(new Error('mailbox full')), { onError: () => undefined });
  await expect.poll(() => emails.counts()).toMatchObject({ dead: 1 });
  await worker.stop();
  return { store };
}

/** A backup with one key, and two increments that each add one. The example's own store is empty. */
async function withBackupFiles(directory: string) {
  const source = await embeddedStore();
  let since: string | undefined;
  for (const name of ['backup', 'monday', 'tuesday']) {
    await source.set(name, '');
    const bytes = await buffer(source.backup({ holdMs: 600_000, ...(since !== undefined && { since }) }));
    await writeFile(join(directory, `${name}.ndjson.gz`), bytes);
    since = (await describeBackup(bytes)).position;
  }
  return { store: await embeddedStore() };
}

async function withArchive(directory: string) {
  const source = await embeddedStore();
  await source.set('person/7', 'Ada');
  expect(await followBackup(source, join(directory, 'backups'), { closeTimeoutMs: 60_000 }).close()).toBe(true);
  return { store: await embeddedStore() };
}

async function afterFailedRestore() {
  const [source, store] = await Promise.all([embeddedStore(), embeddedStore()]);
  await fill(source);
  const bytes = await buffer(source.backup());
  await expect(store.restore(bytes.subarray(0, bytes.length / 2))).rejects.toThrow();
  return { store };
}
