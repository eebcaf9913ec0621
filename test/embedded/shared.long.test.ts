/** Several stores on one directory. */
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { open, type Store } from '../../src/embedded/open.ts';
import { readHost, runPath } from '../../src/embedded/rendezvous.ts';
import { hostPid, runNode, scratchDirectory, startModule, startShared } from './application.ts';

async function shared(directory: string, timeoutMs = 30_000): Promise<Store> {
  const store = await open(directory, { shared: true, timeoutMs });
  onTestFinished(() => store.close());
  return store;
}

it('lets a reloaded module open the directory with the option that the error names', async () => {
  const directory = scratchDirectory();
  const first = await open(directory);
  await first.set('key', 'first');
  await expect(open(directory)).rejects.toThrow('Pass { shared: true }');
  const second = await shared(directory);
  expect((await second.get('key'))?.text()).toBe('first');
  await first.close();
  await second.set('key', 'second');
  await expect(open(directory)).rejects.toMatchObject({ code: 'directory_in_use' });
  await second.close();
  expect(readdirSync(runPath(directory))).toEqual(['host.json']);
});

it.each(['SIGKILL', 'exit', 'close'])(
  'keeps a watch, a lease and a lock through the %s of the host, at a path of 300 characters',
  async (end) => {
    const directory = join(scratchDirectory(), 'ä'.repeat(100), 'x'.repeat(200));
    const host = await startShared(directory);
    const store = await shared(directory);
    const [lock, lease] = [await store.lock('job', { ttl: '1m' }), await store.lease({ ttl: '1m' })];
    const mirror = await store.mirror('seen/');
    await host.ask(`(await store.lock('other', { ttl: '1h' }), store.set('seen/before', ''))`);
    const waiting = store.lock('other');
    expect(hostPid(directory)).toBe(host.child.pid);

    if (end === 'SIGKILL') await host.kill();
    else if (end === 'close') await host.ask('store.close()');
    else await host.ask('setTimeout(process.exit) && 0').then(() => host.exited);

    await store.set('seen/after', '', { lease });
    await waiting;
    await expect.poll(() => [...mirror.keys()].sort()).toEqual(['seen/after', 'seen/before']);
    expect(hostPid(directory)).toBe(process.pid);
    expect([lock.signal.aborted, lease.signal.aborted]).toEqual([false, false]);
    const newcomer = await startShared(directory);
    expect(await newcomer.ask(`(await store.tryLock('job')) === undefined`)).toBe(true);
  },
);

it('takes over without a call if it holds a lease', async () => {
  const directory = scratchDirectory();
  const host = await startShared(directory);
  const store = await shared(directory);
  await store.lease({ ttl: '1h' });
  await host.kill();
  await expect.poll(() => hostPid(directory)).toBe(process.pid);
});

it('leaves the directory to a frozen host, and names it in errors, not an address at which nothing listens', async () => {
  const directory = scratchDirectory();
  const host = await startShared(directory);
  host.child.kill('SIGSTOP');
  const store = await shared(directory);
  await expect(store.set('key', '', { timeoutMs: 1500 })).rejects.toThrow(`process ${host.child.pid}`);
  await expect(open(directory)).rejects.toThrow(`(pid ${host.child.pid})`);
  expect(hostPid(directory)).toBe(host.child.pid);
  host.child.kill('SIGCONT');
  expect(await store.has('key')).toBe(false);

  await store.set('key', '');
  host.child.kill('SIGSTOP');
  const options = { timeoutMs: 500 };
  const calls = [store.deletePrefix('key', options), ...Array.from({ length: 300 }, () => store.count(options))];
  const messages = await Promise.all(calls.map((call) => call.then(String, String)));
  expect(messages.filter((message) => message.includes('7001'))).toEqual([]);
  expect(messages.join()).toContain(`process ${host.child.pid}`);
});

it.runIf(spawnSync('bun', ['--version']).status === 0)('reaches a host that runs on Bun', async () => {
  const directory = scratchDirectory();
  const host = await startShared(directory, { runtime: 'bun' });
  const store = await shared(directory);
  const mirror = await store.mirror('seen/');
  await store.set('seen/key', 'value', { lease: await store.lease() });
  expect(await host.ask(`(await store.get('seen/key')).text()`)).toBe('value');
  await expect.poll(() => mirror.size).toBe(1);
  expect(hostPid(directory)).toBe(host.child.pid);
});

it('does not take over a directory that was deleted', async () => {
  const directory = join(scratchDirectory(), 'data');
  const host = await startShared(directory);
  const store = await shared(directory);
  await host.kill();
  rmSync(directory, { recursive: true });
  await expect(store.get('key')).rejects.toMatchObject({ code: 'storage_failed' });
  expect(readdirSync(join(directory, '..'))).toEqual([]);
});

it('is shared by workers of node:cluster and by threads, which start together and are terminated', async () => {
  const [directory, file] = [join(scratchDirectory(), 'new'), join(scratchDirectory(), 'app.mjs')];
  const code = `
    import cluster from 'node:cluster';
    import { once } from 'node:events';
    import { isMainThread, parentPort, Worker } from 'node:worker_threads';
    import { open } from ${JSON.stringify(import.meta.resolve('flotilla/embedded'))};
    const opening = () => open(${JSON.stringify(directory)}, { shared: true, timeoutMs: 30000 });
    if (isMainThread && cluster.isPrimary) {
      const threads = [1, 2, 3].map(() => new Worker(new URL(import.meta.url)));
      const workers = [1, 2].map(() => cluster.fork());
      const run = async (one) => (await once(one, 'message'), one.terminate?.() ?? one.process.kill('SIGKILL'));
      await Promise.all([...threads, ...workers].map(run));
      const store = await opening();
      console.log((await store.get('count')).text());
      await store.withLock('job', () => undefined);
    } else {
      const store = await opening();
      await store.lock('job', { ttl: '1h' });
      await store.increment('count');
      isMainThread ? process.send(0) : parentPort.postMessage(0);
    }`;
  writeFileSync(file, code);
  expect(await runNode([file]).exited).toEqual({ code: 0, stdout: '5\n', stderr: '' });
});

it('lets no other user connect or read, even in a directory whose modes were widened', async () => {
  const parent = scratchDirectory();
  const directory = join(parent, 'data');
  mkdirSync(runPath(directory), { recursive: true });
  writeFileSync(join(directory, 'notes.txt'), '');
  for (const path of [parent, directory, join(directory, 'embedded'), runPath(directory)]) chmodSync(path, 0o777);
  const host = await startModule('process.umask(0); const store = await open(directory)', directory);
  await host.ask(`store.set('key', 'secret')`);
  const folders = [runPath(directory), join(directory, 'log'), join(directory, 'state')];
  expect(folders.map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o700, 0o700]);
  // Only root can run a program as another user, and then only if that user may run Node.js.
  const asOther = (code: string) => spawnSync(process.execPath, ['-e', code], { uid: 65_534, gid: 65_534, cwd: '/' });
  if (asOther('').status !== 0) return;
  const code = `
    for (const path of ${JSON.stringify(folders)}) try { fs.readdirSync(path); } catch (error) { console.log(error.code); }
    const socket = net.connect(${JSON.stringify(runPath(directory, readHost(directory)?.socket))});
    socket.on('connect', () => socket.destroy()).on('error', (error) => console.log(error.code));`;
  expect(String(asOther(code).stdout)).toBe('EACCES\n'.repeat(4));
});
