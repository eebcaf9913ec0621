/**
 * `node open-store.js ENTRY DIRECTORY KEYS fill|check` prints how long it takes from before the import until a first
 * write is on disk, and how much the resident set grew. It then writes the keys, or checks that the last one is there.
 * ENTRY is the URL of `flotilla/embedded`, or `classic-level`.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { createRequire } from 'node:module';

const [entry, directory, keysText, afterwards] = process.argv.slice(2);
const keys = Number(keysText);
const writesAtOnce = 100;

async function openLevel() {
  const { ClassicLevel } = createRequire(import.meta.url)(entry);
  const db = new ClassicLevel(directory);
  await db.open();
  return {
    get: (key) => db.get(key),
    set: (key, value) => db.put(key, value, { sync: true }),
    close: () => db.close(),
  };
}

const rssBefore = process.memoryUsage.rss();
const startedAt = performance.now();
const store = await (entry === 'classic-level' ? openLevel() : (await import(entry)).open(directory));
await store.set('first', 'value');
const seconds = (performance.now() - startedAt) / 1000;
const memoryMiB = (process.memoryUsage.rss() - rssBefore) / 2 ** 20;

for (let first = 0; afterwards === 'fill' && first < keys; first += writesAtOnce) {
  const write = (_, at) => store.set(`item/${first + at}`, randomBytes(192).toString('base64'));
  await Promise.all(Array.from({ length: writesAtOnce }, write));
}
assert.notEqual(await store.get(keys === 0 ? 'first' : `item/${keys - 1}`), undefined);
await store.close();
console.log(JSON.stringify({ seconds, memoryMiB }));
