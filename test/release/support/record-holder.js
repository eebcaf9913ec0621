/** A process of `recordShared`: `record-holder.js BUILD DIRECTORY NAME`. It holds a lock and runs a job until killed. */
import { load } from './builds.js';

const [build, directory, name] = process.argv.slice(2);
const store = await (await load(build, 'embedded/open.js')).open(directory, { shared: true, timeoutMs: 60_000 });
const mail = (await load(build, 'client/queue/queue.js')).queue(store, 'mail');

await store.lock(name, { ttl: '24h' });
await mail.add({ to: name }, { id: name });
await new Promise((started) => {
  const neverFinish = () => new Promise(() => started());
  mail.work(neverFinish, { ttl: '24h' });
});
// Both workers are busy by now, so this job waits.
if (name === 'guest') await mail.add({ to: 'waiting' }, { id: 'waiting/{%}' });
process.send('holding');
