/** The steps of `record.js` that create the records of feature level 2. Each returns what the data test needs. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { load } from './builds.js';

export async function until(condition) {
  const deadline = performance.now() + 300_000;
  while (!(await condition())) {
    assert(performance.now() < deadline, `timed out waiting for ${condition}`);
    await sleep(200);
  }
}

export function untilSplit(store, count) {
  return until(async () => {
    const partitioning = await store.cluster.partitioning();
    return partitioning.count === count && partitioning.splits.length === 0;
  });
}

/** Stores a restore record, a second generation and a changed replication factor. */
export async function restoreAndReplicate(build, store) {
  const source = await (await load(build, 'testing/cluster.js')).startCluster({ nodes: 1, partitions: 1 });
  const client = (await load(build, 'client/connect.js')).connect(source.nodes[0].url);
  await client.set('restored', 'from a backup');
  await store.restore(client.backup());
  await source.close();
  await store.cluster.setReplicas(3);
  await until(async () => {
    const { partitions } = await store.status();
    return partitions.every(({ replicas }) => replicas.length === 3) && (await store.cluster.operations()).length === 0;
  });
}

export async function createTokens(store) {
  await store.auth.putRole('app', { read: ['app/', 'locks/'], write: ['app/', 'locks/'] });
  const create = async (name, role) => (await store.auth.createToken({ name, roles: [role] })).token;
  const tokens = { admin: await create('admin', 'admin'), app: await create('app', 'app') };
  const revoked = await create('revoked', 'app');
  await store.auth.revokeToken(revoked);
  return { ...tokens, revoked };
}

const authorization = (token) => (token === undefined ? {} : { Authorization: `Bearer ${token}` });

/** Sends request `sequence` of a session. The data test repeats such requests. */
export async function sendInSession(url, token, { id, key }, sequence) {
  const response = await globalThis.fetch(`${url}/v1/kv/${key}?route=forward`, {
    method: 'PUT',
    headers: { ...authorization(token), 'Idempotency-Key': `flotilla-session:${id}:0:${sequence}` },
    body: `request ${sequence}`,
  });
  await response.arrayBuffer();
  return { status: response.status, etag: response.headers.get('ETag') };
}

/** Makes two requests. The second releases the result of the first. */
export async function useSession(url, token, key = 'session/current') {
  const headers = authorization(token);
  const { id } = await (await globalThis.fetch(`${url}/v1/sessions`, { method: 'POST', headers })).json();
  await sendInSession(url, token, { id, key }, 1);
  const latest = await sendInSession(url, token, { id, key }, 2);
  assert.equal(latest.status, 200);
  return { id, key, latest };
}

/** Takes about two minutes, the shortest life of a session's record. */
export async function expireSession(url, token) {
  const session = await useSession(url, token, 'session/expired');
  await until(async () => (await sendInSession(url, token, session, 2)).status === 410);
  return session;
}

/** A lease with keys in every partition, and a lock with a holder and a waiter. The store must stay open. */
export async function holdLeaseAndLock(store) {
  const { id } = await store.leases.grant({ ttl: '24h' });
  const keys = Array.from({ length: 16 }, (_, index) => `app/leased/${String(index).padStart(2, '0')}`);
  for (const key of [...keys, 'app/detached']) await store.set(key, 'leased', { lease: id });
  await store.set('app/detached', 'outlives the lease');

  const { token } = await store.lock('report', { ttl: '24h', value: 'holder' });
  store.lock('report', { ttl: '24h', value: 'waiter' }).catch(() => undefined);
  await until(async () => (await store.locks.get('report')).waiters === 1);
  return { lease: { id, keys }, lock: { name: 'report', token } };
}

export async function useOperations(store) {
  await store.increment('counter', 41);
  await store.increment('counter');
  await store.set('touched', 'first', { ttl: '1h' });
  await store.touch('touched', '24h');
  await store.set('touched', 'second', { keepTtl: true });
}
