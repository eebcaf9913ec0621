/** Finds the cgroups that limit this process. Tests pass a directory as the `root` of /proc and /sys. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';

export interface Cgroup {
  readonly version: 1 | 2;
  /** Returns one of the cgroup's files, or an empty string. */
  readonly read: (file: string) => string;
}

/** The process's own cgroup and its ancestors, because a systemd slice or a pod can set a limit further up. */
export function cgroupsOf(controller: 'cpu' | 'memory', root: string): Cgroup[] {
  const groups = readOrEmpty(root, 'proc/self/cgroup');
  const v1 = new RegExp(`^\\d+:(?:\\w+,)*${controller}(?:,\\w+)*:(/.*)$`, 'm').exec(groups)?.[1];
  const own = v1 ?? /^0::(\/.*)$/m.exec(groups)?.[1];
  if (own === undefined) return [];
  const version = v1 === undefined ? 2 : 1;
  const mount = version === 1 ? controller : '';
  const found: Cgroup[] = [];
  for (let group = own; ; group = posix.dirname(group)) {
    found.push({ version, read: (file) => readOrEmpty(root, 'sys/fs/cgroup', mount, group, file) });
    if (group === '/') return found;
  }
}

/** These files exist only on Linux, and a sandbox may hide them. */
export function readOrEmpty(...path: readonly string[]): string {
  try {
    return readFileSync(posix.join(...path), 'latin1');
  } catch {
    return '';
  }
}
