/** `/metrics` of real nodes covers the layers below the HTTP server, and works without a quorum. */
import { get } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { parseExposition, valueOf, type Family } from '../../server/metrics/exposition.ts';

let cluster: TestCluster;
beforeAll(async () => {
  // These timeouts outlast the test's HTTP client, so a scrape that waited for a quorum or a peer would fail.
  const limits = { requestTimeoutMsDefault: 60_000, statusTimeoutMs: 60_000 };
  cluster = await startCluster({ nodes: 3, partitions: 4, settings: { limits } });
});
afterAll(async () => {
  await cluster.close();
});

async function scrape(node: TestNode): Promise<ReadonlyMap<string, Family>> {
  const answer = await cluster.request('GET', '/metrics', { node });
  expect(answer.status).toBe(200);
  return parseExposition(answer.text());
}

/** Sums a metric without labels over these nodes. */
async function sum(nodes: readonly TestNode[], name: string): Promise<number> {
  const families = await Promise.all(nodes.map(scrape));
  return families.reduce((total, one) => total + (valueOf(one, name) ?? NaN), 0);
}

const batches = 'flotilla_storage_batch_duration_seconds_count';

describe('a cluster of three processes', () => {
  it('reports one leader and two followers per partition, and counts a put at the receiving node and on all disks', async () => {
    const before = await Promise.all(cluster.nodes.map(scrape));
    const roles = before.flatMap((one) => one.get('flotilla_partition_role')?.samples ?? []);
    for (const partition of ['0', '1', '2', '3', '4']) {
      const held = roles.filter((role) => role.labels['partition'] === partition && role.value === 1);
      expect(held.map((role) => role.labels['role']).toSorted()).toEqual(['follower', 'follower', 'leader']);
    }
    for (let n = 0; n < 10; n += 1) {
      await cluster.request('PUT', `/v1/kv/${n}?route=forward`, { node: cluster.nodes[0] as TestNode, body: 'x' });
    }
    const after = await Promise.all(cluster.nodes.map(scrape));
    const puts = after.map(
      (one) => valueOf(one, 'flotilla_http_request_duration_seconds_count', { operation: 'put', outcome: 'ok' }) ?? 0,
    );
    expect(puts).toEqual([10, 0, 0]);
    for (const [at, one] of after.entries()) {
      const was = valueOf(before[at] as ReadonlyMap<string, Family>, batches, { database: 'log' }) ?? NaN;
      // A put waits only for a majority of the disks.
      await expect
        .poll(async () => valueOf(await scrape(cluster.nodes[at]!), batches, { database: 'log' }))
        .toBeGreaterThan(was);
      expect(valueOf(one, 'flotilla_ready')).toBe(1);
      expect(one.get('flotilla_peer_connected')?.samples.map(({ value }) => value)).toEqual([1, 1]);
    }
    const committed = after.flatMap((one) => one.get('flotilla_partition_commit_index')?.samples ?? []);
    expect(Math.max(...committed.map(({ value }) => value))).toBeGreaterThan(1);
  });

  it('counts watchers up and down', async () => {
    const [node] = cluster.nodes as [TestNode];
    const request = get(`${node.url}/v1/watch`, (answer) => answer.resume());
    request.on('error', () => undefined);
    await expect.poll(() => sum([node], 'flotilla_watchers')).toBe(1);
    request.destroy();
    // Otherwise the next bookmark would detect it, within five seconds.
    await expect.poll(() => sum([node], 'flotilla_watchers'), { timeout: 4000 }).toBe(0);
  });

  it('counts and logs the elections after a leader is lost, in a new term', async () => {
    const victim = await cluster.mostLeading();
    const left = cluster.nodes.filter((node) => node !== victim);
    const led = (await scrape(victim)).get('flotilla_partition_role')?.samples ?? [];
    const lost = led.find(({ labels, value }) => labels['role'] === 'leader' && value === 1);
    const partition = lost?.labels['partition'] ?? '';
    const [started, won] = [
      await sum(left, 'flotilla_elections_started_total'),
      await sum(left, 'flotilla_elections_won_total'),
    ];
    const term = valueOf(await scrape(left[0] as TestNode), 'flotilla_partition_term', { partition }) ?? NaN;
    await victim.kill();
    await cluster.waitReady();
    expect(await sum(left, 'flotilla_elections_started_total')).toBeGreaterThan(started);
    expect(await sum(left, 'flotilla_elections_won_total')).toBeGreaterThan(won);
    const families = await scrape(left[0] as TestNode);
    expect(valueOf(families, 'flotilla_partition_term', { partition })).toBeGreaterThan(term);
    expect(valueOf(families, 'flotilla_peer_connected', { peer: victim.nodeId })).toBe(0);
    const elected = new RegExp(
      `"partition":${partition},"leader":"(?!${victim.nodeId})\\w+","term":\\d+,"msg":"leader elected"`,
    );
    for (const node of left) await expect.poll(() => node.stderr()).toMatch(elected);
  });

  it('serves metrics on the last surviving node, without waiting for a quorum', async () => {
    const [last, ...others] = cluster.nodes.filter((node) => node.state === 'running') as [TestNode, ...TestNode[]];
    for (const node of others) await node.kill();
    const families = await scrape(last);
    expect(valueOf(families, 'flotilla_partitions_hosted')).toBe(5);
    await expect.poll(() => sum([last], 'flotilla_ready'), { interval: 250 }).toBe(0);
  });
});
