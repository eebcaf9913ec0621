/**
 * The keys of a queue: a stored format, which `docs/reference/queue.md` describes. A job has one key for its data, and
 * one for its state: blocked, waiting, active or dead. Both have the tag of the job's shard, so most transitions are
 * one log entry.
 *
 * A job is chained if its end must start another: the next of its key, or of its schedule. The waiting, active or dead
 * key of such a job has `chained/` before the id.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { ttlMsMax } from '../../../api/ttl.ts';
import { asJson, isObject, maybeJson } from '../../common/json.ts';
import type { ErrorDetails } from './records.ts';

/** A job's key, and its place in the line of that key's jobs. */
export interface KeyedJobPosition {
  readonly key: string;
  readonly place: number;
}

export type Chain = KeyedJobPosition | { readonly schedule: string };

/** The value of a job's state key. Any field may be absent. */
export interface StoredState {
  /** The attempts that have been claimed, and those of them whose worker disappeared. */
  readonly attempts: number;
  readonly crashes: number;
  readonly chain?: Chain | undefined;
  /** The last attempt's error, as one line and in full. */
  readonly error?: string | undefined;
  readonly errorDetails?: ErrorDetails | undefined;
  /** Only while blocked. The due time of a waiting job is in its key. */
  readonly dueAtMs?: number | undefined;
  /** The job was due when it began to wait, by the writer's clock. Other producers may omit it. */
  readonly wasDue?: true | undefined;
  /** Only while active: the id of the worker's lease, and a random token that identifies the claim. */
  readonly worker?: string | undefined;
  readonly claim?: string | undefined;
  /** The token of the last claim, if it ended because its worker had disappeared. */
  readonly lostClaim?: string | undefined;
  /** Only while dead. */
  readonly failedAt?: string | undefined;
}

export interface QueuePut {
  readonly op: 'put';
  readonly key: string;
  readonly value: string;
  readonly contentType: string;
  readonly ttl?: string;
}

export type QueueWrite = QueuePut | { readonly op: 'delete'; readonly key: string };

/** The folders that have a part for each shard. Those that start with "w" are watched. */
export const folders = [
  ...['jobs', 'blocked', 'waiting', 'active', 'dead', 'results'],
  ...['due', 'lines', 'withdrawn', 'withheld', 'workers'],
] as const;
export type Folder = (typeof folders)[number];

const shardCount = 16;
const numberDigits = 16;

/** The keys of one shard. Ids are percent-encoded, so keys are ASCII and compare in JavaScript as in the store. */
export class ShardKeys {
  /** It exists while the queue is paused. Each shard has one, so that a claim can compare it in its own partition. */
  readonly paused: string;
  readonly #queue: string;
  readonly #tag: string;

  constructor(queue: string, number: number) {
    this.#queue = queue;
    this.#tag = `{${queue}.${number.toString(16)}}`;
    this.paused = this.prefix('withheld');
  }

  prefix(folder: Folder): string {
    return `${this.#queue}/${folder}/${this.#tag}/`;
  }

  key(folder: Exclude<Folder, 'waiting'>, id: string, isChained = false): string {
    return this.prefix(folder) + nameOf(id, isChained);
  }

  /** The waiting keys of the jobs that are due before this time sort before the result. */
  dueAt(atMs: number): string {
    return this.prefix('waiting') + sortable(atMs);
  }

  waiting(id: string, dueAtMs: number, isChained = false): string {
    return `${this.dueAt(dueAtMs)}/${nameOf(id, isChained)}`;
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
  prefix(folder: Folder | 'schedules'): string {
    return `${this.name}/${folder}/`;
  }

  /** The shard of a job's id, or of the line of a job's key. */
  shardOf(id: string): ShardKeys {
    return this.shards[shardOfId(id)] as ShardKeys;
  }

  schedule(name: string): string {
    return this.prefix('schedules') + encodeURIComponent(name);
  }
}

const idEncoder = new TextEncoder();

/** The console runs this too, and browsers offer their own SHA-256 only asynchronously and over HTTPS. */
export function shardOfId(id: string): number {
  return (sha256(idEncoder.encode(id))[0] as number) >>> 4;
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
  return Number(/\}\/(\d{16})\/(?:chained\/)?[^/]+$/.exec(key)?.[1]);
}

export function isPlace(chain: Chain | undefined): chain is KeyedJobPosition {
  return chain !== undefined && 'key' in chain;
}

export function sortable(number: number): string {
  return String(number).padStart(numberDigits, '0');
}

/** Accepts any text, because programs in other languages write these keys too. */
export function stateOf(text: string): StoredState {
  const state = Object(maybeJson(text)) as Partial<StoredState>;
  const chain = isObject(state.chain) ? state.chain : undefined;
  return { ...state, attempts: Number(state.attempts) || 0, crashes: Number(state.crashes) || 0, chain };
}

/** A string is taken for JSON text. */
export function put(key: string, value: object | string, ttlMs?: number): QueuePut {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  const write = { op: 'put', key, value: text, ...asJson } as const;
  return ttlMs === undefined ? write : { ...write, ttl: `${Math.min(ttlMs, ttlMsMax)}ms` };
}

export function remove(key: string): QueueWrite {
  return { op: 'delete', key };
}

function nameOf(id: string, isChained: boolean): string {
  return (isChained ? 'chained/' : '') + encodeURIComponent(id);
}
