/** Stores and removes schedules. `occurrences.ts` keeps them going. */
import { put, dueAtOfKey, type QueueKeys } from './layout.ts';
import { locate, type Located } from './locate.ts';
import { addOccurrence, readSchedule, type ScheduleDefinition, type StoredSchedule } from './occurrences.ts';
import { nowOf, write, type QueueStore, type QueueTx } from './port.ts';
import { nextTime } from './timing.ts';
import { writesToRemove } from './transitions.ts';

/** A new definition replaces an occurrence that is not due yet. One that is due or has started is left to end. */
export function setSchedule(
  store: QueueStore,
  keys: QueueKeys,
  name: string,
  definition: ScheduleDefinition,
): Promise<void> {
  const { timing, data } = definition;
  return store.transaction(async (tx) => {
    const stored = await readSchedule(tx, keys, name);
    const hasSameTiming = JSON.stringify(stored?.timing) === JSON.stringify(timing);
    const job = stored && (await jobOf(store, tx, keys, stored));
    const nowMs = nowOf(tx);
    if (stored !== undefined && job !== undefined) {
      if (hasSameTiming && stored.data === data && stored.isRemoved !== true) return;
      if (job.folder !== 'waiting' || job.state.attempts > 0 || dueAtOfKey(job.key) <= nowMs) {
        return write(tx, [put(keys.schedule(name), { ...stored, timing, data, isRemoved: undefined })]);
      }
      write(tx, writesToRemove(job));
    }
    const previousAtMs = stored?.previousAtMs ?? 0;
    // An interval keeps its phase. Otherwise two versions that take turns declaring it could postpone it forever.
    const keptAtMs = hasSameTiming && job !== undefined ? stored?.dueAtMs : undefined;
    const dueAtMs = keptAtMs ?? nextTime(timing, Math.max(nowMs, previousAtMs), nowMs);
    await addOccurrence(tx, keys, name, { timing, data, dueAtMs, previousAtMs });
  });
}

/** Returns false if there is no such schedule. An occurrence that is running is left to end its attempt. */
export function removeSchedule(store: QueueStore, keys: QueueKeys, name: string): Promise<boolean> {
  return store.transaction(async (tx) => {
    const stored = await readSchedule(tx, keys, name);
    if (stored === undefined) return false;
    const job = await jobOf(store, tx, keys, stored);
    if (job?.folder === 'active') {
      // The key stays until then, so that a new schedule of this name cannot overlap with the job.
      write(tx, [put(keys.schedule(name), { ...stored, isRemoved: true, removedJobId: job.id })]);
    } else {
      write(tx, job === undefined ? [] : writesToRemove(job));
      tx.delete(keys.schedule(name));
    }
    return stored.isRemoved !== true;
  });
}

/** Undefined only if the job's keys were deleted by hand. Storing the schedule again then restarts it. */
async function jobOf(
  store: QueueStore,
  tx: QueueTx,
  keys: QueueKeys,
  { jobId }: StoredSchedule,
): Promise<Located | undefined> {
  return (await locate(store, tx, keys, jobId))?.located;
}
