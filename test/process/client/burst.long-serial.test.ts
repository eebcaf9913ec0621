/** A burst on cold nodes. The default timeout is the point, so this file runs alone. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { startCluster } from '../../start-cluster.ts';

test('50,000 concurrent sets on a new store all succeed with default options', async () => {
  const cluster = await startCluster({ failover: true });
  onTestFinished(() => cluster.close());
  await using store = connect(cluster.nodes.map(({ url }) => url));
  const results = await Promise.all(Array.from({ length: 50_000 }, (_, i) => store.set(`burst/${i}`, 'x'.repeat(256))));
  expect(results.find(({ created }) => !created)).toBeUndefined();
  expect(await store.count({ prefix: 'burst/', timeoutMs: 60_000 })).toBe(50_000);
});
