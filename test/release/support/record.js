/**
 * Pins a release: `node test/release/support/record.js BUILD OUT`, where BUILD is a built checkout of the released
 * commit. Writes its public surface, the data directories of a cluster it ran, and what that cluster acknowledged.
 * Run it once per release; a recorded release never changes.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { launch, load } from './builds.js';
import { surfaces } from './surface.js';

const [build, out] = process.argv.slice(2).map((path) => resolve(path));
mkdirSync(out, { recursive: true });
for (const [name, describe] of Object.entries(surfaces)) {
  writeFileSync(join(out, `${name}.txt`), `${[...new Set(await describe(build))].sort().join('\n')}\n`);
}

// Addresses are stored with the data. These ports lie below the range from which test clusters choose.
const member = (n) => ({ nodeId: `n${n}`, http: `http://127.0.0.1:${14700 + n}`, peer: `127.0.0.1:${14800 + n}` });
const bootstrap = { partitions: 4, replicationFactor: 3, nodes: [1, 2, 3].map(member) };
const configOf = (n) => ({
  nodeId: `n${n}`,
  http: { port: 14700 + n },
  peer: { port: 14800 + n },
  // Short logs, so that they are compacted and the new node is filled by snapshots.
  raft: { logKeepEntries: 10, compactEntriesMin: 10, compactEntriesMax: 20 },
  ...(n <= 3 ? { bootstrap } : { join: [member(1).http] }),
});

const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
const start = async (n) => {
  const { node, ready } = await launch(build, directory, configOf(n));
  await ready;
  return node;
};
const [n1, n2, n3] = await Promise.all([1, 2, 3].map(start));
const store = (await load(build, 'client/connect.js')).connect(member(1).http, { timeoutMs: 60_000 });

const hex = (data) => Buffer.from(data).toString('hex');
const entries = new Map();
const put = async (key, value, options = {}) => {
  const { etag } = await store.set(key, value, options);
  entries.set(hex(key), { key: hex(key), value: hex(value), etag, options });
};
const writeEveryKind = async (phase) => {
  await put(Buffer.from([0, 255, 128, ...Buffer.from(phase)]), Buffer.from([255, 0, 254, 10]));
  await put(`${phase}/ключ/🚤`, '{"a":1}', { contentType: 'application/json' });
  await put(`${phase}/empty`, '');
  await put(`${phase}/ttl`, 'expires', { ttl: 86_400 });
  await put(`${phase}/once`, 'paid', { idempotencyKey: `payment-${phase}` });
  await store.set(`${phase}/expired`, 'gone', { ttl: '1ms' });
  await store.set(`${phase}/deleted`, 'gone');
  await store.delete(`${phase}/deleted`);
  await Promise.all([0, 1, 2].map((index) => put(`{tag}/${phase}/${index}`, phase)));
};

await writeEveryKind('before-move');
for (let index = 0; index < 200; index += 1) await put(`overwritten/${index % 20}`, `value ${index}`);

const n4 = await start(4);
await store.cluster.removeNode('n3');
while ((await store.status()).nodes.find(({ nodeId }) => nodeId === 'n3').state !== 'removed') await sleep(200);
await n3.kill();
await writeEveryKind('after-move');

// A restart makes LevelDB write table files.
await n1.kill('SIGTERM');
await n1.start();
const { clusterId } = await store.status();
const batch = {
  operations: [0, 1, 2, 3, 4, 5].map((index) => ({ op: 'put', key: `batch/${index}`, value: 'batched' })),
  idempotencyKey: 'batch',
};
batch.etags = (await store.batch(batch.operations, { idempotencyKey: batch.idempotencyKey })).map(({ etag }) => etag);
batch.operations.forEach(({ key, value }, index) => {
  entries.set(hex(key), { key: hex(key), value: hex(value), etag: batch.etags[index], options: {} });
});
await writeEveryKind('before-crash');
await n2.kill('SIGKILL');
await writeEveryKind('after-crash');
await store.close();
await Promise.all([n1.kill('SIGTERM'), n4.kill('SIGTERM')]);

execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'data.tar.gz'), '-C', directory, 'n1', 'n2', 'n4']);
const sorted = [...entries.keys()].sort().map((key) => entries.get(key));
writeFileSync(
  join(out, 'data.json'),
  JSON.stringify({ clusterId, configs: [1, 2, 4].map(configOf), batch, entries: sorted }),
);
rmSync(directory, { recursive: true });
