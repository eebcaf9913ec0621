/**
 * Follows docs/operations/recovery.md on real nodes after a majority is lost permanently. A survivor's data is served
 * again in a new generation. Writes that only the lost nodes held are gone and cannot be confused with later ones, and
 * a lost node that returns does no harm.
 */
import { cpSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { run, type Finished } from '../../cli/program.ts';

const settings = { placement: { idleStepMs: 100, replaceDownAfterMs: 2000 } };
const patience = { timeout: 60_000, interval: 250 };

interface Partition {
  readonly id: number;
  readonly incarnation: number;
  readonly leader: string | null;
  readonly replicas: readonly { readonly nodeId: string; readonly lag: number; readonly state: string }[];
}

test('one of three survives: all its data is served again, and two new nodes restore full replication', async () => {
  const cluster = await startCluster({ partitions: 4, settings, failover: true });
  try {
    const [left, ...lost] = cluster.nodes as [TestNode, TestNode, TestNode];
    const keys = Array.from({ length: 20 }, (_, i) => `key-${i}`);
    const held = await putAll(cluster, keys, 'held');
    await vi.waitUntil(async () => lagOf(await partitions(cluster), left) === 0, patience);
    expect(await recover(left, ['--lost', 'n2,n3'])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('in use by another process: stop the node first') as unknown,
    });
    // Writes that only the other nodes acknowledge from here on will be lost.
    await left.kill();
    const gone = await putAll(cluster, [...keys.slice(0, 10), 'late'], 'gone');
    const old = join(cluster.dataRoot, 'old');
    for (const node of lost) {
      await node.kill();
      cpSync(node.dataDir, join(old, node.nodeId), { recursive: true });
      rmSync(node.dataDir, { recursive: true });
    }

    const shown = await recover(left, ['--lost', 'n2,n3']);
    expect(shown).toMatchObject({ code: 0, stderr: '' });
    expect(shown.stdout).toContain('5 of 5 partitions have lost their majority.');
    for (const [words, problem] of [
      [['--lost', 'n2', '--unsafe'], 'n3 is a member, but is not named as lost and has no plan'],
      [['--lost', 'n2,n3', '--unsafe', '--cluster-name-is', 'prod'], '"prod" is not the name of this cluster'],
    ] as const) {
      const refused = await recover(left, words);
      expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining(problem) as unknown });
    }
    expect(existsSync(join(left.dataDir, 'recovery-audit.jsonl')), 'nothing was done').toBe(false);
    expect((await recover(left, ['--lost', 'n2,n3'])).stdout).toBe(shown.stdout);

    const done = await recover(left, ['--lost', 'n2,n3', '--unsafe', '--cluster-name-is', 'dev']);
    expect(done).toMatchObject({ code: 0, stderr: '' });
    expect(done.stdout).toContain('5 partitions have been recovered on n1');
    const audit = readFileSync(join(left.dataDir, 'recovery-audit.jsonl'), 'utf8').trim().split('\n');
    expect(audit.map((line) => (JSON.parse(line) as { event: string }).event)).toEqual(['begun', 'done']);

    await left.restart();
    expect(left.stderr()).toContain('partitions on this node went through a forced recovery');
    await readAll(cluster, held);
    expect(await statusOf(cluster, left, 'late')).toBe(404);
    // The ETag of a lost write matches no value, neither of an existing key nor of a recreated one.
    const [changed = '', kept = ''] = keys;
    expect(await put(cluster, changed, 'x', gone.get(changed)?.etag)).toBe(412);
    expect(await put(cluster, changed, 'x', held.get(changed)?.etag)).toBe(200);
    expect(await put(cluster, 'late', 'again')).toBe(201);
    expect(await put(cluster, 'late', 'x', gone.get('late')?.etag)).toBe(412);
    expect(held.get(kept)?.etag).toMatch(/^"1-/);
    const written = await putAll(cluster, keys, 'anew');
    for (const { etag } of written.values()) expect(etag).toMatch(/^"2-1759218604\d+"$/);

    await Promise.all([cluster.addNode(), cluster.addNode()]);
    await whole(cluster, ['n1', 'n4', 'n5']);
    expect((await partitions(cluster)).map(({ incarnation }) => incarnation)).toEqual([2, 2, 2, 2]);

    // Both lost nodes return with their data, and would be a majority of the old configuration.
    for (const node of lost) cpSync(join(old, node.nodeId), node.dataDir, { recursive: true });
    await Promise.all(lost.map((node) => node.restart()));
    for (const node of lost) {
      expect(node.stderr()).toContain('declared this node lost in a forced recovery');
      expect(readdirSync(cluster.dataRoot).some((name) => name.startsWith(`${node.nodeId}.old-`))).toBe(true);
    }
    await whole(cluster, ['n1', 'n2', 'n3', 'n4', 'n5']);
    for (const node of cluster.nodes) await readAll(cluster, written, node);
  } finally {
    await cluster.close();
  }
});

