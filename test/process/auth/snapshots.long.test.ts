/** The id of a snapshot shows nothing that its holder's token may not read now. */
import { beforeAll, expect, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';

const forbidden = { code: 'forbidden' };
const keysOf = async (items: AsyncIterable<{ keyText: string }>) =>
  (await Array.fromAsync(items)).map(({ keyText }) => keyText);

let cluster: SecureTestCluster;
let admin: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 3, secure: true });
  admin = connectWith(cluster.token);
  for (const key of ['mine/1', 'mine/2', 'theirs/1', 'zone/1']) await admin.set(key, 'v');
  await admin.set('mine/leased', 'v', { lease: await admin.lease() });
  return () => admin.close().finally(() => cluster.close());
});

function connectWith(token: string): Store {
  return connect(cluster.nodes[0]!.url, { token, tls: { ca: cluster.ca }, timeoutMs: 60_000 });
}

async function withRole(role: string, read?: string[]): Promise<Store> {
  if (read !== undefined) await admin.auth.putRole(role, { read });
  return connectWith((await admin.auth.createToken({ name: role, roles: [role] })).token);
}

it("every read of another token's snapshot needs a grant, at the time of the read", async () => {
  await using reader = await withRole('reader', ['mine/']);
  await using whole = await admin.snapshot('');
  await using snapshot = await reader.snapshot('', { id: whole.id });
  expect(await keysOf(snapshot.scan('mine/'))).toEqual(['mine/1', 'mine/2', 'mine/leased']);
  await expect(keysOf(snapshot.scan())).rejects.toMatchObject(forbidden);
  await expect(snapshot.count('theirs/')).rejects.toMatchObject(forbidden);
  await expect(snapshot.getMany(['mine/1', 'theirs/1'])).rejects.toMatchObject(forbidden);

  await admin.auth.putRole('reader', { read: ['zone/'] });
  await expect(snapshot.get('mine/1')).rejects.toMatchObject(forbidden);
  await expect(reader.snapshot('mine/')).rejects.toMatchObject(forbidden);
});

it('a long getMany works for a token whose grants lie apart', async () => {
  await using reader = await withRole('apart', ['mine/', 'zone/']);
  const keys = ['mine/1', 'zone/1', ...Array.from({ length: 1000 }, (_, n) => `zone/absent/${n}`)];
  expect((await reader.getMany(keys)).filter(Boolean)).toHaveLength(2);
});

it('the backup role lists a snapshot without its leased keys, and reads nothing else', async () => {
  await using backup = await withRole('backup');
  await using snapshot = await backup.snapshot('mine/');
  expect(await keysOf(snapshot.scan({ pageSize: 1, reverse: true }))).toEqual(['mine/2', 'mine/1']);
  await expect(snapshot.get('mine/leased')).rejects.toMatchObject(forbidden);
  await expect(snapshot.count()).rejects.toMatchObject(forbidden);
  await expect(snapshot.page({ delimiter: 'e' })).rejects.toMatchObject(forbidden);
  await expect(keysOf(backup.scan('mine/'))).rejects.toMatchObject(forbidden);
});
