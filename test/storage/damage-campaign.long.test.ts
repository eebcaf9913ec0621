/**
 * Corrupts one file of a data directory at random. Reads must return exactly the acknowledged data or report
 * corruption. Runs 60 cases by default; DAMAGES=2000 is the full run.
 */
import fs from 'node:fs';
import { beforeAll, describe, expect, test } from 'vitest';
import type { NodeId, PartitionId } from '../../src/core/ports/ids.ts';
import type { Storage } from '../../src/core/ports/storage.ts';
import { Random } from '../tools/simulator/random.ts';
import type { LogStoreName } from '../../src/storage/database.ts';
import { DataDirectoryError } from '../../src/storage/directory/data-directory.ts';
import { openIdentity, type OpenIdentity } from '../../src/storage/directory/identity.ts';
import { openLevelStorage } from '../../src/storage/level-storage.ts';
import { seed } from '../seed.ts';
import {
  append,
  bodies,
  entries,
  entry,
  hardState,
  logWrite,
  machineState,
  present,
  put,
  read,
  settled,
  value,
} from './building.ts';
import { testConfig } from './config.ts';
import { logStores, readFiles, temporaryDirectory, writeFiles, type Files } from './directories.ts';

const damages = Number(process.env['DAMAGES'] ?? 60);

/** Of 1,500 corruptions, 448 were detected. The others hit bytes that are never read. */
const shareFound = 0.3;

const partitions = [1, 2, 3, 4, 5] as PartitionId[];
const rounds = 60;
const keysOfEach = 20;
const bytesOfValue = 700;
/** Small enough to produce tables on several levels, and several segments. */
const config = {
  ...testConfig,
  stateFlushDelayMs: 0,
  writeBufferBytes: 64 * 1024,
  tableBytesMax: 64 * 1024,
  logSegmentBytes: 256 * 1024,
};
const who = { nodeId: 'n1' as NodeId, clusterName: 'demo' };
const peer = { startCount: 3, nonce: 'b'.repeat(32) };
const formation = { phase: 'formed', clusterId: 'c'.repeat(32), founding: '{"founders":"n1 n2 n3"}' } as const;

/** Copies of the directory after some rounds, including the last. */
const versions: Files[] = [];

interface Opened {
  readonly identity: OpenIdentity;
  readonly storage: Storage;
  close(): Promise<void>;
}

async function open(directory: string, logStore: LogStoreName = 'wal'): Promise<Opened> {
  const identity = await openIdentity({ directory, ...who, logStore });
  try {
    const { startCount } = identity.identity();
    const storage = await openLevelStorage({ directory, config, startCount, onFailure: rethrow });
    return {
      identity,
      storage,
      async close() {
        await storage.close();
        await identity.close();
      },
    };
  } catch (error) {
    await identity.close();
    throw error;
  }
}

function rethrow(error: unknown): never {
  throw error;
}

const keyOf = (round: number): string => `key ${round % keysOfEach}`;
const valueOf = (partition: number, round: number): string => `${partition} ${round} `.repeat(bytesOfValue / 6);

/** Entry n of each log is written in round n, and produces that round's value. */
async function writeVersions(logStore: LogStoreName): Promise<void> {
  versions.length = 0;
  const directory = temporaryDirectory();
  for (const starts of [1, 2, 3]) {
    const opened = await open(directory, logStore);
    const { storage, identity } = opened;
    if (starts === 1) {
      identity.saveFormation(formation);
      identity.savePeer('n2' as NodeId, peer);
      identity.saveMap({ nodes: [], partitions: [] });
    }
    for (let round = ((starts - 1) * rounds) / 3 + 1; round <= (starts * rounds) / 3; round += 1) {
      for (const partition of partitions) {
        await append(
          storage,
          logWrite(partition, { hardState: hardState(round), entries: entries(round, round, round) }),
        );
        storage.stageState(
          partition,
          [put(keyOf(round), valueOf(partition, round), round)],
          machineState(round, round),
        );
      }
      await settled(storage);
    }
    await opened.close();
    versions.push(readFiles(directory));
  }
  fs.rmSync(directory, { recursive: true });
  const tables = [...present(versions.at(-1)).keys()].filter((name) => name.endsWith('.ldb'));
  expect(tables.length).toBeGreaterThanOrEqual(2);
}

