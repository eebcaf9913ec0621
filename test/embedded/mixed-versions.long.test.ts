/** Processes of the newest release and of the working tree use one directory, as they do during a deployment. */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { useRelease } from '../release/support/upgrade.ts';
import { hostPid, installCopy, root, scratchDirectory, startModule, startShared, type Driven } from './application.ts';

const release = useRelease();
const directoryOf = (build: string): string => (build === 'current' ? root : release);

/** A job counts itself in the transaction that completes it, so `done/ID` shows how often that has happened. */
const program = `
  import { collection } from 'flotilla/collections';
  import { queue } from 'flotilla/queue';
  import { z } from ${JSON.stringify(import.meta.resolve('zod'))};
  const store = await open(directory, { shared: true, timeoutMs: 60000 });
  const users = collection(store, 'users', {
    schema: z.object({ email: z.string(), team: z.string() }),
    indexes: { email: { fields: ['email'], unique: true }, team: { fields: ['team'] } },
  });
  await users.buildIndexes();
  const mail = queue(store, 'mail');
  const complete = ({ data, commit }) => commit((tx) => void tx.increment('done/' + data.id));
  const work = () => mail.work(complete, { concurrency: 2, ttl: '1m', onError: () => undefined });
  const register = async (id) => {
    await users.insert(id, { email: id + '@example.com', team: 'red' });
    await mail.add({ id });
    await store.increment('registered');
  };
  let lock;`;

it.each([
  ['released', 'current'],
  ['current', 'released'],
])(
  'shares a collection and a queue while the host changes from %s to %s and back, and takes over with replaced files',
  async (one, other) => {
    const directory = scratchDirectory();
    const start = (build: string): Promise<Driven> => startModule(program, directory, { cwd: directoryOf(build) });
    const ids: string[] = [];
    const register = (application: Driven): Promise<unknown> => {
      const added = Array.from({ length: 10 }, (_, n) => `user${ids.length + n}`);
      ids.push(...added);
      return application.ask(`{ for (const id of ${JSON.stringify(added)}) await register(id); }`);
    };
    const expectDone = async (application: Driven): Promise<void> => {
      const counts = `(await store.getMany(${JSON.stringify(ids.map((id) => `done/${id}`))})).map((one) => one?.text())`;
      await expect.poll(() => application.ask(counts), { timeout: 90_000 }).toEqual(ids.map(() => '1'));
      expect(await application.ask(`users.by('team').count({ equals: 'red' })`)).toBe(ids.length);
      expect(await application.ask(`(await store.get('registered')).text()`)).toBe(String(ids.length));
    };

    // A store that the working tree creates may have a feature level that the release cannot host.
    if (one === 'current') await (await start(other)).ask('store.close()');
    const [host, guest] = [await start(one), await start(other)];
    // Only the guest works, so it runs the jobs that the other version has added.
    await guest.ask(`{ work(); lock = await store.lock('job', { ttl: '1h' }); }`);
    await Promise.all([register(host), register(guest)]);
    await expectDone(host);
    expect(hostPid(directory)).toBe(host.child.pid);
    const duplicate = `users.insert('twin', { email: '${ids.at(-1)}@example.com', team: 'red' }).catch((e) => e.code)`;
    expect(await host.ask(duplicate)).toBe('duplicate');
    expect(await host.ask(`(await store.tryLock('job')) === undefined`)).toBe(true);

    await Promise.all([register(guest), host.ask('store.close()')]);
    await expectDone(guest);
    expect(hostPid(directory)).toBe(guest.child.pid);
    expect(await guest.ask('lock.signal.aborted')).toBe(false);

    // The journal of a killed host frees its lock for the other version too.
    const survivor = await start(one);
    await guest.kill();
    expect(await survivor.ask(`(await store.tryLock('job')) !== undefined`)).toBe(true);
    await expectDone(survivor);

    // A process has loaded one version, and the other replaces its files before it takes over.
    const cwd = installCopy();
    const install = (build: string): void => {
      rmSync(join(cwd, 'dist'), { recursive: true });
      for (const path of ['dist', 'package.json']) {
        cpSync(join(directoryOf(build), path), join(cwd, path), { recursive: true });
      }
    };
    install(one);
    const heir = await startShared(directory, { cwd });
    await heir.ask(`store.increment('count')`);
    install(other);
    await survivor.kill();
    expect(await heir.ask(`(await store.increment('count')).value`)).toBe('2');
    expect(hostPid(directory)).toBe(heir.child.pid);
  },
);

/** Touches 500 values of 10 kB in one batch, and returns the messages of the touches that failed. */
async function touchMany(application: Driven): Promise<string[]> {
  await application.ask(`{ held = Array.from({ length: 500 }, (_, n) => 'key/' + n); }`);
  await application.ask(`{ await Promise.all(held.map((key) => store.set(key, 'x'.repeat(10000)))); }`);
  const results = `await store.batch(held.map((key) => ({ op: 'touch', key, ttl: '1h' }))).catch((error) => error.results)`;
  return (await application.ask(`(${results}).flatMap(({ error }) => error?.message ?? [])`)) as string[];
}

it('a new shared store touches 5 MB at once', async () => {
  expect(await touchMany(await startShared(scratchDirectory()))).toHaveLength(0);
});
