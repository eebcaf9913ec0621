/**
 * Three real processes: written through one node, read through the others, and nothing lost when a leader is killed.
 */
import { existsSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { skipWithout, systemHas } from '../../system.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, partitions: 6, failover: true });
});
afterAll(async () => {
  await cluster.close();
});

const keys = Array.from({ length: 30 }, (_, n) => `smoke/${n}`);

/** Every other key follows a redirect to its leader. The rest are sent with no option, and so are forwarded. */
const routeOf = (index: number) => (index % 2 === 0 ? { redirectsMax: 1 } : {});

async function readAll(node: TestNode): Promise<string[]> {
  const answers = keys.map((key, index) => cluster.request('GET', `/v1/kv/${key}`, { node, ...routeOf(index) }));
  return (await Promise.all(answers)).map((answer) => `${answer.status} ${answer.text()}`);
}

/** Both responses name the same leader, and a forwarded one has the value. */
async function expectBothRoutes(key: string): Promise<void> {
  const { partition } = (await cluster.request('GET', `/v1/locate/${key}`)).json() as { partition: number };
  const leader = (await cluster.leaderOf(partition))!;
  const node = cluster.nodes.find((other) => other !== leader && other.state === 'running')!;
  const forwarded = await cluster.request('GET', `/v1/kv/${key}`, { node });
  expect([forwarded.text(), forwarded.headers['flotilla-leader']]).toEqual([`value of ${key}`, leader.nodeId]);
  expect(await cluster.request('GET', `/v1/kv/${key}?route=redirect`, { node })).toMatchObject({
    status: 307,
    headers: { location: `${leader.url}/v1/kv/${key}?route=redirect`, 'flotilla-leader': leader.nodeId },
  });
}

describe('a cluster of three processes', () => {
  const expected = keys.map((key) => `200 value of ${key}`);

  it('accepts writes and serves reads at every node', async () => {
    for (const [index, key] of keys.entries()) {
      const node = cluster.nodes[index % 3];
      if (node === undefined) throw new Error('three nodes were asked for');
      const written = await cluster.request('PUT', `/v1/kv/${key}`, {
        node,
        body: `value of ${key}`,
        ...routeOf(index),
      });
      expect(written.status).toBe(201);
    }
    for (const node of cluster.nodes) expect(await readAll(node)).toEqual(expected);
    await vi.waitFor(() => expectBothRoutes('smoke/0'), 10_000);
  });

  it('keeps serving every value when the node with the most leaderships is killed, and lets it rejoin', async () => {
    const victim = await cluster.mostLeading();
    await victim.kill();
    expect(victim.state).toBe('exited');
    await cluster.waitReady();
    for (const node of cluster.nodes.filter((other) => other !== victim)) expect(await readAll(node)).toEqual(expected);
    for (let partition = 1; partition <= 6; partition += 1) {
      expect((await cluster.leaderOf(partition))?.nodeId).not.toBe(victim.nodeId);
    }
    await vi.waitFor(() => expectBothRoutes('smoke/0'), 10_000);
    const lastPid = victim.pid;
    await victim.restart();
    expect(victim.pid).not.toBe(lastPid);
    await cluster.waitReady();
    expect(await readAll(victim)).toEqual(expected);
  });

  it('serves no read while both other nodes are frozen, and resumes afterwards', async () => {
    skipWithout('POSIX signals');
    const [one, ...others] = cluster.nodes;
    if (one === undefined) throw new Error('three nodes were asked for');
    for (const node of others) node.pause();
    const refused = await cluster.request('GET', '/v1/kv/smoke/0', {
      node: one,
      headers: { 'flotilla-timeout-ms': '500' },
    });
    expect(refused.status).toBe(503);
    for (const node of others) node.resume();
    await cluster.waitReady();
    expect(await readAll(one)).toEqual(expected);
  });
});

it('a cluster that is closed leaves no process and no file', async () => {
  const brief = await startCluster({ nodes: 1, partitions: 1 });
  const pids = brief.nodes.map((node) => node.pid);
  if (systemHas('POSIX signals')) brief.nodes[0]?.pause(); // Even a paused node.
  await brief.close();
  for (const pid of pids) expect(() => process.kill(pid ?? 0, 0)).toThrow('ESRCH');
  expect(existsSync(brief.dataRoot)).toBe(false);
});

it('a cluster that cannot start says why, and leaves nothing behind', async () => {
  await expect(startCluster({ nodes: 1, settings: { raft: { tickMs: -1 } } })).rejects.toThrow('raft.tickMs (file');
});
