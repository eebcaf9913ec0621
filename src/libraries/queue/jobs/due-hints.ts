/**
 * Lets a waiting key be found by the job's id, although it starts with the due time. A generated id holds the job's
 * first due time, which costs no write. Any other due time is stored in a pointer.
 *
 * Both are only hints. A pointer expires, and a job has none if it was stored by version 0.3 or by a producer in another
 * language. `locate` then falls back to a scan.
 */
import { put, remove, type ShardKeys, type StoredState, type QueueWrite } from './layout.ts';

/** How long a pointer outlives the due time. */
const pointerGraceMs = 7 * 86_400_000;

/** `sequence` comes first, so that the jobs which a process adds in one millisecond keep their order. */
export function generatedId(sequence: number, dueAtMs: number, uuid: string): string {
  return `${sequence.toString(36).padStart(7, '0')}-${dueAtMs.toString(36)}-${uuid}`;
}

/** NaN unless the id was generated. */
export function dueAtOfId(id: string): number {
  return Number.parseInt(/^[\da-z]{7}-([\da-z]{1,11})-[\da-f]{8}-/.exec(id)?.[1] ?? '', 36);
}

export function enterWaiting(
  shard: ShardKeys,
  id: string,
  dueAtMs: number,
  state: Partial<StoredState>,
  nowMs: number = Date.now(),
): QueueWrite[] {
  const wasDue = dueAtMs <= nowMs ? true : undefined;
  const waiting = put(shard.waiting(id, dueAtMs, state.chain !== undefined), { ...state, wasDue });
  if (dueAtOfId(id) === dueAtMs) return [waiting];
  const ttlMs = Math.max(0, dueAtMs - nowMs) + pointerGraceMs;
  return [waiting, put(shard.key('due', id), String(dueAtMs), ttlMs)];
}

export function leaveWaiting(shard: ShardKeys, job: { id: string; key: string; dueAtMs: number }): QueueWrite[] {
  const { id, key, dueAtMs } = job;
  return dueAtOfId(id) === dueAtMs ? [remove(key)] : [remove(key), remove(shard.key('due', id))];
}
