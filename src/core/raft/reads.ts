/**
 * ReadIndex on a leader (thesis 6.4): reads that wait together share a round of heartbeats.
 *
 * Safety: the commit index is noted first, then a round numbered after it is sent, and only an answer to that round or
 * a later one confirms the read. An answer says that its sender still followed this leader after the read began; from a
 * quorum, that no other leader had committed anything before. Round numbers only grow within a leadership.
 */
import { appended, emptyList } from '../../base/lists.ts';
import type { LogIndex, ReadState } from './types.ts';

interface Round {
  readonly number: number;
  readonly reads: readonly ReadState[];
}

export class ReadRounds {
  /** Asked for before the term's no-op was committed: the commit index means nothing yet. */
  #early: number[] = emptyList();
  /** Noted, and not yet covered by a round. */
  #noted: ReadState[] = emptyList();
  /** Sent and not yet confirmed, oldest first. A later round's answer confirms the earlier ones too. */
  #sent: Round[] = emptyList();
  #newest = 0;

  /** The newest round sent; 0 before the first. */
  get newest(): number {
    return this.#newest;
  }

  /** Remembers a read until the no-op is committed. */
  addEarly(context: number): void {
    this.#early = appended(this.#early, context);
  }

  /** The term's no-op is committed: reads may begin. */
  releaseEarly(commitIndex: LogIndex): void {
    if (this.#early.length === 0) return;
    for (const context of this.#early) this.add(context, commitIndex);
    this.#early = emptyList();
  }

  add(context: number, commitIndex: LogIndex): void {
    this.#noted = appended(this.#noted, { context, index: commitIndex });
  }

  /** Reads wait and no round is under way that they would have to wait for. */
  isRoundDue(): boolean {
    return this.#noted.length > 0 && this.#sent.length === 0;
  }

  /** Reads wait, covered by a round or not. */
  isWaiting(): boolean {
    return this.#noted.length > 0 || this.#sent.length > 0;
  }

  /** Begins a round that covers all reads noted so far; returns its number, never used before. */
  startRound(): number {
    this.#newest++;
    if (this.#noted.length > 0) this.#sent = appended(this.#sent, { number: this.#newest, reads: this.#noted });
    this.#noted = emptyList();
    return this.#newest;
  }

  /** A quorum has answered `round` or later: takes out the reads of all rounds up to it. */
  confirmTo(round: number): readonly ReadState[] {
    const later = this.#sent.findIndex((sent) => sent.number > round);
    const confirmed = later < 0 ? this.#sent : this.#sent.slice(0, later);
    this.#sent = later < 0 ? emptyList() : this.#sent.slice(later);
    return confirmed.flatMap(({ reads }) => reads);
  }

  /** The contexts of all reads that still wait, oldest first. */
  contexts(): number[] {
    const reads = [...this.#sent.flatMap((round) => round.reads), ...this.#noted];
    return [...reads.map((read) => read.context), ...this.#early];
  }
}
