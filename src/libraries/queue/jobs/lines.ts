/**
 * The jobs with one key form a line. Only the first is waiting or active. The others are blocked, where no worker looks,
 * so a long line costs the workers nothing. A line has a key for each job's place, and a tail with the last place.
 *
 * Safety: a job joins by raising the tail, so places follow the order of the commits, and none is ever filled in before
 * the tail. The first job leaves in the transaction that unblocks the next. If it finds none it has read the tail, so a
 * job that joins meanwhile conflicts with it. If it finds one it has read that job's keys, so a cancellation does.
 */
import { maybeJson } from '../../common/json.ts';
import { enterWaiting } from './due-hints.ts';
import { put, remove, sortable, stateOf, type KeyedJobPosition, type QueueKeys } from './layout.ts';
import { nowOf, write, type QueueTx, type QueueReader } from './port.ts';

export async function joinLine(
  tx: QueueTx,
  keys: QueueKeys,
  job: { id: string; key: string; dueAtMs: number },
): Promise<void> {
  const { id, key, dueAtMs } = job;
  const shard = keys.shardOf(id);
  const last = await lastPlace(tx, keys, key);
  const chain = { key, place: last + 1 };
  const state =
    last === 0
      ? enterWaiting(shard, id, dueAtMs, { chain }, nowOf(tx))
      : [put(shard.key('blocked', id), { chain, dueAtMs })];
  write(tx, [put(tailKey(keys, key), String(chain.place)), put(placeKey(keys, chain), JSON.stringify(id)), ...state]);
}

/** Removes a blocked job from its line. It only deletes, and so works on a full disk. */
export function leaveLine(tx: QueueTx, keys: QueueKeys, place: KeyedJobPosition): void {
  tx.delete(placeKey(keys, place));
}

/** Removes the first job from its line, and unblocks the next. */
export async function advanceLine(
  tx: QueueTx,
  keys: QueueKeys,
  first: KeyedJobPosition,
  store: QueueReader,
): Promise<void> {
  leaveLine(tx, keys, first);
  const place = await placeAfter(tx, keys, first, store);
  if (place === undefined) return tx.delete(tailKey(keys, first.key));
  const chain = { key: first.key, place };
  const holder = await tx.get(placeKey(keys, chain));
  const id = String(maybeJson(holder?.text()));
  const shard = keys.shardOf(id);
  const blockedKey = shard.key('blocked', id);
  const blocked = holder && (await tx.get(blockedKey));
  // The job has just been cancelled, and the transaction will run again. Or its key was deleted by hand.
  if (blocked === undefined) return advanceLine(tx, keys, chain, store);
  // It is due no earlier than now. With its own due time, a long line would keep overtaking the jobs of other keys.
  const dueAtMs = Math.max(stateOf(blocked.text()).dueAtMs ?? 0, nowOf(tx));
  write(tx, [remove(blockedKey), ...enterWaiting(shard, id, dueAtMs, { chain }, nowOf(tx))]);
}

/** Every `add` changes the tail. So the transaction reads it only if no job follows, and otherwise asks `store`. */
async function placeAfter(
  tx: QueueTx,
  keys: QueueKeys,
  { key, place }: KeyedJobPosition,
  store: QueueReader,
): Promise<number | undefined> {
  const next = { key, place: place + 1 };
  const [nextId, storedLast] = await Promise.all([tx.get(placeKey(keys, next)), lastPlace(store, keys, key)]);
  if (nextId !== undefined) return next.place;
  // Cancelled jobs may have left a gap.
  const afterGap = storedLast > place ? await firstPlaceFrom(tx, keys, next) : undefined;
  if (afterGap !== undefined) return afterGap;
  const hasGrown = (await lastPlace(tx, keys, key)) > Math.max(place, storedLast);
  return hasGrown ? firstPlaceFrom(tx, keys, next) : undefined;
}

async function firstPlaceFrom(tx: QueueTx, keys: QueueKeys, from: KeyedJobPosition): Promise<number | undefined> {
  const prefix = `${tailKey(keys, from.key)}/`;
  const start = placeKey(keys, from);
  for await (const { keyText } of tx.scan({ prefix, start, limit: 1 })) return Number(keyText.slice(prefix.length));
  return undefined;
}

/** 0 if the line is empty. */
async function lastPlace(reader: QueueReader, keys: QueueKeys, key: string): Promise<number> {
  return Number((await reader.get(tailKey(keys, key)))?.text() ?? 0);
}

function tailKey(keys: QueueKeys, key: string): string {
  return keys.shardOf(key).key('lines', key);
}

function placeKey(keys: QueueKeys, { key, place }: KeyedJobPosition): string {
  return `${tailKey(keys, key)}/${sortable(place)}`;
}
