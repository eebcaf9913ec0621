/**
 * Chooses the jobs that a worker claims next. Alone, it takes the oldest. Workers that all did so would race for the
 * same ones, so each lost race widens the window of oldest jobs from which a worker picks at random, and each won race
 * narrows it. The window settles where one claim in 21 is lost: at about 20 jobs for each rival claim in flight.
 */
import { performance } from 'node:perf_hooks';
import { candidatesMin, type Backlog, type Candidate } from './backlog.ts';

export interface Choice<Shard> {
  readonly shard: Shard;
  readonly job: Candidate;
}

const widenByJobs = 5;
const narrowByJobs = 0.25;
/** About as many as all shards keep in view. */
const windowJobsMax = 800;
/** After this long without a lost race, the window is one job again. */
const contendedMs = 1000;

export class Chooser {
  #windowJobs = 1;
  #lostAtMs = -Infinity;

  countRace(isWon: boolean): void {
    const windowJobs = this.#window() + (isWon ? -narrowByJobs : widenByJobs);
    this.#windowJobs = Math.max(1, Math.min(windowJobsMax, windowJobs));
    if (!isWon) this.#lostAtMs = performance.now();
  }

  /** Yields up to `count` jobs, and removes each from its backlog. Starting one may change `mayRun` for the next. */
  *take<Shard extends { readonly backlog: Backlog }>(
    shards: readonly Shard[],
    count: number,
    mayRun: (job: Candidate) => boolean,
  ): Generator<Choice<Shard>> {
    const window = Math.floor(this.#window());
    const perShard = Math.max(count, Math.min(candidatesMin, window + count - 1));
    const choices = shards.flatMap((shard) => firstOf(shard.backlog, perShard, mayRun).map((job) => ({ shard, job })));
    choices.sort(byAge);
    for (let left = count; left > 0 && choices.length > 0;) {
      const at = Math.floor(Math.random() * Math.min(window, choices.length));
      const [choice] = choices.splice(at, 1) as [Choice<Shard>];
      if (!mayRun(choice.job)) continue;
      choice.shard.backlog.remove(choice.job.key);
      left -= 1;
      yield choice;
    }
  }

  #window(): number {
    return performance.now() - this.#lostAtMs < contendedMs ? this.#windowJobs : 1;
  }
}

function firstOf({ candidates }: Backlog, count: number, mayRun: (job: Candidate) => boolean): Candidate[] {
  const jobs: Candidate[] = [];
  for (const job of candidates) {
    if (jobs.length === count) break;
    if (mayRun(job)) jobs.push(job);
  }
  return jobs;
}

function byAge({ job: one }: Choice<unknown>, { job: other }: Choice<unknown>): number {
  return one.dueAtMs - other.dueAtMs || (one.id < other.id ? -1 : 1);
}
