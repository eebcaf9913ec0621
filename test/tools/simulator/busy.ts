import { longSeconds, shortSeconds } from './choices.ts';
import type { SimulationReport } from './report.ts';
import type { Swarm } from './swarm.ts';

const simulatedMsMin = 1000 * longSeconds;
const operationsMin = 500;
const operationsPerSecondMin = 10;
const electionsMin = 1;
const faultKindsMin = 3;
const clientsMin = 10;
const hotKeysMax = 20;
const calmUnknownShareMax = 0.05;

/** The fields of a report that show how much happened in a run. */
export type Activity = Pick<SimulationReport, 'simulatedMs' | 'operations' | 'elections' | 'calm'> & {
  readonly faults: { readonly size: number };
  readonly swarm: Pick<Swarm, 'clients' | 'hotKeys' | 'seconds'>;
};

/** Whether enough happened in a run for the absence of violations to mean something. */
export function isBusy(run: Activity): boolean {
  // A short run needs the same activity per second.
  const share = Math.min(1, Math.max(shortSeconds, run.swarm.seconds) / longSeconds);
  return (
    run.simulatedMs >= share * simulatedMsMin &&
    run.operations >= share * operationsMin &&
    run.operations / (run.simulatedMs / 1000) >= operationsPerSecondMin &&
    run.elections >= electionsMin &&
    run.faults.size >= faultKindsMin &&
    run.swarm.clients >= clientsMin &&
    run.swarm.hotKeys <= hotKeysMax &&
    run.calm.unknown <= calmUnknownShareMax * run.calm.operations
  );
}
