/** The calls that `everyday` and `fleet` compare, in both client libraries. */
import assert from 'node:assert/strict';

const lockTtlSeconds = 10;
const leaseTtlSeconds = 60;

/** Both libraries have default options, and make each call in their fastest form that gives the same guarantee. */
export const libraries = {
  async flotilla(urls) {
    const { connect } = await import('../../dist/client/connect.js');
    const store = connect(urls);
    return {
      set: (key, value) => store.set(key, value),
      get: async (key) => (await store.get(key))?.value,
      getAtomic: async (keys) => (await store.getMany(keys, { atomic: true })).map((entry) => entry?.value),
      async list(prefix) {
        const values = [];
        for await (const { value } of store.scan({ prefix })) values.push(value);
        return values;
      },
      swap: (keys) =>
        store.transaction(async (tx) => {
          const [first, second] = await tx.getMany(keys);
          tx.set(keys[0], second.value);
          tx.set(keys[1], first.value);
        }),
      lock: async (name) => (await store.lock(name, { ttl: lockTtlSeconds })).release(),
      count: (prefix) => store.count({ prefix }),
      async setAll(keys, value) {
        const results = await store.batch(keys.map((key) => ({ op: 'put', key, value })));
        assert(results.every(({ type }) => type === 'put'));
      },
      deletePrefix: async (prefix) => (await store.deletePrefix(prefix)).deleted,
      grant: async () => (await store.leases.grant({ ttl: leaseTtlSeconds })).id,
      setLeased: (key, value, lease) => store.set(key, value, { lease }),
      revoke: async (id) => assert((await store.leases.revoke(id)).revoked),
      queue: async (name) => (await import('../../dist/client/queue/queue.js')).queue(store, name),
      /** `target` is `{ key }` or `{ prefix }`. */
      async watch(target, onValue) {
        const controller = new AbortController();
        const events = store.watch({ ...target, from: await store.watchCursor(target), signal: controller.signal });
        const ended = (async () => {
          for await (const event of events) onValue(event.text());
        })().catch((error) => assert(controller.signal.aborted, error));
        return () => {
          controller.abort();
          return ended;
        };
      },
      close: () => store.close(),
    };
  },

  async etcd3(hosts) {
    const { Etcd3 } = await import('etcd3');
    const client = new Etcd3({ hosts });
    const readTogether = async (keys) => {
      const success = keys.map((key) => ({ request_range: { key: Buffer.from(key) } }));
      return (await client.kv.txn({ success })).responses.map((response) => response.response_range.kvs[0]);
    };
    return {
      set: (key, value) => client.put(key).value(value).exec(),
      get: (key) => client.get(key).buffer(),
      getAtomic: async (keys) => (await readTogether(keys)).map((entry) => entry?.value),
      list: async (prefix) => (await client.getAll().prefix(prefix).exec()).kvs.map(({ value }) => value),
      /** One read of both keys and one conditional write, which is faster than `stm()`. */
      async swap(keys) {
        for (let succeeded = false; !succeeded;) {
          const entries = await readTogether(keys);
          ({ succeeded } = await client.kv.txn({
            compare: entries.map(({ key, mod_revision }) => ({ key, target: 'Mod', result: 'Equal', mod_revision })),
            success: entries.map(({ key }, i) => ({ request_put: { key, value: entries[1 - i].value } })),
          }));
        }
      },
      lock: async (name) => (await client.lock(name).ttl(lockTtlSeconds).acquire()).release(),
      count: (prefix) => client.getAll().prefix(prefix).count(),
      setAll: (keys, value) =>
        client.kv.txn({
          success: keys.map((key) => ({ request_put: { key: Buffer.from(key), value: Buffer.from(value) } })),
        }),
      deletePrefix: async (prefix) => Number((await client.delete().prefix(prefix).exec()).deleted),
      /** `client.lease()` would also open a stream for renewals. */
      grant: async () => (await client.leaseClient.leaseGrant({ TTL: leaseTtlSeconds })).ID,
      setLeased: (key, value, lease) => client.put(key).value(value).lease(lease).exec(),
      revoke: (id) => client.leaseClient.leaseRevoke({ ID: id }),
      async watch({ key, prefix }, onValue) {
        const watcher = await (key === undefined ? client.watch().prefix(prefix) : client.watch().key(key)).create();
        watcher.on('put', ({ value }) => onValue(value.toString()));
        return () => watcher.cancel();
      },
      close: () => client.close(),
    };
  },
};
