/** Redirects, and clients that find the leaders, among nodes of the working tree and of the newest release. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { send } from '../server/http/http-client.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();
const headers = { 'Flotilla-Route': 'redirect' };

test('redirects work in both directions through an upgrade and a rollback, and protect a body', async () => {
  // With one replica per partition, each node keeps leading its own.
  const { cluster, client, urls } = await startReleased(release, 3, { nodes: 3, replicationFactor: 1 });
  const [, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  const store = connect(urls, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  const keys = new Map<string | null, string>();
  await store.count();
  for (let at = 0; at < 50; at += 1) keys.set((await store.cluster.locate(`k${at}`)).leader, `k${at}`);

  let serial = 0;
  async function checkRedirect(from: TestNode, to: TestNode) {
    const key = keys.get(to.nodeId)!;
    for (const method of ['PUT', 'POST']) {
      const value = `value ${(serial += 1)}`;
      const path = method === 'PUT' ? `/v1/kv/${key}` : '/v1/txn';
      const body = method === 'PUT' ? value : JSON.stringify({ then: [{ op: 'put', key, value }] });
      const target = `${path}?body_length=${body.length}`;
      // Until it has reconnected to a restarted leader, a node may give no redirect, but never a wrong one.
      const locate = async () => (await send(from.url, { method, path, headers, body })).headers.location;
      let location: string | undefined;
      await expect.poll(async () => (location = await locate())).toBeDefined();
      expect(location, `${from.nodeId} to ${to.nodeId}`).toBe(to.url + target);
      expect((await send(to.url, { method, path: target, body })).status).toBeLessThan(300);
      expect((await send(to.url, { method, path: target, body: '' })).status).toBe(400);
      expect((await send(to.url, { path: `/v1/kv/${key}` })).body.toString()).toBe(value);
    }
  }

  /** A store that is given one node soon sends each key straight to its leader. */
  async function checkLearning(connectTo: typeof connect, from: TestNode) {
    const fresh = connectTo(from.url, { timeoutMs: 60_000 });
    onTestFinished(() => fresh.close());
    for (const to of cluster.nodes) {
      const arrives = async () => {
        const before = await putsAt(to);
        await fresh.set(keys.get(to.nodeId)!, 'from a client');
        return (await putsAt(to)) > before;
      };
      await expect.poll(arrives, { message: `${from.nodeId} to ${to.nodeId}` }).toBe(true);
    }
    await fresh.close();
  }

  /** The puts that the node has received over HTTP and not redirected. */
  async function putsAt(node: TestNode): Promise<number> {
    const text = (await send(node.url, { path: '/metrics' })).body.toString();
    return Number(
      /^flotilla_http_request_duration_seconds_count\{operation="put",outcome="ok".* (\d+)$/m.exec(text)?.[1] ?? 0,
    );
  }

  async function checkAll() {
    for (const from of cluster.nodes) {
      for (const to of cluster.nodes.filter((node) => node !== from)) await checkRedirect(from, to);
      for (const connectTo of [connect, client.connect]) await checkLearning(connectTo, from);
    }
  }

  const replace = replacer(cluster, () => Promise.resolve());
  for (const member of [second, third]) await replace(member, workingTree);
  await checkAll();
  await replace(third, release);
  await checkAll();
}, 300_000);
