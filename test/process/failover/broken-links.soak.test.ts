/** What `status`, `doctor`, `/readyz` and the metrics say through each real node while a link is broken. */
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { Rig } from '../../tools/chaos/rig.ts';
import { runInProcess } from '../../cli/in-process.ts';
import { startForFaults, type TestNode } from '../../start-cluster.ts';

const patience = { timeout: 60_000, interval: 500 };

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start({ nodes: 3, partitions: 6, startCluster: startForFaults });
});
afterEach(async () => {
  rig.links.heal();
  await vi.waitFor(async () => {
    for (const node of rig.nodes) expect(await run('status', node)).toContain('1 node may fail');
  }, patience);
});
afterAll(() => rig.close());

const run = async (command: string, { url }: TestNode) => (await runInProcess([command, '--server', url])).stdout;
const get = (path: string, { url }: TestNode) => fetch(url + path);
const metricsOf = async (node: TestNode) => (await get('/metrics', node)).text();

test('a node that cannot dial its peers is not ready, no node may fail, and doctor names the direction', async () => {
  const [n1, n2, n3] = rig.nodes as [TestNode, TestNode, TestNode];
  for (const { nodeId } of [n1, n2]) rig.links.set(n3.nodeId, nodeId, { dials: 'dropped' });
  await vi.waitFor(async () => {
    const statuses = await Promise.all(rig.nodes.map(async (node) => (await get('/readyz', node)).status));
    expect(statuses).toEqual([200, 200, 503]);
    for (const node of rig.nodes) {
      expect(await run('status', node)).toContain('no node may fail');
      const findings = await run('doctor', node);
      expect(findings).toContain('n3 cannot connect to n1, n2, although the other direction works');
      expect(findings).not.toContain('FAIL');
    }
    expect(await metricsOf(n1)).toMatch(/^flotilla_node_failures_tolerated 0$/m);
  }, patience);
});

test('while two nodes cannot reach each other, all three report that, and serve every key', async () => {
  const [n1, n2, n3] = rig.nodes as [TestNode, TestNode, TestNode];
  rig.links.set(n1.nodeId, n3.nodeId, { lost: true });
  rig.links.set(n3.nodeId, n1.nodeId, { lost: true });
  await vi.waitFor(async () => {
    for (const node of rig.nodes) {
      expect(await run('status', node)).toMatch(/3 of 3 nodes up[^]*between n1 and n3 is down[^]*no node may fail/);
      const findings = await run('doctor', node);
      expect(findings).toContain('the link between n1 and n3 is down');
      expect(findings).not.toContain('FAIL');
      expect(await metricsOf(node)).toMatch(/^flotilla_node_failures_tolerated 0$/m);
      expect((await get('/v1/cluster/operations', node)).status).toBe(200);
    }
    expect(await metricsOf(n2)).toMatch(/^flotilla_links_broken 1$/m);
  }, patience);
  for (const route of ['forward', 'redirect']) {
    for (const node of rig.nodes) {
      for (let key = 0; key < 20; key += 1) {
        const url = `${node.url}/v1/kv/key-${key}?route=${route}`;
        expect((await fetch(url, { method: 'PUT', body: node.nodeId })).ok).toBe(true);
        expect(await (await fetch(url)).text()).toBe(node.nodeId);
      }
    }
  }
});
