/**
 * Takes cuts (`../backup/cut.ts`) for the readers of ranges that keep changing. A cut pauses the writes of all
 * partitions, so one serves every reader that is waiting, and `PauseBudget` spaces them out. The readers of all nodes
 * wait at the leader of the first partition.
 *
 * Safety: a reader gets only a cut that began after it arrived. An earlier one could lack a write that was acknowledged
 * before its call.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import type { PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { BackupCoordinator } from '../backup/coordinator.ts';
import type { Cut } from '../backup/cut.ts';
import { isRefusal } from '../refusal.ts';
import type { JoinCutRequest, CutResponse } from './messages.ts';
import { PauseBudget } from './pause-budget.ts';

export interface SharedCutsPorts {
  readonly backups: Pick<BackupCoordinator, 'planCut' | 'defaultPauseMs'>;
  readonly map: Pick<PartitionMap, 'partitions' | 'partition'>;
  /** Closes the views of these instants on all nodes. */
  readonly releaseViews: (ids: readonly string[]) => void;
  readonly clock: Clock;
  readonly drawId: () => string;
  readonly frameBytesMax: number;
  readonly onFailure: (error: unknown) => void;
}

interface WaitingReader {
  readonly request: JoinCutRequest;
  readonly respond: (response: CutResponse) => void;
}

/** The leaders open the views while their writes are paused. Further readers wait for the next cut. */
const viewsPerCutMax = 2048;
const leadersTimeoutMs = 2000;
/** An attempt that fails at once costs no pause, as while a backup or a split holds a partition. */
const retryDelayMs = 20;

export class SharedCuts {
  readonly counts = { taken: 0, failed: 0, pausedMs: 0 };
  readonly #ports: SharedCutsPorts;
  readonly #budget: PauseBudget;
  /** In order of arrival. */
  readonly #waiting = new Set<WaitingReader>();
  #isRunning = false;

  constructor(ports: SharedCutsPorts) {
    this.#ports = ports;
    this.#budget = new PauseBudget(ports.clock);
  }

  join(request: JoinCutRequest): Promise<CutResponse> {
    const { clock, onFailure } = this.#ports;
    return new Promise((resolve) => {
      const respond = (response: CutResponse): void => {
        cancelTimer();
        this.#waiting.delete(reader);
        resolve(response);
      };
      const reader = { request, respond };
      const cancelTimer = clock.after(request.timeoutMs, () => respond(null));
      this.#waiting.add(reader);
      if (!this.#isRunning) this.#run().catch(onFailure);
    });
  }

  stop(): void {
    for (const { respond } of this.#waiting) respond(null);
  }

  async #run(): Promise<void> {
    const { backups, clock } = this.#ports;
    this.#isRunning = true;
    while (this.#waiting.size > 0) {
      const waitMs = this.#budget.waitMs();
      if (waitMs > 0) await sleep(clock, waitMs);
      const cut = await backups.planCut(clock.monotonicMs() + leadersTimeoutMs);
      // The readers' own nodes find out which partition is unavailable, and whether their range needs it.
      if (isRefusal(cut)) this.stop();
      else if (!(await this.#serveWith(cut))) await sleep(clock, retryDelayMs);
    }
    this.#isRunning = false;
  }

  /** Resolves with false if the attempt has failed. */
  async #serveWith(cut: Cut): Promise<boolean> {
    const { backups, map, releaseViews, clock, drawId } = this.#ports;
    // Safety: each attempt has new names. Two attempts can amend the same state with different transactions.
    const joined = this.#nextReaders().map((reader) => ({ reader, id: drawId() }));
    if (joined.length === 0) return true;
    const readers = joined.map(({ reader: { request }, id }) => {
      return { id, owner: request.owner, from: request.from, to: request.to };
    });
    const pauseMs = backups.defaultPauseMs();
    const beganAt = clock.monotonicMs();
    const failure = await cut.take(pauseMs, readers);
    cut.release();
    const pausedMs = Math.min(pauseMs, clock.monotonicMs() - beganAt);
    this.#budget.charge(pausedMs);
    this.counts.pausedMs += pausedMs;
    this.counts[failure === undefined ? 'taken' : 'failed'] += 1;
    const unwanted = joined.filter(({ reader }) => failure !== undefined || !this.#waiting.has(reader));
    if (unwanted.length > 0) releaseViews(unwanted.map(({ id }) => id));
    if (failure !== undefined) return false;
    const parts = cut.partitions
      .map(({ partition, generation, children = [], mark: { index, logTime } }) => {
        const position = { generation, index, logTime };
        return { partition, splits: children.length, position, holder: cut.sourceOf(partition) };
      })
      .sort((one, other) => (map.partition(one.partition)?.from ?? 0) - (map.partition(other.partition)?.from ?? 0));
    for (const { reader, id } of joined) reader.respond({ name: id, parts });
    return true;
  }

  /** The first reader always fits. */
  #nextReaders(): WaitingReader[] {
    const { map, frameBytesMax } = this.#ports;
    const readers: WaitingReader[] = [];
    let bytes = 0;
    for (const reader of this.#waiting) {
      const { from, to } = reader.request;
      bytes += from.length + (to?.length ?? 0);
      const isFull = bytes > frameBytesMax / 4 || (readers.length + 1) * map.partitions.length > viewsPerCutMax;
      if (isFull && readers.length > 0) break;
      readers.push(reader);
    }
    return readers;
  }
}
