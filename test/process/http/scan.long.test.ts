/** Scans a partition that exceeds the size of one peer response, through its leader and through another node. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

const valueBytes = 10 * 1024;
const keys = Array.from({ length: 1000 }, (_, n) => `scan/${String(n).padStart(4, '0')}`);

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 2, partitions: 1 });
  const value = 'x'.repeat(valueBytes);
  for (let at = 0; at < keys.length; at += 100) {
    const ops = keys.slice(at, at + 100).map((key) => ({ op: 'put', key, value }));
    const headers = { 'content-type': 'application/json' };
    const answer = await cluster.request('POST', '/v1/batch', { headers, body: JSON.stringify({ ops }) });
    expect((answer.json() as { results: { status: number }[] }).results.every(({ status }) => status === 201)).toBe(
      true,
    );
  }
});
afterAll(() => cluster.close());

it('returns all keys through either node', async () => {
  expect(cluster.nodes.length).toBe(2);
  for (const node of cluster.nodes) {
    const answer = await cluster.request('GET', '/v1/kv', { node, headers: { accept: 'application/x-ndjson' } });
    const lines = answer.text().trimEnd().split('\n');
    expect(JSON.parse(lines.pop() ?? '')).toEqual({ end: true, count: keys.length });
    expect(lines.map((line) => (JSON.parse(line) as { key: string }).key)).toEqual(keys);
  }
});
