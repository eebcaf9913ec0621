/** Calls that hand work to a partition's leader, in a cluster with nodes of the newest release and of today. */
import { expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();
const timeoutMs = 60_000;
const ttl = 600;

interface Deleter {
  revoke(lease: string): Promise<unknown>;
  deletePrefix(prefix: string): Promise<unknown>;
}

/** Sends the calls to one node. The client would choose the node by itself. */
function throughNode(url: string): Deleter {
  const send = async (path: string, status: number) => {
    const response = await fetch(url + path, { method: 'DELETE', headers: { 'flotilla-timeout-ms': `${timeoutMs}` } });
    expect(response.status, path).toBe(status);
    return response;
  };
  return {
    revoke: (lease) => send(`/v1/leases/${lease}`, 204),
    deletePrefix: async (prefix): Promise<unknown> => {
      const query = new URLSearchParams({ prefix, confirm: prefix });
      return (await send(`/v1/kv?${query.toString()}`, 200)).json();
    },
  };
}

function throughClient(store: Store): Deleter {
  return { revoke: (lease) => store.leases.revoke(lease), deletePrefix: (prefix) => store.deletePrefix(prefix) };
}

const keysUnder = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${at}`).toSorted();

async function list(reader: { scan(prefix: string): AsyncIterable<{ keyText: string }> }, prefix: string) {
  const keys: string[] = [];
  for await (const { keyText } of reader.scan(prefix)) keys.push(keyText);
  return keys;
}

/** Returns one tag for each node that leads a partition. */
async function tagsOfLeaders(store: Store) {
  const tags = new Map<string | null, string>();
  for (let at = 0; at < 30; at += 1) tags.set((await store.cluster.locate(`{${at}}`)).leader, `{${at}}`);
  tags.delete(null);
  return [...tags.values()];
}

async function checkRevoke(store: Store, deleter: Deleter, near: string) {
  const { id: lease } = await store.leases.grant({ ttl, near });
  await Promise.all(keysUnder('leased/', 40).map((key) => store.set(key, 'v', { lease })));
  await store.set('leased/0', 'detached');
  await deleter.revoke(lease);
  expect(await list(store, 'leased/')).toEqual(['leased/0']);
}

async function checkPrefixDelete(store: Store, deleter: Deleter, name: string, count: number) {
  const neighbours = [name, `${name}0`];
  const keys = [...neighbours, ...keysUnder(`${name}/`, count)];
  await store.batch(keys.map((key) => ({ op: 'put', key, value: 'v' })));
  expect(await deleter.deletePrefix(`${name}/`)).toEqual({ deleted: count });
  expect(await list(store, name)).toEqual(neighbours);
}

async function checkRenewals(store: Store, tags: readonly string[]) {
  const { leases } = store;
  const granted = await Promise.all([...tags, ...tags].map((near, at) => leases.grant({ ttl: ttl + at, near })));
  const live = granted.slice(1);
  await leases.revoke(granted[0]!.id);
  const renewed = await Promise.all(granted.map(({ id }) => leases.keepAlive(id).catch((error: unknown) => error)));
  expect(renewed).toMatchObject([{ code: 'lease_not_found' }, ...live]);
  const listed = (await leases.list()).toSorted((one, other) => one.ttlMs - other.ttlMs);
  expect(listed).toMatchObject(live);
  await Promise.all(live.map(({ id }) => leases.revoke(id)));
}

async function checkListings(stores: readonly Store[]) {
  const keys = keysUnder('listed/', 1000);
  await stores[0]!.batch(keys.map((key) => ({ op: 'put', key, value: 'v' })));
  for (const store of stores) {
    expect(await list(store, 'listed/')).toEqual(keys);
    const mirror = await store.mirror('listed/');
    await mirror.close();
    expect(new Set(mirror.keys())).toEqual(new Set(keys));
  }
}

/** A phantom would let two transactions count the same number of keys, and so write the same one. */
async function checkRangeRace(racers: readonly Store[], prefix: string) {
  const append = (store: Store) =>
    store.transaction(async (tx) => tx.set(`${prefix}${(await list(tx, prefix)).length}`, 'v'));
  await Promise.all(racers.map(append));
  expect(await list(racers[0]!, prefix)).toEqual(keysUnder(prefix, racers.length));
}

async function checkLockRace(racers: readonly Store[], name: string) {
  const locks = await Promise.all(racers.map((store) => store.tryLock(name, { ttl })));
  expect(locks.filter((lock) => lock !== undefined)).toHaveLength(1);
}

test('leases, prefix deletes, listings and races give exact results with nodes and clients of both builds', async () => {
  // With one replica per partition, each build keeps leading some.
  const { cluster, client, urls } = await startReleased(release, 12, { nodes: 3, replicationFactor: 1 });
  const replace = replacer(cluster, () => Promise.resolve());
  for (const member of cluster.nodes.slice(1)) await replace(member, workingTree);
  const store = connect(urls, { timeoutMs });
  const stores = [store, client.connect(urls, { timeoutMs })];
  for (const one of stores) onTestFinished(() => one.close());
  await store.count();
  let tags: string[] = [];
  await expect.poll(async () => (tags = await tagsOfLeaders(store))).toHaveLength(3);

  for (const deleter of [...urls.map(throughNode), ...stores.map(throughClient)]) {
    await checkPrefixDelete(store, deleter, 'spread', 60);
    for (const tag of tags) {
      await checkRevoke(store, deleter, tag);
      // One step deletes 500 keys.
      await checkPrefixDelete(store, deleter, tag, 501);
    }
  }
  for (const one of stores) await checkRenewals(one, tags);
  await checkListings(stores);
  const racers = [...stores, ...stores];
  for (const name of ['spread', ...tags]) await checkRangeRace(racers, `race/${name}/`);
  for (const tag of tags) await checkLockRace(racers, tag.slice(1, -1));
}, 300_000);
