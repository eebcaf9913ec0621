import type { SimulationOptions } from './build-world.ts';
import type { SimulationReport } from './report.ts';
import type { Swarm } from './swarm.ts';

/**
 * Looks for a smaller run in which the same seed breaks the same rule: one with fewer kinds of fault, clients,
 * partitions or seconds. A reduction is kept if the run still fails, and no later than before. Every change produces a
 * different run, so some failures cannot be reduced.
 */
export async function minimize(
  simulate: (options: SimulationOptions) => Promise<SimulationReport>,
  { seed, swarm = {} }: SimulationOptions,
  failing: SimulationReport,
  onProgress: (description: string) => void,
): Promise<Partial<Swarm>> {
  let smallest = swarm;
  let last = failing;
  const attempt = async (change: Partial<Swarm>, description: string): Promise<void> => {
    const report = await simulate({ seed, swarm: { ...smallest, ...change } });
    if (report.violation?.rule !== failing.violation?.rule || report.simulatedMs > last.simulatedMs) return;
    smallest = { ...smallest, ...change };
    last = report;
    onProgress(`${description}: still fails, after ${(report.simulatedMs / 1000).toFixed(1)} s`);
  };
  for (const kind of failing.swarm.faults) {
    const faults = last.swarm.faults.filter((other) => other !== kind);
    if (faults.length > 0) await attempt({ faults }, `without ${kind}`);
  }
  for (let clients = Math.floor(last.swarm.clients / 2); clients >= 1; clients = Math.floor(clients / 2)) {
    await attempt({ clients }, `${clients} clients`);
  }
  for (
    let partitions = Math.floor(last.swarm.partitions / 2);
    partitions >= 1;
    partitions = Math.floor(partitions / 2)
  ) {
    await attempt({ partitions }, `${partitions} partitions`);
  }
  for (let seconds = Math.ceil(last.simulatedMs / 1000); seconds >= 1; seconds = Math.floor(seconds / 2)) {
    if (seconds < last.swarm.seconds) await attempt({ seconds }, `${seconds} s of faults`);
  }
  return smallest;
}
