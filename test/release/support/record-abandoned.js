/**
 * The step of `record.js` that writes `abandoned.tar.gz`, with the records of feature level 6. The cluster has `auto`, so
 * its entries carry a limit factor. It has the partitions 1 and 3, and has abandoned the splits into 2 and 4. n3 was down
 * during the second cancel, so it still holds a replica of 4. `expected.json` has what the cluster acknowledged.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { launch, load } from './builds.js';
import { untilSplit } from './record-level-2.js';
import { describeItem } from './record-level-3.js';
import { changeKeys, writeKeys } from './record-splits.js';
import { stoppableSplits } from './stoppable-splits.js';

const member = (n) => ({ nodeId: `n${n}`, http: `http://127.0.0.1:${14730 + n}`, peer: `127.0.0.1:${14830 + n}` });
const configs = [1, 2, 3].map((n) => ({
  nodeId: `n${n}`,
  http: { port: 14730 + n },
  peer: { port: 14830 + n },
  bootstrap: { partitions: 'auto', replicationFactor: 3, nodes: [1, 2, 3].map(member) },
}));

export async function recordAbandoned(build, out) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const splits = stoppableSplits(build, directory);
  const launched = await Promise.all(configs.map((config) => launch(splits.build, directory, config)));
  await Promise.all(launched.map(({ ready }) => ready));
  const [n1, n2, n3] = launched.map(({ node }) => node);
  const store = (await load(build, 'client/connect.js')).connect(member(1).http, { timeoutMs: 60_000 });
  const copy = (partition) =>
    Promise.all([splits.runUntil(partition, 'narrow'), store.cluster.splitPartition(partition)]);
  const cancel = async (partition) => {
    await store.cluster.cancelSplits({ partition });
    splits.resume(partition);
  };

  const { id } = await store.leases.grant({ ttl: '24h' });
  await writeKeys(store, id);
  await copy(1);
  await cancel(1);
  await untilSplit(store, 1);
  await store.cluster.splitPartition(1);
  await untilSplit(store, 2);

  await copy(3);
  const cursor = await store.watchCursor({ prefix: 'key/' });
  await n3.kill('SIGTERM');
  await cancel(3);
  await untilSplit(store, 2);
  const changes = await changeKeys(store, id);
  const entries = [];
  for await (const item of store.scan({ metadata: true })) entries.push(describeItem(item));
  const lease = { id, keys: (await store.leases.get(id, { keys: true })).keys.toSorted() };
  const { abandoned } = await store.cluster.partitioning();
  assert.deepEqual(new Set(abandoned.map(({ child }) => child)), new Set([2, 4]));
  await Promise.all([n1.kill('SIGKILL'), n2.kill('SIGKILL')]);

  writeFileSync(join(directory, 'expected.json'), JSON.stringify({ configs, entries, lease, cursor, changes }));
  const members = ['n1', 'n2', 'n3', 'expected.json'];
  execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'abandoned.tar.gz'), '-C', directory, ...members]);
  rmSync(directory, { recursive: true });
}
