/** The public types of `flotilla/queue`. */
import type { CallOptions, TransactionFunction, Tx } from '../../client/connect.ts';
import type { Schema } from '../common/schema.ts';
import type {
  ErrorDetails,
  JobCounts,
  JobInfo,
  JobPage,
  JobState,
  QueueStatus,
  ScheduleInfo,
  WorkerInfo,
} from './jobs/records.ts';

export type * from './jobs/records.ts';

/** A text such as `500ms`, `30s` or `1h30m`, or a number of seconds. */
export type Duration = number | string;

export interface QueueOptions<Input, Data> {
  /** A Standard Schema, which checks each job when it is added and before it runs. Without one, a job is plain JSON. */
  readonly schema?: Schema<Input, Data>;
  /** How often a job may start before it becomes a dead letter. Default 10. */
  readonly attempts?: number;
  /** The wait after a failed attempt. Null makes the job a dead letter. Default: up to 1 s, doubling up to an hour. */
  readonly backoff?: Duration | ((attempt: number, error: unknown) => Duration | null);
  /** An attempt that takes longer fails: its signal aborts, and it can no longer commit. Default: no limit. */
  readonly timeout?: Duration;
  /** How long workers keep the result of a completed job, for `result` and `get`. Default: not at all. */
  readonly keepFor?: Duration;
}

export interface AddOptions extends CallOptions {
  /** The job starts no sooner than this long from now, or than this date. */
  readonly delay?: Duration | Date;
  /** While a job with this id is waiting, running or dead, nothing is added and `added` is false. Default: a new id. */
  readonly id?: string;
  /** Cancels the job with this `id`, if there is one, and adds this one in the same commit. Default false. */
  readonly replace?: boolean;
  /** Jobs with the same key run one at a time, in the order in which they were added. */
  readonly key?: string;
}

export interface Added {
  readonly id: string;
  readonly added: boolean;
}

export interface ListOptions extends CallOptions {
  readonly state: JobState;
}

export interface JobPageOptions extends ListOptions {
  /** From 1 to 1,000. Default 100. */
  readonly limit?: number;
  /** The previous page's cursor. Undefined, null and `''` select the first page. */
  readonly cursor?: string | null | undefined;
}

export interface ClearOptions extends CallOptions {
  readonly state: 'waiting' | 'delayed' | 'dead';
  /** Whether `delayed` includes the failed jobs that wait for a retry. Default false. */
  readonly retries?: boolean;
}

/** It needs either `cron` or `every`. */
export interface ScheduleOptions<Input> extends CallOptions {
  /** Five fields, as in `30 2 * * *`, or six that start with the second. */
  readonly cron?: string;
  /** The IANA time zone of `cron`, such as `Europe/Berlin`. Default `UTC`. */
  readonly timeZone?: string;
  /** The interval between occurrences. The first is one interval from now. */
  readonly every?: Duration;
  /** The data of each job. Default `{}`. */
  readonly data?: Input;
}

export interface Job<Data> {
  readonly id: string;
  readonly data: Data;
  /** Counts from 1. */
  readonly attempt: number;
  /**
   * Aborts with `claim_lost` when the job is cancelled, when another worker may take it, or when `stop` gives up waiting
   * for it. Aborts with `deadline_exceeded` at the `timeout`.
   */
  readonly signal: AbortSignal;
  /**
   * Runs a transaction that also completes the job, so its writes happen exactly once. Fails with `claim_lost` if the
   * job has passed to another attempt. If it fails, the attempt has failed, even if the handler catches the error.
   *
   * @example
   * ```ts
   * const worker = emails.work(async (job) => {
   *   // A handler may run more than once for a job, but this increment is applied once.
   *   await job.commit((tx) => tx.increment(`sent/${job.data.to}`));
   * });
   * const { id } = await emails.add({ to: 'ada' });
   * await emails.result(id); // Waiting for a job needs a queue with `keepFor`.
   * console.log((await store.get('sent/ada'))?.text()); // => 1
   * await worker.stop();
   * ```
   */
  readonly commit: <Result>(run: TransactionFunction<Result>, options?: CallOptions) => Promise<Result>;
}

