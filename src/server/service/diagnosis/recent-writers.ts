/**
 * The callers of the writes that this node has acknowledged. A log entry names no address, and a token only if it has an
 * idempotency key. This table adds them, for as long as the process runs and the table has space.
 *
 * Writes are kept in lanes by caller and by top folder, and the longest lane loses its oldest writes first. A single
 * write to `config/` therefore outlasts any number of another caller's, or of those to `sessions/`.
 */
import { textHash } from '../../../core/kv/key-hash.ts';
import { callerText, type CallerId } from './caller.ts';

/** Identifies a change. Two changes with one revision have the same hash with a probability of 2^-30. */
export interface WriteId {
  readonly hash: number;
  readonly revision: number;
}

/** It has a list for each field, because an object for each write would burden the garbage collector. */
interface WriterChunk {
  readonly hashes: number[];
  readonly revisions: number[];
  readonly callers: CallerId[];
  length: number;
}

const writesPerChunk = 64;
const chunksMax = 2048;
const callerLanes = 31;
const folderLanes = 31;
const slash = 0x2f;
const colon = 0x3a;

export class RecentWriters {
  /** Each lane has its oldest chunk first. */
  readonly #lanes = new Map<number, WriterChunk[]>();
  readonly #laneOfCaller = new WeakMap<CallerId, number>();
  #chunks = 0;

  add(caller: CallerId, key: Uint8Array, revision: number): void {
    const lane = this.#laneOf(caller, key);
    let chunk = lane.at(-1);
    if (chunk === undefined || chunk.length === writesPerChunk) {
      chunk = this.#emptyChunk();
      lane.push(chunk);
    }
    chunk.hashes[chunk.length] = hashOf(key, key.length);
    chunk.revisions[chunk.length] = revision;
    chunk.callers[chunk.length] = caller;
    chunk.length += 1;
  }

  /** The caller of each write, or null. */
  find(writes: readonly WriteId[]): (CallerId | null)[] {
    const wanted = new Set(writes.map(({ revision }) => revision));
    const found = new Map<string, CallerId | undefined>();
    for (const { hashes, revisions, callers, length } of [...this.#lanes.values()].flat()) {
      for (let at = 0; at < length; at++) {
        if (wanted.has(revisions[at] as number)) found.set(`${hashes[at]} ${revisions[at]}`, callers[at]);
      }
    }
    return writes.map(({ hash, revision }) => found.get(`${hash} ${revision}`) ?? null);
  }

  #laneOf(caller: CallerId, key: Uint8Array): WriterChunk[] {
    let ofCaller = this.#laneOfCaller.get(caller);
    if (ofCaller === undefined) this.#laneOfCaller.set(caller, (ofCaller = textHash(callerText(caller)) % callerLanes));
    const id = ofCaller * folderLanes + (hashOf(key, topFolderBytes(key)) % folderLanes);
    let lane = this.#lanes.get(id);
    if (lane === undefined) this.#lanes.set(id, (lane = []));
    return lane;
  }

  #emptyChunk(): WriterChunk {
    if (this.#chunks < chunksMax) {
      this.#chunks += 1;
      return { hashes: [], revisions: [], callers: [], length: 0 };
    }
    let longest: WriterChunk[] = [];
    for (const lane of this.#lanes.values()) if (lane.length > longest.length) longest = lane;
    const oldest = longest.shift() as WriterChunk;
    oldest.length = 0;
    return oldest;
  }
}

export function writeIdOf({ key, revision }: { readonly key: Uint8Array; readonly revision: number }): WriteId {
  return { hash: hashOf(key, key.length), revision };
}

/** 30 bits of FNV-1a, which peers must compute alike. `keyHash` would not distinguish the keys of one tag. */
function hashOf(key: Uint8Array, bytes: number): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < bytes; at++) hash = Math.imul(hash ^ (key[at] as number), 0x01000193);
  return hash >>> 2;
}

/** A leading delimiter ends no folder. */
function topFolderBytes(key: Uint8Array): number {
  for (let at = 1; at < key.length; at++) if (key[at] === slash || key[at] === colon) return at;
  return 0;
}
