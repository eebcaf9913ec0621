/**
 * One watch: its position in each partition, and the delivery of its events. A slow watcher never delays others. It
 * leaves the partition's feed and reads the log at its own pace until it has caught up.
 */
import { successor } from '../../../base/bytes.ts';
import type { Lineage } from '../../../cluster/replica/lineage.ts';
import type { Change } from '../../../core/kv/changes.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { ChangePoint, EntryChanges } from '../../../cluster/replica/change-log.ts';
import { containsHash } from '../../../core/kv/range-record.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import {
  formatCursor,
  keysOf,
  listingCursors,
  nameOf,
  type Positions,
  type WatchPosition,
  type WatchTarget,
} from './cursor.ts';
import type { ListingFailure } from './listing-page.ts';

/** Why a watch ended. Except after `too_old`, the client can resume from its last cursor on any node. */
export type WatchEnd =
  | { readonly type: 'no_contact'; readonly detail: string }
  /** No log reaches back to the watcher's position. */
  | { readonly type: 'too_old'; readonly detail: string }
  | { readonly type: 'shutting_down' }
  | ListingFailure;

/** Receives the output of a watch. Its methods must not throw. */
export interface WatchSink {
  event(change: Change, partition: PartitionId, cursor: string): void;
  /** If present, it gets the entries of the initial listing instead of `event`. `cursor` may be called later, or never. */
  listed?(put: Change, partition: PartitionId, cursor: () => string): void;
  /** Every write that was acknowledged before the leaders were asked for their positions has been delivered. */
  bookmark(cursor: string): void;
  /** The initial listing is complete. */
  synced(cursor: string): void;
  end(end: WatchEnd): void;
  /** The bytes that the reader has not taken, including shared bodies. */
  queuedBytes(): number;
  /** Resolves once most of them are taken, or the reader has gone. */
  drained(): Promise<void>;
  /** Absent for a watcher inside this process. */
  readonly connection?: SinkConnection;
}

export interface SinkConnection {
  /** The queued values that other connections may be sending too. */
  sharedBodies(): Iterable<Uint8Array>;
  /** Grows whenever the reader takes something, even part of an event. */
  sentBytes(): number;
  /** Closes the connection and drops what is queued. */
  abort(): void;
}

/** Decides whether an event fits into the buffers, and counts it if so. */
export interface Admission {
  maybeAdmit(watcher: Watcher, change: Change): boolean;
}

/** A feed, as a watcher sees it. Every change up to `position` has been offered to the watchers that follow it. */
interface Followed {
  readonly position: ChangePoint;
}

export class Watcher {
  readonly target: WatchTarget;
  readonly keys: KeyBounds;
  readonly sink: WatchSink;
  /** As in `WatchCall`. */
  readonly fromLeader: boolean;
  /** Called when the watcher has begun to follow a child. `left` is the parent, if the watcher is about to leave it. */
  onChild: ((child: PartitionId, left: PartitionId | undefined) => void) | undefined;
  /** Set if the watcher follows only the partition of this hash. */
  readonly #hash: number | undefined;
  readonly #name: Uint8Array;
  readonly #cluster: number;
  readonly #positions: Map<PartitionId, WatchPosition>;
  readonly #feeds = new Map<PartitionId, Followed>();
  /** When it was last certain that no change is missing, in monotonic ms. */
  assuredAt: number;
  ended = false;
  #unlisted: Uint8Array | undefined;

