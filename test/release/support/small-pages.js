/** An application whose calls choose their own page sizes, against a node with a low `limits.scanKeysMax`. */
import assert from 'node:assert/strict';
import { load } from './builds.js';

/** Lists 101 keys through Level, one more than its first page has. */
export async function listLevelKeys(build) {
  const { startCluster } = await load(build, 'testing/cluster.js');
  const { FlotillaLevel } = await load(build, 'libraries/adapters/level.js');
  const settings = { limits: { scanKeysMax: 500 } };
  const cluster = await startCluster({ nodes: 1, partitions: 1, timeoutMs: 120_000, settings });
  const db = new FlotillaLevel(cluster.nodes[0].url, { namespace: 'level', timeoutMs: 60_000 });
  try {
    const keys = Array.from({ length: 101 }, (_, n) => `k${n}`).sort();
    await db.batch(keys.map((key) => ({ type: 'put', key, value: '' })));
    const listed = [];
    for await (const key of db.keys()) listed.push(key);
    assert.deepEqual(listed, keys);
  } finally {
    await db.close();
    await cluster.close();
  }
}
