import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { spawnSync } from 'node:child_process';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { crc32 } from 'node:zlib';
import { supportedLevel } from '../../../src/core/feature-levels.ts';
import { canSyncDirectories } from '../../../src/base/platform.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { openIdentity, type OpenIdentity } from '../../../src/storage/directory/identity.ts';
import { readChecked } from '../../../src/storage/directory/checked-file.ts';
import { skipWithout, systemHas } from '../../system.ts';

const nodeId = 'n1' as NodeId;
const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern);
let directory: string;
let identity: OpenIdentity | undefined;

beforeEach(() => {
  directory = path.join(fs.mkdtempSync(path.join(os.tmpdir(), 'flotilla-identity-')), 'data');
});
afterEach(async () => {
  await identity?.close();
  identity = undefined;
  fs.rmSync(path.dirname(directory), { recursive: true });
});

async function start(
  overrides: { nodeId?: string; clusterName?: string; levelMin?: number } = {},
): Promise<OpenIdentity> {
  await identity?.close();
  identity = undefined;
  identity = await openIdentity({
    directory,
    nodeId: (overrides.nodeId ?? nodeId) as NodeId,
    clusterName: overrides.clusterName ?? 'dev',
    levelMin: overrides.levelMin,
  });
  return identity;
}

function stored(): string {
  return fs.readFileSync(path.join(directory, 'identity.json'), 'utf8');
}

/** Rewrites the stored identity with a good checksum. */
function rewrite(change: (content: Record<string, unknown>) => void): void {
  const { content } = JSON.parse(stored()) as { content: Record<string, unknown> };
  change(content);
  fs.writeFileSync(
    path.join(directory, 'identity.json'),
    JSON.stringify({ checksum: crc32(JSON.stringify(content)), content }),
  );
}

