/** A program whose transactions have a range, and a branch that would read 2.4 MB but does not run. */
import assert from 'node:assert/strict';
import { load } from './builds.js';

/**
 * Runs it against a node of a build, with that build's client.
 * @param {string} build
 */
export async function skipLargeBranches(build) {
  const { startCluster } = await load(build, 'testing/cluster.js');
  const { connect } = await load(build, 'client/connect.js');
  const cluster = await startCluster({ nodes: 1, partitions: 2, timeoutMs: 120_000 });
  const store = connect(cluster.nodes[0].url, { timeoutMs: 60_000 });
  try {
    const keys = ['{shop}a', '{shop}b', '{shop}c'];
    for (const key of keys) await store.set(key, 'x'.repeat(800_000));
    const reads = keys.map((key) => ({ op: 'get', key }));
    const put = (/** @type {string} */ key) => [{ op: 'put', key, value: 'written' }];
    const { marks: ranges } = await store.page({ prefix: '{shop}orders/', marks: true });

    assert.equal((await store.txn({ ranges, then: put('{shop}orders/1'), else: reads })).succeeded, true);
    // The first transaction has changed the range.
    assert.equal((await store.txn({ ranges, then: reads, else: put('{shop}conflict') })).succeeded, false);
    await assert.rejects(store.txn({ ranges, then: put('{shop}orders/2'), else: reads }), { code: 'value_too_large' });
    const written = await Promise.all(['orders/1', 'conflict', 'orders/2'].map((name) => store.has(`{shop}${name}`)));
    assert.deepEqual(written, [true, true, false]);
  } finally {
    await store.close();
    await cluster.close();
  }
}
