/**
 * The step of `record.js` that writes `members.tar.gz`, with the records that nodes have stored since version 0.9:
 *
 * - n1 and n2 have recorded that n3 is lost.
 * - n3 is marked as the member of a duplicate cluster.
 * - n4 is a store of its own, whose replication factor is automatic.
 *
 * `expected.json` has their settings, and the cursors of a watch of whole transactions.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { launch, load } from './builds.js';
import { until } from './record-level-2.js';

const member = (n) => ({ nodeId: `n${n}`, http: `http://127.0.0.1:${14760 + n}`, peer: `127.0.0.1:${14860 + n}` });
const bootstrap = { partitions: 2, replicationFactor: 3, nodes: [1, 2, 3].map(member) };
const configOf = (n) => ({ nodeId: `n${n}`, http: { port: 14760 + n }, peer: { port: 14860 + n }, bootstrap });
const single = { ...configOf(4), bootstrap: { partitions: 'auto', replicationFactor: 'auto', nodes: [member(4)] } };

export async function recordMembers(build, out) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const start = async (config) => {
    const { node, ready } = await launch(build, directory, config);
    await ready;
    return node;
  };
  const { connect } = await load(build, 'client/connect.js');
  const configs = [1, 2, 3].map(configOf);

  const nodes = await Promise.all(
    configs.map((config) => start({ ...config, placement: { replaceDownAfterMs: 1000 } })),
  );
  const store = connect(member(1).http, { timeoutMs: 60_000 });
  const cursors = await issueCursors(build, store);
  await nodes[2].kill('SIGTERM');
  const { markDuplicate } = await load(build, 'storage/directory/duplicate-marker.js');
  markDuplicate(join(directory, 'n3'), (await store.status()).clusterId, { nodeId: 'n1', clusterId: 'original' });
  await until(async () => (await waitingChanges(member(1).http)).length > 0);
  await store.close();
  await Promise.all(nodes.map((node) => node.kill('SIGTERM')));

  const alone = await start(single);
  const own = connect(`127.0.0.1:${single.http.port}`, { timeoutMs: 60_000 });
  await own.set('key', 'value');
  await own.close();
  await alone.kill('SIGTERM');

  writeFileSync(join(directory, 'expected.json'), JSON.stringify({ configs, single, cursors }));
  const members = ['n1', 'n2', 'n3', 'n4', 'expected.json'];
  execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'members.tar.gz'), '-C', directory, ...members]);
  rmSync(directory, { recursive: true });
}

export async function waitingChanges(url) {
  return (await (await fetch(`${url}/v1/cluster/operations`)).json()).waiting ?? [];
}

/**
 * Cursors of versions 3 and 4, before three writes of which the second has been sent. A node issues them only in a race,
 * so the release's own code formats them here, and its node confirms their meaning.
 */
async function issueCursors(build, store) {
  const { formatCursor, parseCursor } = await load(build, 'server/service/watch/cursor.js');
  const before = await store.watchCursor({ prefix: 'watched/' });
  await store.set('watched/{tag}/first', '');
  const { etag } = await store.set('watched/{tag}/sent', '');
  await store.set('watched/{tag}/last', '');

  const { partition } = await store.cluster.locate('watched/{tag}/sent');
  const overtaking = new Map([[partition, new Set([Number(/-(\d+)/.exec(etag)[1])])]]);
  const cursor = { ...parseCursor({ type: 'prefix', bytes: Buffer.from('watched/') }, before), overtaking };
  const name = Buffer.from(before, 'base64url').subarray(1, 9);
  const cursors = {
    overtaking: formatCursor(name, cursor),
    syncDue: formatCursor(name, { ...cursor, isSyncDue: true }),
  };
  await checkCursors(store, cursors);
  return cursors;
}

export async function checkCursors(store, { overtaking, syncDue }) {
  const eventsAfter = async (from) => {
    const events = [];
    for await (const event of store.watch({
      prefix: 'watched/',
      transactions: true,
      initial: from === syncDue,
      from,
    })) {
      events.push(event.changes?.[0].keyText.split('/').at(-1) ?? event.type);
      if (events.includes('last')) return events;
    }
  };
  assert.deepEqual(await eventsAfter(overtaking), ['first', 'last']);
  assert.deepEqual(await eventsAfter(syncDue), ['synced', 'first', 'last']);
}