describe('identity', () => {
  test('the first start creates a private directory and has start count 1', async () => {
    const { startCount, nonce, ...rest } = (await start()).identity();
    expect(rest).toEqual({ nodeId, clusterName: 'dev', formation: { phase: 'unformed' } });
    expect(startCount).toBe(1);
    expect(nonce).toMatch(/^[0-9a-f]{32}$/);
    if (systemHas('POSIX file modes')) expect(fs.statSync(directory).mode & 0o777).toBe(0o700);
  });

  test('each start durably records a higher start count and a new nonce before it resolves', async () => {
    const nonces = new Set<string>();
    for (let startCount = 1; startCount <= 4; startCount += 1) {
      const opened = (await start()).identity();
      expect(opened.startCount).toBe(startCount);
      expect((JSON.parse(stored()) as { content: unknown }).content).toMatchObject({
        incarnation: startCount,
        nonce: opened.nonce,
      });
      nonces.add(opened.nonce);
    }
    expect(nonces.size).toBe(4);
  });

  test('formation and peers are there after a restart, whatever a peer is called', async () => {
    const formed = { phase: 'formed', clusterId: 'c'.repeat(32), founding: '{"nodes":[]}' } as const;
    const opened = await start();
    const peers = ['n2', '__proto__', '1'] as NodeId[];
    opened.saveFormation({ ...formed, phase: 'prepared' });
    for (const [position, peer] of peers.entries())
      opened.savePeer(peer, { startCount: position + 1, nonce: 'a'.repeat(32) });
    opened.savePeer('n2' as NodeId, { startCount: 9, nonce: 'b'.repeat(32) });
    opened.saveFormation(formed);
    const again = await start();
    expect(again.identity().formation).toEqual(formed);
    expect(peers.map((peer) => again.peer(peer)?.startCount)).toEqual([9, 2, 3]);
    expect(again.peer('n3' as NodeId)).toBeUndefined();
  });

  test('the feature level stays at 1 until it is promised, and both levels survive a restart', async () => {
    const stored = (): unknown[] => {
      const { featureLevel, activeLevel } = readChecked(path.join(directory, 'identity.json')) as Record<
        string,
        unknown
      >;
      return [featureLevel, activeLevel];
    };
    (await start()).saveFormation({ phase: 'formed', clusterId: 'c'.repeat(32), founding: '{}' });
    expect(stored()).toEqual([1, 1]);
    (await start()).saveLevels({ promised: 2, active: 1 });
    expect(stored()).toEqual([2, 1]);
    const promised = await start();
    expect(promised.levels()).toEqual({ promised: 2, active: 1 });
    promised.saveLevels({ promised: 2, active: 2 });
    expect((await start()).levels()).toEqual({ promised: 2, active: 2 });
  });

  test('a node raises the level as it opens the directory, and a join at a lower one keeps it', async () => {
    (await start()).saveLevels({ promised: 3, active: 3 });
    const node = await start({ levelMin: 6 });
    expect(JSON.parse(stored())).toMatchObject({ content: { featureLevel: 6, activeLevel: 6 } });
    node.recordJoin(
      { phase: 'formed', clusterId: 'c'.repeat(32), founding: '{}' },
      2,
      { promised: 3, active: 3 },
      false,
    );
    expect((await start()).levels()).toEqual({ promised: 6, active: 6 });
  });

  test.runIf(canSyncDirectories)('a promised level is synced before and after it replaces the old one', async () => {
    const started = await start();
    const levelsAtSyncs: unknown[] = [];
    const sync = vi.spyOn(fs, 'fsyncSync').mockImplementation(() => {
      levelsAtSyncs.push((JSON.parse(stored()) as { content: { featureLevel: number } }).content.featureLevel);
    });
    onTestFinished(() => sync.mockRestore());
    started.saveLevels({ promised: 2, active: 1 });
    expect(levelsAtSyncs).toEqual([1, 2]);
  });

  test('the promise to require tokens is stored only once it is made, and survives restarts', async () => {
    const first = await start();
    expect(fs.readFileSync(path.join(directory, 'identity.json'), 'utf8')).not.toContain('authPromised');
    first.saveAuthPromised(true);
    await start();
    expect((await start()).authPromised()).toBe(true);
  });

  test('another node, another cluster and another format are refused in one line, and nothing is touched', async () => {
    await start();
    await identity?.close();
    identity = undefined;
    const refusals: [() => void, Parameters<typeof start>[0], string, RegExp][] = [
      [() => undefined, { nodeId: 'n2' }, 'wrong_node', /belongs to node n1, not to n2$/],
      [() => undefined, { clusterName: 'prod' }, 'wrong_cluster', /belongs to cluster dev, not to prod$/],
      [
        () => rewrite((content) => (content['formatVersion'] = 3)),
        {},
        'unsupported_format',
        /has format 3, but this version supports formats 4 to 5$/,
      ],
      [
        () => rewrite((content) => Object.assign(content, { formatVersion: 4, featureLevel: 9 })),
        {},
        'unsupported_format',
        new RegExp(`is at feature level 9, but this version supports up to ${supportedLevel}$`),
      ],
    ];
    for (const [prepare, options, code, message] of refusals) {
      prepare();
      const before = everything(directory);
      await expect(start(options)).rejects.toMatchObject({
        name: 'DataDirectoryError',
        code,
        message: matching(message),
      });
      expect(everything(directory)).toEqual(before);
    }
  });

  test('a second process is locked out until the first has ended', async () => {
    const first = (await start()).identity();
    const secondProcess = (): string => {
      const program = `
        import { ClassicLevel } from 'classic-level';
        const lock = new ClassicLevel(${JSON.stringify(path.join(directory, 'lock'))});
        await lock.open().then(() => console.log('open'), (error) => console.log(error.cause?.code));
      `;
      return spawnSync(process.execPath, ['--input-type=module', '-e', program], {
        encoding: 'utf8',
        timeout: 10_000,
      }).stdout.trim();
    };
    expect(secondProcess()).toBe('LEVEL_LOCKED');
    await expect(openIdentity({ directory, nodeId, clusterName: 'dev' })).rejects.toMatchObject({
      code: 'locked',
      message: `data directory ${directory} is in use by another process`,
    });
    const { startCount, ...owner } = first;
    expect((JSON.parse(stored()) as { content: unknown }).content).toMatchObject({ ...owner, incarnation: startCount });
    await identity?.close();
    identity = undefined;
    expect(secondProcess()).toBe('open');
    expect((await start()).identity().startCount).toBe(2);
  });

  test('a directory that cannot be created is refused at once', async () => {
    fs.writeFileSync(path.join(path.dirname(directory), 'file'), '');
    directory = path.join(path.dirname(directory), 'file', 'data');
    await expect(start()).rejects.toMatchObject({ code: 'not_writable' });
    directory = path.dirname(directory);
  });

  test('a corrupt identity, or data without one, is corruption and not a new node', async () => {
    await start();
    const good = stored();
    for (const position of [3, Math.floor(good.length / 2), good.length - 10]) {
      const bad = `${good.slice(0, position)}${good[position] === '7' ? '8' : '7'}${good.slice(position + 1)}`;
      fs.writeFileSync(path.join(directory, 'identity.json'), bad);
      await expect(start()).rejects.toMatchObject({
        name: 'StorageCorruption',
        message: matching(/corrupt$/),
      });
    }
    fs.rmSync(path.join(directory, 'identity.json'));
    fs.mkdirSync(path.join(directory, 'log'));
    await expect(start()).rejects.toMatchObject({
      name: 'StorageCorruption',
      message: matching(/is missing/),
    });
  });
});

/** The content of every file under the directory. */
function everything(root: string): Record<string, string> {
  const files: Record<string, string> = {};
  for (const name of fs.readdirSync(root, { recursive: true }) as string[]) {
    const file = path.join(root, name);
    if (fs.statSync(file).isFile()) files[name] = fs.readFileSync(file, 'latin1');
  }
  return files;
}

test('a directory that can never be created is refused without hanging', async () => {
  skipWithout('Linux');
  const opening = openIdentity({ directory: '/proc/flotilla/n1', nodeId: 'n1' as NodeId, clusterName: 'dev' });
  await expect(opening).rejects.toMatchObject({ name: 'DataDirectoryError', code: 'not_writable' });
});
