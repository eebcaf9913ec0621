/**
 * A schedule always has exactly one job: its next or current occurrence. The transaction that ends that job adds the
 * next one. So no process keeps a timer, occurrences never overlap, and after downtime there is one to catch up on.
 * If the job is running, `unschedule` only marks the schedule's key, and the end of the attempt deletes it. A new
 * schedule of that name therefore cannot overlap with the job.
 *
 * Safety: every transaction that adds an occurrence reads and writes the schedule's key, so only one of them commits.
 */
import { maybeJson } from '../../common/json.ts';
import { enterWaiting } from './due-hints.ts';
import { isPlace, put, type Chain, type QueueKeys } from './layout.ts';
import { nowOf, write, type QueueTx } from './port.ts';
import { nextTime, type Timing } from './timing.ts';

export interface ScheduleDefinition {
  readonly timing: Timing;
  /** The JSON text of each job's data. */
  readonly data: string;
}

export interface StoredSchedule extends ScheduleDefinition {
  /** The id and the time of its job. */
  readonly jobId: string;
  readonly dueAtMs: number;
  /** The time of the occurrence before it, which a process with a slow clock must not add again. */
  readonly previousAtMs: number;
  /** It was unscheduled while its job was running, and is deleted when that ends. */
  readonly isRemoved?: true;
  /** The job that was running when it was unscheduled. Unlike `isRemoved`, this stays if the name is scheduled again. */
  readonly removedJobId?: string;
}

export async function readSchedule(tx: QueueTx, keys: QueueKeys, name: string): Promise<StoredSchedule | undefined> {
  return maybeJson((await tx.get(keys.schedule(name)))?.text()) as StoredSchedule | undefined;
}

/** True if the job's schedule was removed while the job was running. It then gets no further attempt. */
export async function isUnscheduled(tx: QueueTx, keys: QueueKeys, chain: Chain | undefined): Promise<boolean> {
  if (chain === undefined || isPlace(chain)) return false;
  const stored = await readSchedule(tx, keys, chain.schedule);
  return stored !== undefined && (stored.isRemoved === true || stored.removedJobId === stored.jobId);
}

/** Call it in the transaction that ends the schedule's job `id`. */
export async function advanceSchedule(tx: QueueTx, keys: QueueKeys, name: string, id: string): Promise<void> {
  const stored = await readSchedule(tx, keys, name);
  if (stored?.jobId !== id) return;
  if (stored.isRemoved === true) return tx.delete(keys.schedule(name));
  const { timing, data } = stored;
  const nowMs = nowOf(tx);
  const dueAtMs = nextTime(timing, Math.max(nowMs, stored.dueAtMs), stored.dueAtMs);
  // An occurrence that is cancelled before its time has not happened.
  const previousAtMs = Math.min(nowMs, stored.dueAtMs);
  await addOccurrence(tx, keys, name, { timing, data, dueAtMs, previousAtMs });
}

export async function addOccurrence(
  tx: QueueTx,
  keys: QueueKeys,
  name: string,
  schedule: Omit<StoredSchedule, 'jobId'>,
): Promise<void> {
  const { timing, data, dueAtMs } = schedule;
  const jobId = `${name}@${new Date(dueAtMs).toISOString()}`;
  const shard = keys.shardOf(jobId);
  const dataKey = shard.key('jobs', jobId);
  if ((await tx.get(dataKey)) !== undefined) {
    // Another job has this id, such as a dead letter of an earlier schedule of the same name.
    return addOccurrence(tx, keys, name, { ...schedule, dueAtMs: nextTime(timing, dueAtMs, dueAtMs) });
  }
  write(tx, [
    put(keys.schedule(name), { ...schedule, jobId }),
    put(dataKey, data),
    ...enterWaiting(shard, jobId, dueAtMs, { chain: { schedule: name } }, nowOf(tx)),
  ]);
}
