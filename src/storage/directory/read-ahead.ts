import fs from 'node:fs';
import path from 'node:path';

/**
 * The read-ahead of the device that holds `directory`. A page fault in a mapped table reads this much. Undefined
 * except on Linux, and for a file system that shows no device, such as Btrfs or an overlay.
 */
export function readAheadBytes(directory: string, sysfs = '/sys'): number | undefined {
  // A partition has no queue of its own. The kernel resolves `..` after the link to it, so the path is not normalized.
  for (const queue of ['queue', '../queue']) {
    try {
      const device = path.join(sysfs, 'dev/block', deviceName(fs.statSync(directory, { bigint: true }).dev));
      const KiB = Number.parseInt(fs.readFileSync(`${device}/${queue}/read_ahead_kb`, 'latin1'), 10);
      if (KiB >= 0) return KiB * 1024;
    } catch {
      continue;
    }
  }
  return undefined;
}

/** `major:minor`, as in glibc's `sysmacros.h`. */
export function deviceName(device: bigint): string {
  const major = ((device >> 8n) & 0xfffn) | ((device >> 32n) & 0xffff_f000n);
  const minor = (device & 0xffn) | ((device >> 12n) & 0xffff_ff00n);
  return `${major}:${minor}`;
}
