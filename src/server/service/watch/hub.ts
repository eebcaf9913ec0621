/**
 * The watches of this node. `docs/internals/watches.md` explains the protocol, and this comment maps the code.
 *
 * `WatchHub.watch` admits a watch, asks the leaders for their positions (`leader-points.ts`), and checks the client's
 * cursor against them. The hub then connects these parts:
 *
 * - A `Watcher` holds the positions of one watch, and writes events and cursors to its `WatchSink`.
 * - A `Listing` sends the current entries first, if the client asked for them. The watcher joins the feeds afterwards.
 * - One `Feed` per partition polls for all watchers of this node. It reads through `ChangeSource`, which chooses a
 *   replica: a local one (`open-polls.ts`) or a peer's (`peer-polls.ts`, served there by `change-server.ts`).
 * - `WatchBuffers` limits the unread events. A watcher whose events do not fit, or that starts before its feed's
 *   position, reads the log through `CatchUpReads` until it has caught up.
 * - A `BookmarkRound` runs about every `watch.bookmarkMs` while there are watchers. It sends a bookmark to each watcher
 *   that is current, and ends those that have gone unconfirmed for `watch.contactMs`.
 * - A watch of whole transactions has a `WholeStream` (`whole/`), which holds changes back until their transactions are
 *   complete. It also marks the events of a backlog, which a mirror applies as one step.
 * - `LogHolds` tells the replicas how much log to hold, and which keys need commit notices. The hub calls it when
 *   a watch starts or follows a split, and after each round.
 *
 * Invariants:
 *
 * - A watch without a cursor starts at or after every write to its keys that was acknowledged before the request.
 * - A watcher's position never passes a change that it still has to deliver. If no log reaches back to the position,
 *   the watch ends with `too_old`.
 * - A cursor is all that any node needs to resume a watch, so the hub stores nothing on disk. A watch continues through
 *   elections, replica moves and restarts of other nodes.
 */
import { keyHash } from '../../../core/kv/key-hash.ts';
import { Usage, type Quotas } from '../../../cluster/scheduler/quotas.ts';
import type { WatchConfig } from '../../../config/config.ts';
import type { ChangePoint } from '../../../cluster/replica/change-log.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import { BookmarkRound } from './bookmarks.ts';
import { WatchBuffers } from './buffers.ts';
import { CatchUpReads, type ReadPacing } from './catch-up-reads.ts';
import type { ChangeSource } from './change-source.ts';
import {
  keysOf,
  parseCursor,
  type Positions,
  type WatchCursor,
  type WatchPosition,
  type WatchTarget,
} from './cursor.ts';
import { Feed } from './feed.ts';
import type { LogHolds } from './log-holds.ts';
import type { ReadListingPage } from './listing-page.ts';
import { Listing } from './listing.ts';
import { mayLackWrites, unlockedPoint, type AskPoint } from './positions.ts';
import { ReadBudget } from './read-budget.ts';
import { canResumeIn, currentPartitions, soleHashOf, startingPoints } from './watched-partitions.ts';
import { discardingSink, Watcher, type WatchSink } from './watcher.ts';
import { HeldBudget } from './whole/held-budget.ts';
import { Rounds } from './whole/rounds.ts';
import { TransactionOrder } from './whole/transaction-order.ts';
import { WholeStream } from './whole/whole-stream.ts';

export interface WatchHubOptions {
  readonly map: PartitionMap;
  readonly source: ChangeSource;
  readonly clock: Clock;
  readonly limits: WatchConfig;
  readonly quotas?: Quotas | undefined;
  /** The `clusterTag` of this node's cluster. Undefined until the node is a member. */
  readonly cluster: () => number | undefined;
  readonly point: AskPoint;
  readonly pacing?: ReadPacing;
  readonly logHolds?: Pick<LogHolds, 'request' | 'addWatched' | 'setWatched'>;
}

export interface WatchCall {
  readonly target: WatchTarget;
  /** The token whose quota the watch counts against. */
  readonly owner?: string;
  /** The cursor to resume from. Without one, the watch starts at the leaders' current positions. */
  readonly from: WatchCursor | undefined;
  /** The deadline for starting the watch, on the monotonic clock. */
  readonly deadlineAt: number;
  /** Called once the watch is certain to start, before anything is delivered. */
  readonly begin: () => WatchSink;
  /** Sends the first bookmark and nothing else. */
  readonly cursorOnly?: true;
  /** Lists the current entries first, or the rest of them if `from` is the cursor of a listing. */
  readonly list?: ReadListingPage | undefined;
  /** Sends whole transactions, to the sink's `transaction`. The watch then also starts between transactions. */
  readonly transactions?: boolean;
  /** Reads the changes from the leader, because a follower learns of a commit at least one message later. */
  readonly fromLeader?: boolean;
}

