/**
 * Data written by each release opens intact. In the recorded clusters every partition moved from n3 to n4, and n2 was
 * killed before the last writes (see `support/record.js`).
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { startCluster } from '../../src/testing/cluster.ts';
import { workingTree } from './support/builds.js';
import { sendInSession } from './support/record-level-2.js';
import {
  expectEntry,
  hex,
  leadAllFrom,
  readRecording,
  recordedFile,
  testKeys,
  useRecordedCluster,
  type Recording,
} from './support/recorded-cluster.ts';

const corruption = /"level":[56]0|quarantin|set aside|corrupt/i;

describe('d795091', () => {
  const { store, logs } = useRecordedCluster('d795091');

  testKeys(store, readRecording('d795091'));

  test('no node reported corruption or was rebuilt from its peers', () => expect(logs()).not.toMatch(corruption));
});

type Session = { id: string; key: string; latest: { status: number; etag: string } };
const level2 = readRecording('ead60f5') as Recording & {
  tokens: Record<'admin' | 'app' | 'revoked', string>;
  lease: { id: string; keys: string[] };
  lock: { name: string; token: number };
  session: Session;
  expiredSession: Session;
  transactions: Record<'finished' | 'decided' | 'prepared', string[]>;
  cursor: string;
};
const { tokens, lease, lock, session, expiredSession, transactions } = level2;

function connectWith(urls: string[], token: string) {
  const store = connect(urls, { token, timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  return store;
}

describe('ead60f5, where n4 keeps its log in LevelDB', () => {
  const { store, urls, logs } = useRecordedCluster('ead60f5');
  const committed = [...transactions.finished, ...transactions.decided];

  test('decided transactions are completed, and an undecided one is aborted', async () => {
    const entries = await store.getMany([...committed, ...transactions.prepared]);
    expect(entries.map((entry) => entry?.text())).toEqual(['after', 'after', 'after', 'after', 'before', 'before']);
    for (const url of urls) {
      const metrics = async () =>
        (await fetch(`${url}/metrics`, { headers: { Authorization: `Bearer ${tokens.admin}` } })).text();
      await expect.poll(metrics).toMatch(/^flotilla_txn_unresolved 0$/m);
    }
  });

  test('a released watch cursor resumes with the writes of those transactions', async () => {
    const keys = [];
    for await (const { keyText } of store.watch({ prefix: 'account/', from: level2.cursor })) {
      if (keys.push(keyText) === committed.length) break;
    }
    expect(keys.toSorted()).toEqual(committed.toSorted());
  });

  testKeys(store, level2, 'account/');

  test('the replication factor and the generation of its restore are kept', async () => {
    expect((await store.status()).replication).toMatchObject({ target: 3 });
    expect((await store.get('restored'))?.etag).toMatch(/^"2-/);
  });

  test.each(level2.configs)('as the leader, $nodeId has the sessions, the lease and the lock', async ({ nodeId }) => {
    await leadAllFrom(store, nodeId);
    const send = (recorded: Session, sequence: number) => sendInSession(urls[0], tokens.admin, recorded, sequence);
    expect(await send(session, 2)).toEqual(session.latest);
    expect(await send(session, 1)).toMatchObject({ status: 410 });
    expect(await send(expiredSession, 3)).toMatchObject({ status: 410 });

    const app = connectWith(urls, tokens.app);
    expect(await app.leases.keepAlive(lease.id)).toMatchObject({ ttlMs: 86_400_000 });
    expect((await app.leases.get(lease.id, { keys: true }))?.keys?.toSorted()).toEqual(lease.keys);
    expect(await app.locks.get(lock.name)).toMatchObject({
      holder: { token: lock.token, value: 'holder' },
      waiters: 1,
    });
  });

  test('every node requires a token, and knows the grants and the revocation', async () => {
    for (const url of urls) {
      const statusOf = async (token: string | undefined, key: string) => {
        const headers = token === undefined ? {} : { Authorization: `Bearer ${token}` };
        return (await fetch(`${url}/v1/kv/${key}?route=forward`, { headers })).status;
      };
      expect(await statusOf(tokens.app, 'app/detached')).toBe(200);
      expect(await statusOf(tokens.app, 'counter')).toBe(403);
      expect(await statusOf(tokens.revoked, 'app/detached')).toBe(401);
      expect(await statusOf(undefined, 'app/detached')).toBe(401);
    }
  });

  test('revoking the lease deletes its keys, but not one that was detached', async () => {
    await store.leases.revoke(lease.id);
    expect(await store.getMany(lease.keys)).toEqual(lease.keys.map(() => undefined));
    expect((await store.get('app/detached'))?.text()).toBe('outlives the lease');
  });

  test('the lock passes to its waiter with a higher token', async () => {
    await store.leases.revoke((await store.locks.get(lock.name)).holder!.lease);
    const { holder } = await store.locks.get(lock.name);
    expect(holder?.value).toBe('waiter');
    expect(holder?.token).toBeGreaterThan(lock.token);
  });

  test('no node reported corruption or was rebuilt from its peers', () => expect(logs()).not.toMatch(corruption));
});

test.each([
  ['restore', 'backup.ndjson.gz', ['--credentials'], ['admin', 'app']],
  ['import', 'export.ndjson', [], []],
])('%s reads every key without a lease from the %s of ead60f5', async (command, file, flags, tokenNames) => {
  const cluster = await startCluster({ nodes: 1, partitions: 2 });
  onTestFinished(() => cluster.close());
  const { url } = cluster.nodes[0]!;
  const words = [command, recordedFile('ead60f5', file), ...flags, '--server', url];
  await promisify(execFile)(process.execPath, [join(workingTree, 'dist/flotilla.js'), ...words]);

  const store = connectWith([url], tokens.admin);
  const entries = level2.entries.filter(({ key }) => ['app/leased/', 'locks/'].every((at) => !key.startsWith(hex(at))));
  const keys = [];
  for await (const { key } of store.scan()) keys.push(hex(key));
  expect(keys).toEqual(entries.map(({ key }) => key));
  for (const entry of entries) await expectEntry(store, entry);
  expect((await store.auth.listTokens()).map(({ name }) => name).toSorted()).toEqual(tokenNames);
});
