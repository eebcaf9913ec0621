/** A released cluster is upgraded one node at a time while the released client and the current one write to it. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import type { startCluster } from '../../src/testing/cluster.ts';
import { buildCommit, launch, load, workingTree } from './support/builds.js';

const release = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
beforeAll(() => buildCommit('d795091', release), 600_000);
afterAll(() => rmSync(release, { recursive: true }));

/** Every write is conditional, so one that is lost or applied twice fails. A watch collects the counter's values. */
function startWriter(store: Store, name: string) {
  const writer = { store, name, rounds: 0, watched: [] as number[], stopped: false, errors: [] as unknown[] };
  const write = async () => {
    let { etag } = await store.set(name, '0');
    for (; !writer.stopped; writer.rounds += 1) {
      ({ etag } = await store.set(name, String(writer.rounds + 1), { ifMatch: etag }));
      const put = { op: 'put', value: name, ifNoneMatch: '*', ttl: '1h' } as const;
      const results = await store.batch(
        [0, 1, 2].map((index) => ({ ...put, key: `${name}/${writer.rounds}/${index}` })),
      );
      expect(results).toMatchObject(Array(3).fill({ type: 'put', created: true }));
    }
  };
  const watch = async () => {
    for await (const change of store.watch({ key: name })) {
      if (change.type === 'put') writer.watched.push(Number(change.text()));
    }
  };
  void watch().catch((error: unknown) => writer.errors.push(error));
  return Object.assign(writer, { done: write().catch((error: unknown) => writer.errors.push(error)) });
}

test('a rolling upgrade fails no write, loses none and repeats none', async () => {
  const testing = (await load(release, 'testing/cluster.js')) as { startCluster: typeof startCluster };
  const client = (await load(release, 'client/connect.js')) as { connect: typeof connect };
  const cluster = await testing.startCluster();
  onTestFinished(() => cluster.close());
  const urls = cluster.nodes.map(({ url }) => url);
  const writers = [
    startWriter(client.connect(urls, { timeoutMs: 30_000 }), 'released'),
    startWriter(connect(urls, { timeoutMs: 30_000 }), 'current'),
  ];
  for (const { store } of writers) onTestFinished(() => store.close());
  const keepWriting = async () => {
    for (const { watched, errors } of writers) {
      const goal = watched.length + 20;
      await expect.poll(() => watched.length >= goal || errors.length > 0, { timeout: 60_000 }).toBe(true);
      expect(errors).toEqual([]);
    }
  };

  await keepWriting();
  for (const old of cluster.nodes) {
    await old.kill('SIGTERM');
    await keepWriting();
    const { node, ready } = await launch(
      workingTree,
      cluster.dataRoot,
      JSON.parse(readFileSync(`${old.dataDir}.json`, 'utf8')),
    );
    onTestFinished(() => node.kill());
    await ready;
    await expect.poll(async () => (await cluster.request('GET', '/readyz', { node: old })).status).toBe(200);
    await keepWriting();
  }

  for (const writer of writers) writer.stopped = true;
  await Promise.all(writers.map(({ done }) => done));
  for (const { store, name, rounds, watched, errors } of writers) {
    expect(errors).toEqual([]);
    expect((await store.get(name))?.text()).toBe(String(rounds));
    const values = [];
    for await (const { text } of store.scan({ prefix: `${name}/` })) values.push(text());
    expect(values).toEqual(Array(3 * rounds).fill(name));
    await expect.poll(() => watched.at(-1)).toBe(rounds);
    expect(watched).toEqual(watched.map((_, index) => watched[0]! + index));
  }
  for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/"level":60|quarantin|set aside|corrupt/i);
});
