/**
 * One timer for all groups of a node. When it fires, replicas learn about unreachable leaders and event loop stalls,
 * and they tick in the next turn of the drive loop. Ticks missed in a stall are dropped: no message could arrive in
 * that time.
 */
import type { RaftConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Driven } from '../replica/options.ts';
import type { Replica } from '../replica/replica.ts';
import type { LogBudget } from './log-budget.ts';
import type { PeerLiveness } from './peer-liveness.ts';
import type { SpentLoads } from './spent-loads.ts';
import type { TermStamps } from '../stamps/term-stamps.ts';

type TickedReplica = Pick<Replica, 'tick' | 'stalled' | 'leader' | 'peerChanged' | 'peerGone'>;

export interface TickerOptions {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly limits: Pick<RaftConfig, 'tickMs' | 'electionTicksMin'>;
  readonly replicas: () => readonly TickedReplica[];
  readonly peers: Pick<PeerLiveness, 'disconnected' | 'gone'>;
  readonly termStamps: Pick<TermStamps, 'tick'>;
  readonly spentLoads: Pick<SpentLoads, 'tick'>;
  readonly logBudget: Pick<LogBudget, 'tick'>;
  /** At least one tick was missed. `isStall` says that the pause has lasted an election timeout. */
  readonly onPause: (ms: number, isStall: boolean) => void;
  /** For periodic work that needs no timer of its own. */
  readonly everySecond: () => void;
  readonly wake: (driven: Driven) => void;
  /** See `DriveLoopOptions`. */
  readonly contain: (error: unknown) => boolean;
}

export class Ticker implements Driven {
  isWaiting = false;
  readonly #options: TickerOptions;
  #cancel: () => void = () => undefined;
  #sinceLastSecondMs = 0;

  constructor(options: TickerOptions) {
    this.#options = options;
  }

  start(): void {
    const { clock, limits } = this.#options;
    const scheduledAt = clock.monotonicMs();
    this.#cancel = clock.after(limits.tickMs, () => {
      this.#fire(clock.monotonicMs() - scheduledAt);
      this.start();
    });
  }

  stop(): void {
    this.#cancel();
  }

  drive(): void {
    const { replicas, contain, logBudget, spentLoads } = this.#options;
    for (const replica of replicas()) {
      try {
        replica.tick();
      } catch (error) {
        // If only this replica is affected, the others still get their tick.
        if (!contain(error)) throw error;
      }
    }
    logBudget.tick();
    try {
      spentLoads.tick();
    } catch (error) {
      if (!contain(error)) throw error;
    }
  }

  #fire(elapsedMs: number): void {
    const { limits, replicas, peers, termStamps, wake, onPause, everySecond } = this.#options;
    const stalled = elapsedMs >= limits.electionTicksMin * limits.tickMs;
    if (elapsedMs >= 2 * limits.tickMs) onPause(elapsedMs, stalled);
    // Checked once per peer, because there can be hundreds of groups and most are quiesced.
    const disconnected = peers.disconnected();
    for (const replica of replicas()) {
      if (disconnected.length > 0) this.#reportLostLeader(replica, disconnected);
      if (stalled) replica.stalled();
    }
    wake(this);
    termStamps.tick();
    this.#sinceLastSecondMs += elapsedMs;
    if (this.#sinceLastSecondMs < 1000) return;
    this.#sinceLastSecondMs = 0;
    everySecond();
  }

  /** Repeated at every tick, because a delayed message from the leader can undo the previous report. */
  #reportLostLeader(replica: TickedReplica, disconnected: readonly NodeId[]): void {
    const leader = replica.leader()?.nodeId;
    if (leader === undefined || !disconnected.includes(leader)) return;
    replica.peerChanged(leader);
    if (this.#options.peers.gone.has(leader)) replica.peerGone(leader);
  }
}
