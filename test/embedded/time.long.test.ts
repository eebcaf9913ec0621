/** What the end of an application does to TTLs and leases. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { openIdentity } from '../../src/storage/directory/identity.ts';
import type { NodeId } from '../../src/core/ports/ids.ts';
import { runPath } from '../../src/embedded/rendezvous.ts';
import { hostPid, preloading, root, scratchDirectory, startModule, startShared, type Driven } from './application.ts';

const hourMs = 3_600_000;

const opening = (options: string): string =>
  `const store = await open(directory, { timeoutMs: 30000, ${options} }); let held`;

/** A machine whose wall clock the test sets, in every thread of its applications. */
function machine() {
  const [directory, folder] = [scratchDirectory(), scratchDirectory()];
  const [offset, preload] = [join(folder, 'offset'), join(folder, 'clock.cjs')];
  const read = `Number(require('fs').readFileSync(${JSON.stringify(offset)}, 'utf8'))`;
  writeFileSync(preload, `const now = Date.now; Date.now = () => now() + ${read};`);
  const setClock = (hours: number): void => writeFileSync(offset, String(hours * hourMs).padEnd(20), { flag: 'r+' });
  writeFileSync(offset, '0');
  const env = { NODE_OPTIONS: `--require ${JSON.stringify(preload)}` };
  const start = (options = ''): Promise<Driven> => startModule(opening(options), directory, { env });
  return { directory, setClock, start };
}

const keysOf = (application: Driven): Promise<unknown> =>
  application.ask('{ const keys = []; for await (const { key } of store.scan()) keys.push(key); return keys; }');

const setKeys = (application: Driven): Promise<unknown> =>
  application.ask(`Promise.all([1, 3, 5].map((hours) => store.set(hours + 'h', '', { ttl: hours + 'h' })))`);

describe('the time that a store was closed', () => {
  it.each(['closes', 'is killed'])('counts if it %s, adds up, and never runs backwards', async (end) => {
    const { setClock, start } = machine();
    let application = await start();
    await setKeys(application);
    await application.ask(`store.set('leased', '', { lease: (await store.leases.grant({ ttl: '1h' })).id })`);
    const seen = [];
    for (const hours of [2, -24, -22]) {
      if (end === 'closes') await application.ask('store.close()');
      await application.kill();
      setClock(hours);
      application = await start();
      seen.push(await keysOf(application));
    }
    expect(seen).toEqual([['3h', '5h'], ['3h', '5h'], ['5h']]);
  });

  it('does not include the correction of a clock that was set back, or a change while it was open', async () => {
    const { setClock, start } = machine();
    const seen = [];
    for (const hours of [0, -24 * 365, 0, 6]) {
      setClock(hours);
      const application = await start();
      if (seen.length === 0) await setKeys(application);
      seen.push(await keysOf(application));
      // Four of the last six hours pass while the store is open.
      if (seen.length === 3) setClock(4);
      await application.ask('store.close()');
    }
    expect(seen.slice(2)).toEqual([
      ['1h', '3h', '5h'],
      ['3h', '5h'],
    ]);
  });

  it('does not end the lease of a living store if all clocks of the next host are ahead', async () => {
    const directory = scratchDirectory();
    const [host, survivor] = [await startShared(directory), await startShared(directory)];
    await survivor.ask(`store.set('leased', '', { lease: await store.lease({ ttl: '1h' }) })`);
    survivor.child.kill('SIGSTOP');
    await host.kill();
    const env = preloading(`
      const [now, bigint] = [Date.now, process.hrtime.bigint];
      Date.now = () => now() + ${4 * hourMs};
      process.hrtime.bigint = () => bigint() + ${4 * hourMs}000000n;`);
    expect(await keysOf(await startShared(directory, { env }))).toEqual(['leased']);
  });

  it('ends every lease that has expired before a read is served, however long that takes', async () => {
    const { directory, start } = machine();
    const application = await start();
    const leaseKey = `async (_, n) => store.set('key/' + n, '', { lease: (await store.leases.grant({ ttl: '1h' })).id })`;
    await application.ask(`(await Promise.all(Array.from({ length: 100 }, ${leaseKey})), store.close())`);
    // The first lookup of leases takes longer than any request may.
    const env = preloading(`
      const now = Date.now;
      Date.now = () => now() + ${24 * hourMs};
      const binding = require(${JSON.stringify(join(root, 'node_modules/classic-level/binding.js'))});
      const next = binding.iterator_nextv;
      let stall;
      binding.iterator_nextv = async (...args) => {
        const { content } = JSON.parse(require('fs').readFileSync(${JSON.stringify(join(directory, 'identity.json'))}));
        if (content.clockMark.wallMs > now() + ${hourMs}) await (stall ??= require('timers/promises').setTimeout(5500));
        return next(...args);
      };`);
    expect(await keysOf(await startShared(directory, { env }))).toEqual([]);
  });

  it('is forgotten once a server has used the directory, whose keys would otherwise expire early', async () => {
    const { directory, setClock, start } = machine();
    const application = await start();
    await setKeys(application);
    await application.kill();
    setClock(4);
    await (await openIdentity({ directory, nodeId: 'n1' as NodeId, clusterName: 'dev' })).close();
    expect(await keysOf(await start())).toEqual(['1h', '3h', '5h']);
  });

  it.each(['the survivor', 'a newcomer'])('is not read from the wall clock if %s takes over', async (heir) => {
    const { setClock, start } = machine();
    const [host, survivor] = [await start(), await start('shared: true')];
    await setKeys(survivor);
    if (heir === 'a newcomer') await survivor.ask(`(held = await store.lock('job', { ttl: '1h' }), 0)`);
    survivor.child.kill('SIGSTOP');
    await host.kill();
    setClock(4);
    if (heir === 'a newcomer') await start();
    survivor.child.kill('SIGCONT');
    expect(await keysOf(survivor)).toEqual(expect.arrayContaining(['1h', '3h', '5h']));
    if (heir === 'a newcomer') expect(await survivor.ask(`(await store.leases.list()).length`)).toBe(1);
  });
});

