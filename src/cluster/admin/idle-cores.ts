/** How many cores a node may use, and how many of them were idle between two readings. */

/** The cores in the process's affinity mask. */
export interface CpuTimes {
  readonly cores: number;
  /** The sum over those cores since the machine started. */
  readonly idleMs: number;
  readonly quotas: readonly CpuQuota[];
}

/** The CPU limit of a cgroup that contains the process. */
export interface CpuQuota {
  readonly cores: number;
  /** The CPU time of all processes in the cgroup. Undefined if the system does not report it. */
  readonly usedMs: number | undefined;
}

export interface CoreFigures {
  readonly cores: number;
  readonly idleCores: number;
}

/** An idle core counts only as far as every quota allows its use. Undefined if the readings cannot be compared. */
export function coresBetween(before: CpuTimes, after: CpuTimes, elapsedMs: number): CoreFigures | undefined {
  if (before.cores !== after.cores || before.quotas.length !== after.quotas.length) return undefined;
  let { cores } = after;
  let idleCores = (after.idleMs - before.idleMs) / elapsedMs;
  for (const [index, quota] of after.quotas.entries()) {
    const usedBeforeMs = before.quotas[index]?.usedMs;
    if (quota.usedMs === undefined || usedBeforeMs === undefined) return undefined;
    cores = Math.min(cores, quota.cores);
    idleCores = Math.min(idleCores, quota.cores - (quota.usedMs - usedBeforeMs) / elapsedMs);
  }
  // The kernel counts in ticks, so a short interval can come out of range.
  return { cores, idleCores: Math.max(0, Math.min(cores, idleCores)) };
}
