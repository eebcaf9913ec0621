/**
 * One watch: its position in each partition, and the delivery of its events. A slow watcher never delays others. It
 * leaves the partition's feed and reads the log at its own pace until it has caught up.
 */
import { successor } from '../../../base/bytes.ts';
import type { Lineage } from '../../../cluster/replica/lineage.ts';
import type { Change } from '../../../core/kv/changes.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { ChangePoint, ChangesOutcome, EntryChanges } from '../../../cluster/replica/change-log.ts';
import { containsHash } from '../../../core/kv/range-record.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import {
  formatCursor,
  keysOf,
  listingCursors,
  nameOf,
  type Positions,
  type WatchCursor,
  type WatchPosition,
  type WatchTarget,
} from './cursor.ts';
import type { ListingFailure } from './listing-page.ts';
import type { ArrivingPart, TransactionOrder } from './whole/transaction-order.ts';

/** Why a watch ended. Except after `too_old`, the client can resume from its last cursor on any node. */
export type WatchEnd =
  | { readonly type: 'no_contact'; readonly detail: string }
  /** No log reaches back to the watcher's position. */
  | { readonly type: 'too_old'; readonly detail: string }
  /** The node has no memory left for the changes that its watches hold back. */
  | { readonly type: 'too_many'; readonly detail: string }
  | { readonly type: 'shutting_down' }
  | ListingFailure;

/** A page of one partition's log. */
export type ChangesPage = Omit<Extract<ChangesOutcome, { type: 'changes' }>, 'type' | 'lineage'>;

export interface PartitionChanges {
  readonly partition: PartitionId;
  readonly changes: readonly Change[];
}

/** Receives the output of a watch. Its methods must not throw. */
export interface WatchSink {
  event(change: Change, partition: PartitionId, cursor: string): void;
  /** If present, it gets the entries of the initial listing instead of `event`. `cursor` may be called later, or never. */
  listed?(put: Change, partition: PartitionId, cursor: () => string): void;
  /**
   * Needed for a watch of whole transactions, in which it gets every change after the initial listing. `isBacklog`: the
   * watch is catching up, and a bookmark follows when it has.
   */
  transaction?(parts: readonly PartitionChanges[], cursor: string, marks: { readonly isBacklog: boolean }): void;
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

export const discardingSink: WatchSink = {
  event: () => undefined,
  bookmark: () => undefined,
  synced: () => undefined,
  end: () => undefined,
  queuedBytes: () => 0,
  drained: () => Promise.resolve(),
};

export interface SinkConnection {
  /** The queued values that other connections may be sending too. */
  sharedBodies(): Iterable<Uint8Array>;
  /** Grows whenever the reader takes something, even part of an event. */
  sentBytes(): number;
  /** Closes the connection and drops what is queued. */
  abort(): void;
}

/** Decides whether an event fits into the buffers, and counts it if so. */
export interface WatchBufferAdmission {
  maybeAdmit(watcher: Watcher, change: Change): boolean;
}

/** A feed, as a watcher sees it. Every change up to `position` has been offered to the watchers that follow it. */
interface Followed {
  readonly position: ChangePoint;
}

/** A `WholeStream`, as its watcher and the hub see it. */
export interface WholeDelivery {
  readonly order: TransactionOrder;
  readonly isBlocked: boolean;
  sync(after: { readonly hasListed: boolean }): void;
  catchUpWith(points: ReadonlyMap<PartitionId, ChangePoint>): void;
  bookmark(): void;
  add(arriving: ArrivingPart): void;
  endPage(partition: PartitionId, page: ChangesPage): void;
  close(): void;
}

export class Watcher {
  readonly target: WatchTarget;
  readonly keys: KeyBounds;
  readonly sink: WatchSink;
  /** As in `WatchCall`. */
  readonly fromLeader: boolean;
  /** Called when the watcher has begun to follow a child. `left` is the parent, if the watcher is about to leave it. */
  onChild: ((child: PartitionId, left: PartitionId | undefined) => void) | undefined;
  /** Set for a watch of whole transactions. After the initial listing, it takes the changes in place of the sink. */
  whole: WholeDelivery | undefined;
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

  get partitionCount(): number {
    return this.#positions.size;
  }

