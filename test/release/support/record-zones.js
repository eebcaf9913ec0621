/**
 * The step of `record.js` that writes `zones.tar.gz`: six nodes that were given zones after their bootstrap, and keep
 * their replicas in two teams. They were killed while a further edit of the labels of n6 waited to be recorded.
 * `expected.json` has what the cluster acknowledged.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { launch, load } from './builds.js';
import { until } from './record-level-2.js';
import { describeItem } from './record-level-3.js';
import { writeKeys } from './record-splits.js';

/** @typedef {Awaited<ReturnType<import('../../../src/client/connect.ts').Store['status']>>} Status */

const numbers = [1, 2, 3, 4, 5, 6];
const zoneOf = (n) => 'abc'[(n - 1) % 3];
const member = (n) => ({
  nodeId: `n${n}`,
  http: `http://127.0.0.1:${14740 + n}`,
  peer: `127.0.0.1:${14840 + n}`,
  labels: { host: `host-${n}`, retired: 'yes' },
});
const configOf = (n, labels) => ({
  nodeId: `n${n}`,
  http: { port: 14740 + n },
  peer: { port: 14840 + n },
  placement: { leaderZones: ['b'] },
  bootstrap: { partitions: 6, replicationFactor: 3, nodes: numbers.map(member) },
  labels,
});

/** The nodes of each partition. */
export const placementOf = (/** @type {Status} */ { partitions }) =>
  partitions.map(({ replicas }) => replicas.map(({ nodeId }) => nodeId).toSorted());

/** The zones in which partitions are led, with undefined for a partition without a leader. */
export const leadingZones = (/** @type {Status} */ { nodes, partitions }) => [
  ...new Set(partitions.map(({ leader }) => nodes.find(({ nodeId }) => nodeId === leader)?.labels['zone'])),
];

export async function recordZones(build, out) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const start = async (config) => {
    const { node, ready } = await launch(build, directory, config);
    await ready;
    return node;
  };
  const store = (await load(build, 'client/connect.js')).connect(member(1).http, { timeoutMs: 60_000 });

  const firstRun = await Promise.all(numbers.map((n) => start(configOf(n))));
  const { id } = await store.leases.grant({ ttl: '24h' });
  await writeKeys(store, id);
  await untilInTeams(store);
  await Promise.all(firstRun.map((node) => node.kill('SIGTERM')));

  // These labels are recorded at once, because those of every member have changed.
  const configs = numbers.map((n) => configOf(n, { zone: zoneOf(n), rack: 'first', retired: '' }));
  const nodes = await Promise.all(configs.map(start));
  await until(async () => (await store.status()).nodes.every(({ labels }) => labels.zone !== undefined));
  await untilInTeams(store);
  await until(async () => String(leadingZones(await store.status())) === 'b');
  const entries = [];
  for await (const item of store.scan({ metadata: true })) entries.push(describeItem(item));

  await nodes[5].kill('SIGTERM');
  configs[5] = configOf(6, { zone: zoneOf(6), rack: 'second' });
  nodes[5] = await start(configs[5]);
  const status = await store.status();
  await Promise.all(nodes.map((node) => node.kill('SIGKILL')));

  const labels = status.nodes.map((node) => node.labels);
  const placement = placementOf(status);
  assert.deepEqual(
    labels,
    numbers.map((n) => ({ host: `host-${n}`, zone: zoneOf(n), rack: 'first' })),
  );
  for (const team of placement) assert.equal(new Set(team.map((nodeId) => zoneOf(Number(nodeId[1])))).size, 3);
  writeFileSync(join(directory, 'expected.json'), JSON.stringify({ configs, entries, labels, placement }));
  const members = [...configs.map(({ nodeId }) => nodeId), 'expected.json'];
  execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'zones.tar.gz'), '-C', directory, ...members]);
  rmSync(directory, { recursive: true });
}

/** Also waits until no move runs or is planned. A plan is refused while a restarted node still counts as down. */
function untilInTeams(store) {
  return until(async () => {
    const plan = await store.cluster.rebalance({ dryRun: true }).catch(() => undefined);
    const teams = new Set(placementOf(await store.status()).map(String));
    return plan?.moves.length === 0 && teams.size === 2 && (await store.cluster.operations()).length === 0;
  });
}
