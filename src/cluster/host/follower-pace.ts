/**
 * Whether a follower keeps up with its leader. Lag is measured in time, because a healthy follower is many entries
 * behind under heavy writes or at a distance, and a single entry can take a thin link minutes.
 *
 * The follower is given the commit index as a target, and a new one whenever it has reached the last. Time is counted
 * in samples, so that a pause of the leader is not held against it.
 */
import type { ProgressStatus } from '../../core/raft/types.ts';

export const sampleMs = 250;
/** A follower that takes longer than this to reach a target lags. */
const lagSamplesMax = 5000 / sampleMs;
/** It has caught up once it reaches one within this time. The gap between the two limits prevents flapping. */
const catchUpSamplesMax = 2000 / sampleMs;

/** `unconfirmed`: the follower has not reached a target since the election or since its restart. */
export type FollowerSyncState = 'in_sync' | 'unconfirmed' | 'lagging';

type FollowerPosition = Pick<ProgressStatus, 'matchIndex' | 'state'>;

export class FollowerPace {
  #pace: FollowerSyncState = 'unconfirmed';
  #targetIndex: number | undefined;
  #samples = 0;

  sample(position: FollowerPosition, { commitIndex, isAway }: { commitIndex: number; isAway: boolean }): void {
    const { matchIndex } = position;
    this.#pace = this.at(position, commitIndex);
    this.#targetIndex ??= commitIndex;
    this.#samples += 1;
    if (matchIndex > 0 && matchIndex >= this.#targetIndex) {
      this.#targetIndex = commitIndex;
      this.#samples = 0;
    }
    // A follower that misses entries while it is away must catch up before it counts again.
    if (this.#samples > lagSamplesMax || (isAway && matchIndex < commitIndex)) this.#pace = 'lagging';
  }

  /** Takes the follower's progress since the last sample into account. */
  at({ matchIndex, state }: FollowerPosition, commitIndex: number): FollowerSyncState {
    if (state === 'snapshot') return 'lagging';
    if (matchIndex === 0) return this.#pace === 'lagging' ? 'lagging' : 'unconfirmed';
    const isInTime = matchIndex >= (this.#targetIndex ?? commitIndex) && this.#samples < catchUpSamplesMax;
    return isInTime || matchIndex >= commitIndex ? 'in_sync' : this.#pace;
  }
}
