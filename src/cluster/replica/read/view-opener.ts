/**
 * Answers the `view` read once leadership is confirmed: it opens a view of a range, and tells whether the range is as it
 * was in an earlier state. `server/service/snapshots/snapshots.ts` has the protocol.
 *
 * Safety: the view is opened in a turn in which no key of the range is locked. The transaction of a lock may already be
 * acknowledged, and a view without its writes could show later ones.
 */
import { isKeyWithin, type KeyBounds } from '../../../core/kv/key-bounds.ts';
import { isRestoring } from '../../../core/kv/restore-record.ts';
import type { Storage } from '../../../core/ports/storage.ts';
import { coversRange } from '../lineage.ts';
import type { ReplicaOutcome } from '../outcomes.ts';
import type { OpenedView, ViewQuery, ViewResult, Waiting } from '../pending.ts';
import type { RangeChecks } from './range-checks.ts';
import type { RangeReadsOptions } from './range-reads.ts';

type WaitingViewRead = Waiting<ReplicaOutcome>;

export interface ViewOpenerOptions extends Omit<RangeReadsOptions, 'storage'> {
  readonly storage: Pick<Storage, 'expiringKeys'>;
  readonly hasExpiringKeys: () => boolean;
  readonly openRangeView: (bounds: KeyBounds) => OpenedView;
}

interface ViewOpenerParts {
  readonly checks: RangeChecks;
  /** Commits the current log time. Resolves with undefined unless that failed. */
  readonly commitTime: (read: WaitingViewRead) => Promise<ReplicaOutcome | undefined>;
}

/** If more keys of the partition expire within a period, one of them is assumed to be in the range. */
const expiriesReadMax = 256;

export class ViewOpener {
  readonly #options: ViewOpenerOptions;
  readonly #parts: ViewOpenerParts;

  constructor(options: ViewOpenerOptions, parts: ViewOpenerParts) {
    this.#options = options;
    this.#parts = parts;
  }

  answer(query: ViewQuery, read: WaitingViewRead): void {
    const { outcomes, onFailure } = this.#options;
    void this.#open(query, read)
      .catch((error: unknown) => {
        // Any other error means that storage has failed or closed, which stops the node.
        if (error instanceof Error && error.name === 'StorageCorruption') onFailure(error);
        return outcomes.notLeader();
      })
      .then(read.answer);
  }

  async #open(query: ViewQuery, read: WaitingViewRead): Promise<ReplicaOutcome> {
    const { outcomes, locks, now, appliedTime, hasExpiringKeys } = this.#options;
    // A view has the applied time. Like any read, it must omit the keys whose TTL ended before the read began.
    const beganAt = now();
    if (hasExpiringKeys() && (await this.#mayExpire(query.bounds, { after: appliedTime(), through: beganAt }))) {
      while (appliedTime() < beganAt) {
        const failure = await this.#parts.commitTime(read);
        if (failure !== undefined) return failure;
      }
    }
    if (!this.#options.leads()) return outcomes.notLeader();
    const result = await new Promise<ViewResult | ReplicaOutcome>((resolve) => {
      const answer = (outcome: ReplicaOutcome): void => {
        const isStalled = outcome.type === 'conflict' && outcome.stalled === true;
        resolve(isStalled ? (this.#refusal(query) ?? { type: 'locked', position: this.#options.position() }) : outcome);
      };
      const request = { deadlineAt: read.deadlineAt, failOnStall: true, answer };
      locks.whenRangeUnlocked(query.bounds, request, () => resolve(this.#openUnlocked(query, read)));
    });
    if (!('position' in result)) return result;
    query.onResult(result);
    return { type: 'point', origin: outcomes.origin(), point: result.position };
  }

  async #openUnlocked(query: ViewQuery, { deadlineAt }: WaitingViewRead): Promise<ViewResult | ReplicaOutcome> {
    const refusal = this.#refusal(query);
    if (refusal !== undefined) return refusal;
    const { bounds, since } = query;
    const position = this.#options.position();
    const opened = this.#options.openRangeView(bounds);
    let isWanted = false;
    try {
      isWanted =
        since === undefined ||
        (!(await this.#mayHaveExpired(opened, bounds, {
          after: since.logTime,
          through: this.#options.appliedTime(),
        })) &&
          // A scan that has lost a view depends on this check, so it reads as much log as there is.
          (await this.#parts.checks.isUnchanged(
            bounds,
            { since, applied: position },
            { deadlineAt, bytesMax: Infinity },
          )));
    } finally {
      if (!isWanted) opened.view.close();
    }
    if (isWanted) return { type: 'opened', position, opened };
    return this.#options.leads() ? { type: 'changed', position } : this.#options.outcomes.notLeader();
  }

  #refusal(query: ViewQuery): ReplicaOutcome | undefined {
    const { outcomes, state, leads, range } = this.#options;
    if (!leads()) return outcomes.notLeader();
    if (!coversRange(range(), query)) return outcomes.moved();
    return isRestoring(state.restoreRecord()) ? outcomes.restoring() : undefined;
  }

  /**
   * Call it in the turn that opens the view. The log does not show a key that has expired but is not removed yet.
   *
   * Safety: the index of expiry times is read later than the view was opened. A key of the range that has left it
   * meanwhile has pinned the view.
   */
  async #mayHaveExpired({ view }: OpenedView, bounds: KeyBounds, period: ExpiryPeriod): Promise<boolean> {
    if (!this.#options.hasExpiringKeys() || period.after >= period.through) return false;
    return (await this.#mayExpire(bounds, period)) || view.pinnedBytes !== undefined;
  }

  async #mayExpire(bounds: KeyBounds, { after, through }: ExpiryPeriod): Promise<boolean> {
    if (after >= through) return false;
    const { storage, partition } = this.#options;
    // No key is empty, so this position precedes all keys of its time.
    const range = { after: { at: after + 1, name: Buffer.alloc(0) }, through, limit: expiriesReadMax };
    const keys = await storage.expiringKeys(partition, range);
    return keys.length === expiriesReadMax || keys.some(({ key }) => isKeyWithin(key, bounds));
  }
}

/** Log times in ms. */
interface ExpiryPeriod {
  readonly after: number;
  readonly through: number;
}
