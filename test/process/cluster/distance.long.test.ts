/** Nodes with default settings, 150 ms from each other and from their clients. */
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readBackup } from '../../../src/api/backup/reader.ts';
import { followBackup, restoreArchive } from '../../../src/archive/backup.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { run } from '../../cli/program.ts';
import { startInZones } from '../../start-cluster.ts';

const patience = { timeout: 120_000, interval: 250 };

/** Sets, transactions across partitions, and leases. `stop` rejects if any call has failed. */
function startLoad(store: Store) {
  const acknowledged: string[] = [];
  let isStopped = false;
  const set = async (key: string): Promise<void> => {
    await store.set(key, '1');
    acknowledged.push(key);
  };
  const transact = async (prefix: string): Promise<void> => {
    const keys = ['a', 'b', 'c'].map((name) => prefix + name);
    await store.transaction((tx) => keys.forEach((key) => tx.increment(key)));
    acknowledged.push(...keys);
  };
  const attach = async (key: string): Promise<void> => {
    const lease = await store.lease({ ttl: '5m' });
    await store.set(key, '1', { lease });
    await lease.revoke();
  };
  const writers = Promise.all(
    [set, set, set, set, set, transact, transact, attach].map(async (write, writer) => {
      for (let round = 0; !isStopped; round += 1) await write(`k/${writer}/${round}`);
    }),
  );
  writers.catch(() => undefined);
  const stop = (): Promise<unknown> => {
    isStopped = true;
    return writers;
  };
  return { acknowledged, stop };
}

async function contentsOf(store: Store): Promise<string[]> {
  const entries: string[] = [];
  for await (const entry of store.scan({ prefix: 'k/' })) entries.push(`${entry.keyText}=${entry.text()}`);
  return entries.toSorted();
}

test('a backup, an archive, a lock, a split, a join and a rolling restart lose no write', async () => {
  const layout = { zones: ['a', 'b', 'c', 'd'], clientZone: 'e', roundTripMs: 150 };
  const { zones, cluster } = await startInZones({ ...layout, nodes: 3, partitions: 2 });
  const founders = [...cluster.nodes];
  const server = founders.map(({ url }) => url).join();
  const store = connect(server, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  const command = async (name: string, ...words: string[]): Promise<void> => {
    const { code, stderr } = await run([name, ...words], { environment: { FLOTILLA_SERVER: server } });
    expect(code, stderr).toBe(0);
  };
  const load = startLoad(store);
  await expect.poll(() => load.acknowledged.length, patience).toBeGreaterThan(20);

  const before = [...load.acknowledged];
  const file = join(cluster.dataRoot, 'backup.ndjson.gz');
  await command('backup', file);
  const saved: string[] = [];
  await readBackup(createReadStream(file), {
    onRecords: (records) => records.forEach(({ key }) => saved.push(Buffer.from(key).toString())),
  });
  expect(saved).toEqual(expect.arrayContaining(before));

  const archive = join(cluster.dataRoot, 'archive');
  const stored: string[] = [];
  const follower = followBackup(store, archive, {
    closeTimeoutMs: patience.timeout,
    onStored: ({ kind }) => void stored.push(kind),
    // It tries again after a restart has interrupted a point.
    onError: () => undefined,
  });
  onTestFinished(() => void follower.close());
  await command('lock', 'job', '--timeout', '1m', '--', process.execPath, '--version');
  await command('partition', 'count', '3', '--wait', '--timeout', '1m');

  const added = await cluster.addNode();
  const holders = async () =>
    (await store.status()).partitions.flatMap(({ replicas }) => replicas.map(({ nodeId }) => nodeId));
  await expect.poll(holders, patience).toContain(added.nodeId);
  await expect.poll(() => store.cluster.operations(), patience).toEqual([]);

  for (const node of founders) {
    await zones.kill(node, 'SIGTERM');
    expect(await node.exited()).toMatchObject({ code: 0 });
    await zones.restart(node);
  }
  await expect.poll(() => stored, patience).toContain('increment');
  await load.stop();
  const expected = load.acknowledged.map((key) => `${key}=1`).toSorted();
  expect(await contentsOf(store)).toEqual(expected);

  expect(await follower.close()).toBe(true);
  await store.deletePrefix('k/');
  await restoreArchive(store, archive);
  expect(await contentsOf(store)).toEqual(expected);
}, 480_000);
