import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { open, until } from './support.js';

const temporary = await open();
await temporary.set('greeting', 'hello');
assert.equal((await temporary.get('greeting')).text(), 'hello');
await temporary.close();
assert.deepEqual(
  readdirSync(tmpdir()).filter((name) => name.startsWith('flotilla-')),
  [],
);
// LevelDB's background thread outlives a store, so its code must stay loaded.
assert.ok(Object.keys(createRequire(import.meta.url).cache).some((path) => path.endsWith('classic-level.node')));

// This is enough to recycle log segments, and for LevelDB to compact and delete tables that the node holds open.
const tables = () => readdirSync('single/state').filter((name) => name.endsWith('.ldb'));
const values = new Map();
let store = await open('single');
await assert.rejects(open('single'), { code: 'directory_in_use' });
let firstTable;
let writes = 0;
await until(async () => {
  const keys = Array.from({ length: 8 }, () => `key/${(writes += 1) % 32}`);
  for (const key of keys) values.set(key, randomBytes(512 * 1024));
  await Promise.all(keys.map((key) => store.set(key, values.get(key))));
  firstTable ??= tables()[0];
  return firstTable !== undefined && !tables().includes(firstTable);
});
await store.close();

store = await open('single');
for (const [key, value] of values) assert.ok(value.equals((await store.get(key)).value), key);
await store.close();
// A handle that was left open would prevent this.
rmSync('single', { recursive: true });
