/**
 * Sends the changes of one watch as whole transactions.
 *
 * The watcher adds each page of changes here, in place of writing them to its sink. `TransactionOrder` says which can be
 * sent. While any must wait, this class runs one round after another (`rounds.ts`), and counts them against the node's
 * `HeldBudget`. A write within one partition normally passes through in the call that adds it.
 *
 * A stream **catches up** after its listing, when it is resumed, and when its watcher has left a feed. It then reads each
 * log at its own pace, so the events pass through states that the store never had. They are marked as a backlog, and the
 * bookmark or `synced` that ends them waits for a round that brings no change (`#catchUpRounds`).
 *
 * Invariant: from `synced` on, the events up to any cursor add up to a state with only whole transactions.
 */
import type { ChangePoint } from '../../../../cluster/replica/change-log.ts';
import type { PartitionId } from '../../../../core/ports/ids.ts';
import { bytesOfChange, type WatchBuffers } from '../buffers.ts';
import type { ChangesPage, Watcher, WatchEnd, WholeDelivery } from '../watcher.ts';
import type { ChangeHolder, HeldBudget } from './held-budget.ts';
import type { HeldPart } from './held-parts.ts';
import type { Rounds } from './rounds.ts';
import type { ArrivingPart, TransactionOrder } from './transaction-order.ts';

export interface WholeStreamPorts {
  readonly rounds: Pick<Rounds, 'run'>;
  readonly budget: HeldBudget;
  readonly buffers: Pick<WatchBuffers, 'maybeAdmitAll' | 'waitForSpace'>;
  /** Whether the cluster has other partitions, whose transactions this watcher's could finish. */
  readonly hasParticipants: () => boolean;
}

interface CatchUpPlan {
  /** The positions for the first round, if the leaders have reported them before the watcher read anything. */
  readonly points?: ReadonlyMap<PartitionId, ChangePoint>;
  readonly roundsMax: number;
}

/** Under constant writes every round brings changes, and the reader must still get its bookmark or `synced`. */
export const catchUpRoundsMax = 5;

export class WholeStream implements WholeDelivery, ChangeHolder {
  readonly order: TransactionOrder;
  readonly #watcher: Watcher;
  readonly #ports: WholeStreamPorts;
  /** The parts of the current page. Most are sent with it, and so never count against the budget. */
  #added: HeldPart[] = [];
  readonly #counted = new Set<HeldPart>();
  #heldBytes = 0;
  /** Set until `synced`. It returns the parts that must precede that event, once they are known and complete. */
  #remainder: (() => readonly HeldPart[] | undefined) | undefined;
  /** A bookmark is due when this many parts have been sent. */
  #bookmarkAfter: number | undefined;
  /** Set until the rounds of a catch-up have finished. */
  #catchUp: CatchUpPlan | undefined;
  /** True from the start of a catch-up until the bookmark that ends it. False for one that ends with `synced`. */
  #isBacklog = false;
  #isRunningRounds = false;
  #isBlocked = false;
  #progress: PromiseWithResolvers<void> | undefined;

