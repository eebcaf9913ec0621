/** Measures the free space of the data directory's file system. */
import { hash } from 'node:crypto';
import { existsSync, type StatsFs } from 'node:fs';
import { stat, statfs } from 'node:fs/promises';
import { hostname } from 'node:os';
import path from 'node:path';
import type { DiskSpace } from '../../core/ports/storage.ts';
import { currentBootId } from './boot-id.ts';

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
  const machine = currentBootId() ?? hostname();
  return {
    measure: (then) => {
      const measured = existing(path.resolve(directory));
      void Promise.all([statfs(measured), stat(measured)]).then(
        ([stats, { dev }]) => {
          const totalBytes = stats.blocks * blockBytes(stats);
          then(freeBytesOf(stats), totalBytes, fileSystemIdOf({ machine, dev, totalBytes }));
        },
        () => then(undefined),
      );
    },
  };
}

interface FileSystem {
  /** The boot id, because containers on one machine have different host names, and cloned machines may have the same. */
  readonly machine: string;
  /** The device number, which is unique only within one running kernel. */
  readonly dev: number;
  /** It tells apart the directories of one device that have quotas of different sizes. */
  readonly totalBytes: number;
}

/** Equal for directories that draw on the same free space. It is never stored, so it may change at any time. */
export function fileSystemIdOf({ machine, dev, totalBytes }: FileSystem): string {
  return hash('sha256', `${machine} ${dev} ${totalBytes}`).slice(0, 16);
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
