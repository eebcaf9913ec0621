/**
 * The calls that inspect and repair a queue. The library, the command line and the console all use these, and they
 * touch no key outside the queue's prefix. Arguments are checked by the caller.
 */
import { hasCode } from '../../../client/flotilla-error.ts';
import { maybeJson } from '../../common/json.ts';
import { clearJobs, hasDelayedRetries, jobVersions, retryDeadLetters } from './bulk.ts';
import type { BulkScope, ClearedState, ClearScope } from './bulk.ts';
import { maybeSortedPage, sortedDeadLetters } from './dead-letters.ts';
import { infoOf } from './job-info.ts';
import { readResult } from './kept-results.ts';
import { dueAtOfKey, idOfKey, put, remove, type QueueKeys, type ShardKeys } from './layout.ts';
import { listEntries, sectionsOf, type ListRequest } from './listing.ts';
import { jobsIn, locate, readJobs, type Located, type StoredJob } from './locate.ts';
import type { StoredSchedule } from './occurrences.ts';
import { nowOf, pagesOf, write, type QueueStore, type StoredEntry } from './port.ts';
import type { JobCounts, JobInfo, JobPage, JobState, QueueStatus, ScheduleInfo, WorkerInfo } from './records.ts';
import { removeSchedule } from './schedules.ts';
import { cancelJob, findDeadLetter, removeJob, retryJob } from './transitions.ts';

/** Turns a job's JSON text into its `data`. */
export type Decode<Data> = (text: string) => Data | undefined | Promise<Data | undefined>;

/** A job that changes its state between the reads this often in a row fails `get` with `txn_conflict`. */
const lookupsMax = 20;
const jobsPerRead = 100;

export class QueueAdmin<Data> {
  readonly #store: QueueStore;
  readonly #keys: QueueKeys;
  readonly #decode: Decode<Data>;

  constructor(store: QueueStore, keys: QueueKeys, decode: Decode<Data>) {
    this.#store = store;
    this.#keys = keys;
    this.#decode = decode;
  }

