/** While the disk is low, the space of deleted state records is reclaimed. */
import fs from 'node:fs';
import path from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { Database, DatabaseBatch } from '../../../src/storage/database.ts';
import { groupKey, indexKey, nodePartition, RecordKind, namedKey, valueKey } from '../../../src/storage/format/keys.ts';
import { SpaceReclaimer } from '../../../src/storage/leveldb/space-reclaimer.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import { append, bytes, del, hardState, logWrite, machineState, p1, p2, put, settled, value } from '../building.ts';
import { open, temporaryDirectory } from '../directories.ts';

const MiB = 1024 * 1024;
const checkMs = 1000;

class World {
  readonly clock = new VirtualClock();
  /** The size of the tables between two keys. */
  bytesOf: (from: Buffer, to: Buffer) => number = () => 1;
  readonly merged: string[] = [];
  readonly failures: unknown[] = [];
  /** The duration of a compaction. */
  mergeMs = 0;
  readonly space = new SpaceReclaimer({
    database: {
      approximateBytes: (from, to) => Promise.resolve(this.bytesOf(from, to)),
      deleteObsolete: () => Promise.resolve(),
      compactRange: async (from, to) => {
        this.merged.push(`${from.readUInt32BE(0)} ${shown(from)}-${shown(to)}`);
        await new Promise<void>((resolve) => this.clock.after(this.mergeMs, resolve));
      },
    },
    config: { tableBytesMax: 10, spaceCheckMs: checkMs },
    after: (delayMs, callback) => this.clock.after(delayMs, callback),
    nowMs: () => this.clock.monotonicMs(),
    onFailure: (error) => this.failures.push(error),
  });
  readonly #batch: DatabaseBatch = { put: () => undefined, delete: () => undefined, write: () => Promise.resolve() };
  readonly database = this.space.observing({ batch: () => this.#batch } as unknown as Database);

  async delete(...keys: readonly Buffer[]): Promise<void> {
    const batch = this.database.batch();
    for (const key of keys) batch.delete(key);
    await batch.write();
  }
}

function shown(key: Buffer): string {
  return key
    .subarray(6)
    .toString()
    .replaceAll(/[^a-z]/g, '');
}

const of = (key: string, partition: PartitionId = p1): Buffer => valueKey(partition, 0, bytes(key));

describe('deleted data', () => {
  test('is left alone while there is free space', async () => {
    const world = new World();
    await world.delete(of('a'));
    await world.clock.advance(10 * checkMs);
    expect(world.merged).toEqual([]);
    expect(world.clock.pendingTimers()).toBe(0);
  });

  test('is compacted once when space is low, as one key range per partition and space', async () => {
    const world = new World();
    await world.delete(of('m'), of('c'), of('x', p2));
    await world.delete(of('p'), namedKey({ partition: p1, area: 0 }, Buffer.of(0), bytes('name')));
    await world.delete(indexKey(nodePartition, RecordKind.batchSequence, 7), groupKey(p1, RecordKind.configuration));
    world.space.setDiskLow(true);
    await world.clock.advance(checkMs);
    expect(world.merged).toEqual(['1 c-p', '2 x-x', '1 name-name']);
    await world.clock.advance(10 * checkMs);
    expect(world.merged).toHaveLength(3);
    await world.delete(of('q'));
    await world.clock.advance(checkMs);
    expect(world.merged.slice(3)).toEqual(['1 q-q']);
  });

  test('is compacted between its exact bounds, also if they are not text', async () => {
    const world = new World();
    const keyOf = (byte: number): Buffer => valueKey(p1, 0, Buffer.of(byte));
    const measured = vi.spyOn(world, 'bytesOf');
    await world.delete(...[0xc3, 0xff, 0x80, 0xa9].map(keyOf));
    world.space.setDiskLow(true);
    await world.clock.advance(checkMs);
    expect(measured.mock.calls).toEqual([[keyOf(0x80), keyOf(0xff)]]);
  });

  test('is compacted only once the views that can still see it are closed', async () => {
    const world = new World();
    const views = Promise.withResolvers<undefined>();
    await world.delete(of('a'));
    world.space.setDiskLow(true, () => views.promise);
    await world.clock.advance(5 * checkMs);
    // A view that is opened during the wait could retain this one, so it belongs to the next round.
    await world.delete(of('z'));
    expect(world.merged).toEqual([]);
    views.resolve(undefined);
    await world.clock.advance(2 * checkMs);
    expect(world.merged).toEqual(['1 a-a', '1 z-z']);
  });

  test('is tracked only after its batch is written', async () => {
    const world = new World();
    world.space.setDiskLow(true);
    const batch = world.database.batch();
    batch.delete(of('a'));
    await world.clock.advance(checkMs);
    expect(world.merged).toEqual([]);
    await batch.write();
    await world.clock.advance(checkMs);
    expect(world.merged).toEqual(['1 a-a']);
  });

  test('is compacted a few tables at a time, skipping empty ranges', async () => {
    const world = new World();
    // 100 of the 160 bytes are in the keys that start with h, and 60 in those that start with s.
    const within = (from: Buffer, to: Buffer, letter: string): number => {
      const [low, high] = [of(letter), of(`${letter}~`)];
      return from.compare(high) < 0 && to.compare(low) > 0 ? 1 : 0;
    };
    world.bytesOf = (from, to) => 100 * within(from, to, 'h') + 60 * within(from, to, 's');
    await world.delete(of('a'), of('z'));
    world.space.setDiskLow(true);
    await world.clock.advance(checkMs);
    expect(world.merged.length).toBeGreaterThan(1);
    expect(world.merged.length).toBeLessThan(100);
    expect(world.merged.some((piece) => piece.startsWith('1 a-'))).toBe(false);
  });

  test('is compacted in rounds, with a rest several times as long', async () => {
    const world = new World();
    world.mergeMs = 2000;
    await world.delete(of('a'));
    world.space.setDiskLow(true);
    await world.clock.advance(checkMs + world.mergeMs);
    await world.delete(of('b'));
    await world.clock.advance(4 * world.mergeMs - 1);
    expect(world.merged).toEqual(['1 a-a']);
    await world.clock.advance(1);
    expect(world.merged).toEqual(['1 a-a', '1 b-b']);
  });

  test('stops being compacted when space is free again, and resumes when it is low', async () => {
    const world = new World();
    world.mergeMs = 2000;
    await world.delete(of('a'), of('b', p2));
    world.space.setDiskLow(true);
    await world.clock.advance(checkMs + 1);
    world.space.setDiskLow(false);
    await world.clock.advance(100_000);
    expect(world.merged).toEqual(['1 a-a']);
    world.space.setDiskLow(true);
    await world.clock.advance(checkMs);
    expect(world.merged).toEqual(['1 a-a', '2 b-b']);
  });

  test('in earlier runs is covered by a full pass, at most once an hour', async () => {
    const world = new World();
    world.space.requestFullPass();
    world.space.setDiskLow(true);
    await world.clock.advance(checkMs);
    world.space.requestFullPass();
    await world.clock.advance(3_500_000);
    expect(world.merged).toHaveLength(1);
    await world.clock.advance(200_000);
    expect(world.merged).toHaveLength(2);
  });

  test('is left alone after a stop, which waits for the running compaction; a failure is reported', async () => {
    const world = new World();
    world.mergeMs = 500;
    await world.delete(of('a'), of('b', p2));
    world.space.setDiskLow(true);
    await world.clock.advance(checkMs);
    const stopped = world.space.stop();
    expect((await world.clock.until(stopped, 1000)).tookMs).toBe(500);
    await world.clock.advance(100_000);
    expect(world.merged).toEqual(['1 a-a']);

    const failing = new World();
    failing.bytesOf = () => {
      throw new Error('the disk is gone');
    };
    await failing.delete(of('a'));
    failing.space.setDiskLow(true);
    await failing.clock.advance(checkMs);
    expect(failing.failures).toHaveLength(1);
  });
});

test('LevelDB releases most deleted space without further writes', async () => {
  const directory = temporaryDirectory();
  const small = { writeBufferBytes: MiB, tableBytesMax: MiB, stateFlushDelayMs: 0, spaceCheckMs: 20 };
  const storage = await open(directory, small);
  const onDisk = (): number =>
    fs.readdirSync(path.join(directory, 'state')).reduce((sum, name) => {
      const { size = 0 } = fs.statSync(path.join(directory, 'state', name), { throwIfNoEntry: false }) ?? {};
      return sum + size;
    }, 0);
  const content = 'x'.repeat(64 * 1024);
  const keys = Array.from({ length: 256 }, (_, index) => `key ${String(index).padStart(3, '0')}`);
  try {
    await append(storage, logWrite(p1, { hardState: hardState(1), entries: [] }));
    for (const [index, key] of keys.entries()) {
      storage.stageState(p1, [put(key, content)], machineState(index + 1));
      if (index % 16 === 0) await settled(storage);
    }
    await settled(storage);
    expect(onDisk()).toBeGreaterThan(15 * MiB);
    const [first = '', ...others] = keys;
    storage.stageState(p1, others.map(del), machineState(keys.length + 1));
    await settled(storage);
    // Long enough for several checks, none of which may compact.
    await new Promise((resolve) => setTimeout(resolve, 10 * small.spaceCheckMs));
    expect(onDisk()).toBeGreaterThan(15 * MiB);
    storage.saveSpace(true);
    await vi.waitFor(() => expect(onDisk()).toBeLessThan(4 * MiB), { timeout: 30_000 });
    expect([value(storage, p1, first), value(storage, p1, others[0] ?? '')]).toEqual([content, undefined]);
  } finally {
    await storage.close();
    fs.rmSync(directory, { recursive: true });
  }
});
