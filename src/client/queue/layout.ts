/**
 * The keys of a queue: a stored format, which `docs/guides/queue.md` describes. A job has one key for its data, and one
 * for its state: waiting, active or dead. Both have the tag of the job's shard, so each transition is one log entry.
 */
import { createHash } from 'node:crypto';
import { unescape } from 'node:querystring';
import { maybeJson } from '../collections/codec.ts';
import { asJson } from '../collections/writes.ts';

export interface JobState {
  /** The attempts that have started, and those of them whose worker disappeared. */
  readonly attempts: number;
  readonly crashes: number;
  readonly error?: string | undefined;
  /** Only while active: the id of the worker's lease, and a random text that identifies the claim. */
  readonly worker?: string;
  readonly claim?: string;
  readonly failedAt?: string;
}

export type ShardKeys = ReturnType<typeof shardsOf>[number];
type Folder = 'jobs' | 'waiting' | 'active' | 'dead' | 'workers';

/** Ids are percent-encoded, so keys are ASCII and compare in JavaScript as they do in the store. */
export function shardsOf(queue: string) {
  return Array.from('0123456789abcdef', (shard) => {
    const prefix = (folder: Folder): string => `${queue}/${folder}/{${queue}.${shard}}/`;
    const key = (folder: Exclude<Folder, 'waiting'>, id: string): string => prefix(folder) + encodeURIComponent(id);
    const dueAt = (atMs: number): string => prefix('waiting') + String(atMs).padStart(16, '0');
    return { prefix, key, dueAt, waiting: (id: string, atMs: number) => `${dueAt(atMs)}/${encodeURIComponent(id)}` };
  });
}

/** Covers `waiting` and `workers`, and so all that a worker must hear of, with one watch. */
export const watchedPrefix = (queue: string): string => `${queue}/w`;
export const shardOfId = (id: string): number => createHash('sha256').update(id).digest().readUInt8() >> 4;
export const shardOfKey = (key: string): number => Number.parseInt(key.charAt(key.indexOf('}') - 1), 16);
export const idOfKey = (key: string): string => unescape(key.slice(key.lastIndexOf('/') + 1));
/** NaN for a malformed key. */
export const dueAtOfKey = (key: string): number => Number(/\}\/(\d{16})\/[^/]+$/.exec(key)?.[1]);

/** A new job's state is `{}`. */
export function stateOf(text: string): JobState {
  const state = Object(maybeJson(text)) as Partial<JobState>;
  return { ...state, attempts: Number(state.attempts) || 0, crashes: Number(state.crashes) || 0 };
}

export function put(key: string, value: Partial<JobState> | string) {
  return { op: 'put', key, value: typeof value === 'string' ? value : JSON.stringify(value), ...asJson } as const;
}