export type WatchOutcome =
  /** Call `close` when the client has gone. */
  | { readonly type: 'watching'; readonly close: () => void }
  | { readonly type: 'too_old'; readonly detail: string }
  | { readonly type: 'bad_cursor'; readonly detail: string }
  | { readonly type: 'too_many'; readonly detail: string }
  | { readonly type: 'failed'; readonly outcome: KvOutcome };

/** Where a watch starts. */
interface WatchStart extends WatchCursor {
  /** See `soleHashOf`. */
  readonly hash: number | undefined;
}

/** The memory for the pages of all listings together. The pages also count against the node's much larger budget. */
const listingBytesMax = 32 * 1024 * 1024;

export class WatchHub {
  readonly #options: WatchHubOptions;
  readonly #buffers: WatchBuffers;
  readonly #catchUp: CatchUpReads;
  readonly #listingSlots: ReadBudget;
  readonly #held: HeldBudget;
  readonly #transactionRounds: Rounds;
  readonly #feeds = new Map<PartitionId, Feed>();
  /** Maps each watcher to its owner. */
  readonly #watchers = new Map<Watcher, string>();
  /** The watchers that are being sent their initial listing, and have not joined the feeds. */
  readonly #listing = new Set<Watcher>();
  /** The number of watches per owner, for the limits. It includes the watches that are still starting. */
  readonly #admitted = new Usage();
  /** The keys of the starting watches that will need commit notices. */
  readonly #starting = new Map<WatchCall, KeyBounds>();
  #filterVersion = 0;
  #cancelRound: () => void = () => undefined;
  #rounds = false;
  #stopped = false;

  constructor(options: WatchHubOptions) {
    this.#options = options;
    const { source, clock, limits, pacing } = options;
    this.#buffers = new WatchBuffers(clock, limits);
    this.#catchUp = new CatchUpReads(source, clock, pacing);
    this.#listingSlots = new ReadBudget(clock, listingBytesMax, pacing?.isDistant);
    this.#held = new HeldBudget(limits.buffersBytesMax);
    this.#transactionRounds = new Rounds({ ...options, feedOf: (partition) => this.#feeds.get(partition) });
  }

  get watchers(): number {
    return this.#watchers.size;
  }

  /** The memory held by unread events, by changes that are held back and by the pages of listings. */
  get queuedBytes(): number {
    return this.#buffers.measure() + this.#held.bytes + this.#listingSlots.heldBytes;
  }