  constructor(watcher: Watcher, order: TransactionOrder, ports: WholeStreamPorts) {
    this.#watcher = watcher;
    this.order = order;
    this.#ports = ports;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** The reader has not taken what was sent. The watcher must not add more. */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  /**
   * Sends `synced` once the watcher's position, with the changes before that event, splits no transaction. One round
   * is enough for that. After a listing, further rounds look for a state that the store had.
   */
  sync({ hasListed }: { readonly hasListed: boolean }): void {
    this.#remainder = () => undefined;
    this.#catchUp = { roundsMax: hasListed ? catchUpRoundsMax : 1 };
    void this.#runRounds();
  }

  /** Catches up with the positions that the leaders had at the start of a resumed stream, and then sends a bookmark. */
  catchUpWith(points: ReadonlyMap<PartitionId, ChangePoint>): void {
    this.#beginBacklog({ points, roundsMax: catchUpRoundsMax });
    void this.#runRounds();
  }

  /**
   * The watcher has read everything that a periodic round asked for. Its bookmark must follow all of that.
   *
   * Safety: such a round may have begun before the stream did. Clients take any bookmark after the opening one to cover
   * the start of the stream, and to end a backlog, so a stream that catches up sends only its own.
   */
  bookmark(): void {
    if (this.#isBacklog || this.#remainder !== undefined) return;
    this.#bookmarkAfter ??= this.order.arrivals;
    this.#send();
  }

  add(arriving: ArrivingPart): void {
    const part = this.order.add(arriving);
    if (part === undefined) return;
    this.#added.push(part);
    this.#heldBytes += bytesOfPart(part);
  }

  /**
   * Call it when the page's parts are added, and the watcher's position has advanced. A write waits for the shares that
   * were prepared before it, and the page says which of those may still come. One without entries says nothing.
   */
  endPage(partition: PartitionId, page: ChangesPage): void {
    const { entries, through, locked, lockedSince = 0, finishedThrough = through.index } = page;
    if (!this.#ports.hasParticipants()) this.order.finishedThrough(partition, through.index);
    else if (entries.length > 0) {
      const unlockedThrough = locked?.overlaps(this.#watcher.keys) === true ? lockedSince - 1 : Infinity;
      this.order.finishedThrough(partition, Math.min(finishedThrough, unlockedThrough));
    }
    this.#send();
  }

  /** Sends what can be sent. */
  #send(): void {
    this.#wake();
    while (!this.#isBlocked && !this.#watcher.ended && this.#maybeSendNext());
    if (this.#watcher.ended) return;
    this.#countHeld();
    void this.#runRounds();
  }

  evict(end: WatchEnd): void {
    this.#watcher.end(end);
    this.close();
  }

  /** Call it when the watcher has ended. */
  close(): void {
    const { budget } = this.#ports;
    for (const { changes } of this.#counted) budget.release(changes);
    this.#counted.clear();
    budget.holders.delete(this);
    this.order.clear();
    this.#wake();
  }

  #maybeSendNext(): boolean {
    const watcher = this.#watcher;
    if (this.#bookmarkAfter !== undefined && this.order.hasSent(this.#bookmarkAfter)) {
      this.#bookmarkAfter = undefined;
      this.#isBacklog = false;
      watcher.sink.bookmark(watcher.cursor());
    }
    const isSyncDue = this.#remainder !== undefined;
    const parts = this.#remainder === undefined ? this.order.next() : this.#remainder();
    if (parts === undefined || (parts.length > 0 && !this.#maybeSend(parts, isSyncDue))) return false;
    if (isSyncDue) {
      this.#remainder = undefined;
      watcher.sink.synced(watcher.cursor());
    }
    return true;
  }

  #maybeSend(parts: readonly HeldPart[], isSyncDue: boolean): boolean {
    const watcher = this.#watcher;
    const { buffers, budget } = this.#ports;
    if (
      !buffers.maybeAdmitAll(
        watcher,
        parts.flatMap(({ changes }) => changes),
      )
    ) {
      void this.#waitForReader();
      return false;
    }
    this.order.markSent(parts);
    for (const part of parts) {
      this.#heldBytes -= bytesOfPart(part);
      if (this.#counted.delete(part)) budget.release(part.changes);
    }
    // Even a change that has just come from a feed can overtake the older ones of a partition in which the watcher lags.
    if (!isSyncDue && !this.#isBacklog && watcher.isLagging) this.#beginBacklog({ roundsMax: catchUpRoundsMax });
    watcher.sink.transaction?.(parts, watcher.cursor({ isSyncDue }), { isBacklog: this.#isBacklog });
    return true;
  }

  #beginBacklog(catchUp: CatchUpPlan): void {
    this.#catchUp = catchUp;
    this.#isBacklog = true;
    // A periodic bookmark that is still due would end the backlog too early.
    this.#bookmarkAfter = undefined;
  }

  async #waitForReader(): Promise<void> {
    this.#isBlocked = true;
    await this.#ports.buffers.waitForSpace(this.#watcher);
    this.#isBlocked = false;
    this.#send();
  }

  #countHeld(): void {
    const { budget } = this.#ports;
    const held = this.#added.filter(({ isSent }) => !isSent);
    this.#added = [];
    if (held.length === 0) return;
    for (const part of held) {
      this.#counted.add(part);
      budget.hold(part.changes);
    }
    budget.holders.add(this);
    budget.enforce();
  }

  /** A blocked stream begins none for its held changes: it cannot read the pages that a round would wait for. */
  async #runRounds(): Promise<void> {
    if (this.#isRunningRounds) return;
    this.#isRunningRounds = true;
    while (!this.#watcher.ended) {
      if (this.#catchUp !== undefined) await this.#catchUpRounds(this.#catchUp);
      else if (this.order.isEmpty || this.#isBlocked) break;
      else {
        await this.#round(undefined);
        this.#send();
      }
    }
    this.#isRunningRounds = false;
  }

  /**
   * Runs rounds until one brings no change, and then makes the bookmark or `synced` due.
   *
   * Safety: the leaders report their positions at different times, so one round can bring a write and miss an earlier
   * one in another partition. A round that brings nothing proves more. Every change that has arrived was committed before
   * it began, and every change that was committed by then has arrived. They add up to the store's state at that instant.
   * They are also all complete, so they are sent, with the bookmark or `synced`, before the watcher can add another.
   *
   * The events of a single partition are in order, and need no such proof. If the last round still brings changes, the
   * state has every write that was committed before that round, and some of the later ones.
   */
  async #catchUpRounds({ points, roundsMax }: CatchUpPlan): Promise<void> {
    const { order } = this;
    const watcher = this.#watcher;
    for (let count = 1; ; count += 1) {
      const { arrivals } = order;
      await this.#round(count === 1 ? points : undefined);
      if (order.arrivals === arrivals || watcher.partitionCount === 1 || count === roundsMax || watcher.ended) break;
      this.#send();
    }
    this.#catchUp = undefined;
    if (this.#remainder === undefined) this.#bookmarkAfter = order.arrivals;
    else this.#remainder = order.remainder();
    this.#send();
  }

  async #round(points: ReadonlyMap<PartitionId, ChangePoint> | undefined): Promise<void> {
    const progress = (): Promise<void> => (this.#progress ??= Promise.withResolvers()).promise;
    this.order.beginRound();
    await this.#ports.rounds.run(this.#watcher, progress, points);
    this.order.finishRound();
  }

  #wake(): void {
    this.#progress?.resolve();
    this.#progress = undefined;
  }
}

function bytesOfPart({ changes }: HeldPart): number {
  return changes.reduce((bytes, change) => bytes + bytesOfChange(change), 0);
}