  /** Whether it reads the log of any partition by itself, instead of following the feed. */
  get isLagging(): boolean {
    return this.#feeds.size < this.#positions.size;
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
      this.whole?.order.addChild(id, { parent: partition, index: child.index });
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

  cursor({ isSyncDue = false } = {}): string {
    const { positions, overtaking } = this.resumeAt();
    const unlistedSuffix = this.#unlisted?.subarray(this.target.bytes.length);
    return formatCursor(this.#name, { cluster: this.#cluster, positions, unlistedSuffix, overtaking, isSyncDue });
  }

  /** Where the reader would resume. That is before the watcher's own position if it holds changes back. */
  resumeAt(): Pick<WatchCursor, 'positions' | 'overtaking'> {
    for (const partition of this.#feeds.keys()) this.#position(partition);
    return this.whole?.order.resumeAt(this.#positions) ?? { positions: this.#positions };
  }

  /** The watcher has read every write that was acknowledged before a round began. */
  bookmark(): void {
    if (this.whole === undefined) this.sink.bookmark(this.cursor());
    else this.whole.bookmark();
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

  /** All keys below `next` are listed. Undefined completes the listing. For whole transactions, `whole` sends `synced`. */
  finishPage(next: Uint8Array | undefined): void {
    const listed = this.#unlisted;
    this.#unlisted = next;
    if (next === undefined) return this.whole === undefined ? this.sink.synced(this.cursor()) : undefined;
    // The page ended among expired keys, so no event has told the reader of its progress.
    if (listed === undefined || Buffer.compare(listed, next) < 0) this.sink.bookmark(this.cursor());
  }

  /**
   * Delivers the changes that are new to this watcher, then advances to `through`. Returns false if it stopped early
   * because an event did not fit: every event carries a cursor, so one page of the log can become many megabytes.
   */
  deliver(partition: PartitionId, page: ChangesPage, buffers?: WatchBufferAdmission): boolean {
    const whole = this.#unlisted === undefined ? this.whole : undefined;
    if (whole?.isBlocked === true && page.entries.length > 0) return false;
    for (const entry of page.entries) {
      const { index: delivered, generation } = this.#position(partition);
      if (entry.index <= delivered) continue;
      const places = this.#newPlaces(partition, entry);
      if (whole !== undefined) {
        for (const part of partsOf(entry, places, generation)) whole.add({ partition, entry, ...part });
      } else if (!this.#sendEach(partition, entry, places, buffers)) return false;
      this.#positions.set(partition, { generation, index: entry.index, done: 0 });
    }
    const { index, generation } = this.#position(partition);
    if (page.through.index > index) this.#positions.set(partition, { generation, index: page.through.index, done: 0 });
    whole?.endPage(partition, page);
    return true;
  }

  end(end: WatchEnd): void {
    if (this.ended) return;
    this.ended = true;
    this.sink.end(end);
  }

  /** The places in `entry.changes` of those that concern this watcher, and that it has not had. */
  #newPlaces(partition: PartitionId, entry: EntryChanges): number[] {
    const { index, done } = this.#position(partition);
    const { changes } = entry;
    const places: number[] = [];
    for (const [at, change] of changes.entries()) {
      if (entry.index === index + 1 && ordinalOf(entry, at) < done) continue;
      if (this.#concerns(change.key) && !isReplaced(change, changes[at + 1])) places.push(at);
    }
    return places;
  }

  #sendEach(
    partition: PartitionId,
    entry: EntryChanges,
    places: readonly number[],
    buffers?: WatchBufferAdmission,
  ): boolean {
    const { index, changes } = entry;
    const { generation } = this.#position(partition);
    for (const at of places) {
      const change = changes[at] as Change;
      if (buffers?.maybeAdmit(this, change) === false) return false;
      const isLast = at === changes.length - 1;
      this.#positions.set(
        partition,
        isLast ? { generation, index, done: 0 } : { generation, index: index - 1, done: ordinalOf(entry, at) + 1 },
      );
      this.sink.event(change, partition, this.cursor());
    }
    return true;
  }

  #concerns(key: Uint8Array): boolean {
    const { type, bytes } = this.target;
    if (key.length < bytes.length || (type === 'key' && key.length !== bytes.length)) return false;
    for (let at = 0; at < bytes.length; at += 1) if (key[at] !== bytes[at]) return false;
    return this.#unlisted === undefined || Buffer.compare(key, this.#unlisted) < 0;
  }

  /** Advances to the feed's position first, if that is later. */
  #position(partition: PartitionId): WatchPosition {
    const own = this.#positions.get(partition) ?? { generation: 0, index: 0, done: 0 };
    const shared = this.#feeds.get(partition)?.position;
    if (shared?.generation !== own.generation || shared.index <= own.index) return own;
    const position = { generation: own.generation, index: shared.index, done: 0 };
    this.#positions.set(partition, position);
    return position;
  }
}

function ordinalOf({ ordinals }: EntryChanges, at: number): number {
  return ordinals?.[at] ?? at;
}

/** Groups the changes at `places`. Those of a batch are independent, so each is a transaction of its own. */
function partsOf(
  entry: EntryChanges,
  places: readonly number[],
  generation: number,
): readonly Pick<ArrivingPart, 'changes' | 'before'>[] {
  const groups = entry.transaction === undefined || places.length === 0 ? places.map((at) => [at]) : [places];
  return groups.map((group) => ({
    changes: group.map((at) => entry.changes[at] as Change),
    before: { generation, index: entry.index - 1, done: ordinalOf(entry, group[0] as number) },
  }));
}

/**
 * An entry that writes over an expired key records an expiry and a put with the same revision. Only the put is
 * delivered, so that a consumer cannot take it for a repeat. The expiry stays in the entry's changes, because cursors
 * count those.
 */
function isReplaced({ type, key }: Change, next: Change | undefined): boolean {
  return type === 'expire' && next?.type === 'put' && Buffer.compare(key, next.key) === 0;
}