test('two of five survive: given the same plan, each partition continues from the more complete replica', async () => {
  const cluster = await startCluster({ nodes: 5, replicationFactor: 5, partitions: 2, settings, failover: true });
  try {
    const [behind, ahead, ...lost] = cluster.nodes as [TestNode, TestNode, ...TestNode[]];
    await putAll(cluster, ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'], 'early');
    await behind.kill();
    const written = await putAll(cluster, ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i'], 'later');
    await vi.waitUntil(async () => lagOf(await partitions(cluster), ahead) === 0, patience);
    await Promise.all([...lost, ahead].map((node) => node.kill()));

    const names = ['--lost', 'n3,n4,n5'];
    const plans = [behind, ahead].map(({ nodeId }) => join(cluster.dataRoot, `${nodeId}.plan`));
    for (const [i, node] of [behind, ahead].entries()) {
      expect(await recover(node, [...names, '--plan', plans[i] ?? ''])).toMatchObject({ code: 0, stderr: '' });
    }
    const did = ['--unsafe', '--cluster-name-is', 'dev', '--plans', ...plans];
    const results = [await recover(behind, [...names, ...did]), await recover(ahead, [...names, ...did])];
    expect(results.map(({ code, stderr }) => [code, stderr])).toEqual([
      [0, ''],
      [0, ''],
    ]);
    const decisions = results.map(({ stdout }) => /Decision (\w+),/.exec(stdout)?.[1]);
    expect(decisions[0]).toBe(decisions[1]);
    // A plan is valid only for the state from which it was made.
    expect(await recover(ahead, [...names, ...did])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('n2 has changed since its plan was made') as unknown,
    });

    await Promise.all([behind.restart(), ahead.restart()]);
    await readAll(cluster, written);
    // The lagging survivor's replicas were discarded and rebuilt from the more recent one.
    await whole(cluster, ['n1', 'n2']);
    await readAll(cluster, written);
  } finally {
    await cluster.close();
  }
});

test('only some partitions lost their majority: the others are untouched, and all regain full replication', async () => {
  const cluster = await startCluster({ nodes: 5, replicationFactor: 3, partitions: 8, settings, failover: true });
  try {
    const keys = Array.from({ length: 60 }, (_, i) => `key-${i}`);
    const written = await putAll(cluster, keys, 'v');
    await vi.waitUntil(
      async () => (await partitions(cluster)).every(({ replicas }) => replicas.every(({ lag }) => lag === 0)),
      patience,
    );
    const before = await partitions(cluster);
    const directory = (await cluster.request('GET', '/v1/cluster/partitions/0')).json() as Partition;
    // Two nodes whose loss leaves a majority in the metadata group, but not in some partition.
    const [one, other] = pairs(cluster.nodes).find((pair) => {
      return lostOf(directory, pair) < 2 && before.some((partition) => lostOf(partition, pair) === 2);
    }) as [TestNode, TestNode];
    const lost = [one.nodeId, other.nodeId];
    const survivors = cluster.nodes.filter(({ nodeId }) => !lost.includes(nodeId));
    await Promise.all(cluster.nodes.map((node) => node.kill()));

    const plans = survivors.map(({ nodeId }) => join(cluster.dataRoot, `${nodeId}.plan`));
    const names = ['--lost', lost.join(',')];
    await Promise.all(survivors.map((node, i) => recover(node, [...names, '--plan', plans[i] ?? ''])));
    for (const node of survivors) {
      const did = await recover(node, [...names, '--unsafe', '--cluster-name-is', 'dev', '--plans', ...plans]);
      expect(did).toMatchObject({ code: 0, stderr: '' });
    }
    await Promise.all(survivors.map((node) => node.restart()));
    await readAll(cluster, written);
    await whole(
      cluster,
      survivors.map(({ nodeId }) => nodeId),
    );
    await readAll(cluster, written);
    for (const { id, incarnation } of await partitions(cluster)) {
      const had = before.find((partition) => partition.id === id) as Partition;
      expect([id, incarnation]).toEqual([id, lostOf(had, [one, other]) === 2 ? 2 : 1]);
    }
  } finally {
    await cluster.close();
  }
});

function recover({ dataDir }: TestNode, words: readonly string[]): Promise<Finished> {
  return run(['recover', '--data', dataDir, ...words]);
}

function pairs(nodes: readonly TestNode[]): readonly (readonly [TestNode, TestNode])[] {
  return nodes.flatMap((one, i) => nodes.slice(i + 1).map((other) => [one, other] as const));
}

function lostOf({ replicas }: Partition, pair: readonly TestNode[]): number {
  return replicas.filter(({ nodeId }) => pair.some((node) => node.nodeId === nodeId)).length;
}

async function partitions(cluster: TestCluster): Promise<readonly Partition[]> {
  return (await cluster.request('GET', '/v1/cluster/partitions')).json() as readonly Partition[];
}

function lagOf(all: readonly Partition[], { nodeId }: TestNode): number {
  return Math.max(...all.map(({ replicas }) => replicas.find((one) => one.nodeId === nodeId)?.lag ?? 0));
}

/** Waits until no replica is moving, and each partition has its full number of up-to-date replicas on these nodes. */
async function whole(cluster: TestCluster, nodeIds: readonly string[]): Promise<void> {
  await vi.waitUntil(async () => {
    const { operations } = (await cluster.request('GET', '/v1/cluster/operations')).json() as {
      operations?: unknown[];
    };
    const all = [
      ...(await partitions(cluster)),
      (await cluster.request('GET', '/v1/cluster/partitions/0')).json() as Partition,
    ];
    return (
      operations?.length === 0 &&
      all.every(({ leader, replicas }) => {
        const isHeld = replicas.length === Math.min(3, nodeIds.length);
        return (
          isHeld &&
          leader !== null &&
          replicas.every((one) => nodeIds.includes(one.nodeId) && one.state === 'ok' && one.lag === 0)
        );
      })
    );
  }, patience);
}

interface Written {
  readonly value: string;
  readonly etag: string;
}

async function putAll(cluster: TestCluster, keys: readonly string[], text: string): Promise<Map<string, Written>> {
  const written = new Map<string, Written>();
  await Promise.all(
    keys.map(async (key) => {
      const value = `${text} ${key}`;
      const etag = await vi.waitUntil(async () => {
        const answer = await cluster
          .request('PUT', `/v1/kv/${key}`, { body: value, redirectsMax: 3 })
          .catch(() => undefined);
        return answer?.status === 200 || answer?.status === 201 ? answer.headers.etag : undefined;
      }, patience);
      written.set(key, { value, etag });
    }),
  );
  return written;
}

async function put(cluster: TestCluster, key: string, body: string, etag?: string): Promise<number> {
  const headers = etag === undefined ? {} : { 'If-Match': etag };
  return (await cluster.request('PUT', `/v1/kv/${key}`, { body, headers, redirectsMax: 3 })).status;
}

async function statusOf(cluster: TestCluster, node: TestNode, key: string): Promise<number> {
  const options = { node, redirectsMax: 3 };
  return (await cluster.request('GET', `/v1/kv/${key}`, options).catch(() => undefined))?.status ?? 0;
}

async function readAll(cluster: TestCluster, written: ReadonlyMap<string, Written>, node?: TestNode): Promise<void> {
  for (const [key, { value }] of written) {
    const text = await vi.waitUntil(async () => {
      const answer = await cluster
        .request('GET', `/v1/kv/${key}`, { redirectsMax: 3, ...(node && { node }) })
        .catch(() => undefined);
      return answer?.status === 200 ? answer.text() : undefined;
    }, patience);
    expect([key, text]).toEqual([key, value]);
  }
}
