/**
 * Sends a watcher the current entries, one page at a time, while its position in the log keeps advancing.
 *
 * Invariant: the watcher has received exactly the state of the keys below `watcher.unlisted` as of its position. Every
 * cursor holds both, so a listing resumes on any node without a gap or a repeat. Each step:
 *
 * 1. Reads the next page. The reads are linearizable, so they are at or after the position.
 * 2. Advances in each partition to the position of the page's last read there. A change to a listed key is delivered, a
 *    change within the page is applied to the page, and a change beyond it is dropped, because a later page will read
 *    its result.
 * 3. Sends the page.
 *
 * Safety: the page was read between the old and the new position. A key that changed in that interval now has its last
 * change, and any other key had one state throughout. So the page is exact at the new position, and every later event
 * is newer than the listed entry. Memory is one page, and the log is needed for only one step at a time.
 *
 * A page omits the keys that have expired but are not removed yet. No entry can renew such a key, so its next event is
 * a put, or an `expire` that finds nothing to remove.
 *
 * The invariant holds after every event, so a step can stop anywhere. It does when its reader is slow and other
 * listings wait for memory: the page is dropped, and the next step reads the rest of it again.
 */
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { WatchConfig } from '../../../config/config.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ChangePoint } from '../../../cluster/replica/change-log.ts';
import type { WatchBuffers } from './buffers.ts';
import type { CatchUpReads } from './catch-up-reads.ts';
import type { ListingPage, ReadListingPage } from './listing-page.ts';
import type { WatchReadSlot, ReadBudget } from './read-budget.ts';
import type { Watcher } from './watcher.ts';

export interface ListingPorts {
  readonly read: ReadListingPage;
  readonly catchUp: CatchUpReads;
  readonly buffers: WatchBuffers;
  /** Limits the pages of all listings. Undefined for a listing that is exempt. */
  readonly readBudget: ReadBudget | undefined;
  readonly clock: Clock;
  readonly limits: Pick<WatchConfig, 'contactMs' | 'retryMs'>;
  /** A position at or after every entry that was committed before the call. Reads wait for locks by themselves. */
  readonly point: (partition: PartitionId, deadlineAt: number) => Promise<KvOutcome>;
  readonly partitionOf: (key: Uint8Array) => PartitionId;
}

export class Listing {
  readonly #watcher: Watcher;
  readonly #ports: ListingPorts;
  #isPageDropped = false;

  constructor(watcher: Watcher, ports: ListingPorts) {
    this.#watcher = watcher;
    this.#ports = ports;
  }

  /** Resolves when the watcher has been sent `synced`, or has ended. */
  async run(): Promise<void> {
    const watcher = this.#watcher;
    const { buffers, readBudget } = this.#ports;
    while (watcher.unlisted !== undefined && !watcher.ended) {
      await buffers.waitForSpace(watcher);
      const slot = await readBudget?.take();
      try {
        await this.#step(watcher.unlisted, slot);
      } finally {
        slot?.release();
      }
    }
  }

  async #step(from: Uint8Array, slot: WatchReadSlot | undefined): Promise<void> {
    this.#isPageDropped = false;
    if (this.#isStepOver()) return;
    const page = await this.#ports.read(from);
    if (page.type !== 'page') return this.#watcher.end(page);
    slot?.hold(page.bytes);
    try {
      this.#skipToFirstReads(page);
      await this.#advance(page);
      await this.#send(page);
    } finally {
      page.release();
    }
  }

