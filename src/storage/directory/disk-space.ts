/** Measures the free space of the data directory's file system. */
import { existsSync, statfs, type StatsFs } from 'node:fs';
import path from 'node:path';
import type { DiskSpace } from '../../core/ports/storage.ts';

/** The disk is nearly full. The node stops cleanly before a write fails and leaves the disk's content unknown. */
export class DiskFullError extends Error {
  override readonly name = 'DiskFullError';

  constructor({ directory, freeBytes, freeBytesStop }: Shortage) {
    super(
      `the disk of data directory ${directory} has ${inMiB(freeBytes)} left, but a node needs at least ` +
        `${inMiB(freeBytesStop)} (storage.diskFreeBytesStop): free some space, then restart the node`,
    );
  }
}

export interface Shortage {
  readonly directory: string;
  readonly freeBytes: number;
  readonly freeBytesStop: number;
}

/** If `directory` does not exist yet, measures its nearest existing ancestor. */
export function diskSpaceOf(directory: string): DiskSpace {
  return {
    measure: (then) =>
      statfs(existing(path.resolve(directory)), (error, stats) =>
        error === null ? then(freeBytesOf(stats), stats.blocks * blockBytes(stats)) : then(undefined),
      ),
  };
}

type Blocks = Pick<StatsFs, 'blocks' | 'bavail' | 'bsize'> & { readonly frsize?: number };

/** Excludes space reserved for root. */
export function freeBytesOf(stats: Blocks): number | undefined {
  return stats.blocks > 0 ? stats.bavail * blockBytes(stats) : undefined;
}

/**
 * Blocks are counted in units of `frsize`, which only recent versions of Node report. `bsize` is the same on local file
 * systems, but 256 times larger on Docker Desktop's virtiofs.
 */
function blockBytes({ bsize, frsize = 0 }: Blocks): number {
  return frsize > 0 ? frsize : bsize;
}

/** Rejects if the free space is already below the stop threshold, because opening the databases writes too. */
export async function checkSpaceToStart(
  disk: DiskSpace,
  { directory, freeBytesStop }: Omit<Shortage, 'freeBytes'>,
): Promise<void> {
  const freeBytes = await new Promise<number | undefined>((resolve) => disk.measure(resolve));
  if (freeBytes !== undefined && freeBytes < freeBytesStop)
    throw new DiskFullError({ directory, freeBytes, freeBytesStop });
}

export function inMiB(bytes: number): string {
  return `${Math.floor(bytes / (1024 * 1024))} MiB`;
}

function existing(directory: string): string {
  const parent = path.dirname(directory);
  return existsSync(directory) || parent === directory ? directory : existing(parent);
}
