/**
 * Data written by each release opens intact. In the recorded clusters every partition moved from n3 to n4, and n2 was
 * killed before the last writes (see `record.js`).
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { BackupHeader } from '../../../src/api/backup/format.ts';
import { idOfSecret } from '../../../src/api/tokens.ts';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import { startCluster } from '../../start-cluster.ts';
import { all } from '../../client/support/intercepted.ts';
import { checkThroughAdapters } from './adapters.js';
import { recordedFile, releasesFrom, workingTree } from './builds.js';
import { sendInSession } from './record-level-2.js';
import { describeItem } from './record-level-3.js';
import { eventCount, eventsDefinition, userRecords, usersDefinition } from './record-level-4.js';
import {
  corruption,
  expectEntry,
  hex,
  leadAllFrom,
  readRecording,
  testKeys,
  useRecordedCluster,
  type Recording,
} from './recorded-cluster.ts';
import { openRecorded, useRecordedStore } from './recorded-store.ts';

/** Declares the tests of one release. */
export function testRecordedData(commit: string) {
  const isSince = (release: string) => releasesFrom(release).includes(commit);
  if (!isSince('ead60f5')) return oldestCluster();

  describe('its cluster, where n4 keeps its log in LevelDB', () => laterCluster(commit));
  if (isSince('996b77d4'))
    test('its embedded store opens with every key, and takes writes', () => expectEmbedded(commit));
  if (isSince('1d702b92'))
    describe('its shared directory, whose host and guest were killed', () => sharedDirectory(commit));
  test.each([
    ['restore', 'backup.ndjson.gz'],
    ['import', 'export.ndjson'],
  ] as const)('%s reads every key without a lease from its %s', (command, file) => expectLoaded(commit, command, file));
}

function oldestCluster() {
  const { store, logs } = useRecordedCluster('d795091');

  testKeys(store, readRecording('d795091'));

  test('the features of later levels work without finalizing', async () => {
    expect(await store.cluster.upgradeStatus()).toMatchObject({ state: 'finalized', activeLevel: 6 });
    expect(await store.increment('upgraded')).toMatchObject({ value: '1' });
  });

  test('no node reported corruption or was rebuilt from its peers', () => expect(logs()).not.toMatch(corruption));
}

type Session = { id: string; key: string; latest: { status: number; etag: string } };
type Level2 = Recording & {
  tokens: Record<'admin' | 'app' | 'revoked', string>;
  lease: { id: string; keys: string[] };
  lock: { name: string; token: number };
  session: Session;
  expiredSession: Session;
  transactions: Record<'finished' | 'decided' | 'prepared', string[]>;
  cursor: string;
};
type Level3 = Level2 & {
  /** `slowed` has a limit of its own, which is possible from version 0.7. */
  tokens: Record<'backup' | 'replaced' | 'overlapping' | 'rotated', string> & { slowed?: string };
  revokedCertificates: object[];
  embedded: { key: string; etag: string }[];
};

