/**
 * Holds a replica's linearizable reads until they may be served (ReadIndex, thesis 6.4). A read needs a quorum to
 * confirm, after its arrival, that this replica still leads. Everything committed before it must also be applied here.
 * docs/internals/raft.md explains the protocol.
 *
 * `add` takes the first of these ways that applies:
 * 1. The read carries the term stamp of a follower's node, `Confirmers` knows the same stamp, and the commit index is
 *    applied. The read is served at once.
 * 2. The read is tentative, so its caller confirms it by a commit (see `Tentative`). It is served at once if all
 *    committed entries are applied.
 * 3. One follower completes the quorum. `TermStamps` asks its node for its stamp, in one request for many groups. If
 *    that does not confirm the read, or the read index is not applied yet, the read continues with 4.
 * 4. The read waits in `PendingReads` for a heartbeat round of its own group. In each turn, the replica's driver calls
 *    `seal` to request the round, `settle` with the core's results, and `serveReady` after applying entries.
 *
 * A read leaves exactly once: through `onDue`, which looks up the data, or with a refusal. It has no effect, so after a
 * lost leadership or a timeout it gets `not_leader`, and the router may retry it on any node.
 */
import type { Raft } from '../../../core/raft/raft.ts';
import type { LogIndex, ReadState } from '../../../core/raft/types.ts';
import { type Confirmer, Confirmers, type PeerStamp } from '../../stamps/confirmers.ts';
import type { TermStampService } from '../../stamps/term-stamps.ts';
import type { ReplicaLimits } from '../limits.ts';
import type { Outcomes, ReplicaOutcome } from '../outcomes.ts';
import { PendingReads, type WaitingRead } from '../pending.ts';
import type { NodeId } from '../../../core/ports/ids.ts';

export interface LinearizableReadsOptions {
  readonly outcomes: Outcomes;
  readonly self: NodeId;
  readonly raft: Pick<Raft, 'readIndex' | 'readIndexWith' | 'committedBound'>;
  readonly limits: Pick<ReplicaLimits, 'pendingRequestsMax'>;
  readonly stamps: TermStampService | undefined;
  readonly roundTripMs: (nodeId: NodeId) => number | undefined;
  readonly leads: () => boolean;
  readonly term: () => number;
  readonly appliedIndex: () => number;
  readonly wake: () => void;
  /** The read may be served now. */
  readonly onDue: (read: WaitingRead<ReplicaOutcome>) => void;
}

export class LinearizableReads {
  readonly #options: LinearizableReadsOptions;
  readonly #pending = new PendingReads<ReplicaOutcome>();
  readonly #confirmers: Confirmers;
  /** The number of reads that wait for a term stamp. */
  #awaitingStamp = 0;
  #stopped = false;

  constructor(options: LinearizableReadsOptions) {
    this.#options = options;
    this.#confirmers = new Confirmers(options.self, options.roundTripMs);
  }

  /** The number of reads that wait here, whether for a stamp, a round or the apply of their read index. */
  get size(): number {
    return this.#pending.size + this.#awaitingStamp;
  }

  get isServing(): boolean {
    return !this.#stopped && this.#options.leads();
  }

  /** Whether any read waits in `PendingReads`. The replica must then keep ticking, to enforce that read's deadline. */
  get hasPending(): boolean {
    return this.#pending.size > 0;
  }

