/**
 * The keys of a queue: a stored format, which `docs/guides/queue.md` describes. A job has one key for its data, and
 * one for its state: waiting, active or dead. Both have the tag of the job's shard, so a transition is one log entry.
 */
import { createHash } from 'node:crypto';
import { asJson, maybeJson } from '../library/json.ts';
import type { ErrorDetails } from './types.ts';

/** The value of a job's waiting, active or dead key. A new job's is `{}`. */
export interface StoredState {
  /** The attempts that have been claimed, and those of them whose worker disappeared. */
  readonly attempts: number;
  readonly crashes: number;
  /** The last attempt's error, as one line and in full. */
  readonly error?: string | undefined;
  readonly errorDetails?: ErrorDetails | undefined;
  /** Only while active: the id of the worker's lease, and a random token that identifies the claim. */
  readonly worker?: string | undefined;
  readonly claim?: string | undefined;
  /** The token of the last claim, if it ended because its worker had disappeared. */
  readonly lostClaim?: string | undefined;
  /** Only while dead. */
  readonly failedAt?: string | undefined;
}

export type Write =
  | { readonly op: 'put'; readonly key: string; readonly value: string; readonly contentType: string }
  | { readonly op: 'delete'; readonly key: string };

export type Folder = 'jobs' | 'waiting' | 'active' | 'dead' | 'workers';

const shardCount = 16;
const dueDigits = 16;

/** The keys of one shard. Ids are percent-encoded, so keys are ASCII and compare in JavaScript as in the store. */
export class ShardKeys {
  readonly number: number;
  readonly #queue: string;
  readonly #tag: string;

  constructor(queue: string, number: number) {
    this.number = number;
    this.#queue = queue;
    this.#tag = `{${queue}.${number.toString(16)}}`;
  }

  prefix(folder: Folder): string {
    return `${this.#queue}/${folder}/${this.#tag}/`;
  }

  key(folder: Exclude<Folder, 'waiting'>, id: string): string {
    return this.prefix(folder) + encodeURIComponent(id);
  }

  /** The waiting keys of the jobs that are due before this time sort before the result. */
  dueAt(atMs: number): string {
    return this.prefix('waiting') + String(atMs).padStart(dueDigits, '0');
  }

  waiting(id: string, dueAtMs: number): string {
    return `${this.dueAt(dueAtMs)}/${encodeURIComponent(id)}`;
  }
}

export class QueueKeys {
  readonly name: string;
  readonly shards: readonly ShardKeys[];

  constructor(name: string) {
    this.name = name;
    this.shards = Array.from({ length: shardCount }, (_, number) => new ShardKeys(name, number));
  }

  /** Covers all that a worker must hear of, with one watch. */
  get watched(): string {
    return `${this.name}/w`;
  }

  /** The prefix of a folder across all shards. */
  prefix(folder: Folder): string {
    return `${this.name}/${folder}/`;
  }

  ofJob(id: string): ShardKeys {
    return this.shards[shardOfId(id)] as ShardKeys;
  }
}

export function shardOfId(id: string): number {
  return createHash('sha256').update(id).digest().readUInt8() >> 4;
}

/** NaN for a key without a tag. */
export function shardOfKey(key: string): number {
  return Number.parseInt(key.charAt(key.indexOf('}') - 1), 16);
}

export function idOfKey(key: string): string {
  const encoded = key.slice(key.lastIndexOf('/') + 1);
  try {
    return decodeURIComponent(encoded);
  } catch {
    return encoded;
  }
}

/** NaN for a malformed key. */
export function dueAtOfKey(key: string): number {
  return Number(/\}\/(\d{16})\/[^/]+$/.exec(key)?.[1]);
}

/** Accepts any text, because programs in other languages write these keys too. */
export function stateOf(text: string): StoredState {
  const state = Object(maybeJson(text)) as Partial<StoredState>;
  return { ...state, attempts: Number(state.attempts) || 0, crashes: Number(state.crashes) || 0 };
}

/** A string is taken for JSON text. */
export function put(key: string, value: object | string): Extract<Write, { op: 'put' }> {
  return { op: 'put', key, value: typeof value === 'string' ? value : JSON.stringify(value), ...asJson };
}

export function remove(key: string): Write {
  return { op: 'delete', key };
}