function connectWith(urls: string[], token: string) {
  const store = connect(urls, { token, timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  return store;
}

async function statusOf(url: string, token: string | undefined) {
  return (await fetch(url, { headers: token === undefined ? {} : { Authorization: `Bearer ${token}` } })).status;
}

/** In a cluster that was opened, or restored from a backup. */
async function expectLevel3Credentials(store: Store, { tokens }: Level3) {
  expect(await store.auth.getRole('limited')).toMatchObject({ read: ['app/'], rate: 500 });
  expect(await store.auth.getToken(tokens.backup)).toMatchObject({ roles: ['backup'] });
  const rotated = await store.auth.getToken(tokens.rotated);
  expect(rotated).toMatchObject({ id: idOfSecret(tokens.replaced), roles: ['limited'] });
  expect(rotated!.overlapEndsAt!.getTime() - rotated!.rotatedAt!.getTime()).toBe(3000 * 86_400_000);
  if (tokens.slowed !== undefined) {
    const limit = `limit-${idOfSecret(tokens.slowed)}`;
    expect(await store.auth.getToken(tokens.slowed)).toMatchObject({ roles: ['limited', limit], rate: 200 });
  }

  // Only a backup shows the revocation list.
  const file = gunzipSync(await buffer(store.backup({ credentials: true }))).toString();
  const { credentials } = JSON.parse(file.slice(0, file.indexOf('\n'))) as BackupHeader;
  expect(credentials?.revoked).toContain(idOfSecret(tokens.revoked));
}

function testLevel3(store: Store, urls: string[], level3: Level3) {
  const { tokens } = level3;

  test('rates, rotations, the backup role and the revocation list are kept', () =>
    expectLevel3Credentials(store, level3));

  test('every node accepts the secrets of a rotated token that have not ended', async () => {
    for (const url of urls) {
      const secrets = [tokens.replaced, tokens.overlapping, tokens.rotated];
      const statuses = secrets.map((secret) => statusOf(`${url}/v1/kv/app/detached?route=forward`, secret));
      expect(await Promise.all(statuses)).toEqual([401, 200, 200]);
    }
  });

  test('the revoked certificates are kept', async () => {
    const { revoked } = await store.cluster.certificates();
    expect(JSON.parse(JSON.stringify(revoked))).toEqual(level3.revokedCertificates);
  });

  test('the adapters find their sessions, rate limits, cached values and sublevels', () =>
    checkThroughAdapters(workingTree, urls[0], tokens.admin));
}

function laterCluster(commit: string) {
  const recording = readRecording(commit) as Level2;
  const { tokens, lease, lock, session, expiredSession, transactions } = recording;
  const { store, urls, restartAlone, logs } = useRecordedCluster(commit);
  const committed = [...transactions.finished, ...transactions.decided];

  test('decided transactions are completed, and undecided ones are aborted', async () => {
    const entries = await store.getMany([...committed, ...transactions.prepared]);
    expect(entries.map((entry) => entry?.text())).toEqual([
      ...committed.map(() => 'after'),
      ...transactions.prepared.map(() => 'before'),
    ]);
    for (const url of urls) {
      const metrics = async () =>
        (await fetch(`${url}/metrics`, { headers: { Authorization: `Bearer ${tokens.admin}` } })).text();
      await expect.poll(metrics).toMatch(/^flotilla_txn_unresolved 0$/m);
    }
  });

  test('a released watch cursor resumes with the writes of those transactions', async () => {
    const keys = [];
    for await (const { keyText } of store.watch({ prefix: 'account/', from: recording.cursor })) {
      if (keys.push(keyText) === committed.length) break;
    }
    expect(keys.toSorted()).toEqual(committed.toSorted());
  });

  testKeys(store, recording, 'account/');

  if (commit !== 'ead60f5') testLevel3(store, urls, recording as Level3);

  test('the replication factor and the generation of its restore are kept', async () => {
    expect((await store.status()).replication).toMatchObject({ target: 3 });
    expect((await store.get('restored'))?.etag).toMatch(/^"2-/);
  });

  test.each(recording.configs)(
    'as the leader, $nodeId has the sessions, the lease and the lock',
    async ({ nodeId }) => {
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
    },
  );

  test('every node requires a token, and knows the grants and the revocation', async () => {
    for (const url of urls) {
      const read = (token: string | undefined, key: string) => statusOf(`${url}/v1/kv/${key}?route=forward`, token);
      expect(await read(tokens.app, 'app/detached')).toBe(200);
      expect(await read(tokens.app, 'counter')).toBe(403);
      expect(await read(tokens.revoked, 'app/detached')).toBe(401);
      expect(await read(undefined, 'app/detached')).toBe(401);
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

  if (commit !== 'ead60f5') {
    test('without a quorum, a node serves metrics to the tokens in its released known-tokens.json', async () => {
      await restartAlone('known-tokens.json');
      await expect.poll(() => statusOf(`${urls[0]}/metrics`, tokens.admin)).toBe(200);
      expect(await statusOf(`${urls[0]}/metrics`, tokens.revoked)).toBe(503);
    });
  }
}

async function expectEmbedded(commit: string) {
  const store = await openRecorded(commit, 'embedded');
  const entries = [];
  for await (const item of store.scan({ metadata: true })) entries.push(describeItem(item));
  expect(entries).toEqual((readRecording(commit) as Level3).embedded);
  expect(await store.increment('first/counter', { keepLease: true })).toMatchObject({ value: '43' });
}

function sharedDirectory(commit: string) {
  let store: Store;
  useRecordedStore(commit, (opened) => (store = opened));

  test('its collections keep their records and indexes, and an interrupted build finishes', async () => {
    const users = collection(store, 'users', usersDefinition);
    const idsOf = async (items: AsyncIterable<{ id: string }>) => (await all(items)).map(({ id }) => id);
    for (const [id, value] of Object.entries(userRecords)) {
      expect(await users.by('email').get(value.email)).toMatchObject({ id, value });
    }
    expect(await idsOf(users.by('teamAge').list())).toEqual(['expiring', 'b/{o}b %', 'ada']);
    expect(await idsOf(users.by('adminJoined').list({ equals: true, gt: new Date(2000) }))).toEqual(['ada']);
    expect((await users.getRaw('expiring'))?.expiresAt).toBeDefined();
    await expect(users.insert('twin', userRecords.ada)).rejects.toMatchObject({ code: 'duplicate' });
    for (const id of Object.keys(userRecords)) await users.delete(id);
    expect([await store.count('users/unique/'), await store.count('users/index/')]).toEqual([0, 0]);

    const events = collection(store, 'events', eventsDefinition);
    await expect(events.by('at').count()).rejects.toMatchObject({ code: 'index_not_built' });
    await events.buildIndexes();
    expect(await events.by('at').count()).toBe(eventCount);
  });

  test('their locks are free, and a worker continues the jobs from every state', async () => {
    expect(await store.count('locks/')).toBe(0);
    const mail = queue<{ to: string }>(store, 'mail');
    expect(await mail.counts()).toMatchObject({ delayed: 1, dead: 1 });
    expect(await all(mail.deadLetters())).toMatchObject([{ id: 'dead', attempts: 1, error: 'status 503' }]);
    await mail.retry('dead');

    const runs: string[] = [];
    const worker = mail.work(({ id, data, attempt }) => void runs.push(`${id} ${data.to} ${attempt}`), {
      onError: () => undefined,
    });
    await expect.poll(() => store.count('mail/jobs/')).toBe(1);
    await worker.stop();
    const expected = ['dead dead 1', 'failed failed 2', 'guest guest 2', 'host host 2', 'waiting/{%} waiting 1'];
    expect(runs.toSorted()).toEqual(expected);
  });
}

function tokenNamesOf(commit: string): string[] {
  if (commit === 'ead60f5') return ['admin', 'app'];
  return ['admin', 'app', 'backup', 'rotated', ...(releasesFrom('b23f8b3b').includes(commit) ? ['slowed'] : [])];
}

async function expectLoaded(commit: string, command: 'restore' | 'import', file: string) {
  const recording = readRecording(commit) as Level2;
  const flags = command === 'restore' ? ['--credentials', '--pause-ttls'] : [];
  const cluster = await startCluster({ nodes: 1, partitions: 2 });
  onTestFinished(() => cluster.close());
  const { url } = cluster.nodes[0]!;
  const words = [command, recordedFile(commit, file), ...flags, '--server', url];
  await promisify(execFile)(process.execPath, [join(workingTree, 'dist/flotilla.js'), ...words]);

  const store = connectWith([url], recording.tokens.admin);
  const entries = recording.entries.filter(({ key }) =>
    ['app/leased/', 'locks/'].every((at) => !key.startsWith(hex(at))),
  );
  const keys = [];
  for await (const { key } of store.scan()) keys.push(hex(key));
  expect(keys).toEqual(entries.map(({ key }) => key));
  await Promise.all(entries.map((entry) => expectEntry(store, entry)));
  expect((await store.auth.listTokens()).map(({ name }) => name).toSorted()).toEqual(
    command === 'restore' ? tokenNamesOf(commit) : [],
  );
  if (command === 'restore' && commit !== 'ead60f5') await expectLevel3Credentials(store, recording as Level3);
}
