import { totalmem } from 'node:os';
import { cgroupsOf } from './cgroups.ts';

const limitFiles = { 1: ['memory.limit_in_bytes'], 2: ['memory.max', 'memory.high'] } as const;

/** The memory that this process may use: the lowest limit of its machine, its cgroup and that cgroup's ancestors. */
export function memoryLimit(): number {
  // Without a limit, Node.js reports 0, undefined or a huge number, depending on its version.
  return Math.min(totalmem(), process.constrainedMemory() || Infinity, cgroupMemoryLimit());
}

/** Node.js reads only the process's own cgroup, and not its ancestors. */
export function cgroupMemoryLimit(root = '/'): number {
  const limits = cgroupsOf('memory', root).flatMap(({ version, read }) =>
    limitFiles[version].map((file) => Number(read(file)) || Infinity),
  );
  return Math.min(...limits);
}
