import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { canSyncDirectories } from '../../../src/base/platform.ts';
import { lockDirectory } from '../../../src/storage/directory/directory-lock.ts';
import {
  forgetRebuild,
  readQuarantineMarker,
  writeQuarantineMarker,
  noteEmpty,
  rebuildNote,
  quarantineDirectory,
  type QuarantineDirectoryOptions,
} from '../../../src/storage/directory/quarantine-directory.ts';

let root: string;
let data: string;

beforeEach(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'flotilla-aside-'));
  data = path.join(root, 'data');
  fs.mkdirSync(data);
  fs.writeFileSync(path.join(data, 'identity.json'), 'old');
});
afterEach(() => {
  vi.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});

const when: QuarantineDirectoryOptions = {
  marker: { kind: 'old copy', reason: 'n2 has seen start 6' },
  wallMs: Date.UTC(2026, 11, 1, 18),
  setAsideMax: 2,
};
const damaged = { ...when, marker: { kind: 'damaged', reason: 'table file 000005.ldb is corrupt' } as const };

/** Calls `observe` with the path of each file or directory that is synced. */
function onSync(observe: (synced: string) => void): void {
  const opens = vi.spyOn(fs, 'openSync');
  vi.spyOn(fs, 'fsyncSync').mockImplementation((descriptor) => {
    const at = opens.mock.results.findLastIndex(({ value }) => value === descriptor);
    observe(String(opens.mock.calls[at]?.[0]));
  });
}

test.runIf(canSyncDirectories)('the rename is durable before a new directory takes the name', async () => {
  const durable: string[][] = [];
  onSync((synced) => synced === root && durable.push(fs.readdirSync(root).toSorted()));
  const moved = path.basename((await quarantineDirectory(data, when)).movedTo);
  expect(durable).toEqual([[moved], ['data', moved]]);
});

test.runIf(canSyncDirectories)('a database on a volume of its own is moved durably on that volume', async () => {
  const volume = path.join(fs.realpathSync(root), 'volume');
  fs.mkdirSync(volume);
  fs.writeFileSync(path.join(volume, 'CURRENT'), '');
  fs.symlinkSync(volume, path.join(data, 'state'));
  const syncedAfterMove: string[] = [];
  onSync((synced) => {
    if (!fs.existsSync(path.join(volume, 'CURRENT'))) syncedAfterMove.push(fs.realpathSync(synced));
  });
  const { movedTo } = await quarantineDirectory(data, when);
  expect(syncedAfterMove.slice(0, 2)).toEqual([path.join(volume, path.basename(movedTo)), volume]);
});

test('the directory is renamed intact with a timestamp, and its replacement records the reason', async () => {
  const note = await quarantineDirectory(data, when);
  expect(note).toEqual({
    kind: 'old copy',
    reason: 'n2 has seen start 6',
    movedTo: path.join(root, 'data.old-2026-12-01T18-00-00.000Z'),
    sinceMs: when.wallMs,
  });
  expect(fs.readFileSync(path.join(note.movedTo, 'identity.json'), 'utf8')).toBe('old');
  expect(fs.readdirSync(root).toSorted()).toEqual(['data', path.basename(note.movedTo)]);
  expect(rebuildNote(data)).toEqual(note);
  forgetRebuild(data);
  expect(fs.readdirSync(data)).toEqual([]);
});

test('a corrupt directory has that kind in its name', async () => {
  const { movedTo } = await quarantineDirectory(data, damaged);
  expect(path.basename(movedTo)).toBe('data.damaged-2026-12-01T18-00-00.000Z');
});

test('an existing target is not replaced, and the error says what to do', async () => {
  fs.mkdirSync(path.join(root, 'data.old-2026-12-01T18-00-00.000Z'));
  await expect(quarantineDirectory(data, when)).rejects.toThrow(/n2 has seen start 6.*already exists; move it away/);
  expect(fs.readFileSync(path.join(data, 'identity.json'), 'utf8')).toBe('old');
});

test('a directory locked by another process is left alone', async () => {
  const unlock = await lockDirectory(data);
  await expect(quarantineDirectory(data, when)).rejects.toThrow(/is in use by another process/);
  await unlock();
  expect(fs.existsSync(path.join(data, 'identity.json'))).toBe(true);
});

test('at the limit, the error says to check the disk', async () => {
  await quarantineDirectory(data, when);
  await quarantineDirectory(data, damaged);
  const once = { ...when, wallMs: when.wallMs + 1 };
  await expect(quarantineDirectory(data, once)).rejects.toThrow(
    /2 quarantined directories exist \(storage.setAsideMax\): check the disk, then move data\.damaged-.*, data\.old-.* away/,
  );
  expect(fs.existsSync(data)).toBe(true);
});

test('a finding of a running node persists to its next start, even if the marker is corrupt', () => {
  expect(readQuarantineMarker(data)).toBeUndefined();
  writeQuarantineMarker(data, damaged.marker);
  expect(readQuarantineMarker(data)).toEqual(damaged.marker);
  fs.truncateSync(path.join(data, 'in-doubt.json'), 7);
  expect(readQuarantineMarker(data)).toMatchObject({
    kind: 'damaged',
    reason: expect.stringContaining('is corrupt') as string,
  });
});

test('a corrupt lock database does not prevent a start, and still locks', async () => {
  await (
    await lockDirectory(data)
  )();
  for (const name of [
    'CURRENT',
    ...fs.readdirSync(path.join(data, 'lock')).filter((file) => file.startsWith('MANIFEST')),
  ])
    fs.writeFileSync(path.join(data, 'lock', name), 'nonsense');
  const unlock = await lockDirectory(data);
  await expect(lockDirectory(data)).rejects.toThrow(/is in use/);
  await unlock();
});

