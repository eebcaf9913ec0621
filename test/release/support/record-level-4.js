/** The steps of `record.js` that create the records of feature level 4, and those of collections and queues. */
import assert from 'node:assert/strict';
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { load } from './builds.js';
import { until } from './record-level-2.js';
import { writeDeadlines, writeLibraries } from './record-libraries.js';

export const usersDefinition = {
  schema: z.object({ email: z.string(), team: z.string(), age: z.number(), joined: z.date(), admin: z.boolean() }),
  indexes: {
    email: { fields: /** @type {const} */ (['email']), unique: /** @type {const} */ (true) },
    teamAge: { fields: /** @type {const} */ (['team', 'age']) },
    adminJoined: { fields: /** @type {const} */ (['admin', 'joined']) },
  },
};

/** The ids and values have every type that an index takes, and characters that are escaped in keys. */
export const userRecords = {
  ada: { email: 'ada@example.com', team: 'red', age: 36, joined: new Date(3000), admin: true },
  'b/{o}b %': { email: 'b o{b}!@example.com', team: 'red', age: -1.5, joined: new Date(2000), admin: true },
  expiring: { email: 'ключ@example.com', team: 'blue', age: 9, joined: new Date(1000), admin: false },
};

/** The build of this index is interrupted. */
export const eventsDefinition = {
  schema: z.object({ at: z.number() }),
  indexes: { at: { fields: /** @type {const} */ (['at']) } },
};
export const eventCount = 600;

/** Leaves an increment that keeps its key's lease in the log. */
export async function incrementLeased(store, lease) {
  await store.set(lease.keys[2], '41', { keepLease: true });
  await store.increment(lease.keys[2], { keepLease: true });
}

/**
 * Writes `shared.tar.gz`: a directory whose host and guest were killed while each held a lock and ran a job. It also
 * has collections, and a job in every other state.
 */
export async function recordShared(build, out) {
  const parent = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const directory = join(parent, 'shared');
  const store = await (await load(build, 'embedded/open.js')).open(directory, { shared: true, timeoutMs: 60_000 });
  await writeCollections(build, store);
  await writeJobs(build, store);
  await writeLibraries(build, store);
  await writeDeadlines(store);
  await store.close();

  const processes = [];
  for (const name of ['host', 'guest']) {
    const child = fork(new URL('record-holder.js', import.meta.url), [build, directory, name]);
    await once(child, 'message');
    processes.push(child);
  }
  // Both are frozen first, so that neither cleans up after the other.
  for (const child of processes) child.kill('SIGSTOP');
  for (const child of processes) child.kill('SIGKILL');
  await Promise.all(processes.map((child) => once(child, 'exit')));
  execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'shared.tar.gz'), '-C', parent, 'shared']);
  rmSync(parent, { recursive: true });
}

async function writeCollections(build, store) {
  const { collection } = await load(build, 'libraries/collections/collection.js');
  const users = collection(store, 'users', usersDefinition);
  await users.buildIndexes();
  for (const [id, user] of Object.entries(userRecords)) {
    await users.insert(id, user, id === 'expiring' ? { ttl: '3000d' } : {});
  }

  const unindexed = collection(store, 'events', { schema: eventsDefinition.schema });
  await Promise.all(Array.from({ length: eventCount }, (_, at) => unindexed.insert(`event-${at}`, { at })));
  const interruption = new AbortController();
  const from = await store.watchCursor({ prefix: 'events/builds/' });
  const building = collection(store, 'events', eventsDefinition).buildIndexes({ signal: interruption.signal });
  for await (const _ of store.watch({ prefix: 'events/builds/', from })) break;
  interruption.abort();
  await assert.rejects(building);
}

async function writeJobs(build, store) {
  const { queue } = await load(build, 'libraries/queue/queue.js');
  const failOnce = async (id, options) => {
    const mail = queue(store, 'mail', options);
    await mail.add({ to: id }, { id });
    let failures = 0;
    const worker = mail.work(() => Promise.reject(new Error('status 503')), { onError: () => (failures += 1) });
    await until(() => failures === 1);
    await worker.stop();
  };
  await failOnce('dead', { attempts: 1 });
  // Not due until the recording has ended.
  await failOnce('failed', { backoff: '1m' });
  await queue(store, 'mail').add({ to: 'delayed' }, { id: 'delayed', delay: new Date('2200-01-01') });
}
