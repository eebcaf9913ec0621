/** Requests that await a response: proposals by log index, and reads by the round that confirms them. */
import { appended, emptyList } from '../../base/lists.ts';
import type { TransactionCommand } from '../../core/kv/commands/transaction.ts';
import type { KeyBounds } from '../../core/kv/key-bounds.ts';
import type { LeaseQuery } from '../../core/kv/leases.ts';
import type { UnchangedQuery } from '../../core/kv/range-comparisons.ts';
import type { KeyRange, StatePosition } from '../../core/kv/types.ts';
import type { RangeView } from '../../core/ports/storage.ts';
import type { LogIndex, Term } from '../../core/raft/types.ts';
import type { Account } from '../scheduler/account.ts';
import type { WholeRange } from './lineage.ts';
import type { ObservedVersions, Origin } from './outcomes.ts';

export interface Waiting<Outcome> {
  /** Monotonic ms. The request gets a response by then in any case. */
  readonly deadlineAt: number;
  readonly answer: (outcome: Outcome) => void;
  /** Does not wait for the locks of a stalled transaction. */
  readonly failOnStall?: boolean | undefined;
}

/** The writes that share one log entry. */
export interface WaitingWrites<Outcome> extends Waiting<Outcome> {
  readonly requests: number;
}

interface Proposal<Outcome> {
  readonly index: LogIndex;
  readonly term: Term;
  readonly waiting: WaitingWrites<Outcome>;
}

/** Proposals that were appended here and have no response yet. */
export class PendingProposals<Outcome> {
  /** In ascending order of index. Except after a truncation or timeout, this is a FIFO queue. */
  #proposals: Proposal<Outcome>[] = emptyList();
  #requests = 0;

  /** Counts requests, not entries. */
  get size(): number {
    return this.#requests;
  }

  /**
   * Returns the older proposal for the same index, if any, whose entry a later leader truncated here. That entry may
   * survive in another log and be committed by a third leader, so its outcome is unknown, not "not applied".
   */
  add(index: LogIndex, term: Term, waiting: WaitingWrites<Outcome>): Waiting<Outcome> | undefined {
    const replaced = this.#take(index)?.waiting;
    this.#requests += waiting.requests;
    const proposal = { index, term, waiting };
    const last = this.#proposals.at(-1);
    if (last === undefined || last.index < index) this.#proposals = appended(this.#proposals, proposal);
    else this.#proposals.splice(this.#position(index), 0, proposal);
    return replaced;
  }

  /**
   * An entry of `term` is committed at `index`. Removes and returns the proposal for that index. If `own` is false, the
   * entry is another leader's, and by state machine safety (paper 5.4.3) the proposal can never be applied.
   */
  settle(index: LogIndex, term: Term): { readonly waiting: Waiting<Outcome>; readonly own: boolean } | undefined {
    const taken = this.#take(index);
    return taken && { waiting: taken.waiting, own: taken.term === term };
  }

  /** Removes the proposals up to and including `index`. */
  takeUpTo(index: LogIndex): readonly Waiting<Outcome>[] {
    return this.#takeAll((proposal) => proposal.index <= index);
  }

  /** Removes the proposals whose deadline has passed. */
  expire(nowMs: number): readonly Waiting<Outcome>[] {
    return this.#takeAll(({ waiting }) => waiting.deadlineAt <= nowMs);
  }

  drain(): readonly Waiting<Outcome>[] {
    return this.#takeAll(() => true);
  }

  #takeAll(matches: (proposal: Proposal<Outcome>) => boolean): readonly Waiting<Outcome>[] {
    if (!this.#proposals.some(matches)) return emptyList();
    const taken = this.#proposals.filter(matches).map(({ waiting }) => waiting);
    this.#proposals = this.#proposals.filter((proposal) => !matches(proposal));
    for (const { requests } of taken) this.#requests -= requests;
    return taken;
  }

  #take(index: LogIndex): Proposal<Outcome> | undefined {
    const position = this.#position(index);
    const proposal = this.#proposals[position];
    if (proposal?.index !== index) return undefined;
    this.#requests -= proposal.waiting.requests;
    if (this.#proposals.length === 1) this.#proposals = emptyList();
    else if (position === 0) this.#proposals.shift();
    else this.#proposals.splice(position, 1);
    return proposal;
  }

  /** The position of the first proposal at or after `index`. */
  #position(index: LogIndex): number {
    const proposals = this.#proposals;
    const last = proposals.at(-1);
    if (last === undefined || last.index < index) return proposals.length;
    let position = 0;
    while ((proposals[position] as Proposal<Outcome>).index < index) position += 1;
    return position;
  }
}

export type ReadQuery =
  | { readonly type: 'key'; readonly key: Uint8Array }
  | ({ readonly type: 'range'; readonly range: KeyRange } & WholeRange & Tentative & Checked)
  | ({ readonly type: 'leases'; readonly query: LeaseQuery } & WholeRange & Tentative)
  | (UnchangedQuery & WholeRange)
  | CollectQuery
  | PointQuery
  | ViewQuery;

export interface Checked {
  /** Asks whether the keys of the page have changed since this state. See `RangePage.checked`. Nodes of 0.9 ignore it. */
  readonly since?: StatePosition | undefined;
}

