/** The public types of `flotilla/queue`. */
import type { CallOptions, TransactionFunction, Tx } from '../connect.ts';
import type { Schema } from '../library/schema.ts';

/** A number of seconds, or a text such as `500ms`, `30s` or `1h30m`. */
export type Duration = number | string;

export interface QueueOptions<Input, Data> {
  /** A Standard Schema, which checks each job when it is added and before it runs. Without one, a job is plain JSON. */
  readonly schema?: Schema<Input, Data>;
  /** How often a job may start before it becomes a dead letter. Default 10. */
  readonly attempts?: number;
  /** The wait after a failed attempt. Null makes the job a dead letter. Default: up to 1 s, doubling up to an hour. */
  readonly backoff?: Duration | ((attempt: number, error: unknown) => Duration | null);
}

export interface AddOptions extends CallOptions {
  /** The job starts no sooner than this long from now, or than this date. */
  readonly delay?: Duration | Date;
  /** While a job with this id is waiting, running or dead, nothing is added and `added` is false. Default: a new id. */
  readonly id?: string;
}

export interface Job<Data> {
  readonly id: string;
  readonly data: Data;
  /** Counts from 1. */
  readonly attempt: number;
  /** Aborts with `claim_lost` when another worker may take the job, or when `stop` gives up waiting for it. */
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
  /** Receives the errors of attempts, and of requests that the worker repeats. Default: a process warning. */
  readonly onError?: (error: unknown, job?: FailedJob) => void;
}

/** The job of a failed attempt. */
export interface FailedJob extends Pick<Job<unknown>, 'id' | 'attempt'> {
  /** Undefined if the stored job does not fit the schema. */
  readonly data?: unknown;
  /** True if this failure makes the job a dead letter. */
  readonly dead?: boolean;
}

/** An error as it is stored with a job. Long texts and long chains of causes are cut. */
export interface ErrorDetails {
  readonly name?: string;
  readonly message: string;
  readonly code?: string;
  readonly stack?: string;
  readonly cause?: ErrorDetails;
  /** The members of an `AggregateError`. */
  readonly errors?: readonly ErrorDetails[];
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
  add(job: Input, options?: AddOptions): Promise<{ readonly id: string; readonly added: boolean }>;
  /** The queue within a transaction of the same store and namespace. */
  in(tx: Tx): Pick<Queue<Input, Data>, 'add'>;
  /** Starts a worker. A job is complete when the handler returns, and is retried if it throws or its worker dies. */
  work(handler: (job: Job<Data>) => unknown, options?: WorkOptions): Worker;
  /** Not a snapshot. A job is `delayed` until its delay or backoff has passed, and then `waiting`. */
  counts(options?: CallOptions): Promise<Record<'waiting' | 'delayed' | 'active' | 'dead', number>>;
  /** Iterates over the jobs that have used up their attempts, in no particular order. */
  deadLetters(options?: CallOptions): AsyncIterable<DeadLetter<Data>>;
  /** Gives a dead letter all its attempts again. Returns false if there is none with this id. */
  retry(id: string, options?: CallOptions): Promise<boolean>;
  /** Deletes a dead letter. Returns false if there is none with this id. */
  discard(id: string, options?: CallOptions): Promise<boolean>;
}
