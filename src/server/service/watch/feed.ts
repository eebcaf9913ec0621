/** Polls a partition once for the keys of all watchers of this node, and delivers each change to its watchers. */
import type { ChangePoint, ChangesOutcome } from '../../../cluster/replica/change-log.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import type { TakeSchedulerTurn } from '../../../cluster/scheduler/request-queue.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { WatchBuffers } from './buffers.ts';
import type { CatchUpReads } from './catch-up-reads.ts';
import type { ChangeSource } from './change-source.ts';
import { FeedFilter } from './feed-filter.ts';
import type { Filter } from './poll-messages.ts';
import { WatcherIndex } from './watcher-index.ts';
import type { Watcher } from './watcher.ts';

export interface FeedOptions {
  readonly partition: PartitionId;
  readonly source: Pick<ChangeSource, 'poll'>;
  readonly catchUp: CatchUpReads;
  readonly buffers: WatchBuffers;
  readonly clock: Clock;
  readonly takeSchedulerTurn: TakeSchedulerTurn | undefined;
  readonly pollMs: number;
  /** The delay after a read that no replica could serve. */
  readonly retryMs: number;
  readonly nextFilterVersion: () => number;
  /** Its last poll has returned without a watcher left. The feed must not be used again. */
  readonly onFinished: () => void;
}

type FeedChanges = Extract<ChangesOutcome, { type: 'changes' }>;

/** Polls of the leader are short, because the local replica is not read while a frozen leader holds one open. */
const leaderPollMs = 500;
/** Narrowing the filter visits every watcher, so it waits this long for more of them to leave. */
const narrowAfterMs = 1000;
/** In the units of the scheduler: the cost of the events of one watcher, and the least that takes turns. */
const eventsPerCost = 8;
const pacedCostMin = 128;

export class Feed {
  readonly #options: FeedOptions;
  readonly #watchers = new Set<Watcher>();
  readonly #index = new WatcherIndex();
  readonly #filter: FeedFilter;
  /** When to drop the ranges of the watchers that have left. */
  #narrowAt: number | undefined;
  #position: ChangePoint;
  /** The leader's positions that rounds wait for, by the function that ends each wait. */
  readonly #goals = new Map<() => void, ChangePoint>();
  /** The local replica has failed to reach the leader's position, or may be isolated. */
  #distrustLocal = false;
  /** The watchers that need the changes from the leader. */
  readonly #fromLeader = new Set<Watcher>();
  /** Identifies the loop that polls. A loop ends when it is no longer this one. */
  #loop: symbol | undefined;
  #isPollingLeader = false;
  #isRestarting = false;

  /** `position` is that of the first watcher. */
  constructor(options: FeedOptions, position: ChangePoint) {
    this.#options = options;
    this.#position = position;
    this.#filter = new FeedFilter(options.nextFilterVersion);
  }

  get partition(): PartitionId {
    return this.#options.partition;
  }

  get position(): ChangePoint {
    return this.#position;
  }

  get watchers(): ReadonlySet<Watcher> {
    return this.#watchers;
  }

  get isIdle(): boolean {
    return this.#watchers.size === 0;
  }

