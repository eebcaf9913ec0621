/** The public types that describe a queue's jobs, workers and schedules. */

/** A job is `delayed` until its delay or backoff has passed. It is `completed` while `keepFor` keeps its result. */
export type JobState = 'waiting' | 'delayed' | 'active' | 'dead' | 'completed';

export interface JobInfo<Data = unknown> {
  readonly id: string;
  readonly state: JobState;
  /** Undefined if the stored job does not fit the schema, or is complete. */
  readonly data: Data | undefined;
  /** The attempts that have started. */
  readonly attempts: number;
  /** Only while waiting or delayed. */
  readonly dueAt?: Date;
  /** The job's `key`. It is `blocked` while an earlier job of that key has not ended, and then counts as waiting. */
  readonly key?: string;
  readonly blocked?: true;
  /** The name of the schedule that added the job, until it is a dead letter. */
  readonly schedule?: string;
  /** Only while active: the `id` of its worker. */
  readonly worker?: string;
  /** The message of the last attempt's error, followed by those of its causes. */
  readonly error?: string;
  readonly errorDetails?: ErrorDetails;
  /** Only while dead. */
  readonly failedAt?: Date;
  /** Only when completed. */
  readonly completedAt?: Date;
  readonly result?: unknown;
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

export interface JobPage<Data = unknown> {
  readonly jobs: JobInfo<Data>[];
  /** Selects the next page, which may be empty. Undefined at the end. */
  readonly cursor: string | undefined;
}

export type JobCounts = Record<'waiting' | 'delayed' | 'active' | 'dead', number>;

export interface QueueStatus {
  readonly name: string;
  readonly counts: JobCounts;
  /** How long the oldest job that could start has been due. Undefined if there is none. */
  readonly oldestWaitMs: number | undefined;
  readonly paused: boolean;
}

export interface WorkerInfo {
  /** The id of its lease. */
  readonly id: string;
  readonly host: string;
  readonly pid: number;
  readonly concurrency: number;
}

export interface ScheduleInfo<Data = unknown> {
  readonly name: string;
  /** A schedule has `cron` and `timeZone`, or `everyMs`. */
  readonly cron?: string;
  readonly timeZone?: string;
  readonly everyMs?: number;
  readonly data: Data | undefined;
  /** The id and the time of the occurrence that is waiting or running. */
  readonly jobId: string;
  readonly nextAt: Date;
}
