/** What a guest does when its host is gone: it continues on its own store only, and outlasts failures that pass. */
import fs from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { open } from '../../src/embedded/open.ts';
import { hostPid, installCopy, preloading, scratchDirectory, startShared, type Driven } from './application.ts';

/** The code of the error, or the new count. */
const increment = (application: Driven, timeoutMs = 30_000): Promise<unknown> =>
  application.ask(`store.increment('count', 1, { timeoutMs: ${timeoutMs} }).then((n) => n.value, (e) => e.code)`);

function copy(from: string, to: string): void {
  fs.cpSync(from, to, { recursive: true, filter: (path) => !path.endsWith('.sock') });
}

const listing = (directory: string): string[] =>
  fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => {
    return `${name} ${fs.statSync(join(directory, name)).mtimeMs}`;
  });

describe('a directory that was replaced by an older copy', () => {
  /** Returns a guest whose host is dead. The copy lacks its last write. */
  async function guestOfReplaced(directory: string, replace: (older: string) => void): Promise<Driven> {
    const older = `${directory}.older`;
    const first = await startShared(directory);
    await increment(first);
    await first.ask('store.close()');
    copy(directory, older);
    const [host, guest] = [await startShared(directory), await startShared(directory)];
    expect(await increment(guest)).toBe('2');
    await host.kill();
    replace(older);
    return guest;
  }

  const ways = {
    moved(directory: string, older: string) {
      fs.renameSync(directory, `${directory}.aside`);
      fs.renameSync(older, directory);
    },
    'overwritten in place': (directory: string, older: string) => copy(older, directory),
    'changed only in its databases'(directory: string, older: string) {
      for (const name of ['log', 'state']) {
        fs.rmSync(join(directory, name), { recursive: true });
        copy(join(older, name), join(directory, name));
      }
    },
  };

  it.each(Object.entries(ways))('is not taken over or touched if it was %s', async (_name, replace) => {
    const directory = join(scratchDirectory(), 'data');
    const guest = await guestOfReplaced(directory, (older) => replace(directory, older));
    const before = listing(directory);
    expect(await increment(guest)).toBe('storage_failed');
    expect(listing(directory)).toEqual(before);
  });

  it('is not reached through a host that has opened the copy', async () => {
    const directory = join(scratchDirectory(), 'data');
    const guest = await guestOfReplaced(directory, (older) => ways.moved(directory, older));
    const newcomer = await startShared(directory);
    expect(await increment(guest)).toBe('storage_failed');
    expect(await increment(newcomer)).toBe('2');
  });
});

it("takes over once the package's files are back, and says meanwhile why it cannot", async () => {
  const [directory, cwd] = [scratchDirectory(), installCopy()];
  const [host, guest] = [await startShared(directory), await startShared(directory, { cwd })];
  await increment(guest);
  fs.renameSync(join(cwd, 'dist'), join(cwd, 'missing'));
  await host.ask('store.close()');
  const attempt = `store.get('count', { timeoutMs: 500 }).catch((error) => error.code + error.message)`;
  await expect.poll(() => guest.ask(attempt)).toMatch(/^storage_failed.*embedded-worker/);
  fs.renameSync(join(cwd, 'missing'), join(cwd, 'dist'));
  expect(await increment(guest)).toBe('2');
});

it('takes over once the process has descriptors again', async () => {
  const directory = scratchDirectory();
  const [host, guest] = [await startShared(directory), await startShared(directory, { setup: 'ulimit -n 200' })];
  await guest.ask(`(held = { fs: await import('node:fs'), files: [] }, 0)`);
  await host.kill();
  await guest.ask(`{ try { for (;;) held.files.push(held.fs.openSync('/dev/null')); } catch {} }`);
  // With a few descriptors, a takeover gets further before it fails.
  for (const spare of [0, 2, 6]) {
    await guest.ask(`held.files.splice(0, ${spare}).forEach((file) => held.fs.closeSync(file))`);
    expect(await increment(guest, 500)).toMatch(/^[a-z_]+$/);
  }
  await guest.ask('held.files.forEach((file) => held.fs.closeSync(file))');
  expect(await increment(guest)).toBe('1');
});

it('leaves the directory to a host that has lost its locks by reading them, even if it cannot look that host up', async () => {
  const directory = scratchDirectory();
  const host = await startShared(directory);
  for (const lock of ['embedded/lock', 'lock', 'state']) {
    await host.ask(`(await import('node:fs')).readFileSync(directory + '/${lock}/LOCK').length`);
  }
  await expect(open(directory)).rejects.toMatchObject({ code: 'directory_in_use' });
  const env = preloading(`
    const fs = require('fs');
    const read = fs.readFileSync;
    fs.readFileSync = (path, ...rest) => {
      if (String(path).endsWith('host.json')) throw Object.assign(new Error('no descriptor'), { code: 'EMFILE' });
      return read(path, ...rest);
    };`);
  await expect(startShared(directory, { env })).rejects.toThrow('no descriptor');
  expect(hostPid(directory)).toBe(host.child.pid);
});
