/**
 * Makes real disks slow, stalled, failing or full, and simulates power cuts.
 *
 * SIGKILL alone loses nothing, because the page cache outlives the process. Nodes therefore run with `disk.c`
 * preloaded, which records each file's length at every sync, including positional writes with O_DSYNC. It trusts the
 * system calls, not the program. A power cut is the worst case: only synced data survives. Directory entries are not
 * modelled and are assumed to survive with their file, as on ext4 when a new file is fsynced.
 */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';

const source = join(import.meta.dirname, 'disk.c');
const compileMsMax = 60_000;

export interface DiskConditions {
  /** Extra time per fdatasync. */
  readonly syncDelayMs: number;
  /** Extra time per KiB synced, which limits throughput. */
  readonly syncMsPerKiB: number;
  /** Syncs do not return. */
  readonly stalled: boolean;
  /** Syncs return an I/O error. */
  readonly failing: boolean;
  /** Writes fail with ENOSPC. */
  readonly full: boolean;
  /** The free space, which writes reduce and deletions restore. Undefined means the real free space. */
  readonly freeBytes: number | undefined;
  /** Blocks the event loop. This is not a disk fault, but uses the same library. */
  readonly loopBlocked: boolean;
}

const healthy: DiskConditions = {
  syncDelayMs: 0,
  syncMsPerKiB: 0,
  stalled: false,
  failing: false,
  full: false,
  freeBytes: undefined,
  loopBlocked: false,
};

/** Offsets in `struct control` of `disk.c`, and its size. */
const freeBytesAt = 16;
const loopBlockedAt = 24;
const syncPerKiBAt = 28;
const controlBytes = 32;

export class FaultyDisks {
  readonly #directory: string;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** Compiles the library into `directory`, or returns the reason why this machine cannot. Throws if `cc` fails. */
  static prepare(directory: string): FaultyDisks | string {
    if (process.platform !== 'linux') return 'disk faults require Linux';
    const disks = new FaultyDisks(directory);
    const words = ['-O1', '-Wall', '-Werror', '-shared', '-fPIC', '-o', disks.#library(), source, '-ldl'];
    const { error, status, stderr } = spawnSync('cc', words, { timeout: compileMsMax });
    if (error !== undefined) return 'no C compiler (cc) was found';
    if (status !== 0) throw new Error(`could not compile the disk fault library: ${stderr.toString()}`);
    disks.forget();
    return disks;
  }

  environment(nodeId: string): Readonly<Record<string, string>> {
    this.set(nodeId, {});
    return {
      LD_PRELOAD: this.#library(),
      CHAOS_SYNC_NOTES: this.#notes(),
      CHAOS_DISK_CONTROL: this.#control(nodeId),
    };
  }

  /** Replaces the disk's conditions. Omitted fields become those of a healthy disk. */
  set(nodeId: string, change: Partial<DiskConditions>): void {
    const { syncDelayMs, syncMsPerKiB, stalled, failing, full, freeBytes, loopBlocked } = { ...healthy, ...change };
    const words = [syncDelayMs * 1000, stalled ? 1 : 0, failing ? constants.errno.EIO : 0, full ? 1 : 0];
    const control = Buffer.alloc(controlBytes);
    control.set(Buffer.from(Uint32Array.from(words).buffer));
    control.set(Buffer.from(BigInt64Array.of(BigInt(freeBytes ?? -1)).buffer), freeBytesAt);
    control.set(Buffer.from(Uint32Array.of(loopBlocked ? 1 : 0).buffer), loopBlockedAt);
    control.set(Buffer.from(Uint32Array.of(syncMsPerKiB * 1000).buffer), syncPerKiBAt);
    // Overwrite in place, because the node has the file mapped.
    writeFileSync(this.#control(nodeId), control, { flag: openFlag(this.#control(nodeId)) });
  }

  /** The remainder of the configured `freeBytes`. */
  freeBytes(nodeId: string): number | undefined {
    const left =
      new BigInt64Array(new Uint8Array(readFileSync(this.#control(nodeId))).buffer, freeBytesAt, 1)[0] ?? -1n;
    return left < 0n ? undefined : Number(left);
  }

  /** Truncates each file below `dataDir` to its last synced length, or to 0. Returns the bytes kept and cut. */
  cutPower(dataDir: string): { readonly kept: number; readonly cut: number } {
    const points = this.#syncPoints();
    let kept = 0;
    let cut = 0;
    for (const name of readdirSync(dataDir, { recursive: true, encoding: 'utf8' })) {
      const file = join(dataDir, name);
      const stats = statSync(file, { bigint: true });
      if (!stats.isFile()) continue;
      const size = Number(stats.size);
      const synced = Math.min(points.get(`${stats.ino} ${stats.birthtimeNs}`) ?? 0, size);
      kept += synced;
      cut += size - synced;
      truncateSync(file, synced);
    }
    return { kept, cut };
  }

  /** Discards all sync records, such as those of an earlier cluster in the same directory. */
  forget(): void {
    rmSync(this.#notes(), { force: true });
  }

  /** The length in bytes of each file at its last sync, by inode and birth time. */
  #syncPoints(): ReadonlyMap<string, number> {
    const points = new Map<string, number>();
    for (const line of readFileSync(this.#notes(), 'utf8').trimEnd().split('\n')) {
      const [inode = '', birthTime = '', size = ''] = line.split(' ');
      points.set(`${inode} ${birthTime}`, Number(size));
    }
    return points;
  }

  #library(): string {
    return join(this.#directory, 'disk.so');
  }

  #notes(): string {
    return join(this.#directory, 'synced');
  }

  #control(nodeId: string): string {
    return join(this.#directory, `${nodeId}.disk`);
  }
}

function openFlag(file: string): 'r+' | 'w' {
  return statSync(file, { throwIfNoEntry: false }) === undefined ? 'w' : 'r+';
}
