/** Quarantine and its reversal, on every layout of a data directory and with a crash at every step. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { unquarantine, type UnquarantineOptions } from '../../../src/server/recovery/unquarantine.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { writeChecked } from '../../../src/storage/directory/checked-file.ts';
import { isLiveCopy, openIdentity, ownerOf } from '../../../src/storage/directory/identity.ts';
import { journalName, supersededName } from '../../../src/storage/directory/layout.ts';
import {
  readQuarantineMarker,
  writeQuarantineMarker,
  quarantinedDirectories,
  quarantineDirectory,
  type QuarantineMarker,
} from '../../../src/storage/directory/quarantine-directory.ts';
import { append, logWrite, p1, read } from '../../storage/building.ts';
import {
  judge,
  open,
  readFiles,
  smallDatabase,
  temporaryDirectory,
  writeFiles,
  type Files,
} from '../../storage/directories.ts';
import { crashesAfter } from '../../storage/failing-fs.ts';

let files: Files;
let root: string;
let data: string;
let wallMs = 0;

beforeAll(async () => {
  files = await smallDatabase();
});
beforeEach(async () => {
  root = temporaryDirectory();
  data = path.join(root, 'data');
  await reset();
});
afterEach(() => fs.rmSync(root, { recursive: true }));

const layouts: Record<string, () => void> = {
  'a plain directory': () => undefined,
  'a directory with foreign files': () => fs.writeFileSync(path.join(data, 'node.json'), '{}'),
  'a link to another disk': () => moveToOtherDisk(data),
  'a log on another disk': () => moveToOtherDisk(path.join(data, 'log')),
};

test.each(Object.entries(layouts))(
  '%s ends in one complete quarantine after a crash at any step',
  async (_, arrange) => {
    for (let count = 0, crashed = true; crashed; count += 1) {
      await reset();
      arrange();
      const log = fs.realpathSync(path.join(data, 'log'));
      crashed = await crashesAfter(count, quarantine);
      if (readQuarantineMarker(data) !== undefined || ownerOf(data) !== undefined) await quarantine();
      expect(quarantinedDirectories(data)).toHaveLength(1);
      await startEmpty();
      expect(fs.realpathSync(path.join(data, 'log'))).toBe(log);
      expect(await restore()).toBe('restored');
      expect(fs.realpathSync(path.join(data, 'log'))).toBe(log);
      expect(await content()).toBe('right');
    }
  },
);

test("an operator's own backup is not taken for a quarantined directory", () => {
  for (const suffix of ['old-1', 'old-20261225', 'damaged-2026-12-25']) fs.mkdirSync(`${data}.${suffix}`);
  expect(quarantinedDirectories(data)).toEqual([]);
});

test('a read-only source is refused before anything is installed', async () => {
  const source = await quarantine();
  const access = vi.spyOn(fs, 'accessSync').mockImplementation((file) => {
    if (file === source) throw Object.assign(new Error('read-only file system'), { code: 'EROFS' });
  });
  onTestFinished(() => access.mockRestore());
  expect(await restore()).toContain('is not writable');
  expect(ownerOf(data)).toBeUndefined();
});

test('foreign files stay where they are', async () => {
  fs.writeFileSync(path.join(data, 'node.json'), '{}');
  await quarantine();
  expect(fs.existsSync(path.join(data, 'node.json'))).toBe(true);
});

test('a directory that an earlier version left half moved, with the limit used up, is finished', async () => {
  writeQuarantineMarker(data, { kind: 'damaged', reason: 'identity.json is missing' });
  for (const attempt of [1, 2, 3]) fs.mkdirSync(path.join(data, `set-aside.damaged-${attempt}`));
  const first = path.join(data, 'set-aside.damaged-1');
  for (const name of ['identity.json', 'HIGHWATER', 'log'])
    fs.renameSync(path.join(data, name), path.join(first, name));
  expect(await restore({ unsafe: true })).toContain('not fully quarantined');
  expect(await quarantine()).toBe(first);
  expect(quarantinedDirectories(data)).toEqual([first]);
  expect(await restore({ unsafe: true })).toBe('restored');
  expect(await content()).toBe('right');
});

test('a restore that crashes at any step never lets the node start on part of its data, and can be repeated', async () => {
  for (let count = 0, crashed = true; crashed; count += 1) {
    await reset();
    await quarantine();
    await startEmpty();
    crashed = await crashesAfter(count, restore);
    if (crashed) {
      const start = await identity().then(async (opened) => {
        await opened.close();
        return opened.identity().formation.phase;
      }, String);
      expect(start).toMatch(/unformed|partly restored/);
      expect(await restore()).toBe('restored');
    }
    expect(await content()).toBe('right');
  }
});

test('a dry run changes neither directory', async () => {
  fs.rmSync(path.join(data, 'state', 'CURRENT'));
  const source = await quarantine();
  const before = readFiles(source);
  expect(await unquarantine({ data, dryRun: true })).toEqual({ type: 'verified', source, repair: 'current_rewritten' });
  expect(readFiles(source)).toEqual(before);
  expect(fs.readdirSync(data).toSorted()).toEqual(['lock', 'rebuilding.json']);
});

test('a corrupt state is reset if the log is complete', async () => {
  corrupt('state', /MANIFEST/);
  await quarantine();
  expect(await unquarantine({ data })).toMatchObject({ type: 'restored', repair: 'state_reset' });
  const storage = await open(data);
  expect(storage.group(p1).machineState.appliedIndex).toBe(0);
  expect(read(storage, p1, 1, 99)).toHaveLength(24);
  await storage.close();
});

describe('even with --unsafe, a restore refuses', () => {
  const force = { unsafe: true, replace: true };

  test('a corrupt state after the log was compacted', async () => {
    const storage = await open(data);
    await append(storage, logWrite(p1, { compact: 4 }));
    await storage.close();
    corrupt('state', /MANIFEST/);
    await quarantine();
    expect(await restore(force)).toMatch(/is corrupt: MANIFEST/);
  });

  test('a corrupt log', async () => {
    corrupt('log', /\.wal$/);
    await quarantine();
    expect(await restore(force)).toContain('is corrupt');
    expect(ownerOf(data)).toBeUndefined();
  });

  test('a node that has rejoined', async () => {
    await quarantine();
    await becomeMember('c');
    expect(await restore(force)).toContain('already a member');
  });

  test('a directory that was restored before', async () => {
    await quarantine();
    await restore();
    fs.rmSync(data, { recursive: true });
    expect(await restore(force)).toContain('was restored before');
  });

  test('a directory that was restored before, also after an interrupted restore of another one', async () => {
    const stale = await quarantine();
    await restore();
    writeChecked(path.join(data, journalName), { source: await quarantine() });
    expect(await restore({ ...force, from: stale })).toContain('was restored before');
  });

  test('a log in LevelDB that has lost its CURRENT file, which would be repaired in the state', async () => {
    fs.rmSync(data, { recursive: true });
    const opened = await openIdentity({
      directory: data,
      nodeId: 'n1' as NodeId,
      clusterName: 'demo',
      logStore: 'leveldb',
    });
    opened.saveFormation({ phase: 'formed', clusterId: 'c', founding: '{}' });
    await opened.close();
    await (await open(data, { logStore: 'leveldb' })).close();
    fs.rmSync(path.join(data, 'log', 'CURRENT'));
    await quarantine();
    expect(await restore(force)).toContain('is corrupt');
  });

  test("another node's directory", async () => {
    await quarantine();
    await (await identity('n2')).close();
    expect(await restore(force)).toContain('belongs to node n2');
  });
});

test.each<QuarantineMarker>([
  { kind: 'old copy', reason: 'n2 has seen start 6' },
  { kind: 'damaged', reason: 'the state differs from the majority' },
])('a directory quarantined because $reason needs --unsafe', async (marker) => {
  writeQuarantineMarker(data, marker);
  await quarantine();
  expect(await restore()).toContain('add --unsafe');
  expect(await restore({ unsafe: true })).toBe('restored');
});

test('a directory whose node has rejoined since needs --unsafe, even if the newer data is lost', async () => {
  writeChecked(path.join(await quarantine(), supersededName), {});
  expect(await restore()).toContain('may be a stale copy');
});

test("another cluster's data needs --replace, and is kept", async () => {
  await quarantine();
  await becomeMember('d');
  expect(await restore()).toContain('add --replace');
  expect(await restore({ replace: true })).toBe('restored');
  expect(quarantinedDirectories(data).map((one) => ownerOf(one)?.formation)).toMatchObject([
    { clusterId: 'c' },
    { clusterId: 'd' },
  ]);
});

test('a copy of a running node is accepted only with --unsafe', async () => {
  const running = await identity();
  running.markRunning();
  await running.close();
  expect(isLiveCopy(data)).toBe(false);
  const copy = path.join(root, 'copy');
  fs.cpSync(data, copy, { recursive: true });
  expect(await restore({ data: copy })).toContain('--unsafe');
  expect(isLiveCopy(copy)).toBe(true);
  expect(await restore({ data: copy, unsafe: true })).toBe('copy_accepted');
  expect(isLiveCopy(copy)).toBe(false);
});

async function reset(): Promise<void> {
  fs.rmSync(root, { recursive: true });
  await becomeMember('c');
  writeFiles(data, files);
}

function identity(nodeId = 'n1'): ReturnType<typeof openIdentity> {
  return openIdentity({ directory: data, nodeId: nodeId as NodeId, clusterName: 'demo' });
}

async function becomeMember(clusterId: string): Promise<void> {
  const opened = await identity();
  opened.saveFormation({ phase: 'formed', clusterId, founding: '{}' });
  await opened.close();
}

/** Leaves the files of a node that waits to rejoin. */
async function startEmpty(): Promise<void> {
  await (await identity()).close();
  await (await open(data, { headerCacheBytes: 1 << 20 })).close();
}

