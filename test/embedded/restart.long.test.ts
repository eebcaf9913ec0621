/** An application that does not pass `shared` restarts while other processes use its directory. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readHost } from '../../src/embedded/rendezvous.ts';
import {
  hostPid,
  preloading,
  root,
  runNode,
  scratchDirectory,
  startModule,
  startShared,
  type Driven,
} from './application.ts';

const startPlain = (directory: string): Promise<Driven> =>
  startModule('const store = await open(directory, { timeoutMs: 30000 })', directory);

const ends = Object.entries({
  close: (application: Driven): Promise<unknown> => application.ask('store.close()'),
  kill: (application: Driven): Promise<unknown> => application.kill(),
});

async function untilHostIs(directory: string, pids: readonly unknown[]): Promise<void> {
  await expect.poll(() => pids.includes(hostPid(directory)) && readHost(directory)?.isReady).toBe(true);
}

it('reopens after a close and after a kill beside a guest that has read once', async () => {
  const directory = scratchDirectory();
  let application = await startPlain(directory);
  const guest = await startShared(directory);
  await guest.ask(`store.has('key')`);
  for (const [name, end] of ends) {
    await end(application);
    application = await startPlain(directory);
    await application.ask(`store.set('${name}', '')`);
    expect(await guest.ask(`store.has('${name}')`)).toBe(true);
  }
});

it('gets the directory back from guests that watch and hold locks, which carry on', async () => {
  const directory = scratchDirectory();
  let application = await startPlain(directory);
  const guests = [await startShared(directory), await startShared(directory)];
  const pids = guests.map(({ child }) => child.pid);
  const hold = `{ held = { seen: await store.mirror('seen/'), lock: await store.lock('l' + process.pid, { ttl: '1h' }) }; }`;
  for (const guest of guests) await guest.ask(hold);
  for (const [name, end] of ends) {
    await end(application);
    await untilHostIs(directory, pids);
    application = await startPlain(directory);
    await application.ask(`store.set('seen/${name}', '')`);
    for (const guest of guests) {
      await expect.poll(() => guest.ask(`held.seen.has('seen/${name}')`)).toBe(true);
      expect(await application.ask(`(await store.tryLock('l${guest.child.pid}')) === undefined`)).toBe(true);
    }
  }
  await expect(startPlain(directory)).rejects.toThrow('directory_in_use');
});

it('gets it back from a watching command that has a guest, and is slow to close', async () => {
  const directory = scratchDirectory();
  const [first, guest] = [await startPlain(directory), await startShared(directory)];
  await first.ask(`store.set('key/before', '')`);
  const env = preloading(`
    const binding = require(${JSON.stringify(join(root, 'node_modules/classic-level/binding.js'))});
    const close = binding.db_close;
    binding.db_close = (db) => require('timers/promises').setTimeout(200).then(() => close(db));`);
  const words = ['watch', 'key/', '--initial', '--data', directory, '--timeout', '30s'];
  const watch = runNode([join(root, 'dist/flotilla.js'), ...words], { env });
  await expect.poll(() => watch.printed.stdout).toContain('key/before');
  await first.kill();
  await untilHostIs(directory, [watch.child.pid]);
  await guest.ask(`store.has('key')`);
  await (await startPlain(directory)).ask(`store.set('key/after', '')`);
  await expect.poll(() => watch.printed.stdout).toContain('key/after');
});

it('waits for a store that has the lock, but no socket yet or any more', async () => {
  const directory = scratchDirectory();
  const claim = `const claim = await (await import('./dist/embedded/directory.js')).claimDirectory(directory)`;
  const holder = await startModule(claim, directory);
  // The holder ends at the tenth look for a host. Each look takes 40 ms of the contender's time, however busy the machine.
  const env = preloading(`
    const fs = require('fs');
    const [read, now] = [fs.readFileSync, performance.now.bind(performance)];
    let looks = 0;
    performance.now = () => (looks <= 10 ? looks * 40 : 400 + now() - resumedAt);
    let resumedAt;
    fs.readFileSync = (path, ...rest) => {
      if (String(path).endsWith('host.json') && ++looks === 10) {
        process.kill(${holder.child.pid}, 'SIGKILL');
        resumedAt = now();
      }
      return read(path, ...rest);
    };`);
  const application = await startModule('await open(directory)', directory, { env });
  expect(hostPid(directory)).toBe(application.child.pid);
});

it('is refused by an application whose processes all pass shared', async () => {
  const directory = scratchDirectory();
  const [host, guest] = [await startShared(directory), await startShared(directory)];
  await host.kill();
  await guest.ask(`store.has('key')`);
  await expect(startPlain(directory)).rejects.toThrow('directory_in_use');
});