describe('the leases of a process that is gone', () => {
  let directory: string;
  beforeEach(() => void (directory = scratchDirectory()));
  const start = (options = ''): Promise<Driven> => startModule(opening(options), directory);

  const take = (revoked: number): string =>
    `{
    const set = (key, lease) => store.set(key, '', { lease });
    const lease = () => store.lease({ ttl: '1h' });
    await store.lock('job', { ttl: '1h' });
    const renewed = await lease();
    await set('renewed', renewed);
    await set('granted', (await store.leases.grant({ ttl: '1h' })).id);
    await set('resumed', await store.leases.resume((await store.leases.grant({ ttl: '1h' })).id));
    const abandoned = await lease();
    await set('abandoned', abandoned);
    abandoned.abandon();
    for (let n = 0; n < ${revoked}; n += 1) await (await lease()).revoke();
    const late = await lease();
    await set('abandoned late', late);
    late.abandon();
    return renewed.id;
  }`.replaceAll('\n', ' ');

  it('have ended when the directory is open again, if it renewed them automatically', async () => {
    const first = await start();
    await first.ask(take(300));
    await first.kill('SIGINT');
    expect(await keysOf(await start())).toEqual(['abandoned', 'abandoned late', 'granted']);
  });

  it('end while the host runs, unless a living process has resumed them', async () => {
    const [host, guest] = [await start(), await start('shared: true')];
    const id = await guest.ask(take(1));
    await host.ask(`(await store.leases.resume('${String(id)}'), 0)`);
    await guest.kill();
    await expect.poll(() => keysOf(host)).toEqual(['abandoned', 'abandoned late', 'granted', 'renewed']);
  });

  it('include those that it could not revoke when it closed, because the host was frozen', async () => {
    const [host, guest] = [await start(), await start('shared: true')];
    await guest.ask(`store.set('leased', '', { lease: await store.lease({ ttl: '1h' }) })`);
    // The host's connections are lost, so that it cannot serve the revocation late.
    host.child.kill('SIGSTOP');
    await guest.ask('store.close()');
    await host.kill();
    expect(await keysOf(await start())).toEqual([]);
  });

  it('are left to the next host by a store that closes without one', async () => {
    const [host, guest] = [await start(), await start('shared: true')];
    await guest.ask(`store.set('leased', '', { lease: await store.lease({ ttl: '1h' }) })`);
    await guest.ask(`(process.kill(${host.child.pid}, 'SIGKILL'), store.close())`);
    expect(hostPid(directory)).toBe(host.child.pid);
    expect(await keysOf(await start())).toEqual([]);
    expect(readdirSync(runPath(directory)).filter((name) => name.endsWith('.leases'))).toEqual([]);
  });

  it('end although its journal could not be written at first, and another cannot be read', async () => {
    const [host, guest] = [await start(), await start('shared: true')];
    await guest.ask(
      `(held = (await import('node:fs')).default, held.rename = held.renameSync, held.renameSync = null)`,
    );
    await guest.ask(`store.set('leased', '', { lease: await store.lease({ ttl: '1h' }) })`);
    await guest.ask('(held.renameSync = held.rename, 0)');
    await expect.poll(() => readdirSync(runPath(directory)).join()).toMatch(/\.leases(,|$)/);
    mkdirSync(runPath(directory, 'unreadable.leases'));
    await guest.kill();
    await expect.poll(() => keysOf(host)).toEqual([]);
  });

  it('do not include those of a frozen process', async () => {
    const [host, guest] = [await start(), await start('shared: true')];
    for (const [key, holder] of Object.entries({ host, guest })) {
      await holder.ask(`store.set('${key}', '', { lease: await store.lease({ ttl: '1h' }) })`);
    }
    guest.child.kill('SIGSTOP');
    await host.kill();
    expect(await keysOf(await start())).toEqual(['guest']);
  });
});
