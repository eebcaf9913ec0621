/** Disks whose free space depends only on what their own node writes and deletes, and data to fill them with. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, type TestContext } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { FaultyDisks } from '../../tools/chaos/disk.ts';

export const MiB = 2 ** 20;

/** Storage settings that are scaled down, so that a few megabytes fill many files. */
export const smallFiles = {
  diskCheckMs: 100,
  writeBufferBytes: MiB,
  tableBytesMax: MiB,
  logSegmentBytes: MiB,
  spaceCheckMs: 500,
};

const quietSamples = 15;

/** Skips the test on a machine that cannot fake free space. A disk keeps its free space when its node restarts. */
export function smallDisks(context: TestContext, initialFreeBytes = 100_000 * MiB) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-disk-'));
  context.onTestFinished(() => rmSync(directory, { recursive: true }));
  const disks = FaultyDisks.prepare(directory);
  if (typeof disks === 'string') return context.skip(`${disks}: full disks were NOT checked`);
  const environments = new Map(['n1', 'n2', 'n3', 'n4'].map((nodeId) => [nodeId, disks.environment(nodeId)]));
  for (const nodeId of environments.keys()) disks.set(nodeId, { freeBytes: initialFreeBytes });
  return {
    environment: (nodeId: string) => environments.get(nodeId)!,
    freeBytes: (nodeId: string) => disks.freeBytes(nodeId)!,
    add: (nodeId: string, bytes: number) => disks.set(nodeId, { freeBytes: disks.freeBytes(nodeId)! + bytes }),
    /** Samples all disks from now on. Returns a function that gives the least free space that any has had. */
    watchLowest() {
      let lowest = Infinity;
      const sample = () => (lowest = Math.min(lowest, ...[...environments.keys()].map((id) => disks.freeBytes(id)!)));
      const timer = setInterval(sample, 5);
      context.onTestFinished(() => clearInterval(timer));
      return sample;
    },
    /** Waits until compactions are over, because each holds some space for a while. */
    async untilQuiet() {
      const samples: number[] = [];
      const recentChange = () => {
        samples.push([...environments.keys()].reduce((sum, nodeId) => sum + disks.freeBytes(nodeId)!, 0));
        const recent = samples.slice(-quietSamples);
        return recent.length < quietSamples ? Infinity : Math.max(...recent) - Math.min(...recent);
      };
      await expect.poll(recentChange, { timeout: 90_000, interval: 100 }).toBeLessThan(MiB / 16);
    },
    /** Resolves once the node has measured its disk again. */
    async setFree(store: Store, nodeId: string, freeBytes: number) {
      disks.set(nodeId, { freeBytes });
      const error = async () => {
        const { disk } = (await store.cluster.stats()).find(({ id }) => id === nodeId)!;
        return Math.abs(disk!.freeBytes - disks.freeBytes(nodeId)!);
      };
      await expect.poll(error).toBeLessThan(MiB);
    },
  };
}

const valuesPerMiB = 32;
const valueOf = (key: string) => Buffer.alloc(MiB / valuesPerMiB, key);

/** Returns a function that checks that all the values are still there. */
export async function fill(store: Store, mebibytes: number) {
  for (let round = 0; round < mebibytes; round += 1) {
    const keys = Array.from({ length: valuesPerMiB }, (_, n) => `data/${round}/${n}`);
    await Promise.all(keys.map((key) => store.set(key, valueOf(key))));
  }
  return async () => {
    const areIntact = [];
    for await (const { key, value } of store.scan('data/')) areIntact.push(valueOf(String(key)).equals(value));
    expect(areIntact).toEqual(Array(mebibytes * valuesPerMiB).fill(true));
  };
}
