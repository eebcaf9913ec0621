/**
 * Clients that watch. They resume from their last cursor on a random node when the watch ends, and sometimes for no
 * reason. Some stop reading for a while, and some start again with an initial listing. Most watch a key or a prefix that
 * was written lately, and often change to another, so the ranges of a node's polls keep changing. Some ask for
 * whole transactions.
 */
import { isTransactionsCursor } from '../../../../src/api/watch-cursor.ts';
import type { Change } from '../../../../src/core/kv/changes.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { parseCursor, type WatchCursor, type WatchTarget } from '../../../../src/server/service/watch/cursor.ts';
import type { Refusal } from '../../../../src/server/service/refusal.ts';
import type { WatchOutcome } from '../../../../src/server/service/watch/hub.ts';
import type { WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import type { Random } from '../random.ts';
import type { Swarm } from '../swarm.ts';
import type { SimNode } from '../world/sim-node.ts';
import { ListingChecker } from '../checkers/listing-checker.ts';
import { mayRot } from '../faults/disk/rotten-values.ts';
import { DeliveryChecker, hasOnePartition, isWatched } from '../checkers/watch-checker.ts';
import { WholeChecker } from '../checkers/whole-checker.ts';
import { Violation } from '../violation.ts';
import type { World } from '../world/world.ts';
import { clientContext } from './context.ts';

/** The first of each kind watch all keys. */
const watchersOfChanges = { count: 7, ofAllKeys: 2, transactions: false };
const watchersOfTransactions = { count: 3, ofAllKeys: 1, transactions: true };
const tickMs = 250;
const movesEveryMs = 6000;
const narrowMovesEveryMs = 750;
/** The share of a narrow watcher's moves that change its keys. */
const retargetShare = 0.5;
/** The share of narrow watches that go to the node with the fewest replicas. Watches of all keys avoid it as often. */
const gatherShare = 0.8;
const overtakingLeaveChance = 0.5;
const stallChance = 0.02;
const stallMsMax = 3000;
const beginsWithinMs = 3000;
/** The share of moves that drop the cursor and list all keys. */
const listingShare = 0.25;
/** Small enough that a listing takes several pages. */
const pageKeysMin = 10;
const pageKeysMax = 100;
const all: WatchTarget = { type: 'prefix', bytes: Buffer.alloc(0) };

export interface WatchersOptions {
  readonly world: World;
  readonly random: Random;
  readonly nodes: readonly SimNode[];
}

export class Watchers {
  readonly #options: WatchersOptions;
  readonly #watchers: SimWatcher[] = [];

  constructor(options: WatchersOptions) {
    this.#options = options;
  }

  get events(): number {
    return this.#watchers.reduce((sum, { events }) => sum + events, 0);
  }

  get listings(): number {
    return this.#watchers.reduce((sum, { listings }) => sum + listings, 0);
  }

  start({ isBasic }: Pick<Swarm, 'isBasic'>): void {
    this.#start(watchersOfChanges);
    if (isBasic !== true) this.#start(watchersOfTransactions);
  }

  #start({ count, ofAllKeys, transactions }: typeof watchersOfChanges): void {
    for (let number = 0; number < count; number += 1) {
      const watcher = new SimWatcher(this.#options, { isNarrow: number >= ofAllKeys, transactions });
      this.#watchers.push(watcher);
      watcher.tick();
    }
  }

  /** Stops the watchers from moving or stalling on purpose. */
  settle(): void {
    for (const watcher of this.#watchers) watcher.settle();
  }

  /** Describes a watcher that lacks events, or returns undefined if all have caught up. */
  missing(): string | undefined {
    const partitions = this.#options.world.map.partitions.map(({ id }) => id);
    for (const [number, { delivery, at }] of this.#watchers.entries()) {
      const partition = delivery === undefined ? partitions[0] : delivery.missing(partitions);
      if (partition !== undefined)
        return `watcher ${number}, at ${at ?? 'no node'}, lacks changes of partition ${partition}`;
    }
    return undefined;
  }
}

class SimWatcher {
  delivery: DeliveryChecker | WholeChecker | undefined;
  /** The node to which it is connected or connecting. */
  at: string | undefined;
  events = 0;
  listings = 0;
  readonly #options: WatchersOptions;
  readonly #isNarrow: boolean;
  readonly #transactions: boolean;
  #target = all;
  #settled = false;
  /** Replaces `delivery` until `synced`. */
  #listing: ListingChecker | undefined;
  #cursor: string | undefined;
  /** Set while the node catches up. It ends with the last of `bookmarks`, and needs no proof within one partition. */
  #backlog: { readonly sinceStep: number; readonly hasOnePartition: boolean; bookmarks: number } | undefined;
  /** Numbers its connections, so that events from an earlier one are ignored. */
  #connection = 0;
  #close: () => void = () => undefined;
  #stalled = false;
  #unreadBytes = 0;
  #onDrained: () => void = () => undefined;

  constructor(options: WatchersOptions, { isNarrow, transactions }: Record<'isNarrow' | 'transactions', boolean>) {
    this.#options = options;
    this.#isNarrow = isNarrow;
    this.#transactions = transactions;
    if (isNarrow) this.#target = drawTarget(options);
  }

  tick(): void {
    const { world, random } = this.#options;
    if (this.at === undefined) this.#begin();
    else if (!this.#settled) {
      if (random.chance(tickMs / (this.#isNarrow || this.#transactions ? narrowMovesEveryMs : movesEveryMs)))
        this.#move();
      else if (!this.#stalled && random.chance(stallChance)) this.#stall();
    }
    world.scheduler.after(random.between(0, 2 * tickMs), () => this.tick());
  }

  /** Gives up a listing, whose duration on a lossy network has no useful bound. */
  settle(): void {
    this.#settled = true;
    if (this.#listing === undefined) return;
    this.#forget();
    this.#leave();
  }

  #move(): void {
    const { world, random } = this.#options;
    this.#leave();
    if (this.#isNarrow && random.chance(retargetShare)) {
      this.#forget();
      this.#target = drawTarget(this.#options);
    }
    const target = this.#target;
    if (this.#listing !== undefined || hasOnePartition(target) || !random.chance(listingShare)) return;
    this.#forget();
    const partitions = world.map.partitions.map(({ id }) => id);
    this.#listing = new ListingChecker(world.watches, partitions, (key) => mayRot(key) || !isWatched(target, key));
  }

  #begin(): void {
    const { world, random, nodes } = this.#options;
    const up = nodes.filter((node) => node.admin() !== undefined);
    if (up.length === 0) return;
    const node = this.#pickNode(up);
    const from = this.#cursor === undefined ? undefined : parseCursor(this.#target, this.#cursor);
    if (typeof from === 'string') throw new Error(`the cursor is ${from}`);
    this.#connection += 1;
    const connection = this.#connection;
    this.at = node.nodeId;
    world.trace.note(() => `a watcher goes to ${node.nodeId}`);
    node.onEnd(() => {
      if (this.#connection === connection) this.#leave();
    });
    const isResumed = from !== undefined && this.#listing === undefined;
    this.#backlog = undefined;
    if (isResumed && this.#transactions) this.#beginBacklog({ bookmarks: 2 });
    const begin = (): WatchSink => this.#sink(connection);
    const request = {
      target: this.#target,
      from,
      begin,
      initial: this.#listing !== undefined,
      transactions: this.#transactions,
    };
    const scanKeysMax = random.whole(pageKeysMin, pageKeysMax);
    // Half of the listings read each partition several times for a page.
    const limits = { scanKeysMax, ...(scanKeysMax % 2 === 0 && { scanPieceKeysMax: Math.ceil(scanKeysMax / 10) }) };
    node.watch(request, clientContext(beginsWithinMs), limits).then((outcome) => {
      if (this.#connection !== connection) return;
      if (outcome?.type === 'watching') this.#close = outcome.close;
      else this.#refused(outcome);
    }, world.violated);
  }

  #beginBacklog({ bookmarks }: { readonly bookmarks: number }): void {
    const { positions } = parsedCursor(this.#target, this.#cursor ?? '');
    const sinceStep = this.#options.world.watches.transactions.step;
    this.#backlog = { sinceStep, hasOnePartition: positions.size === 1, bookmarks };
  }

  #maybeEndBacklog({ positions }: WatchCursor): void {
    const backlog = this.#backlog;
    if (backlog === undefined || (backlog.bookmarks -= 1) > 0) return;
    this.#backlog = undefined;
    if (this.delivery instanceof WholeChecker && !backlog.hasOnePartition)
      this.delivery.caughtUp([...positions.keys()], backlog.sinceStep);
  }

  #pickNode(up: readonly SimNode[]): SimNode {
    const { world, random } = this.#options;
    const serving = up.filter((node) => node.admin()?.readiness().ready === true);
    if (serving.length < 2 || this.#settled || !random.chance(gatherShare)) return random.pick(up);
    const replicasOf = (node: SimNode): number => world.map.partitions.filter(({ id }) => node.replica(id)).length;
    const sorted = serving.toSorted((one, other) => replicasOf(one) - replicasOf(other));
    return random.pick(this.#isNarrow ? sorted.slice(0, 1) : sorted.slice(1));
  }

  #refused(outcome: WatchOutcome | Refusal | undefined): void {
    if (outcome?.type === 'bad_cursor' || outcome?.type === 'refused')
      this.#options.world.violated(new Error(`a watch was refused: ${outcome.detail}`));
    // The changes after the cursor are no longer available, so start again without one.
    if (outcome?.type === 'too_old') this.#forget();
    this.#leave();
  }

  #forget(): void {
    this.#cursor = undefined;
    this.delivery = undefined;
    this.#listing = undefined;
  }

  #leave(): void {
    this.#connection += 1;
    this.at = undefined;
    this.#options.world.scheduler.maySettlePromises();
    this.#close();
    this.#close = () => undefined;
    this.#drain();
  }

  #stall(): void {
    const { world, random } = this.#options;
    this.#stalled = true;
    const connection = this.#connection;
    world.scheduler.after(random.between(0, stallMsMax), () => {
      if (this.#connection === connection) this.#drain();
    });
  }

  #drain(): void {
    this.#stalled = false;
    this.#unreadBytes = 0;
    this.#options.world.scheduler.maySettlePromises();
    this.#onDrained();
    this.#onDrained = () => undefined;
  }

  #checkerFrom(start: WatchCursor): DeliveryChecker | WholeChecker {
    const { watches } = this.#options.world;
    if (this.#transactions) return new WholeChecker(watches, this.#target, start);
    return new DeliveryChecker(watches, this.#target, start.positions);
  }

  #received(partition: PartitionId, change: Change): void {
    const { trace } = this.#options.world;
    trace.text(change.type);
    trace.mix(partition, change.revision);
    this.events += 1;
    if (this.#stalled) this.#unreadBytes += change.key.length + (change.type === 'put' ? change.value.length : 0);
  }

  #sink(connection: number): WatchSink {
    const { world, random } = this.#options;
    const guarded = (handle: () => void): void => {
      if (this.#connection !== connection) return;
      try {
        handle();
      } catch (violation) {
        world.violated(violation);
      }
    };
    return {
      event: (change, partition, cursor) =>
        guarded(() => {
          const checker = this.#listing ?? this.delivery;
          if (checker instanceof WholeChecker) throw new Violation('watches', 'a change is sent outside a transaction');
          checker?.event(partition, change);
          this.#received(partition, change);
          this.#cursor = cursor;
        }),
      transaction: (parts, cursor, { isBacklog }) =>
        guarded(() => {
          if (!isBacklog && this.#backlog !== undefined) throw new Violation('watches', 'a backlog is not marked');
          for (const { partition, changes } of parts) {
            for (const change of changes) {
              this.#listing?.event(partition, change);
              this.#received(partition, change);
            }
          }
          if (this.delivery instanceof WholeChecker) this.delivery.transaction(parts);
          this.#cursor = cursor;
          if (isBacklog && this.#backlog === undefined) this.#beginBacklog({ bookmarks: 1 });
          // Such a cursor is soon replaced, so a move at a random time would hardly ever resume from one.
          if (isTransactionsCursor(cursor) && !this.#settled && random.chance(overtakingLeaveChance)) this.#leave();
        }),
      bookmark: (cursor) =>
        guarded(() => {
          this.#cursor = cursor;
          if (this.#listing !== undefined) return;
          const parsed = parsedCursor(this.#target, cursor);
          this.delivery ??= this.#checkerFrom(parsed);
          this.delivery.bookmark(parsed.positions);
          this.#maybeEndBacklog(parsed);
        }),
      synced: (cursor) =>
        guarded(() => {
          if (this.#listing === undefined) throw new Violation('watches', 'a watch without a listing is sent synced');
          const parsed = parsedCursor(this.#target, cursor);
          this.#listing.synced(parsed);
          this.#listing = undefined;
          this.listings += 1;
          this.delivery = this.#checkerFrom(parsed);
          this.#cursor = cursor;
        }),
      end: ({ type }) =>
        guarded(() => {
          if (type === 'too_old') this.#forget();
          this.#leave();
        }),
      queuedBytes: () => (this.#connection === connection ? this.#unreadBytes : 0),
      drained: () =>
        this.#connection === connection && this.#stalled
          ? new Promise((resolve) => (this.#onDrained = resolve))
          : Promise.resolve(),
    };
  }
}

function drawTarget({ world, random }: WatchersOptions): WatchTarget {
  const key = Buffer.from(random.pick([...world.watches.recentKeys, 'never written']), 'latin1');
  if (random.chance(0.3)) return { type: 'key', bytes: key };
  return { type: 'prefix', bytes: key.subarray(0, random.whole(1, key.length)) };
}

function parsedCursor(target: WatchTarget, cursor: string): WatchCursor {
  const parsed = parseCursor(target, cursor);
  if (typeof parsed === 'string') throw new Error(`a cursor is ${parsed}`);
  return parsed;
}