  async watch(call: WatchCall): Promise<WatchOutcome> {
    const { watchersMax } = this.#options.limits;
    const { owner = '' } = call;
    const { total } = this.#admitted;
    if (this.#stopped) return { type: 'failed', outcome: { type: 'shutting_down' } };
    if (total >= watchersMax)
      return { type: 'too_many', detail: `this node has reached its limit of ${watchersMax} open watches` };
    const share = { owner, own: this.#admitted.of(owner), total, count: 1, capacity: watchersMax };
    const detail = this.#options.quotas?.checkOwnerShare('watches', share);
    if (detail !== undefined) return { type: 'too_many', detail };
    this.#admitted.add(owner, 1);
    let watching = false;
    try {
      const outcome = await this.#begin(call);
      watching = outcome.type === 'watching' && call.cursorOnly !== true;
      return outcome;
    } finally {
      this.#starting.delete(call);
      if (!watching) this.#admitted.add(owner, -1);
    }
  }

  /** Ends all watches. Clients can resume from their cursors. */
  stop(): void {
    this.#stopped = true;
    this.#cancelRound();
    for (const watcher of [...this.#watchers.keys()]) {
      watcher.end({ type: 'shutting_down' });
      this.#close(watcher);
    }
  }

  async #begin(call: WatchCall): Promise<WatchOutcome> {
    const { target, from, cursorOnly, list, fromLeader = false, transactions = false } = call;
    const refused = from && checkTransactionsCursor(from, transactions);
    if (refused !== undefined) return refused;
    // A resumed watch keeps the partitions of its cursor.
    const hash = soleHashOf(target, from === undefined || from.positions.size === 1);
    if (cursorOnly !== true && !fromLeader) this.#requestNotices(call, hash);
    const points = await this.#pointsFor(call, hash);
    const partitions = [...points.keys()];
    const failed = [...points.values()].find(({ type }) => type !== 'point');
    if (failed !== undefined) return { type: 'failed', outcome: failed };
    // Read this after the positions: a wiped node may learn its cluster id only while it waits for them.
    const cluster = this.#options.cluster();
    if (cluster === undefined) return { type: 'failed', outcome: notAMemberYet(partitions) };
    if (from !== undefined && (from.cluster !== cluster || !matchesPartitions(from.positions, partitions))) {
      return { type: 'bad_cursor', detail: 'it belongs to another cluster' };
    }
    const positions = new Map<PartitionId, WatchPosition>();
    for (const [partition, outcome] of points) {
      if (outcome.type !== 'point') continue;
      const wanted = from?.positions.get(partition) ?? { ...outcome.point, done: 0 };
      const refusal = checkPosition(partition, wanted, outcome.point);
      if (refusal !== undefined) return refusal;
      positions.set(partition, wanted);
    }
    // Check all partitions concurrently, because each may be slow.
    const refusals = await Promise.all(
      [...(from === undefined ? [] : positions)].map(([id, position]) =>
        this.#checkHistory(id, position, keysOf(target)),
      ),
    );
    const refusal = refusals.find((one) => one !== undefined);
    if (refusal !== undefined) return refusal;
    if (this.#stopped) return { type: 'failed', outcome: { type: 'shutting_down' } };
    const start = { ...from, cluster, positions, hash };
    const maySplitTransaction = transactions && from === undefined && list === undefined && positions.size > 1;
    return maySplitTransaction ? this.#startBetweenTransactions(call, start, points) : this.#start(call, start, points);
  }

  #start(call: WatchCall, start: WatchStart, points: ReadonlyMap<PartitionId, KvOutcome>): WatchOutcome {
    const { from, list, cursorOnly } = call;
    const unlistedSuffix = list && (from?.unlistedSuffix ?? Buffer.alloc(0));
    const watcher = this.#watcherOf(call, { ...start, unlistedSuffix }, call.begin());
    const reported = new Map<PartitionId, ChangePoint>();
    for (const [partition, outcome] of points) {
      if (outcome.type !== 'point') continue;
      watcher.followChildren(partition, outcome.lineage);
      if (!mayLackWrites(outcome, watcher.keys)) reported.set(partition, outcome.point);
    }
    this.#requestLogHolds([watcher], { isLive: cursorOnly !== true });
    // Send the starting position, so that the client can resume even if no event follows.
    watcher.sink.bookmark(watcher.cursor({ isSyncDue: from?.isSyncDue === true }));
    if (cursorOnly === true) return { type: 'watching', close: () => undefined };
    if (from?.isSyncDue === true) watcher.sink.synced(watcher.cursor());
    this.#watchers.set(watcher, call.owner ?? '');
    if (list === undefined) this.#joinFeeds(watcher);
    else void this.#list(watcher, list, from === undefined ? start.positions : undefined);
    if (from !== undefined && list === undefined) watcher.whole?.catchUpWith(reported);
    this.#startRounds();
    return { type: 'watching', close: () => this.#close(watcher) };
  }

  /**
   * The leaders report their positions one by one, so a transaction may have one share before them and another after
   * them. A watcher without a reader finds positions that split none, and the watch starts there.
   */
  async #startBetweenTransactions(
    call: WatchCall,
    start: WatchStart,
    points: ReadonlyMap<PartitionId, KvOutcome>,
  ): Promise<WatchOutcome> {
    const { clock } = this.#options;
    const { owner = '', deadlineAt } = call;
    const { promise, resolve } = Promise.withResolvers<string | undefined>();
    const cancel = clock.after(Math.max(0, deadlineAt - clock.monotonicMs()), () => resolve(undefined));
    const scout = this.#watcherOf(call, start, { ...discardingSink, synced: resolve, end: () => resolve(undefined) });
    this.#admitted.add(owner, 1);
    this.#watchers.set(scout, owner);
    this.#joinFeeds(scout);
    scout.whole?.sync({ hasListed: false });
    const found = await promise;
    cancel();
    this.#close(scout);
    if (this.#stopped) return { type: 'failed', outcome: { type: 'shutting_down' } };
    const cursor = parseCursor(call.target, found ?? '');
    if (typeof cursor !== 'string' && cursor.positions.size > 0) {
      return this.#start(call, { ...cursor, hash: start.hash }, points);
    }
    const [partition] = start.positions.keys();
    return { type: 'failed', outcome: { type: 'conflict', partition: partition as PartitionId } };
  }

  #watcherOf({ target, fromLeader = false, transactions }: WatchCall, start: WatchStart, sink: WatchSink): Watcher {
    const { map, clock } = this.#options;
    const watcher = new Watcher({ ...start, target, sink, fromLeader, nowMs: clock.monotonicMs() });
    if (transactions !== true) return watcher;
    const order = new TransactionOrder({ hasOnePartition: start.hash !== undefined, overtaking: start.overtaking });
    watcher.whole = new WholeStream(watcher, order, {
      rounds: this.#transactionRounds,
      budget: this.#held,
      buffers: this.#buffers,
      hasParticipants: () => map.partitions.length > 1,
    });
    return watcher;
  }

  /**
   * Tells the other replicas which keys the new watch needs. Call it before asking the leaders for their positions, so
   * that they send a commit notice for every change to those keys after the start of the watch.
   */
  #requestNotices(call: WatchCall, hash: number | undefined): void {
    const { logHolds, map } = this.#options;
    const keys = keysOf(call.target);
    this.#starting.set(call, keys);
    logHolds?.addWatched(keys, currentPartitions(map, hash));
  }

  /**
   * Asks for the leader's position in each partition of the watch. A resumed watch uses the partitions of its cursor.
   * If they do not fit this cluster, the current partitions are used instead, and `#begin` then checks the cursor.
   *
   * A resumed watch of whole transactions leaves the wait for locked keys to its first round. It can then send events
   * meanwhile, which matters under constant transactions, because `mirror.sync()` resumes the watch.
   */
  async #pointsFor(
    { target, from, deadlineAt, transactions, list }: WatchCall,
    hash: number | undefined,
  ): Promise<ReadonlyMap<PartitionId, KvOutcome>> {
    const { map, cluster, point } = this.#options;
    const keys = keysOf(target);
    const waitsForLocks = transactions !== true || from === undefined || list !== undefined;
    const ask = (partition: PartitionId): Promise<KvOutcome> =>
      waitsForLocks ? unlockedPoint(point, partition, deadlineAt, keys) : point(partition, deadlineAt);
    if (from === undefined || from.cluster !== (cluster() ?? from.cluster) || !canResumeIn(map, from.positions, hash)) {
      return startingPoints(currentPartitions(map, hash), hash, ask);
    }
    const partitions = [...from.positions.keys()];
    const points = await Promise.all(partitions.map(ask));
    return new Map(partitions.map((partition, at) => [partition, points[at] as KvOutcome]));
  }

