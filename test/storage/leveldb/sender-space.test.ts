/** A snapshot that is being sent must not keep the tables that LevelDB compacts meanwhile. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Scratch } from '../../../src/base/bytes.ts';
import { afterAllKeys } from '../../../src/storage/format/keys.ts';
import { openLevelStorage } from '../../../src/storage/level-storage.ts';
import { CompactionInputs } from '../../../src/storage/leveldb/compaction-inputs.ts';
import { openLevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { OpenSnapshots } from '../../../src/storage/snapshot/open-snapshots.ts';
import { smallCacheConfig as config } from '../../tools/simulator/memory-storage.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import { append, entries, hardState, logWrite, p1, p2, put, settled, stateOf } from '../building.ts';

const MiB = 2 ** 20;
const onFailure = (error: unknown) => expect.unreachable(String(error));

function after(delayMs: number, callback: () => void): () => void {
  const timer = setTimeout(callback, delayMs);
  return () => clearTimeout(timer);
}

/** A data directory in which partition 1 has 8 MiB. */
async function filled(): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-sender-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const storage = await openLevelStorage({ directory, config, startCount: 1, onFailure });
  const values = Object.fromEntries(Array.from({ length: 128 }, (_, n) => [`k${n}`, 'x'.repeat(MiB / 16)]));
  await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 1, 1) }));
  storage.stageState(
    p1,
    Object.entries(values).map(([key, value]) => put(key, value)),
    stateOf(values, 1),
  );
  await settled(storage);
  await storage.close();
  return directory;
}

test('the size on disk is that of the tables of one partition', async () => {
  const storage = await openLevelStorage({ directory: await filled(), config, startCount: 2, onFailure });
  const sizes = [await storage.tableBytes(p1), await storage.tableBytes(p2)];
  await storage.close();
  expect(sizes.map((bytes) => Math.round(bytes / MiB))).toEqual([8, 0]);
});

test('compacted tables are deleted during a transfer and at its end', async () => {
  const directory = join(await filled(), 'state');
  const database = await openLevelDatabase({ directory, config, mayCreate: false, after, onFailure });
  onTestFinished(() => database.close());
  const keptTables = () =>
    readdirSync(directory).filter((name) => name.endsWith('.ldb')).length - database.tables().size;
  const compact = () => database.rewriteRange(Buffer.alloc(5), afterAllKeys);
  const clock = new VirtualClock();
  const snapshot = new OpenSnapshots(database, (delayMs, run) => clock.after(delayMs, run), onFailure).open(p1);
  let last: Uint8Array | undefined;
  const read = async (): Promise<void> => void ({ last } = await snapshot.read(last, MiB, new Scratch()));
  const keptAfterFlush = () => database.flush().then(keptTables);

  // The transfer pauses between two chunks.
  await read();
  await compact();
  expect(await keptAfterFlush()).toBeGreaterThan(0);
  await clock.advance(250);
  await expect.poll(keptAfterFlush).toBe(0);

  // The time is up during a read.
  await read();
  await compact();
  await Promise.all([read(), clock.advance(250)]);
  await expect.poll(keptAfterFlush).toBe(0);

  // The transfer ends before the compacted tables have been verified.
  await read();
  const verify = vi.spyOn(CompactionInputs.prototype, 'verify').mockImplementation(function* () {});
  onTestFinished(() => verify.mockRestore());
  await compact();
  expect(keptTables()).toBeGreaterThan(0);
  snapshot.close();
  await expect.poll(keptTables).toBe(0);
  expect(clock.pendingTimers()).toBe(0);
});
