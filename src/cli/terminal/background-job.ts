import { readFileSync } from 'node:fs';

/**
 * Whether another process group has this process's terminal, so that what is typed there goes elsewhere. It reads the
 * group ids of proc_pid_stat(5), and is false on systems other than Linux.
 */
export function isBackgroundJob(): boolean {
  try {
    const stat = readFileSync('/proc/self/stat', 'utf8');
    const [, , group, , , foreground] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return Number(foreground) > 0 && foreground !== group;
  } catch {
    return false;
  }
}
