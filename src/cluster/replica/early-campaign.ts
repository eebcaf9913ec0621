/**
 * Lets the remaining voters skip their election timeouts when the leader's process is known to be gone.
 *
 * They campaign in turn, so that the first has usually won before the second starts. The order differs by partition,
 * which spreads the dead node's leaderships. An attempt can fail because another voter has not noticed the failure yet,
 * or because the vote is split, so it is repeated a few times, at a different interval on each voter.
 */
import { membersOf } from '../../core/raft/configuration.ts';
import type { Raft } from '../../core/raft/raft.ts';
import { noReplica, type ReplicaId, type Term } from '../../core/raft/types.ts';
import type { Clock } from '../../base/clock.ts';
import type { PartitionId } from '../../core/ports/ids.ts';

export interface EarlyCampaignOptions {
  readonly raft: Raft;
  readonly partition: PartitionId;
  readonly self: ReplicaId;
  readonly clock: Clock;
  /** The delay between the campaigns of consecutive voters. */
  readonly delayMs: number;
  /** Added to the delay. A campaign takes two round trips, and one that starts sooner would cut it short. */
  readonly farthestMs?: (() => number) | undefined;
  readonly wake: () => void;
}

/** After these, the election timeout takes over. */
const attemptsMax = 8;

interface PlannedCampaign {
  /** The term of the leader that is gone. */
  readonly term: Term;
  /** Counts from 1. */
  readonly attempt: number;
  /** The delay before the next attempt. It differs between voters. */
  readonly retryMs: number;
  readonly cancel: () => void;
  isTurn: boolean;
}

export class EarlyCampaign {
  readonly #options: EarlyCampaignOptions;
  #planned: PlannedCampaign | undefined;

  constructor(options: EarlyCampaignOptions) {
    this.#options = options;
  }

  /** The process that hosted `members` is gone. Plans a campaign if one of them was the leader. */
  leaderGone(members: readonly ReplicaId[]): void {
    const { raft, farthestMs } = this.#options;
    const leader = members.find((id) => raft.leaderGone(id));
    if (leader === undefined || this.#planned?.term === raft.status().term) return;
    this.cancel();
    const delayMs = this.#options.delayMs + (farthestMs?.() ?? 0);
    const { rank, voters } = this.#rankWithout(leader);
    this.#plan({ term: raft.status().term, attempt: 1, retryMs: (voters + rank) * 2 * delayMs }, rank * delayMs);
  }

  /** Campaigns once its turn has come, unless the leader is back or another one is elected or about to be. */
  maybeCampaign(): void {
    if (this.#planned?.isTurn !== true) return;
    const { raft } = this.#options;
    const { term, attempt, retryMs } = this.#planned;
    this.#planned = undefined;
    const now = raft.status();
    const isDue = attempt === 1 ? raft.leaderIsGone && now.term === term : now.leader === noReplica;
    // A campaign that overlapped this replica's win can still depose it. Until a follower has its first entry, its log
    // is the longest, so the other campaigns cannot win and it must stay ready for another.
    const mayBeDeposed =
      attempt > 1 && now.role === 'leader' && now.progress.every(({ matchIndex }) => matchIndex === 0);
    if (isDue) raft.campaign();
    if ((isDue || mayBeDeposed) && attempt < attemptsMax) this.#plan({ term, attempt: attempt + 1, retryMs }, retryMs);
  }

  #plan(campaign: Pick<PlannedCampaign, 'term' | 'attempt' | 'retryMs'>, inMs: number): void {
    const { clock, wake } = this.#options;
    const planned: PlannedCampaign = {
      ...campaign,
      isTurn: false,
      cancel: clock.after(inMs, () => {
        planned.isTurn = true;
        wake();
      }),
    };
    this.#planned = planned;
  }

  cancel(): void {
    this.#planned?.cancel();
    this.#planned = undefined;
  }

  /** This replica's position among the remaining voters, rotated by the partition number. */
  #rankWithout(leader: ReplicaId): { readonly rank: number; readonly voters: number } {
    const { raft, self, partition } = this.#options;
    const { configuration } = raft.configuration;
    const voters = membersOf(configuration).filter((id) => id !== leader && !configuration.learners.includes(id));
    return { rank: (voters.indexOf(self) + partition) % voters.length, voters: voters.length };
  }
}
