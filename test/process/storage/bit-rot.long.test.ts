/** A bit flips in a table under a running leader. No client gets a wrong result, and the node is rebuilt. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { liveTables } from '../../../src/storage/leveldb/manifest.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { rotIntoDeletion } from '../../storage/bit-rot.ts';

const patiently = { timeout: 60_000, interval: 50 };
const filler = 'x'.repeat(256 * 1024);
const [before, key, after] = ['k/1', 'k/2-<rots>', 'k/3'] as const;

let cluster: TestCluster;
let store: ReturnType<typeof connect>;
let victim: TestNode;
let table: string;

beforeEach(async () => {
  // The periodic check could see the modification time before it is restored.
  const storage = { writeBufferBytes: 1024 * 1024, stateFlushDelayMs: 0, tableCheckMs: 60_000 };
  cluster = await startCluster({ partitions: 1, settings: { storage, placement: { idleStepMs: 100 } } });
  store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 60_000 },
  );
  for (const name of [before, key, after]) await store.set(name, 'value');
  victim = (await cluster.leaderOf(1)) as TestNode;
  const state = join(victim.dataDir, 'state');
  while (liveTables(state).length === 0) await store.set('z', filler);
  table = rotIntoDeletion(state, '<rots>');
});

afterEach(async () => {
  await store.close();
  await cluster.close();
});

async function expectRebuilt(): Promise<void> {
  await vi.waitFor(async () => {
    expect(victim.stderr()).toMatch(/table file \d+\.ldb is corrupt/);
    expect((await cluster.request('GET', '/readyz', { node: victim })).status).toBe(200);
    const local = await cluster.request('GET', `/v1/kv/${encodeURIComponent(key)}?consistency=stale`, { node: victim });
    expect(local.text()).toBe('value');
  }, patiently);
  expect((await store.get(key))?.text()).toBe('value');
}

test('a scan does not omit the key', async () => {
  const page = await vi.waitFor(async () => {
    const node = cluster.nodes.find((one) => one !== victim) as TestNode;
    const response = await cluster.request('GET', '/v1/kv?prefix=k/', { node });
    expect(response.status).toBe(200);
    return response.text();
  }, patiently);
  expect(page).toContain(key);
  await expectRebuilt();
});

test('a compaction does not hide it, even if the node is killed right afterwards', async () => {
  const isCompacted = (): boolean => !existsSync(table) || victim.stderr().includes('is corrupt');
  for (let count = 0; !isCompacted(); count += 1) await store.set(`z${count}`, filler);
  await victim.restart();
  await expectRebuilt();
});
