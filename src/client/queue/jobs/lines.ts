/**
 * The jobs with one key form a line. Only the first is waiting or active. The others are blocked, where no worker looks,
 * so a long line costs the workers nothing. A line has a key for each job's place, and a tail with the last place.
 *
 * Safety: a job joins by raising the tail, so places follow the order of the commits, and none is ever filled in before
 * the tail. The first job leaves in the transaction that unblocks the next. If it finds none it has read the tail, so a
 * job that joins meanwhile conflicts with it. If it finds one it has read that job's keys, so a cancellation does.
 */
import { maybeJson } from '../../library/json.ts';
import { enterWaiting } from './due-hints.ts';
import { put, remove, sortable, stateOf, type Place, type QueueKeys } from './layout.ts';
import { write, type QueueTx } from './port.ts';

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
    last === 0 ? enterWaiting(shard, id, dueAtMs, { chain }) : [put(shard.key('blocked', id), { chain, dueAtMs })];
  write(tx, [put(tailKey(keys, key), String(chain.place)), put(placeKey(keys, chain), JSON.stringify(id)), ...state]);
}

/** Removes a blocked job from its line. It only deletes, and so works on a full disk. */
export function leaveLine(tx: QueueTx, keys: QueueKeys, place: Place): void {
  tx.delete(placeKey(keys, place));
}

/** Removes the first job from its line, and unblocks the next. */
export async function advanceLine(tx: QueueTx, keys: QueueKeys, first: Place): Promise<void> {
  leaveLine(tx, keys, first);
  const place = await placeAfter(tx, keys, first);
  if (place === undefined) return tx.delete(tailKey(keys, first.key));
  const chain = { key: first.key, place };
  const id = String(maybeJson((await tx.get(placeKey(keys, chain)))?.text()));
  const shard = keys.shardOf(id);
  const blockedKey = shard.key('blocked', id);
  const blocked = await tx.get(blockedKey);
  // The job has just been cancelled, and the transaction will run again. Or its key was deleted by hand.
  if (blocked === undefined) return advanceLine(tx, keys, chain);
  // It is due no earlier than now. With its own due time, a long line would keep overtaking the jobs of other keys.
  const dueAtMs = Math.max(stateOf(blocked.text()).dueAtMs ?? 0, Date.now());
  write(tx, [remove(blockedKey), ...enterWaiting(shard, id, dueAtMs, { chain })]);
}

async function placeAfter(tx: QueueTx, keys: QueueKeys, { key, place }: Place): Promise<number | undefined> {
  const start = placeKey(keys, { key, place: place + 1 });
  if ((await tx.get(start)) !== undefined) return place + 1;
  if ((await lastPlace(tx, keys, key)) <= place) return undefined;
  // Cancelled jobs have left a gap.
  const prefix = `${tailKey(keys, key)}/`;
  for await (const { keyText } of tx.scan({ prefix, start, limit: 1 })) return Number(keyText.slice(prefix.length));
  return undefined;
}

/** 0 if the line is empty. */
async function lastPlace(tx: QueueTx, keys: QueueKeys, key: string): Promise<number> {
  return Number((await tx.get(tailKey(keys, key)))?.text() ?? 0);
}

function tailKey(keys: QueueKeys, key: string): string {
  return keys.shardOf(key).key('lines', key);
}

function placeKey(keys: QueueKeys, { key, place }: Place): string {
  return `${tailKey(keys, key)}/${sortable(place)}`;
}
