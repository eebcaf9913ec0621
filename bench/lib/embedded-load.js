/** One turn of the embedded benchmark: `node embedded-load.js STORE DIRECTORY FLAGS`. Prints its figures as JSON. */
import { createRequire } from 'node:module';

const [name, directory, flagsJson] = process.argv.slice(2);
const { keys, seconds, only } = JSON.parse(flagsJson);
const require = createRequire(import.meta.url);

const value = 'x'.repeat(256);
const random = (count) => Math.floor(Math.random() * count);
const groupOf = (group) => `key/${String(group).padStart(6, '0')}/`;
const keyOf = (n) => groupOf(Math.floor(n / 10)) + (n % 10);

async function flotilla({ isGuest }) {
  const { open } = await import('../../dist/embedded/open.js');
  const host = await open(directory);
  // The host is in this process, so that its CPU time counts.
  const store = isGuest ? await open(directory, { shared: true }) : host;
  return {
    get: async (key) => (await store.get(key)).text(),
    set: (key) => store.set(key, value),
    async list(prefix) {
      const values = [];
      for await (const entry of store.scan({ prefix })) values.push(entry.text());
      return values;
    },
    transfer: (from, to) =>
      store.transaction(async (tx) => {
        const [one, other] = await Promise.all([tx.get(from), tx.get(to)]);
        tx.set(from, other.text());
        tx.set(to, one.text());
      }),
    close: () => store.close().then(() => host.close()),
  };
}

async function level() {
  const db = new (require('classic-level').ClassicLevel)(directory);
  await db.open();
  const put = (key, text) => ({ type: 'put', key, value: text });
  return {
    get: (key) => db.get(key),
    set: (key) => db.put(key, value, { sync: true }),
    list: async (prefix) => (await db.iterator({ gte: prefix, lt: `${prefix}~` }).all()).map(([, text]) => text),
    // Atomic, but not isolated: Level has no transactions.
    async transfer(from, to) {
      const [one, other] = await db.getMany([from, to]);
      await db.batch([put(from, other), put(to, one)], { sync: true });
    },
    close: () => db.close(),
  };
}

function sqlite() {
  const db = require('better-sqlite3')(`${directory}/data.db`);
  db.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL');
  db.exec('CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID');
  const get = db.prepare('SELECT value FROM kv WHERE key = ?').pluck();
  const set = db.prepare('INSERT OR REPLACE INTO kv VALUES (?, ?)');
  const list = db.prepare('SELECT key, value FROM kv WHERE key >= ? AND key < ?');
  // SQLite does not write a page that is unchanged, so each value differs.
  let writes = 0;
  const changed = (text) => String((writes += 1)).padStart(12, '0') + text.slice(12);
  return {
    get: (key) => get.get(key),
    set: (key) => set.run(key, changed(value)),
    list: (prefix) => list.all(prefix, `${prefix}~`).map((row) => row.value),
    transfer: db.transaction((from, to) => {
      const [one, other] = [get.get(from), get.get(to)];
      set.run(from, changed(other));
      set.run(to, changed(one));
    }),
    close: () => db.close(),
  };
}

const stores = {
  flotilla: () => flotilla({ isGuest: false }),
  shared: () => flotilla({ isGuest: true }),
  'classic-level': level,
  'better-sqlite3': sqlite,
};

function counted(values, expected) {
  if (values.length !== expected) throw new Error(`${name} listed ${values.length} keys instead of ${expected}`);
}

const calls = {
  get: (store) => store.get(keyOf(random(keys))),
  set: (store) => store.set(keyOf(random(keys))),
  sets: (store) => Promise.all(Array.from({ length: 100 }, () => store.set(keyOf(random(keys))))),
  list: async (store) => counted(await store.list(groupOf(random(keys / 10))), 10),
  scan: async (store) => counted(await store.list('key/'), keys),
  transaction: (store) => store.transfer(keyOf(random(keys / 2)), keyOf(keys / 2 + random(keys / 2))),
};

/** Wall time and CPU time of all threads, in µs a call. */
async function measure(call) {
  const [startedAt, cpu] = [performance.now(), process.cpuUsage()];
  let count = 0;
  for (; count === 0 || performance.now() - startedAt < seconds * 1000; count += 1) await call();
  const { user, system } = process.cpuUsage(cpu);
  return { us: ((performance.now() - startedAt) * 1000) / count, cpuUs: (user + system) / count };
}

const [startedAt, cpu, rss] = [performance.now(), process.cpuUsage(), process.memoryUsage.rss()];
const addedMB = () => (process.memoryUsage.rss() - rss) / 1e6;
const store = await stores[name]();
await store.set('first');
const { user, system } = process.cpuUsage(cpu);
const figures = { readyMs: performance.now() - startedAt, cpuMs: (user + system) / 1000, openMB: addedMB() };
if (only.length > 0) {
  for (let n = 0; n < keys; n += 100)
    await Promise.all(Array.from({ length: 100 }, (_, at) => store.set(keyOf(n + at))));
}
for (const kind of only) {
  // The first run warms up.
  for (let run = 0; run < 2; run += 1) figures[kind] = await measure(() => calls[kind](store));
}
console.log(JSON.stringify({ ...figures, usedMB: addedMB() }));
await store.close();
