/** The public types of `flotilla/queue`. */
import type { CallOptions, TransactionFunction, Tx } from '../connect.ts';
import type { Schema } from '../library/schema.ts';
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

/** A number of seconds, or a text such as `500ms`, `30s` or `1h30m`. */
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
  /** Takes no more jobs, and waits for the running ones. After `timeoutMs`, it aborts them and puts them back. */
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
  /** Fails with `invalid_value` if the job does not fit the schema, or would not read back from JSON. */
  add(job: Input, options?: AddOptions): Promise<Added>;
  /** Deletes a job in any state. A running one is aborted, and cannot commit. Returns false if there is none. */
  cancel(id: string, options?: CallOptions): Promise<boolean>;
  /** The queue within a transaction of the same store and namespace. */
  in(tx: Tx): Pick<Queue<Input, Data>, 'add' | 'cancel'>;
  /** Starts a worker. A job is complete when the handler returns, and is retried if it throws or its worker dies. */
  work(handler: (job: Job<Data>) => unknown, options?: WorkOptions): Worker;
  /** Undefined if there is no job with this id, and no kept result of one. */
  get(id: string, options?: CallOptions): Promise<JobInfo<Data> | undefined>;
  /** Iterates over the jobs in one state. Waiting and delayed jobs come by due time, and dead letters newest first. */
  list(options: ListOptions): AsyncIterable<JobInfo<Data>>;
  /** Returns one page of `list`. If there are more than 10,000 dead letters, their pages are not sorted. */
  page(options: JobPageOptions): Promise<JobPage<Data>>;
  /**
   * Waits for a job, by default without a time limit, and returns what its `commit` returned, or else its handler. It
   * needs workers with `keepFor`. Fails with `job_failed` for a dead letter, and otherwise with `job_not_found`.
   */
  result(id: string, options?: CallOptions): Promise<unknown>;
  /** The same, with a type that is not checked, as in `getJson`. */
  result<Result>(id: string, options?: CallOptions): Promise<Result>;
  /** Not a snapshot. A job is `delayed` until its delay or backoff has passed, and then `waiting`. */
  counts(options?: CallOptions): Promise<JobCounts>;
  /** The counts, the wait of the oldest due job, and whether the queue is paused. */
  status(options?: CallOptions): Promise<QueueStatus>;
  /** The status in the Prometheus text format. */
  metrics(options?: CallOptions): Promise<string>;
  /** The workers that hold a lease, in all processes. */
  workers(options?: CallOptions): Promise<WorkerInfo[]>;
  /** Iterates over the jobs that have used up their attempts, oldest first. */
  deadLetters(options?: CallOptions): AsyncIterable<DeadLetter<Data>>;
  /** Gives a dead letter all its attempts again. Returns false if there is none with this id. */
  retry(id: string, options?: CallOptions): Promise<boolean>;
  /** Retries every dead letter, and returns their number. The jobs of one key keep their order. */
  retryAll(options?: CallOptions): Promise<number>;
  /** Deletes a dead letter. Returns false if there is none with this id. */
  discard(id: string, options?: CallOptions): Promise<boolean>;
  /** Deletes the jobs in one state, except those of schedules, and returns their number. It is not atomic. */
  clear(options: ClearOptions): Promise<number>;
  /** Once it has returned, no worker claims a job until `resume`. Running jobs continue, and jobs can be added. */
  pause(options?: CallOptions): Promise<void>;
  resume(options?: CallOptions): Promise<void>;
  /** Stores a repeating job under a name. Storing the same schedule again changes nothing. */
  schedule(name: string, options: ScheduleOptions<Input>): Promise<void>;
  /** Deletes a schedule and its job. A running job first ends its attempt. Returns false if there is no such schedule. */
  unschedule(name: string, options?: CallOptions): Promise<boolean>;
  schedules(options?: CallOptions): Promise<ScheduleInfo<Data>[]>;
}
