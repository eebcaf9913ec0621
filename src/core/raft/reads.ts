/**
 * ReadIndex on a leader (thesis 6.4). Concurrent reads share one round of heartbeats.
 *
 * Safety: a read records the commit index first, and only responses to a round started after that can confirm it. Each
 * response shows that its sender still followed this leader after the read began. A quorum of them shows that no newer
 * leader had committed anything by then. Round numbers only increase within a term.
 */
import { appended, emptyList } from '../../base/lists.ts';
import type { LogIndex, ReadState, ReplicaId } from './types.ts';

interface ReadIndexRound {
  readonly number: number;
  readonly reads: readonly ReadState[];
}

export class ReadRounds {
  /** The followers to avoid if another one will do. Any quorum confirms a round, so this affects only its duration. */
  distant: readonly ReplicaId[] = [];
  /** Reads that arrived before the term's no-op was committed, when the commit index may be stale. */
  #early: number[] = emptyList();
  /** Reads that have an index but no round yet. */
  #unsent: ReadState[] = emptyList();
  /** Unconfirmed rounds, oldest first. Confirming a round also confirms the earlier ones. */
  #sent: ReadIndexRound[] = emptyList();
  #newest = 0;

  /** The newest round that was sent. Rounds start at 1, so that 0 in a heartbeat confirms nothing. */
  get newest(): number {
    return this.#newest;
  }

  addEarly(context: number): void {
    this.#early = appended(this.#early, context);
  }

  /** Called once the term's no-op is committed. */
  releaseEarly(commitIndex: LogIndex): void {
    if (this.#early.length === 0) return;
    for (const context of this.#early) this.add(context, commitIndex);
    this.#early = emptyList();
  }

  add(context: number, commitIndex: LogIndex): void {
    this.#unsent = appended(this.#unsent, { context, index: commitIndex });
  }

  /** Reads are waiting for a round, and none is in flight. */
  isRoundDue(): boolean {
    return this.#unsent.length > 0 && this.#sent.length === 0;
  }

  /** Reads are waiting for a round or for its confirmation. */
  isWaiting(): boolean {
    return this.#unsent.length > 0 || this.#sent.length > 0;
  }

  /** Starts a round for all reads added so far, and returns its number. */
  startRound(): number {
    this.#newest++;
    if (this.#unsent.length > 0) this.#sent = appended(this.#sent, { number: this.#newest, reads: this.#unsent });
    this.#unsent = emptyList();
    return this.#newest;
  }

  /** Removes and returns the reads of all rounds up to `round`, which a quorum has acknowledged. */
  confirmTo(round: number): readonly ReadState[] {
    const later = this.#sent.findIndex((sent) => sent.number > round);
    const confirmed = later < 0 ? this.#sent : this.#sent.slice(0, later);
    this.#sent = later < 0 ? emptyList() : this.#sent.slice(later);
    return confirmed.flatMap(({ reads }) => reads);
  }

  /** The contexts of all reads that still wait, oldest first. */
  contexts(): number[] {
    const reads = [...this.#sent.flatMap((round) => round.reads), ...this.#unsent];
    return [...reads.map((read) => read.context), ...this.#early];
  }
}
