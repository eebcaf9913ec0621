import fs from 'node:fs';

/** A random id that the kernel draws at each boot, and that its containers see too. Undefined except on Linux. */
export function currentBootId(): string | undefined {
  try {
    return fs.readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
  } catch {
    return undefined;
  }
}