  /** `began` has the positions before the listing's first read. Undefined if the listing is resumed. */
  async #list(watcher: Watcher, read: ReadListingPage, began: Positions | undefined): Promise<void> {
    const { map, clock, limits, point } = this.#options;
    this.#listing.add(watcher);
    await new Listing(watcher, {
      ...{ read, clock, limits, catchUp: this.#catchUp, buffers: this.#buffers },
      // This node consumes the listing of a lock's queue at once, so it must not wait behind those of slow clients.
      readBudget: watcher.fromLeader ? undefined : this.#listingSlots,
      point,
      partitionOf: (key) => map.partitionOf(keyHash(key)).id,
    }).run();
    this.#listing.delete(watcher);
    if (watcher.ended) return this.#close(watcher);
    watcher.assuredAt = clock.monotonicMs();
    this.#joinFeeds(watcher);
    if (watcher.whole === undefined) return;
    const { positions } = watcher.resumeAt();
    // Safety: with unchanged positions, the listing shows the instant before its first read. Every listed share was
    // committed by then, and that read waited for the rest.
    const isUnchanged = [...positions].every(([partition, { index }]) => began?.get(partition)?.index === index);
    if (positions.size === 1 || isUnchanged) watcher.sink.synced(watcher.cursor());
    else watcher.whole.sync({ hasListed: true });
  }

