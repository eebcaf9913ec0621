/**
 * What a node knows about the scrubs of its partitions: when the last one ended, and how far the current one has come.
 * Every replica keeps this, so that any leader can continue, and any replica can report a scrub as overdue. It is not
 * stored: a node that starts learns it from its peers. It decides only when and where scrubs read, never a verdict.
 */
import type { Clock } from '../../base/clock.ts';
import type { ScrubConfig } from '../../config/config.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { OverdueScrub, ScrubReadings } from '../../core/ports/meters.ts';
import type { ScrubPosition } from './slices.ts';

/** Times are on the monotonic clock. */
export interface SharedHistory {
  /** Since when any replica has kept this history. */
  readonly keptSince: number;
  readonly endedAt: number | undefined;
  /** Present during a scrub of several slices. */
  readonly position: (ScrubPosition & { readonly reachedAt: number }) | undefined;
}

interface PartitionHistory {
  shared: SharedHistory;
  /** When the local replica was last compared, or else when it started. */
  comparedAt: number;
  /** Why the last round failed, or left out the local replica. */
  problem: string | undefined;
}

/** The end of a round, as one replica sees it. */
export interface RoundReport {
  /** `ended` if the whole scrub has ended, and undefined if the round has brought it no further. */
  readonly reached: ScrubPosition | 'ended' | undefined;
  /** Whether the local replica has finished its digest. */
  readonly tookPart: boolean;
  readonly problem: string | undefined;
}

export class ScrubHistory {
  readonly #clock: Clock;
  readonly #limits: Pick<ScrubConfig, 'everyMs' | 'retryMs'>;
  readonly #partitions = new Map<PartitionId, PartitionHistory>();

  constructor(clock: Clock, limits: Pick<ScrubConfig, 'everyMs' | 'retryMs'>) {
    this.#clock = clock;
    this.#limits = limits;
  }

  of(partition: PartitionId): SharedHistory {
    return this.#historyOf(partition).shared;
  }

  record(partition: PartitionId, { reached, tookPart, problem }: RoundReport): void {
    const history = this.#historyOf(partition);
    const now = this.#clock.monotonicMs();
    history.problem = problem;
    if (reached === undefined) return;
    if (tookPart) history.comparedAt = now;
    history.shared =
      reached === 'ended'
        ? { ...history.shared, endedAt: now, position: undefined }
        : { ...history.shared, position: { ...reached, reachedAt: now } };
  }

  /** Adds what another replica knows. */
  merge(partition: PartitionId, theirs: SharedHistory): void {
    const history = this.#partitions.get(partition);
    if (history === undefined) return;
    const ours = history.shared;
    const endedAt = isLater(theirs.endedAt, ours.endedAt) ? theirs.endedAt : ours.endedAt;
    const { position } = isLater(theirs.position?.reachedAt, ours.position?.reachedAt) ? theirs : ours;
    history.shared = {
      keptSince: Math.min(ours.keptSince, theirs.keptSince),
      endedAt,
      position: isLater(position?.reachedAt, endedAt) ? position : undefined,
    };
  }

  forget(partition: PartitionId): void {
    this.#partitions.delete(partition);
  }

  readings(partitions: readonly PartitionId[]): ScrubReadings {
    const { everyMs } = this.#limits;
    if (everyMs === 0) return { everyMs, overdue: [], unscrubbed: 0 };
    const overdue = partitions.flatMap((partition) => this.#overdue(partition) ?? []);
    const unscrubbed = partitions.filter((partition) => this.of(partition).endedAt === undefined).length;
    return { everyMs, overdue: overdue.sort((one, other) => other.ageMs - one.ageMs), unscrubbed };
  }

  /** A scrub is due after one interval, and gets another one and a retry to end. */
  #overdue(partition: PartitionId): OverdueScrub | undefined {
    const { everyMs, retryMs } = this.#limits;
    const { shared, comparedAt, problem } = this.#historyOf(partition);
    const now = this.#clock.monotonicMs();
    const allowedMs = 2 * (everyMs + retryMs);
    const detail = problem === undefined ? {} : { detail: problem };
    const ageMs = Math.round(now - (shared.endedAt ?? shared.keptSince));
    if (ageMs > allowedMs) {
      const advances = problem === undefined && isLater(shared.position?.reachedAt, now - everyMs - retryMs);
      return { partition, ageMs, cause: advances ? 'slow' : 'failing', ...detail };
    }
    if (now - comparedAt <= allowedMs) return undefined;
    return { partition, ageMs: Math.round(now - comparedAt), cause: 'left_out', ...detail };
  }

  #historyOf(partition: PartitionId): PartitionHistory {
    return this.#partitions.getOrInsertComputed(partition, () => {
      const now = this.#clock.monotonicMs();
      const shared = { keptSince: now, endedAt: undefined, position: undefined };
      return { shared, comparedAt: now, problem: undefined };
    });
  }
}

/** Any time is later than none. */
function isLater(time: number | undefined, than: number | undefined): boolean {
  return (time ?? -Infinity) > (than ?? -Infinity);
}