  /**
   * Saves the first page the log between the start of the watch and its reads.
   *
   * Safety: while no key is listed, the invariant holds at any position. But only a parent's log leads the watcher to a
   * child, so nothing is skipped if the page has read a partition that the watcher lacks.
   */
  #skipToFirstReads({ spans }: ListingPage): void {
    const watcher = this.#watcher;
    if (watcher.hasListed || [...spans.keys()].some((partition) => !watcher.has(partition))) return;
    for (const [partition, { first }] of spans) {
      if (first?.generation === watcher.at(partition).generation)
        watcher.deliver(partition, { entries: [], through: first });
    }
  }

  /** A partition may lead the watcher to a child, whose changes the page needs too. */
  async #advance(page: ListingPage): Promise<void> {
    const { clock, limits } = this.#ports;
    const advanced = new Set<PartitionId>();
    for (;;) {
      const partitions = [...this.#watcher.partitions()].filter((partition) => !advanced.has(partition));
      if (partitions.length === 0 || this.#isStepOver()) return;
      const deadlineAt = clock.monotonicMs() + limits.contactMs;
      // `CatchUpReads` limits the memory of these reads.
      await Promise.all(partitions.map((partition) => this.#advanceIn(partition, page, deadlineAt)));
      for (const partition of partitions) advanced.add(partition);
    }
  }

  /**
   * A read shows its partition at exactly the position that it reports. If the page has none, as after a split, the
   * leader's current position is at or after the reads too.
   */
  async #advanceIn(partition: PartitionId, page: ListingPage, deadlineAt: number): Promise<void> {
    const lastRead = page.spans.get(partition)?.last;
    if (lastRead !== undefined) return this.#advanceTo(partition, lastRead, page);
    const outcome = await this.#ports.point(partition, deadlineAt);
    if (outcome.type === 'point') await this.#advanceTo(partition, outcome.point, page);
    else this.#watcher.end({ type: 'failed', outcome });
  }

  async #advanceTo(partition: PartitionId, goal: ChangePoint, page: ListingPage): Promise<void> {
    const watcher = this.#watcher;
    const { clock, limits } = this.#ports;
    if (goal.generation !== watcher.at(partition).generation) {
      return watcher.end({ type: 'too_old', detail: `partition ${partition} was force-recovered or restored` });
    }
    let goalIndex = goal.index;
    let progressAt = clock.monotonicMs();
    while (!this.#isStepOver() && watcher.has(partition) && watcher.at(partition).index < goalIndex) {
      const applied = await this.#applyChanges(partition, page);
      if (applied !== undefined) {
        // Safety: the page reflects these entries, so the position must pass them all. Those that were not delivered
        // are read and applied again, in order, which ends in the same page.
        goalIndex = Math.max(goalIndex, applied.index);
        if (watcher.has(partition) && watcher.at(partition).index < applied.index) await this.#waitForSpace();
        progressAt = clock.monotonicMs();
      } else if (clock.monotonicMs() - progressAt > limits.contactMs) {
        const detail = `No replica returned the changes of partition ${partition} for ${limits.contactMs} ms`;
        watcher.end({ type: 'no_contact', detail });
      } else if (!watcher.ended) await this.#pause();
    }
  }

  /** Applies the next changes to the page, and delivers as many as fit. Returns the end of them, if there were any. */
  async #applyChanges(partition: PartitionId, page: ListingPage): Promise<ChangePoint | undefined> {
    const watcher = this.#watcher;
    const { catchUp, buffers } = this.#ports;
    // The leader is asked first, because a follower may not have applied the goal yet.
    const found = await catchUp.read(partition, watcher.at(partition), watcher.keys, true);
    if (found.type === 'too_old') watcher.end(found);
    if (found.type !== 'changes' || found.through.index <= watcher.at(partition).index) return undefined;
    for (const change of found.entries.flatMap(({ changes }) => changes)) {
      const refused = page.apply(change);
      if (refused !== undefined) watcher.end(refused);
    }
    if (watcher.ended) return undefined;
    watcher.deliver(partition, found, buffers);
    watcher.followChildren(partition, found.lineage);
    return found.through;
  }

  async #send(page: ListingPage): Promise<void> {
    const watcher = this.#watcher;
    const { buffers, partitionOf } = this.#ports;
    const list = watcher.beginPage();
    for (const put of page.puts()) {
      while (!this.#isStepOver() && !buffers.maybeAdmit(watcher, put)) await this.#waitForSpace();
      if (this.#isStepOver()) return;
      list(put, partitionOf(put.key));
    }
    if (!this.#isStepOver()) watcher.finishPage(page.next);
  }

  /** Drops the page instead if the reader is slow while other listings wait. */
  async #waitForSpace(): Promise<void> {
    const watcher = this.#watcher;
    const { buffers, readBudget } = this.#ports;
    const space = buffers.waitForSpace(watcher).then(() => true);
    while (!this.#isStepOver() && (await Promise.race([space, this.#pause()])) !== true) {
      if (readBudget?.isContended === true && watcher.sink.queuedBytes() > 0) this.#isPageDropped = true;
    }
  }

  #isStepOver(): boolean {
    return this.#watcher.ended || this.#isPageDropped;
  }

  #pause(): Promise<void> {
    const { clock, limits } = this.#ports;
    return sleep(clock, limits.retryMs);
  }
}