export interface WorkOptions {
  /** The number of jobs that run at once. Default 1. */
  readonly concurrency?: number;
  /** How long the jobs of a dead or frozen worker wait for it: the TTL of its lease. Default 10 s. */
  readonly ttl?: Duration;
  /** Overrides the queue's `timeout`. */
  readonly timeout?: Duration;
  /** Receives the errors of attempts, and of requests that the worker repeats. Default: a process warning. */
  readonly onError?: (error: unknown, job?: FailedJob) => void;
}

/** The job of a failed attempt. */
export interface FailedJob extends Pick<Job<unknown>, 'id' | 'attempt'> {
  /** Undefined if the stored job does not fit the schema. */
  readonly data?: unknown;
  /** True if this failure has been stored, and has made the job a dead letter. */
  readonly dead?: boolean;
}

/** It keeps the process alive and outlasts outages, until it is stopped or its store is closed. */
export interface Worker extends AsyncDisposable {
  /**
   * Takes no more jobs, and waits for the running ones. After `timeoutMs`, it aborts them and puts them back.
   *
   * @example
   * ```ts
   * const worker = emails.work((job) => console.log('Sending to', job.data.to));
   * // Stop the workers before the store, so that their running jobs can complete.
   * await worker.stop({ timeoutMs: 10_000 });
   * await store.close();
   * ```
   */
  stop(options?: { readonly timeoutMs?: number }): Promise<void>;
}

export interface DeadLetter<Data> {
  readonly id: string;
  /** Undefined if the stored job does not fit the schema. */
  readonly data: Data | undefined;
  readonly attempts: number;
  /** The message of the last error, followed by those of its causes. */
  readonly error: string;
  readonly errorDetails?: ErrorDetails;
  readonly failedAt: Date;
}

