/** A process of `recordShared`: `record-holder.js BUILD DIRECTORY NAME`. It holds a lock and runs jobs until killed. */
import { load } from './builds.js';

const [build, directory, name] = process.argv.slice(2);
const store = await (await load(build, 'embedded/open.js')).open(directory, { shared: true, timeoutMs: 60_000 });
const { queue } = await load(build, 'libraries/queue/queue.js');
const mail = queue(store, 'mail');
const chained = queue(store, 'chained');

function startOneJob(jobs) {
  return new Promise((started) => {
    const neverFinish = () => new Promise(() => started());
    jobs.work(neverFinish, { ttl: '24h' });
  });
}

await store.lock(name, { ttl: '24h' });
await mail.add({ to: name }, { id: name });
await startOneJob(mail);
// Both workers are busy by now, so this job waits.
if (name === 'guest') await mail.add({ to: 'waiting' }, { id: 'waiting/{%}' });

if (name === 'host') await chained.schedule('tick', { every: '1s', data: 'tick' });
else for (const id of ['first', 'second']) await chained.add(id, { id, key: 'key' });
await startOneJob(chained);

// Since version 0.5, a schedule names the job that was running when it was removed.
if (name === 'host') {
  const rescheduled = queue(store, 'rescheduled');
  await rescheduled.schedule('tick', { every: '1s', data: 'old' });
  await startOneJob(rescheduled);
  await rescheduled.unschedule('tick');
  await rescheduled.schedule('tick', { every: '1s', data: 'new' });
}

// Since version 0.9, the result of a commit names its worker until the handler has ended.
if (name === 'guest') {
  const committed = queue(store, 'committed', { keepFor: '3000d' });
  await committed.add('', { id: 'pending' });
  await new Promise((done) => {
    const commitAndHang = ({ commit }) => commit(() => 'provisional').then(() => new Promise(() => done()));
    committed.work(commitAndHang, { ttl: '24h' });
  });
}
process.send('holding');
