/** A worker thread of a campaign. It runs the seeds that it receives, one at a time. */
import { parentPort, workerData } from 'node:worker_threads';
import type { CoverageSample } from './coverage/coverage.ts';
import { loadMeasuredSimulator } from './coverage/measured-simulator.ts';
import { loadSimulate } from './mutants/load.ts';
import type { SeededBug } from './mutants/mutants.ts';
import type { SimulationReport } from './report.ts';
import type { Swarm } from './swarm.ts';

export interface WorkerData {
  readonly bug: SeededBug | undefined;
  readonly measuresCoverage: boolean;
}

export interface Task {
  readonly seed: number;
  readonly swarm: Partial<Swarm>;
}

/** A report for the main thread. It omits the history, which is long. */
export type Finished = Omit<SimulationReport, 'history' | 'violation'> & {
  readonly violation: { readonly rule: string; readonly message: string } | undefined;
  readonly realMs: number;
  readonly coverage: CoverageSample | undefined;
};

const { bug, measuresCoverage } = workerData as WorkerData;
const measured = measuresCoverage ? await loadMeasuredSimulator() : undefined;
const simulate = measured?.simulate ?? (await loadSimulate(bug));

parentPort?.on('message', (task: Task) => {
  // Start inside a promise. Otherwise Node would run ticks before microtasks, which breaks `world/scheduler.ts`.
  void Promise.resolve(task)
    .then(run)
    .then((finished) => parentPort?.postMessage(finished));
});

async function run({ seed, swarm }: Task): Promise<Finished> {
  const startedAt = performance.now();
  const { history: _, violation, ...report } = await simulate({ seed, swarm });
  return {
    ...report,
    violation: violation && { rule: violation.rule, message: violation.message },
    realMs: performance.now() - startedAt,
    coverage: await measured?.takeSample(),
  };
}
