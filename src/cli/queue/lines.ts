/** The text that `flotilla queue` prints. Every stored field is escaped, because applications and their users write it. */
import { asText, errorTextOf } from '../../libraries/queue/jobs/job-text.ts';
import type { JobInfo, QueueStatus, ScheduleInfo, WorkerInfo } from '../../libraries/queue/queue.ts';
import { escapeField } from '../terminal/escape.ts';
import { table } from '../terminal/table.ts';
import { compactJson } from './job-data.ts';

export interface QueueSummary extends QueueStatus {
  /** The namespace and the name together. */
  readonly queue: string;
  readonly workers: readonly WorkerInfo[];
}

const cellCharactersMax = 60;
const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
] as const;

export function queueLines(summaries: readonly QueueSummary[]): string[] {
  const rows = summaries.map(({ queue, counts, oldestWaitMs, workers, paused }) => [
    queue,
    ...[counts.waiting, counts.delayed, counts.active, counts.dead].map(String),
    oldestWaitMs === undefined ? '-' : formatWait(oldestWaitMs),
    String(workers.length),
    paused ? 'yes' : 'no',
  ]);
  return table([['QUEUE', 'WAITING', 'DELAYED', 'ACTIVE', 'DEAD', 'OLDEST', 'WORKERS', 'PAUSED'], ...rows]);
}

export function workerLines(workers: readonly WorkerInfo[]): string[] {
  const rows = workers.map(({ id, host, pid, concurrency }) => [id, host, pid, concurrency].map(asText));
  return rows.length === 0 ? [] : ['', ...table([['WORKER', 'HOST', 'PID', 'CONCURRENCY'], ...rows])];
}

export function scheduleLines(schedules: readonly ScheduleInfo[]): string[] {
  const rows = schedules.map(({ name, cron, timeZone, everyMs, nextAt }) => [
    name,
    joinWords(everyMs === undefined ? `${asText(cron)} (${asText(timeZone)})` : `every ${formatInterval(everyMs)}`),
    timeText(nextAt) ?? '-',
  ]);
  return rows.length === 0 ? [] : ['', ...table([['SCHEDULE', 'REPEATS', 'NEXT'], ...rows])];
}

/** The key comes last, so that scripts find the other columns in the same places with or without it. */
export function jobListLines(jobs: readonly JobInfo<string>[]): string[] {
  const hasKeys = jobs.some(({ key }) => key !== undefined);
  const rows = jobs.map((job) => [
    job.id,
    job.state,
    asText(job.attempts),
    timeText(job.dueAt ?? job.failedAt ?? job.completedAt) ?? '-',
    shortened(job.state === 'completed' ? JSON.stringify(job.result) : compactJson(job.data)),
    ...(hasKeys ? [joinWords(shortened(job.error)), shortened(job.key)] : [shortened(job.error)]),
  ]);
  return table([['ID', 'STATE', 'ATTEMPTS', 'TIME', 'DATA', 'ERROR', ...(hasKeys ? ['KEY'] : [])], ...rows]);
}

/** The lines of an error are indented, so none can pass for a field. */
export function jobLines(job: JobInfo<string>): string[] {
  const fields: Record<string, unknown> = {
    id: job.id,
    state: job.blocked ? 'waiting for an earlier job of its key' : job.state,
    attempts: job.attempts,
    due: timeText(job.dueAt),
    failed: timeText(job.failedAt),
    completed: timeText(job.completedAt),
    key: job.key,
    schedule: job.schedule,
    worker: job.worker,
    data: compactJson(job.data),
    result: JSON.stringify(job.result),
  };
  const given = Object.entries(fields).filter(([, value]) => value !== undefined);
  const lines = table(given.map(([name, value]) => [`${name}:`, asText(value)]));
  const error = errorTextOf(job)?.split('\n');
  return error === undefined ? lines : [...lines, 'error:', ...error.map((line) => `  ${escapeField(line)}`)];
}

/** The line for `--json`. It embeds the job's data as text, which keeps its numbers exact. */
export function jobJsonLine(job: JobInfo<string>): string {
  const fields = Object.entries(job).flatMap(([name, value]) => {
    const json = name === 'data' ? compactJson(job.data) : (JSON.stringify(value) as string | undefined);
    return json === undefined ? [] : `"${name}":${json}`;
  });
  return `{${fields.join(',')}}`;
}

export function jobCount(count: number, noun = 'job'): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

/** In the largest unit that fits twice. */
export function formatWait(ms: number): string {
  const [unit, unitMs] = units.find(([, size]) => ms >= 2 * size) ?? ['s', 1000];
  return `${Math.max(0, Math.round(ms / unitMs))}${unit}`;
}

/** In the largest unit that is exact. */
function formatInterval(ms: number): string {
  const [unit, unitMs] = units.find(([, size]) => ms % size === 0) ?? ['ms', 1];
  return `${ms / unitMs}${unit}`;
}

function timeText(at: Date | undefined): string | undefined {
  return at === undefined || Number.isNaN(at.getTime()) ? undefined : at.toISOString();
}

/** For a phrase before the last column. It reads better than the escapes that keep names and data exact. */
function joinWords(phrase: string): string {
  return phrase.replaceAll(' ', '_');
}

function shortened(value: unknown): string {
  const text = asText(value ?? '-');
  if (text.length <= cellCharactersMax) return text;
  // The cut must not split a surrogate pair.
  return `${text.slice(0, cellCharactersMax - 1).replace(/[\ud800-\udbff]$/, '')}…`;
}
