/** The parts of the benchmarks that need a cluster. Nothing here is timed. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ClientRequest } from 'node:http';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { rowsOf } from '../../../bench/lib/interfaces/rows.js';
import { runOnce, type BenchRow } from '../../bench/support/loop.ts';

interface Target {
  cluster: { nodes: { url: string }[] };
  leadership(): Promise<string>;
  redirects(): Promise<number>;
  close(): Promise<void>;
}

let target: Target;

beforeAll(async () => {
  // Imported by URL, because the module imports dist/, which does not exist yet during type checking.
  const { startFlotilla } = (await import(new URL('../../../bench/lib/targets.js', import.meta.url).href)) as {
    startFlotilla: (options: object) => Promise<Target>;
  };
  target = await startFlotilla({ partitions: 1 });
  return () => target.close();
});

test('a benchmark queries its cluster on new connections, because a turn can outlast the idle timeout', async () => {
  const requests: ClientRequest[] = [];
  const record = (message: unknown): void => void requests.push((message as { request: ClientRequest }).request);
  subscribe('http.client.request.start', record);
  onTestFinished(() => void unsubscribe('http.client.request.start', record));

  for (let turn = 0; turn < 2; turn += 1) {
    expect([await target.leadership(), await target.redirects()]).toEqual([expect.stringContaining('leader'), 0]);
  }

  expect(new Set(requests.map(({ reusedSocket }) => reusedSocket))).toEqual(new Set([false]));
});

/** A row of each library that needs a cluster. */
const names = ['session', 'process', 'insert', 'records-100', 'keyv-get-many', 'hit', 'level-put'];
const rows = (rowsOf({ keys: 100, 'keys-large': 100 }) as BenchRow[]).filter(({ name }) => names.includes(name));

test.each(rows)('the row $name of `interfaces` passes its own checks', async (row) => {
  const urls = target.cluster.nodes.map(({ url }) => url);
  await expect(runOnce(row, (clients) => clients.flotilla({ urls }))).resolves.toBeUndefined();
});
