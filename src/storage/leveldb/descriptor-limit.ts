import { readFileSync } from 'node:fs';
import { isWindows } from '../../base/platform.ts';

/** The soft limit, which Node raises to the hard limit at startup. Infinity where there is none. */
export function descriptorLimit(): number {
  if (isWindows) return Infinity;
  let soft: unknown;
  try {
    soft = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
  } catch {
    // Slower, but available without procfs.
    const report = process.report.getReport() as { userLimits?: { open_files?: { soft?: unknown } } };
    soft = report.userLimits?.open_files?.soft;
  }
  return Number(soft) > 0 ? Number(soft) : Infinity;
}