  async get(id: string): Promise<JobInfo<Data> | undefined> {
    return (await this.getUnfinished(id)) ?? readResult(this.#store, this.#keys.shardOf(id), id);
  }

  /** Like `get`, but undefined for a job that is complete. */
  async getUnfinished(id: string): Promise<JobInfo<Data> | undefined> {
    const job = await this.#locate(id);
    return job?.located && infoOf(job.located, await this.#decode(job.text), nowOf(this.#store));
  }

  async page(request: ListRequest): Promise<JobPage<Data>> {
    const sorted = request.state === 'dead' ? await maybeSortedPage(this.#store, this.#keys, request) : undefined;
    if (sorted !== undefined) return { jobs: await this.#withData(sorted.jobs), cursor: sorted.cursor };
    const { entries, cursor } = await listEntries(this.#store, this.#keys, request);
    if (request.state === 'completed') return { jobs: await this.#completedIn(entries), cursor };
    return { jobs: await this.#withData(jobsIn(this.#keys, entries)), cursor };
  }

  async *list(state: JobState): AsyncGenerator<JobInfo<Data>> {
    if (state === 'dead') return yield* this.deadLetters('newest');
    let cursor: string | undefined;
    do {
      const page = await this.page({ state, limit: jobsPerRead, cursor });
      yield* page.jobs;
      cursor = page.cursor;
    } while (cursor !== undefined);
  }

  async *deadLetters(first: 'oldest' | 'newest'): AsyncGenerator<JobInfo<Data>, void> {
    const letters = await sortedDeadLetters(this.#store, this.#keys);
    if (first === 'newest') letters.reverse();
    for (let at = 0; at < letters.length; at += jobsPerRead) {
      yield* await this.#withData(await readJobs(this.#store, this.#keys, letters.slice(at, at + jobsPerRead)));
    }
  }

  async counts(): Promise<JobCounts> {
    const nowMs = nowOf(this.#store);
    const countOf = async (state: keyof JobCounts): Promise<number> => {
      const ranges = sectionsOf(this.#keys, state, nowMs).flat();
      const counts = await Promise.all(ranges.map((range) => this.#store.count(range)));
      return counts.reduce((sum, count) => sum + count);
    };
    const [waiting, delayed, active, dead] = await Promise.all([
      countOf('waiting'),
      countOf('delayed'),
      countOf('active'),
      countOf('dead'),
    ]);
    return { waiting, delayed, active, dead };
  }

  async status(): Promise<QueueStatus> {
    const [counts, oldestWaitMs, paused] = await Promise.all([
      this.counts(),
      this.#oldestWaitMs(),
      this.#store.get((this.#keys.shards[0] as ShardKeys).paused),
    ]);
    return { name: this.#keys.name, counts, oldestWaitMs, paused: paused !== undefined };
  }

  async workers(): Promise<WorkerInfo[]> {
    // A worker has a key in each shard in which it has claimed a job.
    const workers = new Map<string, WorkerInfo>();
    for await (const page of pagesOf(this.#store, { prefix: this.#keys.prefix('workers') })) {
      for (const { keyText, text } of page) {
        const { host = 'unknown', pid = 0, concurrency = 0 } = Object(maybeJson(text())) as Partial<WorkerInfo>;
        const id = idOfKey(keyText);
        workers.set(id, { id, host, pid, concurrency });
      }
    }
    return [...workers.values()];
  }

  async schedules(): Promise<ScheduleInfo<Data>[]> {
    const schedules: ScheduleInfo<Data>[] = [];
    for await (const page of pagesOf(this.#store, { prefix: this.#keys.prefix('schedules') })) {
      for (const { keyText, text } of page) {
        const stored = maybeJson(text()) as StoredSchedule | undefined;
        if (stored?.timing === undefined || stored.isRemoved === true) continue;
        const { timing, jobId, dueAtMs } = stored;
        const data = await this.#decode(stored.data);
        schedules.push({ name: idOfKey(keyText), ...timing, data, jobId, nextAt: new Date(dueAtMs) });
      }
    }
    return schedules;
  }

  unschedule(name: string): Promise<boolean> {
    return removeSchedule(this.#store, this.#keys, name);
  }

  cancel(id: string): Promise<boolean> {
    return this.#store.transaction((tx) => cancelJob(this.#store, tx, this.#keys, id));
  }

  retry(id: string): Promise<boolean> {
    return this.#changeDeadLetter(id, retryJob);
  }

  discard(id: string): Promise<boolean> {
    return this.#changeDeadLetter(id, removeJob);
  }

  versions(state: ClearedState, scope: Pick<ClearScope, 'leavesRetries'> = {}): Promise<ReadonlySet<string>> {
    return jobVersions(this.#store, this.#keys, state, scope);
  }

  hasDelayedRetries(): Promise<boolean> {
    return hasDelayedRetries(this.#store, this.#keys);
  }

  retryAll(scope: BulkScope = {}): Promise<number> {
    return retryDeadLetters(this.#store, this.#keys, scope);
  }

  clear(state: ClearedState, scope: ClearScope = {}): Promise<number> {
    return clearJobs(this.#store, this.#keys, state, scope);
  }

  /** Safety: every claim compares its shard's key, so none succeeds after this has committed. */
  pause(): Promise<void> {
    const writes = this.#keys.shards.map(({ paused }) => put(paused, {}));
    return this.#store.transaction(async (tx) => write(tx, writes));
  }

  resume(): Promise<void> {
    const writes = this.#keys.shards.map(({ paused }) => remove(paused));
    return this.#store.transaction(async (tx) => write(tx, writes));
  }

  async #locate(id: string): Promise<StoredJob | undefined> {
    for (let lookups = 1; ; lookups += 1) {
      try {
        return await locate(this.#store, this.#store, this.#keys, id);
      } catch (error) {
        if (!hasCode(error, 'txn_conflict') || lookups === lookupsMax) throw error;
      }
    }
  }

  #withData(jobs: readonly Located[]): Promise<JobInfo<Data>[]> {
    const reads = jobs.map(async (job) => {
      const data = await this.#store.get(job.shard.key('jobs', job.id));
      return infoOf(job, data && (await this.#decode(data.text())), nowOf(this.#store));
    });
    return Promise.all(reads);
  }

  async #completedIn(entries: readonly StoredEntry[]): Promise<JobInfo<Data>[]> {
    const reads = entries.map(({ keyText, text }) => {
      const id = idOfKey(keyText);
      return readResult(this.#store, this.#keys.shardOf(id), id, text());
    });
    return (await Promise.all(reads)).flatMap((job) => (job?.state === 'completed' ? job : []));
  }

  async #oldestWaitMs(): Promise<number | undefined> {
    const nowMs = nowOf(this.#store);
    const [due = []] = sectionsOf(this.#keys, 'waiting', nowMs);
    const firstKeys = await Promise.all(due.map((range) => this.#store.keys({ ...range, limit: 1 })));
    const dueTimes = firstKeys.flat().map(dueAtOfKey).filter(Number.isFinite);
    return dueTimes.length === 0 ? undefined : nowMs - Math.min(...dueTimes);
  }

  #changeDeadLetter(id: string, change: typeof retryJob): Promise<boolean> {
    return this.#store.transaction(async (tx) => {
      const job = await findDeadLetter(tx, this.#keys, id);
      if (job !== undefined) await change(tx, this.#keys, job);
      return job !== undefined;
    });
  }
}
