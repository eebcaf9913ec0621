/** Watches and mirrors in a cluster of the newest release and today's. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { start } from '../cli/program.ts';
import { expectSynced, startTransfers, totalOf, watchTotals } from '../process/support/transfers.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

const settings = { watch: { bookmarkMs: 300 } };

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
  // With one replica per partition, each build polls the other.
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

test('mirrors and commands get whole transactions throughout a rolling upgrade', async () => {
  const { cluster, client, urls } = await startReleased(release, 3, { settings });
  const store = connect(urls, { timeoutMs: 60_000 });
  const releasedStore = client.connect(urls, { timeoutMs: 60_000 });
  for (const one of [store, releasedStore]) onTestFinished(() => one.close());
  const mirror = await store.mirror('bank/');
  const releasedMirror = await releasedStore.mirror('bank/');
  const from = await store.watchCursor('pair/', { transactions: true });
  const printKeys = `
    console.log(JSON.parse(fs.readFileSync(0)).data.changes.map(({ data }) => data.key).sort().join(' '));`;
  const words = ['watch', 'pair/', '--from', from, '--server', urls.join(), '--', process.execPath, '-e', printKeys];
  const command = start(words);
  onTestFinished(() => void command.child.kill('SIGKILL'));

  const totals = [mirror, releasedMirror].map(watchTotals);
  const transfers = startTransfers(store, 4);
  const written: string[] = [];
  const expectProgress = async (): Promise<void> => {
    const keys = ['a', 'b'].map((name) => `pair/${written.length}/${name}`);
    await store.txn({ then: keys.map((key) => ({ op: 'put', key, value: '' })) });
    written.push(`${keys.join(' ')}\n`);
    for (const one of [mirror, releasedMirror]) await transfers.advance(one);
    await expectSynced(mirror, transfers.receipts);
    await expect.poll(() => [command.stdout(), command.stderr()]).toEqual([written.join(''), '']);
  };
  await expectProgress();
  const replace = replacer(cluster, expectProgress);
  for (const member of cluster.nodes) await replace(member, workingTree);

  await transfers.stop();
  expect(totals).toEqual([new Set([0]), new Set([0])]);
  await mirror.sync();
  await expect.poll(() => [releasedMirror.size, totalOf(releasedMirror)]).toEqual([mirror.size, 0]);
}, 300_000);