describe('a directory that cannot be renamed, such as a mount point', () => {
  const renameReal = fs.renameSync;
  /** How many other renames succeed before the simulated crash. */
  let renamesLeft = Infinity;
  beforeEach(() => {
    renamesLeft = Infinity;
    vi.spyOn(fs, 'renameSync').mockImplementation((from, to) => {
      if (from === data) throw new Error('EBUSY: resource busy or locked');
      // Atomic file replacements do not count.
      if (!String(from).endsWith('.new') && (renamesLeft -= 1) < 0) throw new Error('EIO: the machine died');
      renameReal(from, to);
    });
    for (const name of ['log', 'state']) fs.mkdirSync(path.join(data, name));
    fs.writeFileSync(path.join(data, 'log', 'CURRENT'), 'what it says');
  });

  test('moves its content into a subdirectory', async () => {
    const { movedTo } = await quarantineDirectory(data, damaged);
    expect(movedTo).toBe(path.join(data, 'set-aside.damaged-2026-12-01T18-00-00.000Z'));
    expect(fs.readFileSync(path.join(movedTo, 'identity.json'), 'utf8')).toBe('old');
    expect(fs.readFileSync(path.join(movedTo, 'log', 'CURRENT'), 'utf8')).toBe('what it says');
    expect(fs.readdirSync(data).toSorted()).toEqual(['lock', 'rebuilding.json', path.basename(movedTo)]);
    expect(readQuarantineMarker(data)).toBeUndefined();
    expect(rebuildNote(data)?.movedTo).toBe(movedTo);
  });

  test.runIf(canSyncDirectories)('durably moves its identity, then its data, and then the marker', async () => {
    const to = path.join(data, 'set-aside.damaged-2026-12-01T18-00-00.000Z');
    const syncs: string[] = [];
    onSync((synced) => {
      if (!fs.existsSync(to) || (synced !== data && synced !== to)) return;
      syncs.push(`${synced === to ? 'target' : 'source'} after ${fs.readdirSync(to).toSorted().join(' ')}`);
    });
    await quarantineDirectory(data, damaged);
    const steps = ['identity.json', 'identity.json log state', 'identity.json in-doubt.json log state'];
    expect(syncs.slice(1, 7)).toEqual(steps.flatMap((moved) => [`target after ${moved}`, `source after ${moved}`]));
  });

  test('resumes an interrupted move, so that its files stay together', async () => {
    renamesLeft = 2;
    await expect(quarantineDirectory(data, damaged)).rejects.toThrow('EIO');
    renamesLeft = Infinity;
    const { movedTo } = await quarantineDirectory(data, { ...damaged, wallMs: when.wallMs + 1 });
    expect(fs.readdirSync(movedTo).toSorted()).toEqual(['identity.json', 'in-doubt.json', 'log', 'state']);
  });

  test.each([0, 1, 2, 3])('resumes after %i renames without touching an earlier quarantine', async (renames) => {
    // It holds only an identity, so the databases would fit in.
    for (const name of ['log', 'state']) fs.rmSync(path.join(data, name), { recursive: true });
    const earlier = await quarantineDirectory(data, when);
    for (const name of ['log', 'state']) fs.mkdirSync(path.join(data, name));
    fs.writeFileSync(path.join(data, 'identity.json'), 'new');
    renamesLeft = renames;
    await expect(quarantineDirectory(data, damaged)).rejects.toThrow('EIO');
    renamesLeft = Infinity;
    const { movedTo } = await quarantineDirectory(data, damaged);
    expect(fs.readdirSync(earlier.movedTo).toSorted()).toEqual(['identity.json', 'in-doubt.json']);
    expect(fs.readdirSync(movedTo)).toEqual(expect.arrayContaining(['identity.json', 'in-doubt.json', 'log', 'state']));
  });

  test('stays marked until the move is complete, wherever it is interrupted', async () => {
    for (renamesLeft = 0; ;) {
      const some = renamesLeft;
      const outcome = await quarantineDirectory(data, {
        ...damaged,
        wallMs: when.wallMs + some,
        setAsideMax: 10,
      }).catch((error: unknown) => error as Error);
      if (!(outcome instanceof Error)) break;
      expect(outcome.message).toMatch(/EIO.*No data was deleted; fix the cause and restart/);
      expect(readQuarantineMarker(data)).toEqual(damaged.marker);
      renamesLeft = some + 1;
    }
    expect(readQuarantineMarker(data)).toBeUndefined();
    expect(fs.existsSync(path.join(data, 'identity.json'))).toBe(false);
  });

  test('counts earlier quarantines against the limit too', async () => {
    await quarantineDirectory(data, when);
    await quarantineDirectory(data, damaged);
    await expect(quarantineDirectory(data, { ...when, wallMs: when.wallMs + 1 })).rejects.toThrow(
      /2 quarantined directories exist \(storage.setAsideMax\): check the disk, then move set-aside\.damaged-.*, set-aside\.old-.* away/,
    );
  });
});

test('a rebuild from an empty directory is noted, unless a note exists', () => {
  fs.rmSync(data, { recursive: true, force: true });
  fs.mkdirSync(data);
  expect(rebuildNote(data)).toBeUndefined();
  noteEmpty(data, 7);
  const note = { kind: 'empty', reason: 'the data directory was empty', sinceMs: 7 };
  expect(rebuildNote(data)).toEqual(note);
  // Every start during the rebuild calls it again.
  noteEmpty(data, 8);
  expect(rebuildNote(data)).toEqual(note);
  forgetRebuild(data);
  expect(rebuildNote(data)).toBeUndefined();
});
