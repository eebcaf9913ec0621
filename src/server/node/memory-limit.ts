import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { posix } from 'node:path';

/** The memory that this process may use: the lowest limit of its machine, its cgroup and that cgroup's ancestors. */
export function memoryLimit(): number {
  // Without a limit, Node.js reports 0, undefined or a huge number, depending on its version.
  return Math.min(totalmem(), process.constrainedMemory() || Infinity, cgroupMemoryLimit());
}

/** Node.js reads only the process's own cgroup, but a systemd slice or a pod can set the limit further up. */
export function cgroupMemoryLimit(root = '/'): number {
  const read = (...parts: string[]): string => {
    try {
      return readFileSync(posix.join(root, ...parts), 'latin1');
    } catch {
      return '';
    }
  };
  const groups = read('proc/self/cgroup');
  const v1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(\/.*)$/m.exec(groups)?.[1];
  const own = v1 ?? /^0::(\/.*)$/m.exec(groups)?.[1];
  if (own === undefined) return Infinity;
  const [mount, files] = v1 === undefined ? ['', ['memory.max', 'memory.high']] : ['memory', ['memory.limit_in_bytes']];
  let limit = Infinity;
  for (let group = own; ; group = posix.dirname(group)) {
    for (const file of files) limit = Math.min(limit, Number(read('sys/fs/cgroup', mount, group, file)) || Infinity);
    if (group === '/') return limit;
  }
}
