/** The calls that `ycsb`, `everyday`, `fleet`, `cold`, `distance` and `neighbours` compare, in both client libraries. */
import assert from 'node:assert/strict';
import { importEntry } from './checkout.js';

const lockTtlSeconds = 10;
const leaseTtlSeconds = 60;
/** With HTTP/2's default of 64 KiB, a large response from a distant etcd would take several more round trips. */
const wideWindow = { 'grpc-node.flow_control_window': 16 * 2 ** 20 };
/** A mirror's listing is one response, which gRPC would refuse above 4 MiB. */
const largeResponses = { ...wideWindow, 'grpc.max_receive_message_length': -1 };

/**
 * Both make each call in their fastest form that gives the same guarantee. On loopback, they have default options,
 * unless `timeoutMs` is set or `etcd3` opens a mirror.
 */
export const libraries = {
  async flotilla(urls, { checkout, timeoutMs, discovery = true } = {}) {
    const { connect } = await importEntry('.', checkout);
    const store = connect(urls, { discovery, ...(timeoutMs !== undefined && { timeoutMs }) });
    const putAll = async (puts) => {
      const results = await store.batch(puts.map((put) => ({ op: 'put', ...put })));
      assert(results.every(({ type }) => type === 'put'));
    };
    return {
      set: (key, value) => store.set(key, value),
      get: async (key) => (await store.get(key))?.value,
      getMany: async (keys) => (await store.getMany(keys)).map((entry) => entry?.value),
      getAtomic: async (keys) => (await store.getMany(keys, { atomic: true })).map((entry) => entry?.value),
      list: (prefix) => scanValues(store, { prefix }),
      listFrom: (start, limit) => scanValues(store, { start, limit }),
      async listKeys(prefix) {
        const keys = [];
        for await (const { key } of store.scan({ prefix, keysOnly: true })) keys.push(key);
        return keys;
      },
      async openMirror(prefix) {
        const mirror = await store.mirror(prefix);
        const values = Array.from(mirror.values(), ({ value }) => value);
        await mirror.close();
        return values;
      },
      scanAndSet: (prefix, key, value) =>
        store.transaction(async (tx) => {
          const values = await scanValues(tx, { prefix });
          tx.set(key, value);
          return values;
        }),
      swap: (keys) =>
        store.transaction(async (tx) => {
          const [first, second] = await tx.getMany(keys);
          tx.set(keys[0], second.value);
          tx.set(keys[1], first.value);
        }),
      setTogether: (keys, value) =>
        store.transaction(async (tx) => {
          for (const key of keys) tx.set(key, value);
        }),
      lock: async (name) => (await store.lock(name, { ttl: lockTtlSeconds })).release(),
      count: (prefix) => store.count({ prefix }),
      setAll: (keys, value) => putAll(keys.map((key) => ({ key, value }))),
      setEach: putAll,
      setExpiring: (keys, value, ttlMs) => putAll(keys.map((key) => ({ key, value, ttl: `${ttlMs}ms` }))),
      deletePrefix: async (prefix) => (await store.deletePrefix(prefix)).deleted,
      grant: async (ttl = leaseTtlSeconds) => (await store.leases.grant({ ttl })).id,
      openRenewals: () => ({ keepAlive: (id) => store.leases.keepAlive(id), close: () => undefined }),
      setLeased: (key, value, lease) => store.set(key, value, { lease }),
      revoke: async (id) => assert((await store.leases.revoke(id)).revoked),
      grantMs: async (ttlMs) => (await store.leases.grant({ ttl: `${ttlMs}ms` })).id,
      /** Unlike `revoke`, this accepts that a retry finds the lease gone. */
      endLease: (id) => store.leases.revoke(id),
      async holdLease(ttl) {
        const lease = await store.lease({ ttl });
        return { id: lease.id, isLost: () => lease.signal.aborted, revoke: () => lease.revoke() };
      },
      holdMirror: (prefix) => store.mirror(prefix),
      backUp: () => sumOf(store.backup(), (chunk) => chunk.length),
      dropHistory: () => undefined,
      collection: async (name, options) =>
        (await importEntry('./collections', checkout)).collection(store, name, options),
      queue: async (name) => (await importEntry('./queue', checkout)).queue(store, name),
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

  async etcd3(hosts, { isDistant, timeoutMs }) {
    const { Etcd3, Range } = await import('etcd3');
    const client = new Etcd3({
      hosts,
      ...(isDistant && { grpcOptions: wideWindow }),
      ...(timeoutMs !== undefined && heavyEtcdOptions(timeoutMs)),
    });
    const grantMs = async (ttlMs) => (await client.leaseClient.leaseGrant({ TTL: Math.round(ttlMs / 1000) })).ID;
    const putAll = (puts) =>
      client.kv.txn({
        success: puts.map(({ key, value, lease }) => ({
          request_put: { key: Buffer.from(key), value: Buffer.from(value), lease },
        })),
      });
    let mirroring;
    const readTogether = async (keys) => {
      const success = keys.map((key) => ({ request_range: { key: Buffer.from(key) } }));
      return (await client.kv.txn({ success })).responses.map((response) => response.response_range.kvs[0]);
    };
    return {
      set: (key, value) => client.put(key).value(value).exec(),
      get: (key) => client.get(key).buffer(),
      getAtomic: async (keys) => (await readTogether(keys)).map((entry) => entry?.value),
      list: async (prefix) => (await client.getAll().prefix(prefix).exec()).kvs.map(({ value }) => value),
      /** etcd counts all keys of a range, whatever the limit. So it also gets an `end` that holds enough keys. */
      async listFrom(start, limit, end) {
        const { kvs } = await client.kv.range({ key: Buffer.from(start), range_end: Buffer.from(end), limit });
        return kvs.map(({ value }) => value);
      },
      listKeys: (prefix) => client.getAll().prefix(prefix).keys(),
      async openMirror(prefix) {
        if (mirroring === undefined) {
          mirroring = new Etcd3({ hosts, grpcOptions: largeResponses });
          // Without another watch, etcd3 would close its stream after each mirror, and reopen it.
          await mirroring.watch().key('idle').create();
        }
        const { header, kvs } = await mirroring.getAll().prefix(prefix).exec();
        const watcher = await mirroring.watch().prefix(prefix).startRevision(nextRevision(header)).create();
        // Closing a mirror does not wait for the server either.
        void watcher.cancel();
        return kvs.map(({ value }) => value);
      },
      /** The comparison of the range detects a new key, and those of the keys detect a delete. */
      async scanAndSet(prefix, key, value) {
        const { start, end } = Range.prefix(prefix);
        for (;;) {
          const { header, kvs } = await client.getAll().prefix(prefix).exec();
          const noneIsNewer = {
            key: start,
            range_end: end,
            target: 'Mod',
            result: 'Less',
            mod_revision: nextRevision(header),
          };
          const { succeeded } = await client.kv.txn({
            compare: [noneIsNewer, ...kvs.map(isUnchanged)],
            success: [{ request_put: { key: Buffer.from(key), value: Buffer.from(value) } }],
          });
          if (succeeded) return kvs.map((entry) => entry.value);
        }
      },
      /** One read of both keys and one conditional write, which is faster than `stm()`. */
      async swap(keys) {
        for (let succeeded = false; !succeeded;) {
          const entries = await readTogether(keys);
          ({ succeeded } = await client.kv.txn({
            compare: entries.map(isUnchanged),
            success: entries.map(({ key }, i) => ({ request_put: { key, value: entries[1 - i].value } })),
          }));
        }
      },
      lock: async (name) => (await client.lock(name).ttl(lockTtlSeconds).acquire()).release(),
      count: (prefix) => client.getAll().prefix(prefix).count(),
      setAll: (keys, value) => putAll(keys.map((key) => ({ key, value }))),
      setEach: putAll,
      /** etcd has no TTL for a key, so the keys of a batch share a lease. */
      async setExpiring(keys, value, ttlMs) {
        const lease = await grantMs(ttlMs);
        await putAll(keys.map((key) => ({ key, value, lease })));
      },
      deletePrefix: async (prefix) => Number((await client.delete().prefix(prefix).exec()).deleted),
      /** `client.lease()` would also open a stream for renewals. */
      grant: async (ttl = leaseTtlSeconds) => (await client.leaseClient.leaseGrant({ TTL: ttl })).ID,
      /** All renewals share one stream, which responds in order. */
      async openRenewals() {
        const stream = await client.leaseClient.leaseKeepAlive();
        const waiting = [];
        stream.on('data', (response) => waiting.shift()(response));
        return {
          async keepAlive(id) {
            stream.write({ ID: id });
            const { ID, TTL } = await new Promise((resolve) => waiting.push(resolve));
            assert(ID === id && Number(TTL) > 0);
          },
          close: () => stream.end(),
        };
      },
      setLeased: (key, value, lease) => client.put(key).value(value).lease(lease).exec(),
      revoke: (id) => client.leaseClient.leaseRevoke({ ID: id }),
      grantMs,
      endLease: (id) => client.leaseClient.leaseRevoke({ ID: id }),
      async holdLease(ttl) {
        const lease = client.lease(ttl);
        return { id: await lease.grant(), isLost: () => lease.revoked(), revoke: () => lease.revoke() };
      },
      async holdMirror(prefix) {
        const { header } = await client.getAll().prefix(prefix).exec();
        await client.watch().prefix(prefix).startRevision(nextRevision(header)).create();
      },
      backUp: async () => sumOf(await client.maintenance.snapshot(), ({ blob }) => blob.length),
      /** etcd keeps every old value until it is compacted. The write ensures that there is a revision to compact. */
      async dropHistory() {
        const { header } = await client.put('compacted').value('').exec();
        await client.kv.compact({ revision: header.revision, physical: true });
      },
      async watch({ key, prefix }, onValue) {
        const watcher = await (key === undefined ? client.watch().prefix(prefix) : client.watch().key(key)).create();
        watcher.on('put', ({ value }) => onValue(value.toString()));
        return () => watcher.cancel();
      },
      close() {
        mirroring?.close();
        client.close();
      },
    };
  },
};

/** By default, all `etcd3` clients of a process share one connection. */
function heavyEtcdOptions(timeoutMs) {
  return {
    grpcOptions: { ...wideWindow, 'grpc.use_local_subchannel_pool': 1 },
    defaultCallOptions: ({ isStream }) => (isStream ? {} : { deadline: Date.now() + timeoutMs }),
  };
}

async function sumOf(items, sizeOf) {
  let sum = 0;
  for await (const item of items) sum += sizeOf(item);
  return sum;
}

async function scanValues(reader, options) {
  const values = [];
  for await (const { value } of reader.scan(options)) values.push(value);
  return values;
}

function isUnchanged({ key, mod_revision }) {
  return { key, target: 'Mod', result: 'Equal', mod_revision };
}

function nextRevision({ revision }) {
  return String(Number(revision) + 1);
}
