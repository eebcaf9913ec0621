import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { connect } from 'flotilla';
import { startCluster } from 'flotilla/testing';
import { timeoutMs } from './support.js';

const cluster = await startCluster({ nodes: 3, partitions: 2, timeoutMs: 2 * timeoutMs });
const store = connect(
  cluster.nodes.map(({ url }) => url),
  { timeoutMs },
);
await store.set('before', 'the kill');

const [killed, stopped] = cluster.nodes;
await killed.kill();
await store.set('after', 'the kill');
await killed.restart();

await stopped.kill('SIGTERM');
assert.deepEqual(await stopped.exited(), { code: 0, signal: null });
for (const key of ['before', 'after']) assert.equal((await store.get(key)).text(), 'the kill');
assert.throws(() => killed.pause(), /cannot be paused on Windows/);

await store.close();
await cluster.close();
assert.equal(existsSync(cluster.dataRoot), false);
