/**
 * The step of `record.js` that writes `splits.tar.gz`: a cluster that has split from eight partitions into twelve, and
 * was killed while eleven of those were each in another step of a further split. The archive also holds a backup, and
 * in `expected.json` what the cluster acknowledged.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { launch, load } from './builds.js';
import { holdLeaseAndLock, untilSplit, useSession } from './record-level-2.js';
import { describeItem } from './record-level-3.js';
import { stoppableSplits } from './stoppable-splits.js';

/** A split stops before the named step. n3 is down during these, so it has yet to apply their entries. */
const earlyStops = ['begin', 'reset', 'load', 'second load', 'narrow', 'open'];
/** A split reaches these only while all of its replicas are up. */
const lateStops = ['release', 'drop', 'second drop', 'finish', 'done'];
export const stops = [...earlyStops, ...lateStops];

const keyCount = 600;
const member = (n) => ({ nodeId: `n${n}`, http: `http://127.0.0.1:${14720 + n}`, peer: `127.0.0.1:${14820 + n}` });
const configs = [1, 2, 3].map((n) => ({
  nodeId: `n${n}`,
  http: { port: 14720 + n },
  peer: { port: 14820 + n },
  // Small pages, so that few keys need several `load` and `drop` entries.
  snapshots: { chunkBytes: 4096 },
  bootstrap: { partitions: 8, replicationFactor: 3, nodes: [1, 2, 3].map(member) },
}));

export async function recordSplits(build, out) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const splits = stoppableSplits(build, directory);
  const launched = await Promise.all(configs.map((config) => launch(splits.build, directory, config)));
  await Promise.all(launched.map(({ ready }) => ready));
  const [n1, n2, n3] = launched.map(({ node }) => node);
  const store = (await load(build, 'client/connect.js')).connect(member(1).http, { timeoutMs: 60_000 });

  const { lease, lock } = await holdLeaseAndLock(store);
  const session = await useSession(member(1).http);
  const batch = await writeKeys(store, lease.id);
  await store.cluster.setPartitions({ count: 12 });
  await untilSplit(store, 12);
  // A restart makes LevelDB write table files.
  await n1.kill('SIGTERM');
  await n1.start();
  const cursor = await store.watchCursor({ prefix: 'key/' });

  // The widest come first, so that some parents have never taken part in a split.
  const width = ({ range }) => range[1] - range[0];
  const widest = (await store.status()).partitions.toSorted((one, other) => width(other) - width(one));
  const parents = Object.fromEntries(stops.map((stop, index) => [stop, widest[index]]));
  const advance = (stop) => splits.runUntil(parents[stop].id, stop);
  for (const { id } of Object.values(parents)) {
    await Promise.all([splits.runUntil(id, 'begin'), store.cluster.splitPartition(id)]);
  }
  for (const stop of lateStops) await advance(stop);
  await n3.kill('SIGTERM');
  for (const stop of earlyStops) if (stop !== 'open') await advance(stop);

  const changes = await changeKeys(store, lease.id);
  const entries = [];
  for await (const item of store.scan({ metadata: true })) entries.push(describeItem(item));
  lease.keys = (await store.leases.get(lease.id, { keys: true })).keys.toSorted();
  await writeFile(join(directory, 'backup.ndjson.gz'), store.backup());
  // This comes last, because no partition serves the child's keys until it is open.
  await advance('open');
  assert.equal((await store.cluster.partitioning()).splits.length, stops.length);
  await Promise.all([n1.kill('SIGKILL'), n2.kill('SIGKILL')]);

  const ranges = Object.fromEntries(stops.map((stop) => [stop, parents[stop].range]));
  const expected = { configs, ranges, entries, lease, lock, session, batch, cursor, changes };
  writeFileSync(join(directory, 'expected.json'), JSON.stringify(expected));
  const members = ['n1', 'n2', 'n3', 'expected.json', 'backup.ndjson.gz'];
  execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'splits.tar.gz'), '-C', directory, ...members]);
  rmSync(directory, { recursive: true });
}

/** A third of the keys have a TTL, and a third the lease. Returns the request, which the data test repeats. */
export async function writeKeys(store, lease) {
  const kinds = [{ contentType: 'text/plain' }, { ttl: '24h' }, { lease }];
  const operations = Array.from({ length: keyCount }, (_, n) => ({
    op: 'put',
    key: `key/${n}`,
    value: `${n}`.padEnd(200, '.'),
    ...kinds[n % kinds.length],
  }));
  const results = await store.batch(operations, { idempotencyKey: 'batch' });
  return { operations, idempotencyKey: 'batch', etags: results.map(({ etag }) => etag) };
}

/** Outdates the rows that a stopped copy has loaded, and those that a parent has yet to drop. Returns the events. */
export async function changeKeys(store, lease) {
  const kinds = [
    { op: 'delete' },
    { op: 'put', value: 'lasting' },
    { op: 'put', value: 'expiring', ttl: '24h' },
    { op: 'put', value: 'leased', lease },
  ];
  const operations = Array.from({ length: keyCount / 2 }, (_, n) => ({
    key: `key/${2 * n}`,
    ...kinds[n % kinds.length],
  }));
  await store.batch(operations);
  return operations.map(({ op, key }) => `${op} ${key}`);
}