/** Throws if a guarantee is violated. */
function verify({ identity, storage }: Opened): void {
  expect(identity.identity()).toMatchObject({ ...who, formation });
  // An identity from the previous start with current data can only be detected by peers that saw the later start.
  expect([3, 4]).toContain(identity.identity().startCount);
  expect(identity.peer('n2' as NodeId)).toEqual(peer);
  expect(storage.partitions()).toEqual(partitions);
  for (const partition of partitions) {
    expect(storage.group(partition).hardState).toEqual(hardState(rounds));
    const { appliedIndex } = storage.group(partition).machineState;
    const log = Array.from({ length: rounds }, (_, index) => entry(index + 1, index + 1));
    expect(read(storage, partition, 1, rounds + 1)).toEqual(bodies(log));
    for (let key = 0; key < keysOfEach; key += 1) {
      // An older state is valid, because the log has the rest.
      const newest = Array.from({ length: appliedIndex }, (_, index) => index + 1).findLast(
        (round) => round % keysOfEach === key,
      );
      expect(value(storage, partition, `key ${key}`)).toBe(
        newest === undefined ? undefined : valueOf(partition, newest),
      );
    }
  }
}

/** `found`: the corruption was reported. Any other outcome fails the test. */
async function judge(files: Files): Promise<'right' | 'found'> {
  const directory = temporaryDirectory();
  let opened: Opened | undefined;
  try {
    writeFiles(directory, files);
    opened = await open(directory);
    verify(opened);
    return 'right';
  } catch (error) {
    if (error instanceof Error && error.name === 'StorageCorruption') return 'found';
    // For example, it names a newer format. The node changes nothing and does not join the cluster.
    if (error instanceof DataDirectoryError) return 'found';
    throw error;
  } finally {
    await opened?.close();
    fs.rmSync(directory, { recursive: true });
  }
}

function damaged(random: Random): { readonly files: Files; readonly words: string } {
  const files = new Map(present(versions.at(-1)));
  const name = random.pick([...files.keys()].filter((file) => present(files.get(file)).length > 0));
  const content = Buffer.from(present(files.get(name)));
  const at = random.whole(0, content.length - 1);
  const kind = random.pick(['flip', 'flip', 'run', 'cut', 'remove', 'older'] as const);
  switch (kind) {
    case 'flip':
      content[at] = present(content[at]) ^ (1 << random.whole(0, 7));
      files.set(name, content);
      break;
    case 'run':
      content.fill(
        random.chance(0.5) ? 0 : 0xff,
        at,
        Math.min(content.length, at + Math.round(random.magnitude(2, 8192))),
      );
      files.set(name, content);
      break;
    case 'cut':
      files.set(name, content.subarray(0, at));
      break;
    case 'remove':
      files.delete(name);
      break;
    case 'older': {
      const older = present(versions[random.whole(0, 1)]);
      const back = random.pick([...older.keys()]);
      files.set(back, present(older.get(back)));
      return { files, words: `${back} as it was before` };
    }
  }
  return { files, words: `${kind} ${name} at ${at} of ${content.length}` };
}

describe.each(logStores)('with the log in %s', (logStore) => {
  beforeAll(() => writeVersions(logStore));

  test('an intact directory has everything that was acknowledged', async () => {
    expect(await judge(present(versions.at(-1)))).toBe('right');
  });

  test(
    `${damages} corruptions of one file each, seed ${seed}: no read returns wrong data`,
    { timeout: 600_000 },
    async () => {
      const random = new Random(seed, 'damage');
      const verdicts = { right: 0, found: 0 };
      for (let done = 0; done < damages; done += 1) {
        const { files, words } = damaged(random);
        const verdict = await judge(files).catch((error: unknown) => {
          throw new Error(`seed ${seed}, damage ${done + 1}, ${words}: ${String(error)}`, { cause: error });
        });
        verdicts[verdict] += 1;
      }
      process.stdout.write(
        `${logStore}: ${verdicts.found} of ${damages} damages were found, ${verdicts.right} did no harm (seed ${seed})\n`,
      );
      // Harmless corruptions would prove nothing. The bound is five standard deviations below the mean, so chance alone
      // fails one run in millions.
      const mean = damages * shareFound;
      expect(verdicts.found).toBeGreaterThan(mean - 5 * Math.sqrt(mean * (1 - shareFound)));
    },
  );
});
