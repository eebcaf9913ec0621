/**
 * Reads which cores this process may use, and how long they have been idle. `os.cpus()` would not do: it ignores
 * affinity and quotas, and opens a file for each core.
 */
import type { CpuQuota, CpuTimes } from '../../cluster/admin/idle-cores.ts';
import { cgroupsOf, readOrEmpty, type Cgroup } from './cgroups.ts';

/** /proc/stat counts in hundredths of a second, whatever the kernel's own tick. */
const tickMs = 10;

/** Undefined on other systems than Linux. */
export function cpuTimes(root = '/'): CpuTimes | undefined {
  const isAllowed = affinity(root);
  // The fields are user, nice, system, idle and iowait. A core that waits for the disk is free for other work.
  const lines = readOrEmpty(root, 'proc/stat').matchAll(/^cpu(\d+) \d+ \d+ \d+ (\d+) (\d+)/gm);
  const allowed = [...lines].filter(([, core]) => isAllowed(Number(core)));
  if (allowed.length === 0) return undefined;
  return {
    cores: allowed.length,
    idleMs: tickMs * allowed.reduce((sum, [, , idle, iowait]) => sum + Number(idle) + Number(iowait), 0),
    quotas: cgroupsOf('cpu', root).flatMap((group) => quotaOf(group) ?? []),
  };
}

/** The list, such as `0-3,8`, reflects both `taskset` and a cgroup's cpuset. */
function affinity(root: string): (core: number) => boolean {
  const list = /^Cpus_allowed_list:\s*(\S+)/m.exec(readOrEmpty(root, 'proc/self/status'))?.[1];
  const ranges = list?.split(',').map((range) => range.split('-').map(Number)) ?? [];
  return (core) => ranges.some(([first = 0, last = first]) => core >= first && core <= last);
}

function quotaOf({ version, read }: Cgroup): CpuQuota | undefined {
  const [quotaUs, periodUs] =
    version === 1 ? [read('cpu.cfs_quota_us'), read('cpu.cfs_period_us')] : read('cpu.max').split(' ');
  // Without a quota, version 1 has -1 and version 2 has "max".
  const cores = Number(quotaUs) / Number(periodUs);
  if (!(cores > 0 && cores < Infinity)) return undefined;
  // Version 1 has this file where cpuacct is mounted together with cpu, as systemd does it.
  const used = version === 1 ? /^(\d+)/.exec(read('cpuacct.usage')) : /^usage_usec (\d+)/m.exec(read('cpu.stat'));
  return { cores, usedMs: used === null ? undefined : Number(used[1]) / (version === 1 ? 1e6 : 1e3) };
}
