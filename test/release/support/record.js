/**
 * Pins a release: `node test/release/support/record.js BUILD OUT`, where BUILD is a built checkout of the released
 * commit. Writes its public surface, types and table columns, the data directories of a cluster it ran, what that
 * cluster acknowledged, a backup and an export of it, an archive, and the directories of embedded stores, of unfinished
 * and abandoned splits, of a cluster in zones and of one with a lost member. Run it once per release; a recorded release
 * never changes.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { writeThroughAdapters } from './adapters.js';
import { launch, load } from './builds.js';
import { recordColumns } from './columns.js';
import { recordAbandoned } from './record-abandoned.js';
import { recordArchive } from './record-archive.js';
import * as level2 from './record-level-2.js';
import * as level3 from './record-level-3.js';
import * as level4 from './record-level-4.js';
import { recordMembers } from './record-members.js';
import { recordSplits } from './record-splits.js';
import { recordSurface } from './record-surface.js';
import { openAccounts, stallableCopy, stallTransactions } from './record-transactions.js';
import { recordTypes } from './record-types.js';
import { recordZones } from './record-zones.js';

const [build, out] = process.argv.slice(2).map((path) => resolve(path));
mkdirSync(out, { recursive: true });
await recordSurface(build, out);
await recordColumns(build, out);
recordTypes(build, out);
const embedded = await level3.recordEmbedded(build, out);
await level4.recordShared(build, out);
await recordSplits(build, out);
await recordAbandoned(build, out);
await recordArchive(build, out);
await recordZones(build, out);
await recordMembers(build, out);

// Addresses are stored with the data. These ports lie below the range from which test clusters choose.
const member = (n) => ({ nodeId: `n${n}`, http: `http://127.0.0.1:${14710 + n}`, peer: `127.0.0.1:${14810 + n}` });
const bootstrap = { partitions: 4, replicationFactor: 1, nodes: [1, 2, 3].map(member) };
const configOf = (n) => ({
  nodeId: `n${n}`,
  http: { port: 14710 + n },
  peer: { port: 14810 + n },
  // Short logs, so that they are compacted and the new node needs snapshots.
  raft: { logKeepEntries: 10, compactEntriesMin: 10, compactEntriesMax: 20 },
  storage: { logStore: n === 4 ? 'leveldb' : 'wal' },
  ...(n <= 3 ? { bootstrap } : { join: [member(1).http] }),
});

const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
const stallable = stallableCopy(build, directory);
const start = async (n, settings = {}) => {
  const { node, ready } = await launch(stallable.build, directory, { ...configOf(n), ...settings });
  await ready;
  return node;
};
const { connect } = await load(build, 'client/connect.js');
const url = member(1).http;
const open = (token) => connect(url, { timeoutMs: 60_000, token });

// The first run forgets idempotency records early, which gives a partition a session horizon. Only this run
// has peer TLS, which revoking a certificate needs, so that the recording holds no certificate that could expire.
const tlsOf = await level3.issueCertificates(build, directory);
const firstRun = await Promise.all(
  [1, 2, 3].map(async (n) => start(n, { state: { idempotencyRetentionMs: 1000 }, tls: await tlsOf(`n${n}`) })),
);
await level2.restoreAndReplicate(build, open());
const tokens = { ...(await level2.createTokens(open())), ...(await level3.createTokens(open())) };
const expiredSession = await level2.expireSession(url, tokens.admin);
const revokedCertificates = await level3.revokeCertificates(open(tokens.admin));
await Promise.all(firstRun.map((node) => node.kill('SIGTERM')));
const [n1, n2, n3] = await Promise.all([1, 2, 3].map((n) => start(n)));
const store = open(tokens.admin);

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
// Written before the move, so that snapshots carry these records to n4.
const { lease, lock } = await level2.holdLeaseAndLock(open(tokens.app));
const session = await level2.useSession(url, tokens.admin);
await store.set(lease.keys[0], 'kept in a snapshot', { keepLease: true });
const transactions = await openAccounts(store);
await writeThroughAdapters(build, url, tokens.admin);
for (let index = 0; index < 200; index += 1) await put(`overwritten/${index % 20}`, `value ${index}`);

const n4 = await start(4);
await store.cluster.removeNode('n3');
while ((await store.status()).nodes.find(({ nodeId }) => nodeId === 'n3').state !== 'removed') await sleep(200);
await n3.kill();
await store.auth.enable({ insecure: true });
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

await level2.useOperations(store);
await store.set(lease.keys[1], 'kept in the log', { keepLease: true });
await level4.incrementLeased(store, lease);
for await (const { key } of store.scan()) {
  const { value, etag, contentType, expiresAt } = await store.get(key);
  const options = { contentType, ...(expiresAt && { ttl: 3600 * Math.round((expiresAt - Date.now()) / 3_600_000) }) };
  if (!entries.has(hex(key))) entries.set(hex(key), { key: hex(key), value: hex(value), etag, options });
}
for (const [command, ...words] of [
  ['backup', join(out, 'backup.ndjson.gz'), '--credentials'],
  ['export', '--output', join(out, 'export.ndjson')],
]) {
  execFileSync(process.execPath, [join(build, 'dist/flotilla.js'), command, ...words, '--server', url], {
    env: { ...process.env, FLOTILLA_TOKEN: tokens.admin },
  });
}
const cursor = await store.watchCursor({ prefix: 'account/' });
await stallTransactions(store, transactions, stallable);
await Promise.all([n1.kill('SIGKILL'), n4.kill('SIGKILL')]);

execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'data.tar.gz'), '-C', directory, 'n1', 'n2', 'n4']);
const sorted = [...entries.keys()].sort().map((key) => entries.get(key));
const stored = { tokens, lease, lock, session, expiredSession, transactions, cursor, revokedCertificates, embedded };
writeFileSync(
  join(out, 'data.json'),
  JSON.stringify({ clusterId, configs: [1, 2, 4].map(configOf), batch, entries: sorted, ...stored }),
);
rmSync(directory, { recursive: true });
// Closing the stores would try to revoke their leases.
process.exit(0);
