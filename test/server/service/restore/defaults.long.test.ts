/** What a backup and a restore do without options, through the client and the routes of a real node. */
import { buffer } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { encodeHeader, type BackupCredentials } from '../../../../src/api/backup/format.ts';
import { readBackup } from '../../../../src/api/backup/reader.ts';
import { newToken, tokenHash, tokenIdOf } from '../../../../src/api/tokens.ts';
import { connect, type Store } from '../../../../src/client/connect.ts';
import { open } from '../../../../src/embedded/open.ts';
import { backupOf, record, sampleHeader } from '../../../api/backup/support.ts';
import { startCluster } from '../../../start-cluster.ts';

const hourMs = 3_600_000;
const takenAgo = (ms: number): { createdAt: string } => ({ createdAt: new Date(Date.now() - ms).toISOString() });

async function emptyStore(): Promise<Store> {
  const store = await open();
  onTestFinished(() => store.close());
  return store;
}

async function secureStore() {
  const cluster = await startCluster({ nodes: 1, partitions: 1, secure: true });
  const admin = connect(cluster.nodes[0]?.url ?? '', { tls: { ca: cluster.ca }, token: cluster.token });
  onTestFinished(async () => {
    await admin.close();
    await cluster.close();
  });
  return { cluster, admin };
}

describe('TTLs', () => {
  const records = [
    record('ended', 'v', { ttlMs: hourMs / 2 }),
    record('running', 'v', { ttlMs: 3 * hourMs }),
    record('permanent', 'v'),
  ];
  const hoursLeft = async (store: Store, key: string): Promise<number> =>
    (((await store.get(key))?.expiresAt?.getTime() ?? NaN) - Date.now()) / hourMs;

  test('the time since the backup counts', async () => {
    const store = await emptyStore();
    const restored = await store.restore(await backupOf(records, takenAgo(hourMs)));
    expect(await store.get('ended')).toBeUndefined();
    expect(await hoursLeft(store, 'running')).toBeCloseTo(2, 1);
    expect(restored).toMatchObject({ keys: 2, bytes: 18, expiredKeys: 1 });
  });

  test('pauseTtls gives each key what it had left', async () => {
    const store = await emptyStore();
    const restored = await store.restore(await backupOf(records, takenAgo(hourMs)), { pauseTtls: true });
    expect(restored).toMatchObject({ keys: 3, expiredKeys: 0 });
    expect(await hoursLeft(store, 'ended')).toBeCloseTo(0.5, 1);
  });

  test('a backup whose keys have all expired leaves an empty store that serves', async () => {
    const store = await emptyStore();
    const restored = await store.restore(await backupOf(records.slice(0, 2), takenAgo(4 * hourMs)));
    expect([restored.keys, restored.expiredKeys, await store.count()]).toEqual([0, 2, 0]);
  });

  test('a clock that is a little behind the backup lengthens no TTL', async () => {
    const store = await emptyStore();
    await store.restore(await backupOf(records, takenAgo(-50_000)));
    expect(await hoursLeft(store, 'running')).toBeLessThan(3 + 10 / 3600);
  });

  test('a clock that is far behind is refused, unless TTLs are paused or the backup has none', async () => {
    const file = await backupOf(records, takenAgo(-hourMs));
    const store = await emptyStore();
    await expect(store.restore(file)).rejects.toThrow(/Correct the clock, or pass --pause-ttls/);
    expect((await store.restore(file, { pauseTtls: true })).keys).toBe(3);
    const other = await emptyStore();
    expect((await other.restore(await backupOf(records.slice(2), takenAgo(-hourMs)))).keys).toBe(1);
  });
});

describe('roles and tokens', () => {
  const secret = newToken();
  const credentials: BackupCredentials = {
    roles: [{ name: 'shop', read: [''], write: [] }],
    tokens: [{ hash: tokenHash(secret), name: 'shop', roles: ['shop'], createdAt: 1, expiresAt: 0 }],
    bootstrapped: [],
    revoked: [],
  };
  const records = [record('a', '1')];

  test('a backup has them, unless the caller omits them', async () => {
    const { cluster, admin } = await secureStore();
    const credentialsOf = async (file: Buffer): Promise<unknown> => (await readBackup([file])).header.credentials;
    expect(await credentialsOf(await buffer(admin.backup()))).toMatchObject({
      tokens: expect.arrayContaining([expect.objectContaining({ hash: tokenHash(cluster.token) })]) as unknown,
    });
    expect(await credentialsOf(await buffer(admin.backup({ credentials: false })))).toBeUndefined();
  });

  test('a cluster with tokens needs a choice, and serves on without one', async () => {
    const { admin } = await secureStore();
    const file = await backupOf(records, { credentials });
    await expect(admin.restore(file)).rejects.toThrow(/--credentials.*--no-credentials/);
    expect(await admin.count()).toBe(0);
    const restored = await admin.restore(file, { credentials: false });
    expect([restored.credentials, restored.warnings]).toEqual(['skipped', undefined]);
    expect(await admin.auth.getRole('shop')).toBeUndefined();
  });

  test('so does a cluster that has tokens and does not require them yet', async () => {
    const store = await emptyStore();
    await store.restore(await backupOf([], { credentials }), { credentialsOnly: true });
    await expect(store.restore(await backupOf(records, { credentials }))).rejects.toThrow('--no-credentials');
  });

  test('a cluster without tokens needs no choice, and does not get them', async () => {
    const store = await emptyStore();
    const restored = await store.restore(await backupOf(records, { credentials }));
    expect([restored.credentials, restored.warnings]).toEqual(['skipped', undefined]);
    expect(await store.auth.getRole('shop')).toBeUndefined();
  });

  test('the backup of a store without any needs no choice', async () => {
    const { admin } = await secureStore();
    const restored = await admin.restore((await emptyStore()).backup());
    expect([restored.credentials, restored.warnings]).toEqual(['absent', undefined]);
  });

  test('a restore that would leave no admin token is refused', async () => {
    const { cluster, admin } = await secureStore();
    const revoked = [tokenIdOf(tokenHash(cluster.token))];
    const file = await backupOf(records, { credentials: { ...credentials, revoked } });
    await expect(admin.restore(file, { credentials: true })).rejects.toThrow('no admin token');
    expect(await admin.count()).toBe(0);
  });

  test('credentialsOnly cannot be combined with options that it would ignore', async () => {
    const store = await emptyStore();
    const file = await backupOf(records, { credentials });
    for (const other of [{ credentials: false }, { pauseTtls: true }]) {
      await expect(store.restore(file, { credentialsOnly: true, ...other })).rejects.toThrow('credentials_only');
    }
  });
});

test('a node refuses a value that is far above its limit before all of it has arrived', async () => {
  const store = await emptyStore();
  const start = Buffer.from(`${encodeHeader(sampleHeader)}{"keyBase64":"YQ==","valueBase64":"`);
  const unfinished = [start, Buffer.alloc(4 * 1024 * 1024, 'A')];
  await expect(store.restore(unfinished)).rejects.toMatchObject({ code: 'value_too_large' });
});
