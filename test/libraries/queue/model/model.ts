/** What a queue should hold: one list of jobs, without shards, lines or concurrency. */
import assert from 'node:assert/strict';
import type { ObservedJob, ObservedJobs } from './stored-jobs.ts';

export const attemptsMax = 2;
export const backoffMs = 40;

export interface ModelJob {
  readonly id: string;
  readonly data: string;
  readonly key?: string | undefined;
  schedule?: string | undefined;
  /** Its schedule was removed while it was running. */
  isUnscheduled?: boolean;
  phase: 'queued' | 'active' | 'dead';
  attempts: number;
  notBeforeMs: number;
}

export class Model {
  /** In the order in which they were added, died or were retried, whichever happened last. */
  jobs: ModelJob[] = [];
  isPaused = false;
  readonly schedules = new Set<string>();
  /** By schedule, the id of the last occurrence that was claimed. Such ids sort by their time. */
  readonly #lastOccurrences = new Map<string, string>();

  get(id: string): ModelJob | undefined {
    return this.jobs.find((job) => job.id === id);
  }

  occurrenceOf(name: string): ModelJob | undefined {
    return this.jobs.find((job) => job.schedule === name);
  }

  add(job: Omit<ModelJob, 'phase' | 'attempts'>): boolean {
    if (this.get(job.id) !== undefined) return false;
    this.jobs.push({ ...job, phase: 'queued', attempts: 0 });
    return true;
  }

  remove(id: string): boolean {
    const job = this.get(id);
    this.jobs = this.jobs.filter((other) => other !== job);
    return job !== undefined;
  }

  discard(id: string): boolean {
    return this.get(id)?.phase === 'dead' && this.remove(id);
  }

  retry(id: string): boolean {
    const job = this.get(id);
    return job !== undefined && this.discard(id) && this.add(job);
  }

  unschedule(name: string): boolean {
    const job = this.occurrenceOf(name);
    if (job?.phase === 'queued') this.remove(job.id);
    if (job?.phase === 'active') job.isUnscheduled = true;
    this.#lastOccurrences.delete(name);
    return this.schedules.delete(name);
  }

  claim(job: ModelJob): void {
    assert(!this.isPaused, `${job.id} was claimed during a pause`);
    assert(this.#folderOf(job) === 'waiting', `${job.id} was claimed out of turn`);
    assert(job.notBeforeMs <= Date.now(), `${job.id} was claimed before it was due`);
    if (job.schedule !== undefined) this.#lastOccurrences.set(job.schedule, job.id);
    job.phase = 'active';
    job.attempts += 1;
  }

  fail(job: ModelJob, failedAtMs: number): void {
    if (job.attempts < attemptsMax) {
      job.notBeforeMs = failedAtMs + backoffMs;
      this.#requeue(job);
    } else {
      this.remove(job.id);
      this.jobs.push({ ...job, phase: 'dead', schedule: undefined, isUnscheduled: false });
    }
  }

  putBack(job: ModelJob): void {
    job.attempts -= 1;
    this.#requeue(job);
  }

  /** Every schedule has a job. Its time depends on when a clock was read, so the model takes that from the store. */
  addOccurrences(stored: ObservedJobs): void {
    for (const name of this.schedules) {
      if (this.occurrenceOf(name) !== undefined) continue;
      const next = [...stored.values()].find((job) => job.schedule === name);
      assert(next !== undefined, `the schedule ${name} has no job`);
      assert(next.id > (this.#lastOccurrences.get(name) ?? ''), `${next.id} was added again`);
      this.add({ id: next.id, data: name, schedule: name, notBeforeMs: next.dueAtMs });
    }
  }

  compare(stored: ObservedJobs): void {
    const expected = this.jobs.map((job) => summaryOf({ ...job, folder: this.#folderOf(job) }));
    assert.deepEqual([...stored.values()].map(summaryOf).sort(), expected.sort());
    const lastPlaces = new Map<string, number>();
    for (const { id, key, phase, notBeforeMs } of this.jobs) {
      const { folder, dueAtMs, place = 0 } = stored.get(id)!;
      const isOnTime = dueAtMs >= notBeforeMs && dueAtMs <= Math.max(notBeforeMs, Date.now());
      assert(folder !== 'waiting' || isOnTime, `${id} is due at ${dueAtMs} instead of ${notBeforeMs}`);
      if (key === undefined || phase === 'dead') continue;
      assert(place > (lastPlaces.get(key) ?? 0), `${id} is ahead of an earlier job of its key`);
      lastPlaces.set(key, place);
    }
  }

  #requeue(job: ModelJob): void {
    job.phase = 'queued';
    if (job.isUnscheduled === true) this.remove(job.id);
  }

  #folderOf(job: ModelJob): string {
    if (job.phase !== 'queued') return job.phase;
    const first = this.jobs.find(({ key, phase }) => key === job.key && phase !== 'dead');
    return job.key === undefined || job === first ? 'waiting' : 'blocked';
  }
}

function summaryOf({
  id,
  data,
  folder,
  attempts,
  key,
  schedule,
}: ObservedJob | (ModelJob & { folder: string })): string {
  return `${id} is ${folder}: data ${data}, attempts ${attempts}, key ${key}, schedule ${schedule}`;
}
