/** A replica's periodic work: Raft's timers, log compaction, sweeps, the first campaign and request deadlines. */
import type { Clock } from '../../base/clock.ts';
import type { Raft } from '../../core/raft/raft.ts';
import type { Applier } from './applier.ts';
import type { CatchUp } from './catch-up/catch-up.ts';
import type { LeaseTimers } from './expiry/lease-timers.ts';
import type { LogClock } from './expiry/log-clock.ts';
import type { Sweeper } from './expiry/sweeper.ts';
import type { ReplicaLeadership } from './leadership.ts';
import type { LogCompactor } from './log-compactor.ts';
import type { LinearizableReads } from './read/linearizable-reads.ts';
import type { Proposals } from './write/proposals.ts';

export interface TicksOptions {
  readonly raft: Pick<Raft, 'tick' | 'campaign' | 'quiesced'>;
  readonly leadership: Pick<ReplicaLeadership, 'leads' | 'role' | 'hasSeenLeader'>;
  readonly compactor: Pick<LogCompactor, 'compactIfDue' | 'preventReplay'>;
  readonly catchUp: Pick<CatchUp, 'tick' | 'heldIndex'>;
  readonly applier: Pick<Applier, 'state' | 'hasExpiring'>;
  readonly sweeper: Pick<Sweeper, 'isDue' | 'sweep'>;
  readonly leases: Pick<LeaseTimers, 'hasRecords'>;
  readonly proposals: Pick<Proposals, 'hasPending' | 'expire'>;
  readonly reads: Pick<LinearizableReads, 'hasPending' | 'expire'>;
  readonly logClock: Pick<LogClock, 'now'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly campaignsFirst: boolean;
}

export class Ticks {
  readonly #options: TicksOptions;
  #queued = 0;

  constructor(options: TicksOptions) {
    this.#options = options;
  }

  /**
   * A quiesced group needs no ticks, unless a request has a deadline, a sweep is due, or it holds its log for a
   * follower that has disconnected. That hold, and any delay of writes, must still expire.
   */
  areNeeded(): boolean {
    const { raft, catchUp } = this.#options;
    return !raft.quiesced || catchUp.heldIndex !== undefined || this.#hasDeadlines() || this.#isSweepDue();
  }

  enqueue(): void {
    this.#queued += 1;
  }

  runQueued(): void {
    for (; this.#queued > 0; this.#queued -= 1) this.#run();
  }

  #run(): void {
    const { raft, leadership, catchUp, compactor, applier, sweeper, proposals, reads, logClock, clock } = this.#options;
    raft.tick();
    if (leadership.leads) catchUp.tick();
    compactor.preventReplay();
    compactor.compactIfDue();
    if (this.#isSweepDue()) sweeper.sweep(applier.state, logClock.now());
    if (this.#shouldCampaign()) raft.campaign();
    if (!this.#hasDeadlines()) return;
    const nowMs = clock.monotonicMs();
    proposals.expire(nowMs);
    reads.expire(nowMs);
  }

  #hasDeadlines(): boolean {
    const { proposals, reads } = this.#options;
    return proposals.hasPending || reads.hasPending;
  }

  #isSweepDue(): boolean {
    const { applier, leadership, sweeper, leases, logClock } = this.#options;
    return (
      (applier.hasExpiring || leases.hasRecords) && leadership.leads && sweeper.isDue(applier.state, logClock.now())
    );
  }

  /**
   * Until there is a first leader, the preferred one campaigns at every tick, because its peers may still be starting.
   * It does not interrupt its own election.
   */
  #shouldCampaign(): boolean {
    const { campaignsFirst, leadership } = this.#options;
    return campaignsFirst && !leadership.hasSeenLeader && leadership.role !== 'candidate';
  }
}
