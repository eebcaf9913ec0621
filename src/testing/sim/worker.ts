/** A thread of a campaign: runs the seeds that it is handed, one after the other. */
import { parentPort, workerData } from 'node:worker_threads';
import { loadSimulate } from './mutants/load.ts';
import type { SeededBug } from './mutants/mutants.ts';
import type { SimulationReport } from './report.ts';
import type { Swarm } from './swarm.ts';

export interface WorkerData {
  readonly bug: SeededBug | undefined;
}

export interface Task {
  readonly seed: number;
  readonly swarm: Partial<Swarm>;
}

/** A report as it crosses threads: without the history, which is long. */
export type Finished = Omit<SimulationReport, 'history' | 'violation'> & {
  readonly violation: { readonly judge: string; readonly message: string } | undefined;
  readonly realMs: number;
};

const simulate = await loadSimulate((workerData as WorkerData).bug);

parentPort?.on('message', (task: Task) => {
  // From within a promise: where nothing was awaited yet, Node would run its ticks before what follows from promises (scheduler.ts).
  void Promise.resolve(task)
    .then(run)
    .then((finished) => parentPort?.postMessage(finished));
});

async function run({ seed, swarm }: Task): Promise<Finished> {
  const startedAt = performance.now();
  const { history: _, violation, ...report } = await simulate({ seed, swarm });
  return {
    ...report,
    violation: violation && { judge: violation.judge, message: violation.message },
    realMs: performance.now() - startedAt,
  };
}
