import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { open, startApplication, until } from './support.js';

const hostPid = () => JSON.parse(readFileSync('shared/embedded/run/host.json', 'utf8')).pid;

const first = await startApplication('shared');
let store = await open('shared', { shared: true });
assert.equal(hostPid(), first.pid);

const large = Buffer.alloc(1024 * 1024, 'large');
await store.set('large', large);
assert.ok(large.equals((await store.get('large')).value));

const watch = store.watch({ prefix: 'watched/', initial: true })[Symbol.asyncIterator]();
await first.call('set', 'watched/key', 'from the host');
await until(async () => (await watch.next()).value.key === 'watched/key');

// The host is killed while this store counts. Each increment counts once, and the host's lock ends with it.
await first.call('lock', 'job', { ttl: '1h' });
let increments = 0;
const count = async () => {
  await store.increment('counter');
  increments += 1;
  return hostPid() === process.pid;
};
await Promise.all([...Array.from({ length: 8 }, () => until(count)), first.kill()]);
assert.equal((await store.get('counter')).text(), String(increments));
await (await store.lock('job')).release();

// A guest that is killed loses its lock too. One that lives takes over from a host that closes.
const [second, third] = await Promise.all([startApplication('shared'), startApplication('shared')]);
await second.call('lock', 'job', { ttl: '1h' });
await second.kill();
await (await store.lock('job')).release();
await third.call('get', 'counter');
await store.close();
await third.call('set', 'last', 'before the kill');
assert.equal(hostPid(), third.pid);

await third.kill();
store = await open('shared');
assert.equal((await store.get('last')).text(), 'before the kill');
assert.equal((await store.get('counter')).text(), String(increments));
await store.close();