async function quarantine(): Promise<string> {
  const marker = { kind: 'damaged', reason: 'test', atStartup: true } as const;
  return (await quarantineDirectory(data, { marker, wallMs: (wallMs += 1), setAsideMax: 3 })).movedTo;
}

async function restore(options: Partial<UnquarantineOptions> = {}): Promise<string> {
  const result = await unquarantine({ data, ...options });
  return result.type === 'refused' ? result.problem : result.type;
}

function content(): Promise<string> {
  const filesOf = (database: string) =>
    [...readFiles(path.join(data, database))].map(([name, bytes]) => [path.join(database, name), bytes] as const);
  return judge(
    new Map([...filesOf('log'), ...filesOf('state'), ['HIGHWATER', fs.readFileSync(path.join(data, 'HIGHWATER'))]]),
  );
}

function moveToOtherDisk(directory: string): void {
  fs.renameSync(directory, path.join(root, 'disk'));
  fs.symlinkSync(path.join(root, 'disk'), directory);
}

function corrupt(database: string, pattern: RegExp): void {
  for (const name of fs.readdirSync(path.join(data, database)).filter((one) => pattern.test(one))) {
    const file = path.join(data, database, name);
    fs.writeFileSync(file, fs.readFileSync(file).fill(0x55, 10, 20));
  }
}