  constructor(options: {
    readonly target: WatchTarget;
    readonly positions: Positions;
    /** See `clusterTag`. */
    readonly cluster: number;
    readonly sink: WatchSink;
    readonly nowMs: number;
    readonly fromLeader?: boolean;
    readonly hash?: number | undefined;
    /** As in `WatchCursor`. */
    readonly unlistedSuffix?: Uint8Array | undefined;
  }) {
    this.target = options.target;
    this.keys = keysOf(options.target);
    this.sink = options.sink;
    this.fromLeader = options.fromLeader ?? false;
    this.#hash = options.hash;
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

  /** False until the initial listing has passed its first key. */
  get hasListed(): boolean {
    return this.#unlisted?.length !== this.target.bytes.length;
  }

  partitions(): Iterable<PartitionId> {
    return this.#positions.keys();
  }

  has(partition: PartitionId): boolean {
    return this.#positions.has(partition);
  }

  /**
   * Adds the children whose split the watcher has passed in `partition`, each from before its first write. Call it
   * whenever the position there has advanced.
   *
   * Safety: a key's changes in the child follow all those in the parent. A cursor that has passed the split and lacks the
   * child has had none of the child's events, so it continues in the same way.
   */
  followChildren(partition: PartitionId, lineage: Lineage | undefined): void {
    for (const child of lineage?.children ?? []) {
      const id = child.partition as PartitionId;
      if (!this.has(partition) || child.index > this.at(partition).index) return;
      if (this.has(id) || (this.#hash !== undefined && !containsHash(child, this.#hash))) continue;
      const left = this.#hash === undefined ? undefined : partition;
      this.#positions.set(id, { ...child.start, done: 0 });
      this.onChild?.(id, left);
      if (left !== undefined) this.#positions.delete(left);
    }
  }

  at(partition: PartitionId): ChangePoint {
    return this.#position(partition);
  }

  /** Whether it reads the partition's log by itself, instead of following the feed. */
  isBehind(partition: PartitionId): boolean {
    return !this.#feeds.has(partition);
  }

  /** From now on its position advances with the feed's, which must first deliver every change that concerns it. */
  follow(partition: PartitionId, feed: Followed): void {
    this.#feeds.set(partition, feed);
  }

  fallBehind(partition: PartitionId): void {
    this.#position(partition);
    this.#feeds.delete(partition);
  }

  cursor(): string {
    for (const partition of this.#feeds.keys()) this.#position(partition);
    const unlistedSuffix = this.#unlisted?.subarray(this.target.bytes.length);
    return formatCursor(this.#name, { cluster: this.#cluster, positions: this.#positions, unlistedSuffix });
  }

  /**
   * Returns a function that delivers the next entry of the listing, which must be the key's state at this watcher's
   * position. The function is valid until that position changes.
   */
  beginPage(): (put: Change, partition: PartitionId) => void {
    const cursorAt = listingCursors(this.#name, { cluster: this.#cluster, positions: this.#positions });
    return (put, partition) => {
      const unlisted = successor(put.key);
      this.#unlisted = unlisted;
      const cursor = (): string => cursorAt(unlisted.subarray(this.target.bytes.length));
      if (this.sink.listed === undefined) this.sink.event(put, partition, cursor());
      else this.sink.listed(put, partition, cursor);
    };
  }

  /** All keys below `next` are listed. Undefined completes the listing. */
  finishPage(next: Uint8Array | undefined): void {
    const listed = this.#unlisted;
    this.#unlisted = next;
    if (next === undefined) this.sink.synced(this.cursor());
    // The page ended among expired keys, so no event has told the reader of its progress.
    else if (listed === undefined || Buffer.compare(listed, next) < 0) this.sink.bookmark(this.cursor());
  }

  /**
   * Delivers the changes that are new to this watcher, then advances to `through`. Returns false if it stopped early
   * because an event did not fit: every event carries a cursor, so one page of the log can become many megabytes.
   */
  deliver(
    partition: PartitionId,
    entries: readonly EntryChanges[],
    through: ChangePoint,
    buffers?: Admission,
  ): boolean {
    for (const { index, changes, ordinals } of entries) {
      const { index: delivered, done, incarnation } = this.#position(partition);
      if (index <= delivered) continue;
      for (const [at, change] of changes.entries()) {
        const ordinal = ordinals?.[at] ?? at;
        if (index === delivered + 1 && ordinal < done) continue;
        if (!this.#concerns(change.key) || isReplaced(change, changes[at + 1])) continue;
        if (buffers?.maybeAdmit(this, change) === false) return false;
        const isLast = at === changes.length - 1;
        this.#positions.set(
          partition,
          isLast ? { incarnation, index, done: 0 } : { incarnation, index: index - 1, done: ordinal + 1 },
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

  /** Advances to the feed's position first, if that is later. */
  #position(partition: PartitionId): WatchPosition {
    const own = this.#positions.get(partition) ?? { incarnation: 0, index: 0, done: 0 };
    const shared = this.#feeds.get(partition)?.position;
    if (shared?.incarnation !== own.incarnation || shared.index <= own.index) return own;
    const position = { incarnation: own.incarnation, index: shared.index, done: 0 };
    this.#positions.set(partition, position);
    return position;
  }
}

/**
 * An entry that writes over an expired key records an expiry and a put with the same revision. Only the put is
 * delivered, so that a consumer cannot take it for a repeat. The expiry stays in the entry's changes, because cursors
 * count those.
 */
function isReplaced({ type, key }: Change, next: Change | undefined): boolean {
  return type === 'expire' && next?.type === 'put' && Buffer.compare(key, next.key) === 0;
}