  #joinFeeds(watcher: Watcher): void {
    for (const partition of watcher.partitions()) this.#feed(partition, watcher.at(partition)).add(watcher);
    watcher.onChild = (child, left) => {
      if (left !== undefined) this.#feeds.get(left)?.remove(watcher);
      this.#feed(child, watcher.at(child)).add(watcher);
      this.#requestLogHolds([watcher], { isLive: true });
    };
  }

  #requestLogHolds(watchers: Iterable<Watcher>, { isLive }: { readonly isLive: boolean }): void {
    const oldest = new Map<PartitionId, number>();
    const watched = new Set<PartitionId>();
    for (const watcher of watchers) {
      for (const [partition, { index }] of watcher.resumeAt().positions) {
        oldest.set(partition, Math.min(index, oldest.get(partition) ?? Infinity));
      }
      if (isLive && !watcher.fromLeader) for (const partition of watcher.partitions()) watched.add(partition);
    }
    this.#options.logHolds?.request(oldest, watched);
  }

  /**
   * Refuses a position to which no log reaches back. This runs before the response starts, so that the client gets an
   * error status. Afterwards, the stream could only be aborted.
   */
  async #checkHistory(partition: PartitionId, from: WatchPosition, keys: KeyBounds): Promise<WatchOutcome | undefined> {
    const found = await this.#catchUp.read(partition, from, keys, false);
    return found.type === 'too_old' ? found : undefined;
  }

  #feed(partition: PartitionId, position: ChangePoint): Feed {
    const known = this.#feeds.get(partition);
    if (known !== undefined) return known;
    const { source, clock, limits } = this.#options;
    const feed = new Feed(
      {
        partition,
        source,
        clock,
        pollMs: limits.pollMs,
        retryMs: limits.retryMs,
        catchUp: this.#catchUp,
        buffers: this.#buffers,
        takeSchedulerTurn: this.#options.pacing?.takeSchedulerTurn,
        nextFilterVersion: () => (this.#filterVersion += 1),
        onFinished: () => this.#feeds.delete(partition),
      },
      position,
    );
    this.#feeds.set(partition, feed);
    return feed;
  }

  #close(watcher: Watcher): void {
    const owner = this.#watchers.get(watcher);
    if (owner === undefined) return;
    this.#watchers.delete(watcher);
    this.#admitted.add(owner, -1);
    watcher.ended = true;
    this.#buffers.remove(watcher);
    watcher.whole?.close();
    for (const partition of watcher.partitions()) this.#feeds.get(partition)?.remove(watcher);
  }

  #startRounds(spentMs = 0): void {
    if (this.#rounds) return;
    this.#rounds = true;
    const { clock, limits } = this.#options;
    this.#cancelRound = clock.after(Math.max(0, limits.bookmarkMs - spentMs), () => void this.#round());
  }

  async #round(): Promise<void> {
    const round = new BookmarkRound(this.#options);
    await Promise.all([...this.#feeds.values()].filter(({ isIdle }) => !isIdle).map((feed) => round.confirm(feed)));
    if (this.#stopped) return;
    for (const watcher of [...this.#watchers.keys()]) {
      if (this.#listing.has(watcher)) continue;
      round.conclude(watcher);
      if (watcher.ended) this.#close(watcher);
    }
    const noticed = [...this.#watchers.keys()].filter(({ fromLeader }) => !fromLeader);
    this.#options.logHolds?.setWatched([...noticed.map(({ keys }) => keys), ...this.#starting.values()]);
    this.#requestLogHolds(this.#watchers.keys(), { isLive: true });
    this.#rounds = false;
    if (this.#watchers.size > 0) this.#startRounds(round.sinceLastPositionMs());
  }
}

function notAMemberYet([partition]: readonly PartitionId[]): KvOutcome {
  const detail = 'this node has not joined its cluster yet';
  return { type: 'no_leader', partition: partition as PartitionId, detail };
}

function checkTransactionsCursor(from: WatchCursor, transactions: boolean): WatchOutcome | undefined {
  if (from.overtaking === undefined) return undefined;
  if (!transactions) return { type: 'bad_cursor', detail: 'only a watch of whole transactions can resume from it' };
  const detail = 'too many transactions were in flight for one cursor to describe';
  return from.positions.size === 0 ? { type: 'too_old', detail } : undefined;
}

function matchesPartitions(positions: Positions, partitions: readonly PartitionId[]): boolean {
  return positions.size === partitions.length && partitions.every((partition) => positions.has(partition));
}

/** Rejects a position from an earlier generation, or beyond the end of the partition's log. */
function checkPosition(partition: PartitionId, from: WatchPosition, now: ChangePoint): WatchOutcome | undefined {
  if (from.generation < now.generation) {
    return { type: 'too_old', detail: `partition ${partition} was force-recovered or restored` };
  }
  const within = from.done > 0 ? from.index + 1 : from.index;
  if (from.generation === now.generation && within <= now.index) return undefined;
  return { type: 'bad_cursor', detail: `the cursor is ahead of partition ${partition}` };
}
