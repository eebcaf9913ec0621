/** Finds the state key of a job by its id. */
import { FlotillaError } from '../../../client/flotilla-error.ts';
import { dueAtOfId } from './due-hints.ts';
import {
  dueAtOfKey,
  idOfKey,
  shardOfKey,
  stateOf,
  type QueueKeys,
  type ShardKeys,
  type StoredState,
} from './layout.ts';
import type { QueueStore, QueueReader, StoredEntry, StoredValue } from './port.ts';

export type StateFolder = 'blocked' | 'waiting' | 'active' | 'dead';

/** A job's state key. */
export interface Located {
  readonly shard: ShardKeys;
  readonly id: string;
  readonly folder: StateFolder;
  readonly key: string;
  readonly etag: string;
  readonly state: StoredState;
}

export interface StoredJob {
  /** The job's data. */
  readonly text: string;
  /** Undefined if the state key was deleted by hand. */
  readonly located: Located | undefined;
}

const keysPerPage = 10_000;

/**
 * Undefined if there is no such job. Fails with `txn_conflict` if the job changes its state meanwhile. If `reader` is a
 * transaction, its function then runs again.
 */
export async function locate(
  store: QueueStore,
  reader: QueueReader,
  keys: QueueKeys,
  id: string,
): Promise<StoredJob | undefined> {
  const shard = keys.shardOf(id);
  const seen = new Map<string, string | undefined>();
  const read = async (key: string): Promise<StoredValue | undefined> => {
    const value = await reader.get(key);
    seen.set(key, value?.etag);
    return value;
  };
  const firstOf = async (candidates: readonly string[]): Promise<Located | undefined> => {
    const values = await Promise.all(candidates.map(read));
    const at = values.findIndex((value) => value !== undefined);
    return at === -1 ? undefined : locatedAt(keys, candidates[at] as string, values[at] as StoredValue);
  };

  const [data, pointer] = await Promise.all([read(shard.key('jobs', id)), read(shard.key('due', id))]);
  if (data === undefined) return undefined;
  let located = await firstOf(likelyKeys(shard, id, [Number(pointer?.text()), dueAtOfId(id)]));
  if (located === undefined) {
    await checkUnchanged(store, id, seen);
    located = await firstOf(await scanFor(store, shard, id));
    if (located === undefined) await checkUnchanged(store, id, seen);
  }
  return { text: data.text(), located };
}

export function locatedAt(keys: QueueKeys, key: string, value: StoredValue): Located {
  const folder = key.split('/')[1] as StateFolder;
  const shard = keys.shards[shardOfKey(key)] as ShardKeys;
  return { shard, id: idOfKey(key), folder, key, etag: value.etag, state: stateOf(value.text()) };
}

/** The jobs on a page of state keys. */
export function jobsIn(keys: QueueKeys, entries: readonly StoredEntry[]): Located[] {
  return entries.flatMap((entry) => (isStateKey(keys, entry.keyText) ? locatedAt(keys, entry.keyText, entry) : []));
}

/** Reads listed state keys again, and omits those that are gone. */
export async function readJobs(
  reader: QueueReader,
  keys: QueueKeys,
  listed: readonly { readonly key: string }[],
): Promise<Located[]> {
  const values = await Promise.all(listed.map(({ key }) => reader.get(key)));
  return listed.flatMap(({ key }, at) => (values[at] === undefined ? [] : locatedAt(keys, key, values[at])));
}

/** False for a key in a state's folder that no version of the library would have written. */
function isStateKey(keys: QueueKeys, key: string): boolean {
  if (key.startsWith(keys.prefix('waiting')) && Number.isNaN(dueAtOfKey(key))) return false;
  return !Number.isNaN(shardOfKey(key));
}

function likelyKeys(shard: ShardKeys, id: string, dueTimes: readonly number[]): string[] {
  const keysFor = (isChained: boolean): string[] => [
    ...dueTimes.filter(Number.isSafeInteger).map((dueAtMs) => shard.waiting(id, dueAtMs, isChained)),
    shard.key('active', id, isChained),
    shard.key('dead', id, isChained),
  ];
  return [...keysFor(false), ...keysFor(true), shard.key('blocked', id)];
}

/** A job that moves between the reads is missed too, and a scan would be wasted on it. */
async function checkUnchanged(
  store: QueueReader,
  id: string,
  seen: ReadonlyMap<string, string | undefined>,
): Promise<void> {
  const changes = await Promise.all([...seen].map(async ([key, etag]) => (await store.get(key))?.etag !== etag));
  if (!changes.includes(true)) return;
  const detail = `Job ${id} changed its state while it was being read. Try again.`;
  throw new FlotillaError({ code: 'txn_conflict', detail, outcome: 'not_applied', retryable: true });
}

/** Returns the job's waiting key, or nothing. */
async function scanFor(store: QueueStore, shard: ShardKeys, id: string): Promise<string[]> {
  const prefix = shard.prefix('waiting');
  for (let after = prefix; ;) {
    const page = await store.keys({ prefix, after, limit: keysPerPage });
    const found = page.find((key) => idOfKey(key) === id);
    if (found !== undefined) return [found];
    if (page.length < keysPerPage) return [];
    after = page.at(-1) as string;
  }
}
