/** Watches in a cluster of the newest release and today's. With one replica per partition, each build polls the other. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

/** Reads a watch from one node. The client would choose the node by itself. */
async function watchAt(url: string, prefix: string, cursor?: string) {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const query = new URLSearchParams({ prefix });
  const response = await fetch(`${url}/v1/watch?${query.toString()}`, {
    signal: stop.signal,
    headers: { accept: 'application/x-ndjson', ...(cursor !== undefined && { 'last-event-id': cursor }) },
  });
  expect(response.status).toBe(200);
  let text = '';
  const read = async () => {
    for await (const chunk of response.body!) text += Buffer.from(chunk as Uint8Array).toString();
  };
  read().catch(() => undefined);
  const lines = () =>
    text
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as { event: string; cursor: string; data: { key: string } });
  const puts = () => lines().filter(({ event }) => event === 'put');
  return {
    prefix,
    puts,
    keys: () => puts().map(({ data }) => data.key),
    bookmarks: () => lines().filter(({ event }) => event === 'bookmark').length,
    close: () => stop.abort(),
  };
}

test('every node delivers each event once while other ranges come and go, and resumes any cursor', async () => {
  const settings = { watch: { bookmarkMs: 300 } };
  const { cluster, urls } = await startReleased(release, 6, { nodes: 3, replicationFactor: 1, settings });
  const replace = replacer(cluster, () => Promise.resolve());
  for (const member of cluster.nodes.slice(1)) await replace(member, workingTree);
  const store = connect(urls, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  await store.count();

  const written: string[] = [];
  const expectAll = (watch: Awaited<ReturnType<typeof watchAt>>, seen: readonly string[] = []) =>
    expect
      .poll(() => [...seen, ...watch.keys()].toSorted())
      .toEqual(written.filter((key) => key.startsWith(watch.prefix)).toSorted());
  const lasting = await Promise.all(urls.map((url) => watchAt(url, 'a/')));
  for (let round = 0; round < 8; round += 1) {
    const brief = await Promise.all(urls.map((url) => watchAt(url, `b/${round}/`)));
    const keys = Array.from({ length: 90 }, (_, at) => `${'cba'[at % 3]}/${round}/${at}`);
    await store.batch(keys.map((key) => ({ op: 'put', key, value: 'v' })));
    written.push(...keys);
    for (const watch of brief) await expectAll(watch).then(watch.close);
  }

  for (const watch of lasting) {
    const bookmarks = watch.bookmarks();
    await expect.poll(watch.bookmarks).toBeGreaterThan(bookmarks + 1);
    await expectAll(watch);
    // These cursors lie within entries that also change other keys.
    for (let count = 2; count < 30; count += 3) {
      for (const url of urls) {
        const resumed = await watchAt(url, 'a/', watch.puts()[count - 1]!.cursor);
        await expectAll(resumed, watch.keys().slice(0, count)).then(resumed.close);
      }
    }
  }
}, 300_000);
