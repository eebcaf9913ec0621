/**
 * Sends a watcher the current entries, one page at a time, while its position in the log keeps advancing.
 *
 * Invariant: the watcher has received exactly the state of the keys below `watcher.unlisted` as of its position. Every
 * cursor holds both, so a listing resumes on any node without a gap or a repeat. Each step:
 *
 * 1. Reads the next page. The reads are linearizable, so they are at or after the position.
 * 2. Asks the leaders for their current positions, which are at or after the reads.
 * 3. Advances to those. A change to a listed key is delivered, a change within the page is applied to the page, and a
 *    change beyond it is dropped, because a later page will read its result.
 * 4. Sends the page.
 *
 * Safety: the page was read between the old and the new position. A key that changed in that interval now has its last
 * change, and any other key had one state throughout. So the page is exact at the new position, and every later event is
 * newer than the listed entry. Memory is one page, and the log is needed for one step, however long the listing takes.
 */
import type { KvOutcome } from '../../cluster/routing/requests.ts';
import type { WatchConfig } from '../../config/config.ts';
import type { Clock } from '../../ports/clock.ts';
import type { PartitionId } from '../../ports/ids.ts';
import type { ChangePoint } from '../../replica/change-log.ts';
import type { ChangeSource } from './change-source.ts';
import type { ListingPage, ReadListingPage } from './listing-page.ts';
import type { Watcher } from './watcher.ts';

export interface ListingPorts {
  readonly read: ReadListingPage;
  readonly source: Pick<ChangeSource, 'poll'>;
  readonly clock: Clock;
  readonly limits: Pick<WatchConfig, 'contactMs' | 'retryMs'>;
  /** A position at or after every entry that was committed before the call. Reads wait for locks by themselves. */
  readonly point: (partition: PartitionId, deadlineAt: number) => Promise<KvOutcome>;
  readonly partitionOf: (key: Uint8Array) => PartitionId;
  /** Whether the watcher's buffer is full. */
  readonly isFull: (watcher: Watcher) => boolean;
}

/** Each holds one page of changes while it waits for a slow reader. */
const partitionsAtOnce = 8;

export class Listing {
  readonly #watcher: Watcher;
  readonly #ports: ListingPorts;

  constructor(watcher: Watcher, ports: ListingPorts) {
    this.#watcher = watcher;
    this.#ports = ports;
  }

  /** Resolves when the watcher has been sent `synced`, or has ended. */
  async run(): Promise<void> {
    const watcher = this.#watcher;
    while (watcher.unlisted !== undefined && (await this.#waitForRoom())) {
      const page = await this.#ports.read(watcher.unlisted);
      if (page.type !== 'page') return watcher.end(page);
      try {
        await this.#advance(page);
        await this.#send(page);
      } finally {
        page.release();
      }
    }
  }

  async #advance(page: ListingPage): Promise<void> {
    const { clock, limits, point } = this.#ports;
    const deadlineAt = clock.monotonicMs() + limits.contactMs;
    const partitions = [...this.#watcher.partitions()];
    const goals = await Promise.all(partitions.map(async (id) => [id, await point(id, deadlineAt)] as const));
    const remaining = goals.values();
    const work = async (): Promise<void> => {
      for (const [partition, outcome] of remaining) {
        if (outcome.type === 'point') await this.#advanceTo(partition, outcome.point, page);
        else this.#watcher.end({ type: 'failed', outcome });
      }
    };
    await Promise.all(Array.from({ length: partitionsAtOnce }, work));
  }

  async #advanceTo(partition: PartitionId, goal: ChangePoint, page: ListingPage): Promise<void> {
    const watcher = this.#watcher;
    const { source, clock, limits, isFull } = this.#ports;
    if (goal.incarnation !== watcher.at(partition).incarnation) {
      return watcher.end({ type: 'too_old', detail: `partition ${partition} was force-recovered or restored` });
    }
    let progressAt = clock.monotonicMs();
    while (!watcher.ended && watcher.at(partition).index < goal.index) {
      // The leader is asked first, because a follower may not have applied the goal yet.
      const found = await source.poll(partition, watcher.at(partition), { waitMs: 0, distrustLocal: true });
      if (found.type === 'too_old') return watcher.end(found);
      if (found.type === 'changes' && found.through.index > watcher.at(partition).index) {
        for (const change of found.entries.flatMap(({ changes }) => changes)) {
          const refused = page.apply(change);
          if (refused !== undefined) return watcher.end(refused);
        }
        // The page now reflects all of these entries, so the position must pass them all too.
        let delivered = false;
        while (!delivered && (await this.#waitForRoom())) {
          delivered = watcher.tell(partition, found.entries, found.through, isFull);
        }
        progressAt = clock.monotonicMs();
      } else if (clock.monotonicMs() - progressAt > limits.contactMs) {
        const detail = `No replica returned the changes of partition ${partition} for ${limits.contactMs} ms`;
        watcher.end({ type: 'no_contact', detail });
      } else await this.#pause();
    }
  }

  async #send(page: ListingPage): Promise<void> {
    const watcher = this.#watcher;
    const { isFull, partitionOf } = this.#ports;
    for (const put of page.puts()) {
      if (isFull(watcher)) await this.#waitForRoom();
      if (watcher.ended) return;
      watcher.list(put, partitionOf(put.key));
    }
    if (!watcher.ended) watcher.finishPage(page.next);
  }

  /** Returns false if the watcher has ended. */
  async #waitForRoom(): Promise<boolean> {
    const watcher = this.#watcher;
    const mustWait = (): boolean => !watcher.ended && this.#ports.isFull(watcher);
    while (mustWait()) {
      await watcher.sink.drained();
      // The buffers of other watchers can keep this one full after it has drained.
      if (mustWait()) await this.#pause();
    }
    return !watcher.ended;
  }

  #pause(): Promise<void> {
    const { clock, limits } = this.#ports;
    return new Promise((resolve) => void clock.after(limits.retryMs, resolve));
  }
}
