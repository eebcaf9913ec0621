/** Adds, removes and retries a job within a transaction. */
import { enterWaiting, leaveWaiting } from './due-hints.ts';
import { dueAtOfKey, put, remove, type Chain, type QueueKeys, type ShardKeys, type QueueWrite } from './layout.ts';
import { advanceLine, joinLine, leaveLine } from './lines.ts';
import { locate, locatedAt, type Located } from './locate.ts';
import { advanceSchedule } from './occurrences.ts';
import { nowOf, write, type QueueStore, type QueueTx, type QueueReader } from './port.ts';

export interface NewJob {
  readonly shard: ShardKeys;
  readonly id: string;
  readonly text: string;
  readonly dueAtMs: number;
  readonly key: string | undefined;
  /** The application chose the id, so an earlier job may have had it. */
  readonly isNamed: boolean;
}

/** Long enough for the watch of a worker that is busy. One that misses the event finds out when it scans again. */
const withdrawalMs = 60_000;

/** The job's id must be free. */
export async function addJob(tx: QueueTx, keys: QueueKeys, job: NewJob): Promise<void> {
  const { id, key, dueAtMs } = job;
  if (key !== undefined) await joinLine(tx, keys, { id, key, dueAtMs });
  write(tx, writesToAdd(job));
}

/** For a job without a key, these are all. */
export function writesToAdd({ shard, id, text, dueAtMs, key, isNamed }: NewJob): QueueWrite[] {
  return [
    put(shard.key('jobs', id), text),
    ...(key === undefined ? enterWaiting(shard, id, dueAtMs, {}) : []),
    ...(isNamed ? [remove(shard.key('results', id))] : []),
  ];
}

/** Returns false if there is no such job. */
export async function cancelJob(store: QueueStore, tx: QueueTx, keys: QueueKeys, id: string): Promise<boolean> {
  const job = await locate(store, tx, keys, id);
  if (job === undefined) return false;
  if (job.located === undefined) tx.delete(keys.shardOf(id).key('jobs', id));
  else await removeJob(tx, keys, job.located);
  return true;
}

/**
 * The transaction must have read the job's state key.
 *
 * Safety: a running job's `commit` and its other transitions compare the active key, so none applies after this.
 */
export async function removeJob(tx: QueueTx, keys: QueueKeys, job: Located): Promise<void> {
  const { id, folder, state } = job;
  write(tx, writesToRemove(job));
  if (state.chain === undefined || folder === 'dead') return;
  if (folder === 'blocked' && 'key' in state.chain) leaveLine(tx, keys, state.chain);
  else await advanceChain(tx, keys, id, state.chain);
}

/** They leave the job's chain as it is. */
export function writesToRemove(job: Located): QueueWrite[] {
  return [remove(job.shard.key('jobs', job.id)), ...leaveState(job)];
}

export function leaveState({ shard, id, folder, key, state }: Located): QueueWrite[] {
  if (folder === 'waiting') return leaveWaiting(shard, { id, key, dueAtMs: dueAtOfKey(key) });
  if (folder !== 'active') return [remove(key)];
  // Workers do not watch the active keys.
  return [remove(key), put(shard.key('withdrawn', String(state.claim)), {}, withdrawalMs)];
}

/**
 * Starts the job that follows this one. Call it in the transaction in which this one completes, dies or is removed.
 * With a `store` for reads that the commit need not compare, it conflicts less often with producers.
 */
export function advanceChain(
  tx: QueueTx,
  keys: QueueKeys,
  id: string,
  chain: Chain,
  store: QueueReader = tx,
): Promise<void> {
  return 'key' in chain ? advanceLine(tx, keys, chain, store) : advanceSchedule(tx, keys, chain.schedule, id);
}

export async function findDeadLetter(tx: QueueTx, keys: QueueKeys, id: string): Promise<Located | undefined> {
  const shard = keys.shardOf(id);
  const read = async (isChained: boolean): Promise<Located | undefined> => {
    const key = shard.key('dead', id, isChained);
    const value = await tx.get(key);
    return value && locatedAt(keys, key, value);
  };
  const [plain, chained] = await Promise.all([read(false), read(true)]);
  return plain ?? chained;
}

/** Gives a dead letter all its attempts again. One with a key joins the end of its line. */
export async function retryJob(tx: QueueTx, keys: QueueKeys, job: Located): Promise<void> {
  const { shard, id, state } = job;
  const dueAtMs = nowOf(tx);
  tx.delete(job.key);
  if (state.chain !== undefined && 'key' in state.chain)
    await joinLine(tx, keys, { id, key: state.chain.key, dueAtMs });
  else write(tx, enterWaiting(shard, id, dueAtMs, {}, dueAtMs));
}
