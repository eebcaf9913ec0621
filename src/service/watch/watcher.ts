/**
 * One who watches: where it is in each partition, and what it is told. It never holds anything up: whoever takes changes more slowly than they come
 * goes its own way through the log until it has caught up, and is cut off, with the cursor of what it was told last, when it takes nothing at all.
 */
import { successor } from '../../base/bytes.ts';
import type { Change } from '../../kv/changes.ts';
import type { KeyBounds } from '../../kv/key-bounds.ts';
import type { ChangePoint, EntryChanges } from '../../replica/change-log.ts';
import type { PartitionId } from '../../ports/ids.ts';
import { formatCursor, keysOf, nameOf, type Positions, type WatchPosition, type WatchTarget } from './cursor.ts';
import type { ListingFailure } from './listing-page.ts';

/** Why a watch ended; it goes on from its last cursor, at this node or another one, but for `too_old`. */
export type WatchEnd =
  | { readonly type: 'no_contact'; readonly detail: string }
  /** The logs do not reach back to where it was. */
  | { readonly type: 'too_old'; readonly detail: string }
  | { readonly type: 'shutting_down' }
  | ListingFailure;

/** Where it goes. None of these may throw. */
export interface WatchSink {
  event(change: Change, partition: PartitionId, cursor: string): void;
  /** Everything that was acknowledged before it was asked for was told. */
  bookmark(cursor: string): void;
  /** The initial listing is complete. */
  synced(cursor: string): void;
  end(end: WatchEnd): void;
  /** Bytes that were told and not taken. */
  queuedBytes(): number;
  /** Resolves once most of it is taken, or when nobody is there any more. */
  drained(): Promise<void>;
}

export class Watcher {
  readonly target: WatchTarget;
  readonly keys: KeyBounds;
  readonly sink: WatchSink;
  /** As in `WatchCall`. */
  readonly fromLeader: boolean;
  readonly #name: Uint8Array;
  readonly #cluster: number;
  readonly #positions: Map<PartitionId, WatchPosition>;
  /** Partitions in which it goes its own way. */
  readonly behind = new Set<PartitionId>();
  /** Monotonic ms: so far it was certain that it was told everything. */
  assuredAt: number;
  ended = false;
  #unlisted: Uint8Array | undefined;

  constructor(options: {
    readonly target: WatchTarget;
    readonly positions: Positions;
    /** As cursors name it. */
    readonly cluster: number;
    readonly sink: WatchSink;
    readonly nowMs: number;
    readonly fromLeader?: boolean;
    /** As in `WatchCursor`. */
    readonly unlistedSuffix?: Uint8Array | undefined;
  }) {
    this.target = options.target;
    this.keys = keysOf(options.target);
    this.sink = options.sink;
    this.fromLeader = options.fromLeader ?? false;
    this.#name = nameOf(options.target);
    this.#cluster = options.cluster;
    this.#positions = new Map(options.positions);
    this.assuredAt = options.nowMs;
    this.#unlisted = options.unlistedSuffix && Buffer.concat([options.target.bytes, options.unlistedSuffix]);
  }

  /** During the initial listing, the lowest key that is not listed yet. Only changes to lower keys are delivered. */
  get unlisted(): Uint8Array | undefined {
    return this.#unlisted;
  }

  partitions(): Iterable<PartitionId> {
    return this.#positions.keys();
  }

  at(partition: PartitionId): ChangePoint {
    return this.#position(partition);
  }

  isBehind(partition: PartitionId): boolean {
    return this.behind.has(partition);
  }

  cursor(): string {
    const unlistedSuffix = this.#unlisted?.subarray(this.target.bytes.length);
    return formatCursor(this.#name, { cluster: this.#cluster, positions: this.#positions, unlistedSuffix });
  }

  /** Delivers the next entry of the listing. It must be the key's state at this watcher's position. */
  list(put: Change, partition: PartitionId): void {
    this.#unlisted = successor(put.key);
    this.sink.event(put, partition, this.cursor());
  }

  /** All keys below `next` are listed. Undefined completes the listing. */
  finishPage(next: Uint8Array | undefined): void {
    this.#unlisted = next;
    if (next === undefined) this.sink.synced(this.cursor());
  }

  /**
   * Delivers the changes that are new to this watcher, then advances to `through`. Returns false if it stopped early
   * because the buffer filled: every event carries a cursor, so one page of the log can become many megabytes.
   */
  tell(
    partition: PartitionId,
    entries: readonly EntryChanges[],
    through: ChangePoint,
    isFull?: (watcher: Watcher) => boolean,
  ): boolean {
    let delivered = false;
    for (const { index, changes } of entries) {
      const { index: told, done, incarnation } = this.#position(partition);
      if (index <= told) continue;
      for (const [at, change] of changes.entries()) {
        if (index === told + 1 && at < done) continue;
        if (!this.#concerns(change.key) || isReplaced(change, changes[at + 1])) continue;
        if (delivered && isFull?.(this) === true) return false;
        delivered = true;
        // Behind the last one there is nothing of the entry to come back for.
        const isLast = at === changes.length - 1;
        this.#positions.set(
          partition,
          isLast ? { incarnation, index, done: 0 } : { incarnation, index: index - 1, done: at + 1 },
        );
        this.sink.event(change, partition, this.cursor());
      }
      this.#positions.set(partition, { incarnation, index, done: 0 });
    }
    const { index, incarnation } = this.#position(partition);
    if (through.index > index) this.#positions.set(partition, { incarnation, index: through.index, done: 0 });
    return true;
  }

  end(end: WatchEnd): void {
    if (this.ended) return;
    this.ended = true;
    this.sink.end(end);
  }

  #concerns(key: Uint8Array): boolean {
    const { type, bytes } = this.target;
    if (key.length < bytes.length || (type === 'key' && key.length !== bytes.length)) return false;
    for (let at = 0; at < bytes.length; at += 1) if (key[at] !== bytes[at]) return false;
    return this.#unlisted === undefined || Buffer.compare(key, this.#unlisted) < 0;
  }

  #position(partition: PartitionId): WatchPosition {
    return this.#positions.get(partition) ?? { incarnation: 0, index: 0, done: 0 };
  }
}

/**
 * An entry that writes over an expired key records an expiry and a put with the same revision. Only the put is delivered,
 * so that a consumer cannot take it for a repeat. The expiry stays in the entry's changes, because cursors count those.
 */
function isReplaced({ type, key }: Change, next: Change | undefined): boolean {
  return type === 'expire' && next?.type === 'put' && Buffer.compare(key, next.key) === 0;
}
