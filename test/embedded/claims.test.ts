/** Which store gets a directory, and who is kept out of it. No node runs. */
import { once } from 'node:events';
import fs from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { contend } from '../../src/embedded/contention.ts';
import { claimDirectory } from '../../src/embedded/directory.ts';
import { EmbeddedLink } from '../../src/embedded/link.ts';
import { claimInProcess } from '../../src/embedded/process-claim.ts';
import { guardName, runPath } from '../../src/embedded/rendezvous.ts';
import { lockDirectory } from '../../src/storage/directory/directory-lock.ts';
import { FileLost } from '../../src/storage/directory/pinned-file.ts';
import { skipWithout } from '../system.ts';
import { scratchDirectory } from './application.ts';
import { announceHost, announceOldHost, pinnedDirectory, replaceLog } from './store-files.ts';

beforeEach(() => skipWithout('Unix sockets'));
afterEach(() => void vi.restoreAllMocks());

async function isClaimed(directory: string, lockFiles: readonly string[] = []): Promise<boolean> {
  const release = await claimInProcess(directory, lockFiles);
  if (release !== undefined) onTestFinished(release);
  return release !== undefined;
}

describe('a claim within the process', () => {
  it('excludes others until it is released', async () => {
    const directory = scratchDirectory();
    const release = await claimInProcess(directory, []);
    expect(await isClaimed(directory)).toBe(false);
    release?.();
    expect(await isClaimed(directory)).toBe(true);
  });

  it('makes a store with a lower descriptor wait until it is released', async () => {
    const directory = scratchDirectory();
    const lower = fs.openSync(import.meta.filename, 'r');
    const release = await claimInProcess(directory, []);
    fs.closeSync(lower);
    const second = isClaimed(directory);
    expect(await Promise.race([second, new Promise(setImmediate).then(() => 'waiting')])).toBe('waiting');
    release?.();
    expect(await second).toBe(true);
  });

  it('excludes a thread that starts right after this one has listed the descriptors', async () => {
    const directory = scratchDirectory();
    const { readdirSync } = fs;
    let second: Promise<boolean> | undefined;
    vi.spyOn(fs, 'readdirSync').mockImplementationOnce((path) => {
      const descriptors = readdirSync(path);
      second = isClaimed(directory);
      return descriptors as never;
    });
    expect([await isClaimed(directory), await second]).toEqual([true, false]);
  });

  it('opens no lock file, because closing it would release the lock', async () => {
    const directory = scratchDirectory();
    const lockFile = join(directory, 'LOCK');
    fs.writeFileSync(lockFile, '');
    const open = vi.spyOn(fs, 'openSync');
    await isClaimed(directory, [lockFile]);
    expect(open.mock.calls.map(([path]) => path)).toEqual([directory]);
  });
});

describe('a store', () => {
  it('tries no lock while another copy of the package has claimed the directory', async () => {
    const directory = scratchDirectory();
    const guard = join(directory, guardName);
    fs.mkdirSync(guard);
    await isClaimed(guard);
    await expect(claimDirectory(directory)).rejects.toThrow('in use by another store of this process');
    expect(fs.readdirSync(directory, { recursive: true })).toEqual([guardName]);
  });

  it.runIf(process.platform === 'linux')("leaves the node's lock to version 0.2 in this process", async () => {
    const directory = scratchDirectory();
    onTestFinished(await lockDirectory(directory));
    await expect(claimDirectory(directory)).rejects.toThrow('in use by another store of this process');
  });

  it('locks the guard, which keeps out version 0.2', async () => {
    const claimed = await claimDirectory(scratchDirectory());
    onTestFinished(() => claimed.release());
    await expect(lockDirectory(join(claimed.path, guardName))).rejects.toMatchObject({ code: 'locked' });
  });
});

describe('a takeover', () => {
  it('does not create a directory that was deleted', async () => {
    const { directory, stamp } = pinnedDirectory();
    fs.rmSync(directory, { recursive: true });
    await expect(contend({ directory, role: 'shared', isTakeover: true, stamp })).rejects.toThrow(FileLost);
    expect(fs.existsSync(directory)).toBe(false);
  });

  it('creates nothing in a directory that replaces its own while it waits for the lock', async () => {
    const { directory, stamp } = pinnedDirectory();
    const closingHost = await claimDirectory(directory);
    onTestFinished(() => closingHost.release());
    const contending = contend({ directory, role: 'shared', isTakeover: true, stamp });
    // By then its first attempt has failed.
    await new Promise(setImmediate);
    fs.renameSync(directory, `${directory}.moved`);
    fs.mkdirSync(directory);
    await expect(contending).rejects.toThrow(FileLost);
    expect(fs.readdirSync(directory)).toEqual([]);
  });
});

it.each(['777', '750', '705'])('a host closes its folder of sockets to other users, even if it had mode %s', (mode) => {
  const directory = scratchDirectory();
  fs.mkdirSync(runPath(directory), { recursive: true });
  fs.chmodSync(runPath(directory), mode);
  announceHost(directory);
  expect(fs.statSync(runPath(directory)).mode & 0o777).toBe(0o700);
});

it('a guest drops a connection if the directory is replaced as it connects', async () => {
  const { directory } = pinnedDirectory();
  announceHost(directory);
  const link = new EmbeddedLink({ directory, role: 'tool' });
  onTestFinished(() => link.close());
  expect(await link.open()).toBeUndefined();

  vi.spyOn(Socket.prototype, 'connect').mockImplementationOnce(function (this: Socket, ...options) {
    replaceLog(directory);
    return this.connect(...options);
  });
  await expect(once(link.dial(), 'connect')).rejects.toThrow(FileLost);
});

describe('a host of a version before 0.9', () => {
  const refusal = {
    code: 'directory_in_use',
    reason: expect.stringMatching(/before 0\.9.*stop or upgrade/) as unknown,
    isFinal: true,
  };

  function linkTo(directory: string, role: 'shared' | 'tool'): EmbeddedLink {
    const link = new EmbeddedLink({ directory, role });
    onTestFinished(() => link.close());
    return link;
  }

  it.each(['shared', 'tool'] as const)('is refused by a %s store, and keeps the directory', async (role) => {
    const { directory } = pinnedDirectory();
    announceOldHost(directory);
    const before = fs.readdirSync(directory, { recursive: true });
    expect(await linkTo(directory, role).open()).toEqual(refusal);
    expect(fs.readdirSync(directory, { recursive: true })).toEqual(before);
  });

  async function openGuest(directory: string): Promise<EmbeddedLink> {
    announceHost(directory);
    const link = linkTo(directory, 'shared');
    expect(await link.open()).toBeUndefined();
    return link;
  }

  it('gets no request from a guest of the host that it has replaced, and stops that guest', async () => {
    const { directory } = pinnedDirectory();
    const link = await openGuest(directory);
    const received = announceOldHost(directory).received();
    link
      .dial()
      .on('error', () => undefined)
      .end('request');
    expect([await link.failed, await received]).toEqual([refusal, '']);
  });

  it('stops a guest that finds it while looking for a new host', async () => {
    const { directory } = pinnedDirectory();
    const link = await openGuest(directory);
    announceOldHost(directory);
    link.maybeTakeOver();
    expect(await link.failed).toEqual(refusal);
  });

  it('stops no guest once it is gone', async () => {
    const { directory } = pinnedDirectory();
    const link = await openGuest(directory);
    announceOldHost(directory).close();
    const takeOver = (link.insteadOfTakeover = vi.fn());
    await once(link.dial(), 'error');
    expect([takeOver.mock.calls.length, link.isClosed]).toEqual([1, false]);
  });
});
