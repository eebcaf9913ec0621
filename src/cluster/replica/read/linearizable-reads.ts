/**
 * A replica's linearizable reads, from the request to its turn to be answered. They wait for two things: the word of another voter that came after the
 * read did, that this replica still leads; and everything committed before to be applied here (ReadIndex, thesis 6.4).
 *
 * Where one other voter's word is enough, a read is confirmed with those of other groups, by one question to that voter's node. All other reads of a turn
 * share one round of their own group.
 */
import type { Raft } from '../../../core/raft/raft.ts';
import type { LogIndex, ReadState } from '../../../core/raft/types.ts';
import { type Confirmer, Confirmers } from './confirmers.ts';
import type { ReplicaLimits, ReplicaOutcome, SharedConfirmations } from '../options.ts';
import { PendingReads, type WaitingRead } from '../pending.ts';
import type { NodeId } from '../../../core/ports/ids.ts';

export interface LinearizableReadsOptions {
  readonly self: NodeId;
  readonly raft: Pick<Raft, 'readIndex' | 'readIndexWith'>;
  readonly limits: Pick<ReplicaLimits, 'pendingRequestsMax'>;
  readonly stamps: SharedConfirmations | undefined;
  readonly leads: () => boolean;
  readonly appliedIndex: () => number;
  readonly wake: () => void;
  /** Its turn has come. */
  readonly onDue: (read: WaitingRead<ReplicaOutcome>) => void;
}

const notLeader: ReplicaOutcome = { type: 'not_leader' };

export class LinearizableReads {
  readonly #options: LinearizableReadsOptions;
  readonly #pending = new PendingReads<ReplicaOutcome>();
  readonly #confirmers: Confirmers;
  /** Reads that wait for a confirmer's node. */
  #asking = 0;
  #stopped = false;

  constructor(options: LinearizableReadsOptions) {
    this.#options = options;
    this.#confirmers = new Confirmers(options.self);
  }

  /** All that were not answered yet. */
  get size(): number {
    return this.#pending.size + this.#asking;
  }

  /** Whether this replica leads and has not stopped. */
  get isServing(): boolean {
    return !this.#stopped && this.#options.leads();
  }

  /** Whether any waits for this group, whose ticks then watch over its deadline. */
  get hasPending(): boolean {
    return this.#pending.size > 0;
  }

  /** The read is answered exactly once, by its deadline (give or take a tick). */
  add(read: WaitingRead<ReplicaOutcome>): void {
    if (!this.#options.leads()) return read.answer(notLeader);
    const { pendingRequestsMax } = this.#options.limits;
    if (this.size >= pendingRequestsMax) {
      return read.answer({
        type: 'overloaded',
        detail: `${pendingRequestsMax} reads are already waiting for this partition`,
      });
    }
    if (!this.#isAskedTogether(read)) this.#addToGroup(read);
  }

  #addToGroup(read: WaitingRead<ReplicaOutcome>): void {
    this.#pending.add(read);
    this.#options.wake();
  }

  /** Has the read confirmed with those of other groups. False where that can't be. */
  #isAskedTogether(read: WaitingRead<ReplicaOutcome>): boolean {
    const { raft, stamps } = this.#options;
    for (const { replicaId, nodeId, termStamp } of this.#confirmers.inOrder) {
      const index = raft.readIndexWith(replicaId);
      if (index === undefined) continue;
      const settle = (isSame: boolean): void => this.#settleTogether(read, { index, isSame });
      if (stamps?.ask(nodeId, termStamp, settle) !== true) continue;
      this.#asking += 1;
      return true;
    }
    return false;
  }

  #settleTogether(
    read: WaitingRead<ReplicaOutcome>,
    { index, isSame }: { readonly index: LogIndex; readonly isSame: boolean },
  ): void {
    const { leads, appliedIndex, onDue } = this.#options;
    this.#asking -= 1;
    if (this.#stopped) return read.answer(notLeader);
    if (isSame && leads() && index <= appliedIndex()) return onDue(read);
    // Something has changed: its own group finds out what that means here.
    this.#addToGroup(read);
  }

  /** Another replica said that it is in this leader's term. */
  heard(confirmer: Confirmer): void {
    this.#confirmers.heard(confirmer);
  }

  /** A node was started anew: what it had said does not bind it. */
  forget(nodeId: NodeId): void {
    this.#confirmers.forget(nodeId);
  }

  leadershipChanged(): void {
    this.#confirmers.clear();
  }

  /** Begins the round that all reads of this turn share. */
  seal(): void {
    const context = this.#pending.seal();
    if (context !== undefined && !this.#options.raft.readIndex(context)) this.#refuse(context);
  }

  /** What became of earlier rounds. */
  settle(confirmed: readonly ReadState[], refused: readonly number[]): void {
    for (const { context, index } of confirmed) this.#pending.confirm(context, index);
    for (const context of refused) this.#refuse(context);
  }

  /** ReadIndex, last step: leadership was confirmed after the read came, and everything committed before it is applied. */
  answerDue(): void {
    for (const read of this.#pending.takeAnswerable(this.#options.appliedIndex())) this.#options.onDue(read);
  }

  /** Nothing has happened for a read that was not answered: it may be asked again anywhere. */
  expire(nowMs: number): void {
    for (const read of this.#pending.expire(nowMs)) read.answer(notLeader);
  }

  stop(): void {
    this.#stopped = true;
    for (const read of this.#pending.drain()) read.answer(notLeader);
  }

  #refuse(context: number): void {
    for (const read of this.#pending.refuse(context)) read.answer(notLeader);
  }
}