export interface Queue<Input, Data = Input> {
  /**
   * Adds a job. Fails with `invalid_value` if the job does not fit the schema, or would not read back from JSON.
   *
   * @example
   * ```ts
   * // The example of `queue` declares `emails`.
   * await emails.add({ to: 'ada' }, { id: 'reminder-7', delay: '1h' });
   * const again = await emails.add({ to: 'ada' }, { id: 'reminder-7' });
   * console.log(again); // => { id: 'reminder-7', added: false }
   * ```
   */
  add(job: Input, options?: AddOptions): Promise<Added>;
  /**
   * Deletes a job in any state. A running one is aborted, and cannot commit. Returns false if there is none.
   *
   * @example
   * ```ts
   * const { id } = await emails.add({ to: 'ada' }, { delay: '1h' });
   * console.log(await emails.cancel(id)); // => true
   * console.log(await emails.cancel(id)); // => false
   * ```
   */
  cancel(id: string, options?: CallOptions): Promise<boolean>;
  /**
   * The queue within a transaction of the same store and namespace.
   *
   * @example
   * ```ts
   * // The key and the job are stored together, or not at all.
   * await store.transaction(async (tx) => {
   *   tx.set('person/7', 'Ada');
   *   await emails.in(tx).add({ to: 'ada' }); // Unlike `tx.set`, it must be awaited.
   * });
   * console.log((await emails.counts()).waiting); // => 1
   * ```
   */
  in(tx: Tx): Pick<Queue<Input, Data>, 'add' | 'cancel'>;
  /**
   * Starts a worker. A job is complete when the handler returns, and is retried if it throws or its worker dies.
   *
   * @example
   * ```ts
   * // A job may run more than once, so the handler must be safe to repeat.
   * const worker = emails.work((job) => console.log('Sending to', job.data.to), { concurrency: 4 });
   * const { id } = await emails.add({ to: 'ada' });
   * await emails.result(id); // Waiting for a job needs a queue with `keepFor`.
   * await worker.stop();
   * // => Sending to ada
   * ```
   */
  work(handler: (job: Job<Data>) => unknown, options?: WorkOptions): Worker;
  /**
   * Undefined if there is no job with this id, and no kept result of one.
   *
   * @example
   * ```ts
   * const { id } = await emails.add({ to: 'ada' }, { delay: '1h' });
   * const job = await emails.get(id);
   * console.log(job?.state, job?.data); // => delayed { to: 'ada' }
   * ```
   */
  get(id: string, options?: CallOptions): Promise<JobInfo<Data> | undefined>;
  /**
   * Iterates over the jobs in one state. Waiting and delayed jobs come by due time, and dead letters newest first.
   *
   * @example
   * ```ts
   * await emails.add({ to: 'ada' });
   * await emails.add({ to: 'bob' }, { delay: '1h' });
   * for await (const job of emails.list({ state: 'delayed' })) console.log(job.data); // => { to: 'bob' }
   * ```
   */
  list(options: ListOptions): AsyncIterable<JobInfo<Data>>;
  /**
   * Returns one page of `list`. If there are more than 10,000 dead letters, their pages are not sorted.
   *
   * @example
   * ```ts
   * await emails.add({ to: 'ada' });
   * let cursor: string | undefined;
   * do {
   *   const page = await emails.page({ state: 'waiting', limit: 20, cursor });
   *   for (const job of page.jobs) console.log(job.data); // => { to: 'ada' }
   *   cursor = page.cursor;
   * } while (cursor !== undefined);
   * ```
   */
  page(options: JobPageOptions): Promise<JobPage<Data>>;
  /**
   * Waits for a job, by default without a time limit, and returns what its handler returned, or else its `commit`. It
   * needs workers with `keepFor`. Fails with `job_failed` for a dead letter, and otherwise with `job_not_found`.
   *
   * @example
   * ```ts
   * // The queue was declared with `keepFor`.
   * const worker = emails.work((job) => `sent to ${job.data.to}`);
   * const { id } = await emails.add({ to: 'ada' });
   * console.log(await emails.result(id, { timeoutMs: 60_000 })); // => sent to ada
   * await worker.stop();
   * ```
   */
  result(id: string, options?: CallOptions): Promise<unknown>;
  /**
   * Waits for a job and returns its result, which is not checked against `Result`. It needs workers with `keepFor`.
   *
   * @example
   * ```ts
   * // The queue was declared with `keepFor`.
   * const worker = emails.work(() => ({ accepted: true }));
   * const { id } = await emails.add({ to: 'ada' });
   * const { accepted } = await emails.result<{ accepted: boolean }>(id);
   * console.log(accepted); // => true
   * await worker.stop();
   * ```
   */
  result<Result>(id: string, options?: CallOptions): Promise<Result>;
  /**
   * Not a snapshot. A job is `delayed` until its delay or backoff has passed, and then `waiting`.
   *
   * @example
   * ```ts
   * await emails.add({ to: 'ada' });
   * await emails.add({ to: 'bob' }, { delay: '1h' });
   * console.log(await emails.counts()); // => { waiting: 1, delayed: 1, active: 0, dead: 0 }
   * ```
   */
  counts(options?: CallOptions): Promise<JobCounts>;
  /**
   * The counts, the wait of the oldest due job, and whether the queue is paused.
   *
   * @example
   * ```ts
   * await emails.add({ to: 'ada' });
   * const { counts, paused } = await emails.status();
   * console.log(counts.waiting, paused); // => 1 false
   * ```
   */
  status(options?: CallOptions): Promise<QueueStatus>;
  /**
   * The status in the Prometheus text format.
   *
   * @example
   * ```ts
   * await emails.add({ to: 'ada' });
   * const text = await emails.metrics(); // For several queues, use `queueMetrics`.
   * console.log(text.includes('flotilla_queue_jobs{queue="emails",state="waiting"} 1')); // => true
   * ```
   */
  metrics(options?: CallOptions): Promise<string>;
  /**
   * The workers that hold a lease, in all processes.
   *
   * @example
   * ```ts
   * // The queue was declared with `keepFor`.
   * const worker = emails.work(() => 'sent', { concurrency: 4 });
   * await emails.result((await emails.add({ to: 'ada' })).id); // A worker is listed only once it has its lease.
   * for (const { concurrency } of await emails.workers()) console.log(concurrency); // => 4
   * await worker.stop();
   * ```
   */
  workers(options?: CallOptions): Promise<WorkerInfo[]>;
  /**
   * Iterates over the jobs that have used up their attempts, oldest first.
   *
   * @example
   * ```ts
   * // The job `welcome-7` has used up its attempts.
   * for await (const { id, error } of emails.deadLetters()) console.log(id, error); // => welcome-7 mailbox full
   * ```
   */
  deadLetters(options?: CallOptions): AsyncIterable<DeadLetter<Data>>;
  /**
   * Gives a dead letter all its attempts again. Returns false if there is none with this id.
   *
   * @example
   * ```ts
   * // The job `welcome-7` has used up its attempts.
   * console.log(await emails.retry('welcome-7')); // => true
   * console.log((await emails.get('welcome-7'))?.state); // => waiting
   * ```
   */
  retry(id: string, options?: CallOptions): Promise<boolean>;
  /**
   * Retries every dead letter, and returns their number. The jobs of one key keep their order.
   *
   * @example
   * ```ts
   * // One job has used up its attempts.
   * console.log(await emails.retryAll()); // => 1
   * console.log((await emails.counts()).dead); // => 0
   * ```
   */
  retryAll(options?: CallOptions): Promise<number>;
  /**
   * Deletes a dead letter. Returns false if there is none with this id.
   *
   * @example
   * ```ts
   * // The job `welcome-7` has used up its attempts.
   * console.log(await emails.discard('welcome-7')); // => true
   * console.log(await emails.get('welcome-7')); // => undefined
   * ```
   */
  discard(id: string, options?: CallOptions): Promise<boolean>;
  /**
   * Deletes the jobs in one state, except those of schedules, and returns their number. It is not atomic.
   *
   * @example
   * ```ts
   * await emails.add({ to: 'ada' });
   * await emails.add({ to: 'bob' }, { delay: '1h' }); // This job is not waiting yet, so it stays.
   * console.log(await emails.clear({ state: 'waiting' })); // => 1
   * ```
   */
  clear(options: ClearOptions): Promise<number>;
  /**
   * Once it has returned, no worker claims a job until `resume`. Running jobs continue, and jobs can be added.
   *
   * @example
   * ```ts
   * await emails.pause(); // The pause is stored, so it applies to the workers of every process.
   * console.log((await emails.status()).paused); // => true
   * ```
   */
  pause(options?: CallOptions): Promise<void>;
  /**
   * Lets the workers claim jobs again after `pause`.
   *
   * @example
   * ```ts
   * await emails.pause();
   * await emails.resume();
   * console.log((await emails.status()).paused); // => false
   * ```
   */
  resume(options?: CallOptions): Promise<void>;
  /**
   * Stores a repeating job under a name. Storing the same schedule again changes nothing.
   *
   * @example
   * ```ts
   * // Every process can do this when it starts. Without `timeZone`, the time is in UTC.
   * await emails.schedule('digest', { cron: '30 7 * * *', timeZone: 'Europe/Berlin', data: { to: 'ada' } });
   * ```
   */
  schedule(name: string, options: ScheduleOptions<Input>): Promise<void>;
  /**
   * Deletes a schedule and its job. A running job first ends its attempt. Returns false if there is no such schedule.
   *
   * @example
   * ```ts
   * await emails.schedule('digest', { every: '1h', data: { to: 'ada' } });
   * // A schedule is stored, so removing the call of `schedule` from a program does not end it.
   * console.log(await emails.unschedule('digest')); // => true
   * ```
   */
  unschedule(name: string, options?: CallOptions): Promise<boolean>;
  /**
   * Lists the schedules, each with the time of its current occurrence.
   *
   * @example
   * ```ts
   * await emails.schedule('digest', { cron: '30 7 * * *', data: { to: 'ada' } });
   * for (const { name, cron } of await emails.schedules()) console.log(name, cron); // => digest 30 7 * * *
   * ```
   */
  schedules(options?: CallOptions): Promise<ScheduleInfo<Data>[]>;
}
