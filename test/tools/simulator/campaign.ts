/** Runs many seeds on all cores, until all are done, the time is up, or one fails. */
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import { isBusy } from './busy.ts';
import { sumCounters, type Happened } from './counters.ts';
import { drawSwarm } from './draw-swarm.ts';
import { faultKinds, type FaultKind } from './faults/faults.ts';
import type { SeededBug } from './mutants/mutants.ts';
import type { Swarm } from './swarm.ts';
import type { Finished, Task, WorkerData } from './worker.ts';

export interface CampaignOptions {
  readonly firstSeed: number;
  readonly seedsMax: number;
  readonly realMsMax: number;
  readonly bug?: SeededBug;
  readonly swarm?: Partial<Swarm>;
  /** Seeds whose parameters it rejects are skipped, and do not count towards `seedsMax`. */
  readonly selects?: (swarm: Swarm) => boolean;
  readonly workers?: number;
  /** Gives each `Finished` a sample of what its run executed. It excludes `bug`. */
  readonly measuresCoverage?: boolean;
  readonly onFinished?: (campaign: Campaign, finished: Finished) => void;
}

export interface Campaign {
  readonly runs: number;
  /** Runs in which too little happened to prove anything. They are not counted in `runs`. */
  readonly idle: number;
  readonly simulatedMs: number;
  /** The total running time of all workers. */
  readonly workedMs: number;
  readonly operations: number;
  readonly unknown: number;
  readonly elections: number;
  readonly happened: Happened;
  readonly starts: number;
  readonly quarantined: number;
  readonly faults: ReadonlyMap<FaultKind, number>;
  readonly pairs: ReadonlySet<string>;
  /** The failure with the lowest seed. */
  readonly failure: Failure | undefined;
  readonly realMs: number;
}

export interface Failure {
  readonly seed: number;
  readonly violation: { readonly rule: string; readonly message: string };
}

/** A run takes seconds, or a minute on a busy machine. This limit keeps an endless loop from hanging the campaign. */
const runMsMax = 300_000;

/** Most allocations are short-lived, so a large young generation copies less (7% of the time). */
const maxYoungGenerationSizeMb = 128;

export const pairsInAll = (faultKinds.length * (faultKinds.length - 1)) / 2;

export function runCampaign(options: CampaignOptions): Promise<Campaign> {
  return new Promise((resolve, reject) => {
    const startedAt = performance.now();
    const tally = new CampaignTally(startedAt);
    const workerData: WorkerData = { bug: options.bug, measuresCoverage: options.measuresCoverage ?? false };
    const workers = Array.from(
      { length: options.workers ?? availableParallelism() },
      () =>
        new Worker(new URL('worker.ts', import.meta.url), { workerData, resourceLimits: { maxYoungGenerationSizeMb } }),
    );
    let nextSeed = options.firstSeed;
    let started = 0;
    let running = 0;
    const watchdogs = new Map<Worker, NodeJS.Timeout>();
    const end = (settle: () => void): void => {
      for (const watchdog of watchdogs.values()) clearTimeout(watchdog);
      void Promise.all(workers.map((worker) => worker.terminate())).then(settle);
    };
    const assignSeed = (worker: Worker): boolean => {
      const enough = started >= options.seedsMax || tally.failure !== undefined;
      if (enough || performance.now() - startedAt > options.realMsMax) return false;
      while (options.selects?.(drawSwarm(nextSeed, options.swarm)) === false) nextSeed += 1;
      const task: Task = { seed: nextSeed, swarm: options.swarm ?? {} };
      nextSeed += 1;
      started += 1;
      running += 1;
      worker.postMessage(task);
      const onStuck = (): void => {
        tally.fail({
          seed: task.seed,
          violation: { rule: 'end', message: `has not ended after ${runMsMax / 1000} s` },
        });
        end(() => resolve(tally));
      };
      watchdogs.set(worker, setTimeout(onStuck, runMsMax));
      return true;
    };
    for (const worker of workers) {
      worker.on('message', (finished: Finished) => {
        clearTimeout(watchdogs.get(worker));
        running -= 1;
        tally.add(finished);
        options.onFinished?.(tally, finished);
        if (!assignSeed(worker) && running === 0) end(() => resolve(tally));
      });
      worker.on('error', (error: Error) => end(() => reject(error)));
      assignSeed(worker);
    }
  });
}

class CampaignTally implements Campaign {
  readonly faults = new Map<FaultKind, number>();
  readonly pairs = new Set<string>();
  readonly #startedAt: number;
  runs = 0;
  idle = 0;
  simulatedMs = 0;
  workedMs = 0;
  operations = 0;
  unknown = 0;
  elections = 0;
  happened: Happened = sumCounters([]);
  starts = 0;
  quarantined = 0;
  failure: Failure | undefined;

  constructor(startedAt: number) {
    this.#startedAt = startedAt;
  }

  get realMs(): number {
    return performance.now() - this.#startedAt;
  }

  add(finished: Finished): void {
    this.workedMs += finished.realMs;
    const { seed, violation } = finished;
    if (violation !== undefined) {
      this.fail({ seed, violation });
    } else if (!isBusy(finished)) {
      this.idle += 1;
      return;
    }
    this.runs += 1;
    this.simulatedMs += finished.simulatedMs;
    this.operations += finished.operations;
    this.unknown += finished.unknown;
    this.elections += finished.elections;
    this.happened = sumCounters([this.happened, finished.happened]);
    this.starts += finished.starts;
    this.quarantined += finished.quarantined;
    for (const [kind, count] of finished.faults) this.faults.set(kind, (this.faults.get(kind) ?? 0) + count);
    for (const pair of finished.pairs) this.pairs.add(pair);
  }

  fail(failure: Failure): void {
    if (this.failure === undefined || failure.seed < this.failure.seed) this.failure = failure;
  }
}