/** Opens a view of a range. It is never forwarded. The outcome is a `point`, unless the replica cannot serve it. */
export interface ViewQuery extends WholeRange {
  readonly type: 'view';
  readonly bounds: KeyBounds;
  /** The view is opened only if the range is as it was in this state. */
  readonly since: StatePosition | undefined;
  /** Called before the outcome. The receiver must close the view. */
  readonly onResult: (result: ViewResult) => void;
}

/** `position` is the applied state. `locked`: a stalled transaction holds a key of the range. */
export type ViewResult =
  | { readonly type: 'opened'; readonly position: StatePosition; readonly opened: OpenedView }
  | { readonly type: 'changed' | 'locked'; readonly position: StatePosition };

export interface OpenedView {
  readonly view: RangeView;
  readonly origin: Origin;
  /** Log time at the opening, in ms. It converts expiry times to wall time. */
  readonly logTimeNow: number;
}

export interface CollectQuery {
  readonly type: 'collect';
  /** Its operations are gets. */
  readonly share: TransactionCommand;
  /** The limit on the values that the gets of both branches return. */
  readonly readBytesMax: number;
  readonly previous: ObservedVersions | undefined;
}

/**
 * A tentative read skips the round that confirms the leader. It shows a committed state, which is outdated if the leader
 * has been deposed. A write confirms the read if both were sent after a call began and have the same origin: the read
 * then includes every write that was acknowledged before that call.
 *
 * Safety: the leader has applied all that it and its predecessors committed. Its new entry is in the committed log, where
 * it precedes all entries of later terms, so none of those was committed before the call.
 */
export interface Tentative {
  /** It is not forwarded with a range. Such a read is linearizable. */
  readonly isTentative?: boolean;
}

/**
 * Asks for a log position. By default it waits for all existing intents, so the position includes the writes of every
 * transaction that was acknowledged before.
 */
export interface PointQuery {
  readonly type: 'point';
  readonly ignoresIntents?: true;
  /** Waits only for the intents that lock one of these keys. */
  readonly keys?: KeyBounds;
  /** Does not wait. The response's `locked` covers the keys whose writes the position may lack. */
  readonly reportsLocks?: true;
}

export interface WaitingRead<Outcome> extends Waiting<Outcome> {
  readonly query: ReadQuery;
  /** Pays for a read from storage. Default: the node's own account. */
  readonly account?: Account | undefined;
}

interface Unconfirmed<Outcome> {
  readonly context: number;
  readonly reads: readonly WaitingRead<Outcome>[];
}

/** The reads of one turn are gathered, share one ReadIndex context, and then wait for their index to be applied. */
export class PendingReads<Outcome> {
  #gathered: WaitingRead<Outcome>[] = [];
  #context = 0;
  #size = 0;
  /** A short list, in order of context. A `Map` could keep removed entries, and their responses, alive for long. */
  #unconfirmed: Unconfirmed<Outcome>[] = [];
  #confirmed: { readonly index: LogIndex; readonly reads: readonly WaitingRead<Outcome>[] }[] = [];

  get size(): number {
    return this.#size;
  }

  add(read: WaitingRead<Outcome>): void {
    this.#size += 1;
    this.#gathered.push(read);
  }

  /** Assigns the gathered reads a context that was never used before. Undefined if there are none. */
  seal(): number | undefined {
    if (this.#gathered.length === 0) return undefined;
    this.#context += 1;
    this.#unconfirmed.push({ context: this.#context, reads: this.#gathered });
    this.#gathered = [];
    return this.#context;
  }

  /** Leadership was confirmed for `context`: its reads may be answered once `index` is applied. */
  confirm(context: number, index: LogIndex): void {
    const reads = this.#takeUnconfirmed(context);
    // Empty if all of them have timed out.
    if (reads.length > 0) this.#confirmed.push({ index, reads });
  }

  refuse(context: number): readonly WaitingRead<Outcome>[] {
    const reads = this.#takeUnconfirmed(context);
    this.#size -= reads.length;
    return reads;
  }

  /** Removes the confirmed reads whose index is applied. */
  takeReady(appliedIndex: number): readonly WaitingRead<Outcome>[] {
    if (this.#confirmed.length === 0) return [];
    const ready: WaitingRead<Outcome>[] = [];
    this.#confirmed = this.#confirmed.filter(({ index, reads }) => {
      if (index > appliedIndex) return true;
      ready.push(...reads);
      return false;
    });
    this.#size -= ready.length;
    return ready;
  }

  /** Removes the reads whose deadline has passed. */
  expire(nowMs: number): readonly WaitingRead<Outcome>[] {
    if (this.#size === 0) return [];
    const expired: WaitingRead<Outcome>[] = [];
    const keep = (reads: readonly WaitingRead<Outcome>[]) =>
      reads.filter((read) => read.deadlineAt > nowMs || (expired.push(read), false));
    this.#gathered = keep(this.#gathered);
    this.#unconfirmed = this.#unconfirmed
      .map(({ context, reads }) => ({ context, reads: keep(reads) }))
      .filter(({ reads }) => reads.length > 0);
    this.#confirmed = this.#confirmed.map(({ index, reads }) => ({ index, reads: keep(reads) }));
    this.#size -= expired.length;
    return expired;
  }

  drain(): readonly WaitingRead<Outcome>[] {
    return this.expire(Infinity);
  }

  #takeUnconfirmed(context: number): readonly WaitingRead<Outcome>[] {
    const at = this.#unconfirmed.findIndex((one) => one.context === context);
    return at < 0 ? [] : (this.#unconfirmed.splice(at, 1)[0]?.reads ?? []);
  }
}
