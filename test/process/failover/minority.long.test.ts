/** A node without a majority serves no read and acknowledges no write. A deposed leader serves no stale data. */
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import type { Response } from '../../../src/testing/http.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';

const partitions = 3;
/** Longer than the longest election. */
const changeMsMax = 60_000;
/** For requests that must succeed. */
const patientMs = 30_000;
/** Slower ticks leave a write more time to reach a leader that is about to step down. */
const raft = { tickMs: 100 };
/** The default timeout outlasts the test's HTTP client, so a response proves that the request's own timeout applied. */
const settings = { raft, limits: { requestTimeoutMsDefault: 60_000 } };

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ partitions, settings, failover: true });
});
afterEach(() => {
  for (const node of cluster.nodes) if (node.state === 'paused') node.resume();
  return cluster.waitReady();
});
afterAll(() => cluster.close());

test('with both followers paused no read or write succeeds, and nothing is lost when they resume', async () => {
  const { leader, partition, key } = await someLeader();
  const followers = cluster.nodes.filter((node) => node !== leader);
  expect((await put(leader, key, 'before', patientMs)).status).toBeLessThan(202);
  // Includes partitions that are led elsewhere, whose leaders will be unreachable.
  const keys = [key, ...(await Promise.all([1, 2, 3].map((id) => keyIn(id))))];

  for (const node of followers) node.pause();
  const inFlight = put(leader, key, 'in flight', 1500);
  const reads: Promise<Response>[] = [];
  await vi.waitFor(
    async () => {
      for (const each of keys) for (const route of ['redirect', 'forward']) reads.push(get(leader, each, 500, route));
      expect(await leaderSeenBy(leader, partition)).toBeUndefined();
    },
    { timeout: changeMsMax, interval: 200 },
  );
  // This write was in flight when the leader lost its majority, so its outcome is unknown.
  expect(errorOf(await inFlight)).toEqual({ status: 504, code: 'outcome_unknown' });
  // The leader has stepped down, so later requests are certainly not applied.
  for (const timeoutMs of [300, 1000]) {
    const refused = { put: put(leader, key, 'refused', timeoutMs), get: get(leader, key, timeoutMs) };
    expect(errorOf(await refused.put)).toEqual({ status: 503, code: 'no_leader' });
    expect(errorOf(await refused.get)).toEqual({ status: 503, code: 'no_leader' });
  }
  for (const response of await Promise.all(reads)) expect([307, 503]).toContain(response.status);

  for (const node of followers) node.resume();
  await cluster.waitReady();
  const values = await Promise.all(cluster.nodes.map(async (node) => (await get(node, key, patientMs)).text()));
  expect(new Set(values).size).toBe(1);
  expect(['before', 'in flight']).toContain(values[0]);
  expect((await put(leader, key, 'after', patientMs)).status).toBe(200);
});

test('a leader that was paused while another took over serves no stale read when it resumes', async () => {
  const { leader, partition, key } = await someLeader();
  const others = cluster.nodes.filter((node) => node !== leader);
  const [survivor] = others;
  if (survivor === undefined) throw new Error('a cluster of three has others');
  expect((await put(leader, key, 'old', patientMs)).status).toBeLessThan(202);

  leader.pause();
  await vi.waitFor(async () => expect(others).toContain(await leaderSeenBy(survivor, partition)), {
    timeout: changeMsMax,
    interval: 200,
  });
  expect((await put(survivor, key, 'new', patientMs)).status).toBe(200);
  // These requests wait in its sockets until it resumes, still believing that it leads.
  const routes = ['redirect', 'forward', 'redirect', 'forward'];
  const reads = routes.map((route) => get(leader, key, 2000, route));
  leader.resume();
  reads.push(...routes.map((route) => get(leader, key, 2000, route)));
  for (const response of await Promise.all(reads)) {
    if (response.status === 200) expect(response.text()).toBe('new');
    else expect([307, 503]).toContain(response.status);
  }
  await cluster.waitReady();
  expect((await get(leader, key, patientMs)).text()).toBe('new');
});

function errorOf(response: Response): { readonly status: number; readonly code: unknown } {
  return { status: response.status, code: (response.json() as { readonly code: unknown }).code };
}

function put(node: TestNode, key: string, body: string, timeoutMs: number): Promise<Response> {
  const headers = { 'Flotilla-Timeout-Ms': String(timeoutMs), 'Flotilla-Route': 'forward' };
  return cluster.request('PUT', `/v1/kv/${key}`, { node, body, headers, timeoutMs: timeoutMs + 10_000 });
}

function get(node: TestNode, key: string, timeoutMs: number, route = 'forward'): Promise<Response> {
  const headers = { 'Flotilla-Timeout-Ms': String(timeoutMs), 'Flotilla-Route': route };
  return cluster.request('GET', `/v1/kv/${key}`, { node, headers, timeoutMs: timeoutMs + 10_000 });
}

async function someLeader(): Promise<{ readonly leader: TestNode; readonly partition: number; readonly key: string }> {
  const partition = 1;
  const leader = await vi.waitUntil(() => cluster.leaderOf(partition), changeMsMax);
  return { leader, partition, key: await keyIn(partition) };
}

async function keyIn(partition: number): Promise<string> {
  for (let candidate = 0; ; candidate += 1) {
    const key = `key-${candidate}`;
    const located = (await cluster.request('GET', `/v1/locate/${key}`)).json() as { readonly partition: number };
    if (located.partition === partition) return key;
  }
}

/** According to the node's own replica, without asking other nodes. */
async function leaderSeenBy(node: TestNode, partition: number): Promise<TestNode | undefined> {
  const key = await keyIn(partition);
  const { leader } = (await cluster.request('GET', `/v1/locate/${key}`, { node })).json() as {
    readonly leader: string | null;
  };
  return cluster.nodes.find(({ nodeId }) => nodeId === leader);
}
