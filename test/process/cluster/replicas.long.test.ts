/** A single-node store grows to three copies under load, and then loses its first node. */
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { startCluster, type TestNode } from '../../start-cluster.ts';
import { run } from '../../cli/program.ts';

const patiently = { timeout: 60_000, interval: 50 };

test('nothing acknowledged is lost, and the other nodes restart without the first', async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 4 });
  onTestFinished(() => cluster.close());
  const first = cluster.nodes[0] as TestNode;
  const flotilla = (...words: string[]) => run([...words, '--server', first.url, '--timeout', '30s']);
  const store = connect(first.url, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());

  const acknowledged: string[] = [];
  const load = { running: true, wanted: 0 };
  const writers = Array.from({ length: 4 }, async (_, writer) => {
    for (let count = 0; load.running; count += 1) {
      const key = `key-${writer}-${count}`;
      await store.set(key, `value of ${key}`);
      acknowledged.push(key);
      // Full speed would starve the nodes and commands that the test waits for.
      if (acknowledged.length >= load.wanted) await sleep(200);
    }
  });
  const moreWrites = async (): Promise<void> => {
    load.wanted = acknowledged.length + 200;
    await vi.waitUntil(() => acknowledged.length >= load.wanted, patiently);
  };
  await moreWrites();
  expect(await flotilla('replicas', '3')).toMatchObject({
    code: 4,
    stderr: expect.stringContaining('only 1 is') as string,
  });

  const others = await Promise.all([cluster.addNode(), cluster.addNode()]);
  // A busy node can show as down for a moment.
  const status = async (): Promise<string> => (await flotilla('status')).stdout;
  await expect.poll(status, patiently).toContain('warning: data has one copy, although 3 nodes are up');
  const grown = await flotilla('replicas', '3', '--wait');
  expect(grown).toMatchObject({ code: 0, stderr: '' });
  expect(grown.stdout).toMatch(/replication factor: target 3, achieved 3\n$/);
  await expect.poll(status, patiently).toMatch(/^(?![^]*warning)cluster dev: 3 of 3 nodes up/);
  expect(first.stderr()).toMatch(/"action":"cluster.replicas","target":"3","outcome":"done"/);

  await first.kill();
  rmSync(first.dataDir, { recursive: true });
  await moreWrites();
  load.running = false;
  await Promise.all(writers);

  await Promise.all(others.map((node) => node.kill()));
  await Promise.all(others.map((node) => node.restart()));
  const found = new Map<string, string>();
  for await (const entry of store.scan({ prefix: 'key-' })) found.set(entry.keyText, entry.text());
  expect(acknowledged.filter((key) => found.get(key) !== `value of ${key}`)).toEqual([]);
  expect((await cluster.request('GET', '/metrics')).text()).toMatch(/^flotilla_replication_factor_target 3$/m);
});