  /** The read gets exactly one response, within about a tick of its deadline. */
  add(read: WaitingRead<ReplicaOutcome>, stamp?: PeerStamp): void {
    if (!this.#options.leads()) return read.answer(this.#options.outcomes.notLeader());
    if (stamp !== undefined && this.#isConfirmedBy(stamp)) return this.#options.onDue(read);
    if (this.#maybeServeTentatively(read)) return;
    const { pendingRequestsMax } = this.#options.limits;
    if (this.size >= pendingRequestsMax) {
      return read.answer(
        this.#options.outcomes.overloaded(`${pendingRequestsMax} reads are already waiting for this partition`),
      );
    }
    // If the carried stamp is newer than the known one, run a round. A quiesced group would otherwise never learn the
    // new stamp. The round wakes it, and its heartbeats then reach every follower.
    if (this.#hasOlderStamp(stamp) || !this.#maybeConfirmByStamp(read)) this.#addToGroup(read);
  }

  /** Whether this leader knows the term stamp of `nodeId`, and forms a quorum with its follower on that node. */
  isConfirmableBy(nodeId: NodeId): boolean {
    const { raft } = this.#options;
    return this.#confirmers.inOrder.some(
      (one) => one.nodeId === nodeId && raft.readIndexWith(one.replicaId) !== undefined,
    );
  }

  /**
   * Safety: the follower was in this leader's term after the read began, and this leader still is. The two are a
   * quorum, so no later leader preceded the read. Every write acknowledged before the read is thus at or below the
   * commit index. That index only grows, so it may be recorded after the stamp was sampled.
   */
  #isConfirmedBy({ nodeId, termStamp }: PeerStamp): boolean {
    const { raft, appliedIndex } = this.#options;
    const confirmer = this.#confirmers.inOrder.find((one) => one.nodeId === nodeId && one.termStamp === termStamp);
    if (this.#stopped || confirmer === undefined) return false;
    const index = raft.readIndexWith(confirmer.replicaId);
    return index !== undefined && index <= appliedIndex();
  }

  /** See `Tentative`. A leader that has not applied enough yet confirms the read like any other. */
  #maybeServeTentatively(read: WaitingRead<ReplicaOutcome>): boolean {
    const { raft, appliedIndex, term, onDue } = this.#options;
    if (!('isTentative' in read.query && read.query.isTentative) || this.#stopped) return false;
    if ((raft.committedBound() ?? Infinity) > appliedIndex()) return false;
    const readIn = term();
    // Safety: an outcome names the term in which the read ended, and a write in a later term must not confirm it.
    onDue({
      ...read,
      answer: (outcome) => read.answer(term() === readIn ? outcome : this.#options.outcomes.notLeader()),
    });
    return true;
  }

  #hasOlderStamp(stamp: PeerStamp | undefined): boolean {
    if (stamp === undefined) return false;
    return this.#confirmers.inOrder.some((one) => one.nodeId === stamp.nodeId && one.termStamp < stamp.termStamp);
  }

  #addToGroup(read: WaitingRead<ReplicaOutcome>): void {
    this.#pending.add(read);
    this.#options.wake();
  }

  /** Starts confirming the read by term stamp. Returns false if no follower qualifies. */
  #maybeConfirmByStamp(read: WaitingRead<ReplicaOutcome>): boolean {
    const { raft, stamps } = this.#options;
    for (const { replicaId, nodeId, termStamp } of this.#confirmers.byDistance()) {
      const index = raft.readIndexWith(replicaId);
      if (index === undefined) continue;
      const settle = (isSame: boolean): void => this.#settleByStamp(read, { index, isSame });
      if (stamps?.ask(nodeId, termStamp, settle) !== true) continue;
      this.#awaitingStamp += 1;
      return true;
    }
    return false;
  }

  #settleByStamp(
    read: WaitingRead<ReplicaOutcome>,
    { index, isSame }: { readonly index: LogIndex; readonly isSame: boolean },
  ): void {
    const { leads, appliedIndex, onDue } = this.#options;
    this.#awaitingStamp -= 1;
    if (this.#stopped) return read.answer(this.#options.outcomes.notLeader());
    if (isSame && leads() && index <= appliedIndex()) return onDue(read);
    // The shortcut did not succeed, so fall back to a round of this group.
    this.#addToGroup(read);
  }

  /** Records the term stamp of a follower that has responded in this leader's term. */
  heard(confirmer: Confirmer): void {
    this.#confirmers.heard(confirmer);
  }

  forget(nodeId: NodeId): void {
    this.#confirmers.forget(nodeId);
  }

  leadershipChanged(): void {
    this.#confirmers.clear();
  }

  /** Starts the round that all reads of this turn share. */
  seal(): void {
    const context = this.#pending.seal();
    if (context === undefined) return;
    if (!this.#options.raft.readIndex(context, this.#confirmers.distant())) this.#refuse(context);
  }

  /** Takes the results of earlier rounds from a Ready. */
  settle(confirmed: readonly ReadState[], refused: readonly number[]): void {
    for (const { context, index } of confirmed) this.#pending.confirm(context, index);
    for (const context of refused) this.#refuse(context);
  }

  /** The last step of ReadIndex: serves the confirmed reads whose index is applied. */
  serveReady(): void {
    for (const read of this.#pending.takeReady(this.#options.appliedIndex())) this.#options.onDue(read);
  }

  /** A read has no effect, so one that timed out may be retried on any node. */
  expire(nowMs: number): void {
    for (const read of this.#pending.expire(nowMs)) read.answer(this.#options.outcomes.notLeader());
  }

  stop(): void {
    this.#stopped = true;
    for (const read of this.#pending.drain()) read.answer(this.#options.outcomes.notLeader());
  }

  #refuse(context: number): void {
    for (const read of this.#pending.refuse(context)) read.answer(this.#options.outcomes.notLeader());
  }
}