  add(watcher: Watcher): void {
    this.#watchers.add(watcher);
    this.#index.add(watcher);
    if (!this.#maybeFollow(watcher)) void this.#catchUp(watcher);
    if (watcher.fromLeader) this.#fromLeader.add(watcher);
    // A watcher that needs the leader cannot wait for a poll of the local replica to end.
    if (this.#loop === undefined || (watcher.fromLeader && !this.#isPollingLeader)) this.#restart();
  }

  remove(watcher: Watcher): void {
    if (!this.#watchers.delete(watcher)) return;
    watcher.fallBehind(this.partition);
    this.#index.delete(watcher);
    this.#filter.delete(watcher);
    this.#narrowAt ??= this.#options.clock.monotonicMs() + narrowAfterMs;
    this.#fromLeader.delete(watcher);
    if (this.isIdle) this.#settle();
  }

  /** Whether the feed delivers everything up to `goal` in time. If not, it prefers remote replicas from then on. */
  async reaches(goal: ChangePoint, withinMs: number): Promise<boolean> {
    if (!this.#isAt(goal)) {
      if (!this.isIdle && goal.index < (this.#goalIndex() ?? Infinity)) this.#restart();
      await new Promise<void>((resolve) => {
        const settle = (): void => {
          cancel();
          this.#goals.delete(settle);
          resolve();
        };
        const cancel = this.#options.clock.after(withinMs, settle);
        this.#goals.set(settle, goal);
      });
    }
    const reached = this.#isAt(goal);
    if (!reached && !this.#distrustLocal && !this.isIdle) this.#restart();
    this.#distrustLocal = !reached;
    return reached;
  }

  /** Call when no leader responds, because the local replica may be the isolated one. */
  distrustLocal(): void {
    this.#distrustLocal = true;
  }

  /** Polls again without waiting for the open poll, whose response is still used. */
  #restart(): void {
    if (this.#isRestarting) return;
    this.#isRestarting = true;
    const loop = (this.#loop = Symbol());
    queueMicrotask(() => {
      this.#isRestarting = false;
      void this.#run(loop);
    });
  }

  /** The feed outlives its last watcher until the poll returns. New watchers reuse it. */
  async #run(loop: symbol): Promise<void> {
    const { source, partition, pollMs, onFinished } = this.#options;
    while (!this.isIdle && this.#loop === loop) {
      const fromLeader = (this.#isPollingLeader = this.#fromLeader.size > 0);
      const after = this.#position;
      const filter = this.#filter.current();
      const found = await source.poll(partition, after, {
        filter,
        goalIndex: this.#goalIndex(),
        waitMs: fromLeader ? Math.min(pollMs, leaderPollMs) : pollMs,
        distrustLocal: fromLeader || this.#distrustLocal,
      });
      if (found.type === 'changes' && this.#isLarge(found)) await this.#deliverInTurns(found, filter);
      if (found.type === 'changes') this.#deliver(found, filter);
      if (found.type === 'too_old' && after === this.#position) this.#onHistoryLost(found.detail);
      this.#settle();
      if (this.#loop !== loop) return;
      this.#maybeNarrow();
      if (found.type !== 'changes') await this.#pause();
    }
    if (this.#loop === loop) onFinished();
  }

  #maybeNarrow(): void {
    if (this.#narrowAt === undefined || this.#options.clock.monotonicMs() < this.#narrowAt) return;
    this.#narrowAt = undefined;
    this.#filter.narrow(this.#watchers, this.#position.index);
  }

  #isLarge(found: FeedChanges): boolean {
    return found.entries.length > 0 && this.#watchers.size * deliveryCost(found) >= pacedCostMin;
  }

  /**
   * Delivers a page to the watchers that it serves, over several turns of the event loop. `#deliver` must follow, and
   * finds those watchers done.
   *
   * Safety: this only moves watchers ahead of the feed, by changes that are complete for their keys. The feed's position
   * stays, so a watcher that joins meanwhile skips nothing. A page with a split is left to `#deliver`.
   */
  async #deliverInTurns(found: FeedChanges, filter: Filter): Promise<void> {
    const { partition, buffers, takeSchedulerTurn } = this.#options;
    const unserved = this.#filter.accept(filter);
    if (unserved === undefined || this.#hasSplit(found)) return;
    const served = new Set(this.#index.candidatesFor(found.entries));
    for (const watcher of unserved) served.delete(watcher);
    const cost = deliveryCost(found);
    for (const watcher of served) {
      // Another poll may have delivered the same page meanwhile.
      if (watcher.at(partition).index >= found.through.index) continue;
      const turn = takeSchedulerTurn?.(cost);
      if (turn !== undefined) await turn;
      if (this.#isOver(watcher) || watcher.isBehind(partition)) continue;
      if (!watcher.deliver(partition, found, buffers)) void this.#catchUp(watcher);
    }
  }

  #hasSplit({ lineage }: FeedChanges): boolean {
    return lineage?.children.some(({ index }) => index > this.#position.index) === true;
  }

  /**
   * Safety: the position advances last. A watcher that the poll did not serve, or whose buffer is full, leaves the feed
   * first, and so skips nothing.
   */
  #deliver(found: FeedChanges, filter: Filter): void {
    const { entries, through, lineage } = found;
    const { partition, buffers } = this.#options;
    const unserved = this.#filter.accept(filter);
    if (unserved === undefined || through.index <= this.#position.index) return;
    for (const watcher of unserved) if (watcher.at(partition).index < through.index) void this.#catchUp(watcher);
    for (const watcher of this.#index.candidatesFor(entries)) {
      if (watcher.ended || watcher.isBehind(partition)) continue;
      if (!watcher.deliver(partition, found, buffers)) void this.#catchUp(watcher);
    }
    const hasSplit = this.#hasSplit(found);
    this.#position = through;
    for (const watcher of hasSplit ? [...this.#watchers] : []) watcher.followChildren(partition, lineage);
  }

  /** No log reaches back to the feed's position. It continues from the lowest position of the watchers beyond it. */
  #onHistoryLost(detail: string): void {
    const { partition } = this;
    let next: ChangePoint | undefined;
    for (const watcher of [...this.#watchers]) {
      const at = watcher.at(partition);
      if (at.generation === this.#position.generation && at.index <= this.#position.index)
        watcher.end({ type: 'too_old', detail });
      else if (next === undefined || at.index < next.index) next = at;
    }
    if (next === undefined) return;
    const following = [...this.#watchers].filter((watcher) => !watcher.isBehind(partition));
    for (const watcher of following) watcher.fallBehind(partition);
    this.#position = next;
    this.#filter.reset();
    for (const watcher of following) if (!watcher.ended && !this.#maybeFollow(watcher)) void this.#catchUp(watcher);
  }

  /** Lets the watcher follow this feed if it has reached its position. */
  #maybeFollow(watcher: Watcher): boolean {
    const { index, generation } = watcher.at(this.partition);
    if (generation !== this.#position.generation || index < this.#position.index) return false;
    watcher.follow(this.partition, this);
    if (!this.#filter.add(watcher, index)) this.#restart();
    return true;
  }

  /** Takes a watcher through the log, as fast as it reads, until it has reached the feed's position. */
  async #catchUp(watcher: Watcher): Promise<void> {
    const { partition, buffers } = this.#options;
    watcher.fallBehind(partition);
    this.#filter.delete(watcher);
    // The feed has read further, so a near replica that returns nothing is lagging.
    let isLocalLagging = false;
    for (;;) {
      await buffers.waitForSpace(watcher);
      if (this.#isOver(watcher) || this.#maybeFollow(watcher)) return;
      const distrustLocal: boolean = this.#distrustLocal || isLocalLagging;
      const step = await this.#catchUpOnePage(watcher, distrustLocal);
      if (step === 'empty') isLocalLagging = true;
      if (step === 'failed' || (step === 'empty' && distrustLocal)) await this.#pause();
    }
  }

  /** A function of its own, so that the page is not retained while the watcher waits. */
  async #catchUpOnePage(watcher: Watcher, distrustLocal: boolean): Promise<'read' | 'empty' | 'failed'> {
    const { partition, catchUp, buffers, clock, takeSchedulerTurn } = this.#options;
    const found = await catchUp.read(partition, watcher.at(partition), watcher.keys, distrustLocal);
    // Thousands of watchers may share the page.
    if (found.type === 'changes' && found.entries.length > 0) await takeSchedulerTurn?.(deliveryCost(found));
    if (this.#isOver(watcher)) return 'read';
    if (found.type === 'too_old') watcher.end(found);
    if (found.type !== 'changes') return 'failed';
    if (found.through.index <= watcher.at(partition).index) return 'empty';
    watcher.deliver(partition, found, buffers);
    watcher.followChildren(partition, found.lineage);
    watcher.assuredAt = clock.monotonicMs();
    return 'read';
  }

  #pause(): Promise<void> {
    const { clock, retryMs } = this.#options;
    return sleep(clock, retryMs);
  }

  #isOver(watcher: Watcher): boolean {
    return watcher.ended || !this.#watchers.has(watcher);
  }

  #isAt(goal: ChangePoint): boolean {
    const { generation, index } = this.#position;
    return generation === goal.generation && index >= goal.index;
  }

  /** The nearest goal. */
  #goalIndex(): number | undefined {
    let nearest: number | undefined;
    for (const { generation, index } of this.#goals.values()) {
      if (generation === this.#position.generation) nearest = Math.min(index, nearest ?? Infinity);
    }
    return nearest;
  }

  #settle(): void {
    for (const [settle, goal] of this.#goals) if (this.isIdle || this.#isAt(goal)) settle();
  }
}

/** For one watcher, if all the changes concern it. */
function deliveryCost({ entries }: FeedChanges): number {
  return 1 + Math.floor(entries.reduce((sum, { changes }) => sum + changes.length, 0) / eventsPerCost);
}
