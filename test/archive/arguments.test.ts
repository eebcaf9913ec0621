/** `flotilla/backup` refuses at the call what would otherwise fail in the background, or do something else than meant. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { followBackup, restoreArchive } from '../../src/archive/backup.ts';
import type { Store } from '../../src/client/connect.ts';
import { useTemporaryStore } from '../client/support/temporary-store.ts';

let store: Store;
useTemporaryStore((opened) => (store = opened));
const archive = mkdtempSync(join(tmpdir(), 'flotilla-arguments-'));
afterAll(() => rmSync(archive, { recursive: true, force: true }));

it.each([
  [{ keep: undefined }, 'keep is undefined'],
  [{ every: 3601 }, 'a duration from 100ms to 1h'],
  [{ maxPauseMs: '100' }, 'maxPauseMs must be a number'],
  [{ retention: '30d' }, 'Unknown property "retention"'],
])('followBackup refuses %o', (options, message) => {
  expect(() => followBackup(store, archive, options as never)).toThrow(message);
});

it.each([1000, 3600])('followBackup takes an interval of %d seconds, whatever its digits', async (every) => {
  expect(await followBackup(store, archive, { every, closeTimeoutMs: 60_000 }).close()).toBe(true);
});

it.each(['undefined', 'undefined/backups', 's3://undefined/shop', 'null/backups'])(
  'followBackup refuses the archive %s',
  (location) => {
    // A store that never responds keeps a follower from touching the archive.
    const idle = { backup: undefined, auth: { whoami: () => new Promise(() => undefined) } };
    expect(() => followBackup(idle as never, location)).toThrow('a setting is missing');
  },
);

it('restoreArchive refuses an undefined time, which would select the newest point', async () => {
  await expect(restoreArchive(store, archive, { at: undefined } as never)).rejects.toThrow('at is undefined');
});

it('restoreArchive takes the limits of store.restore', async () => {
  expect(await followBackup(store, archive, { closeTimeoutMs: 60_000 }).close()).toBe(true);
  const options = { timeoutMs: 30_000, signal: AbortSignal.abort() };
  await expect(restoreArchive(store, archive, options)).rejects.toMatchObject({ code: 'aborted' });
});
