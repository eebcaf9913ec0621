/** Both adapters on a cluster that requires TLS and tokens, with a token for only their own namespaces. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { KeyvFlotilla } from '../../../src/libraries/adapters/keyv.ts';
import { FlotillaLevel } from '../../../src/libraries/adapters/level.ts';
import { connect, type ConnectOptions } from '../../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { loadKeyv } from './versions.ts';

let cluster: SecureTestCluster;
let url: string;
let options: ConnectOptions;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 2, secure: true });
  url = cluster.nodes[0]!.url;
  options = { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 30_000 };
  const admin = connect(url, options);
  const prefixes = ['level/{mine}/', 'keyv/mine/'];
  await admin.auth.putRole('app', { read: prefixes, write: prefixes });
  const { token } = await admin.auth.createToken({ name: 'app', roles: ['app'] });
  await admin.close();
  options = { ...options, token };
});
afterAll(() => cluster.close());

it('Level needs a grant for its namespace and no other', async () => {
  const db = new FlotillaLevel(url, { ...options, namespace: 'mine' });
  onTestFinished(() => db.close());
  await db.batch(['a', 'b'].map((key) => ({ type: 'put', key, value: key })));
  expect(await db.keys({ reverse: true }).all()).toEqual(['b', 'a']);
  await db.clear();
  expect(await db.hasMany(['a', 'b'])).toEqual([false, false]);

  const other = new FlotillaLevel(url, { ...options, namespace: 'mine2' });
  await expect(other.open()).rejects.toMatchObject({ code: 'LEVEL_DATABASE_NOT_OPEN', cause: { status: 403 } });
});

it.each(['keyv', 'keyv-6'])('%s needs a grant for its namespace and no other', async (name) => {
  const Keyv = loadKeyv(name);
  const keyv = new Keyv(new KeyvFlotilla(url, options), { namespace: 'mine', throwOnErrors: true });
  onTestFinished(() => keyv.disconnect());
  await keyv.set('a', 1);
  expect((await keyv.iterator!(undefined).next()).value).toEqual(['a', 1]);
  await keyv.clear();
  expect(await keyv.get('a')).toBeUndefined();

  keyv.namespace = 'mine2';
  await expect(keyv.set('a', 1)).rejects.toMatchObject({ status: 403 });
});
