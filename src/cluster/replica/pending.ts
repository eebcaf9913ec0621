/** Who waits for an answer: proposals by their place in the log, reads by the round that confirms them. */
import { appended, emptyList } from '../../base/lists.ts';
import type { KeyBounds } from '../../core/kv/key-bounds.ts';
import type { LeaseQuery } from '../../core/kv/leases.ts';
import type { KeyRange } from '../../core/kv/types.ts';
import type { LogIndex, Term } from '../../core/raft/types.ts';

export interface Waiting<Outcome> {
  /** Monotonic ms; answered by then, whatever happens. */
  readonly deadlineAt: number;
  readonly answer: (outcome: Outcome) => void;
  /** Does not wait for the locks of a stalled transaction. */
  readonly failOnStall?: boolean | undefined;
}

/** Of an entry, for which several may wait. */
export interface WaitingWrites<Outcome> extends Waiting<Outcome> {
  readonly requests: number;
}

interface Proposal<Outcome> {
  readonly index: LogIndex;
  readonly term: Term;
  readonly waiting: WaitingWrites<Outcome>;
}

/** Proposals appended here and not yet answered. */
export class PendingProposals<Outcome> {
  /** By their indexes, ascending. They come at the end and are taken from the front, but for what is truncated and given up. */
  #proposals: Proposal<Outcome>[] = emptyList();
  #requests = 0;

  /** Requests that wait. */
  get size(): number {
    return this.#requests;
  }

  /**
   * Returns whom this displaces: an older proposal for the same index, truncated here by a later leader. It may still
   * stand in another log and be committed by a third leader, so its outcome is unknown, not "not applied".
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
   * The entry at `index` is committed in `term`. Whoever waited there is returned: `own` when it is their entry; when not,
   * another leader's entry took the place, and by state machine safety (paper 5.4.3) theirs can never be applied.
   */
  settle(index: LogIndex, term: Term): { readonly waiting: Waiting<Outcome>; readonly own: boolean } | undefined {
    const taken = this.#take(index);
    return taken && { waiting: taken.waiting, own: taken.term === term };
  }

  /** Takes out everyone who waits for an entry up to and with `index`. */
  takeUpTo(index: LogIndex): readonly Waiting<Outcome>[] {
    return this.#takeAll((proposal) => proposal.index <= index);
  }

  /** Takes out everyone whose deadline has passed. */
  expire(nowMs: number): readonly Waiting<Outcome>[] {
    return this.#takeAll(({ waiting }) => waiting.deadlineAt <= nowMs);
  }

  /** Takes out everyone. */
  drain(): readonly Waiting<Outcome>[] {
    return this.#takeAll(() => true);
  }

  #takeAll(isMeant: (proposal: Proposal<Outcome>) => boolean): readonly Waiting<Outcome>[] {
    if (!this.#proposals.some(isMeant)) return emptyList();
    const taken = this.#proposals.filter(isMeant).map(({ waiting }) => waiting);
    this.#proposals = this.#proposals.filter((proposal) => !isMeant(proposal));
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

  /** Of the first proposal at or behind `index`. */
  #position(index: LogIndex): number {
    const proposals = this.#proposals;
    const last = proposals.at(-1);
    if (last === undefined || last.index < index) return proposals.length;
    let position = 0;
    while ((proposals[position] as Proposal<Outcome>).index < index) position += 1;
    return position;
  }
}

/** What is read. */
export type ReadQuery =
  | { readonly type: 'key'; readonly key: Uint8Array }
  | { readonly type: 'range'; readonly range: KeyRange }
  | { readonly type: 'leases'; readonly query: LeaseQuery }
  | PointQuery;

/**
 * Asks for a log position. By default it waits for all existing intents, so the position includes the writes of every
 * transaction that was acknowledged before. Nodes of 0.1 ignore `keys` and `reportsLocks`, and wait for all intents.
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
}

interface Unconfirmed<Outcome> {
  readonly context: number;
  readonly reads: readonly WaitingRead<Outcome>[];
}

/** Reads: first gathered, then all of a turn share one ReadIndex context, then they wait for apply. */
export class PendingReads<Outcome> {
  #gathered: WaitingRead<Outcome>[] = [];
  #context = 0;
  #size = 0;
  /** Few, in the order of their contexts. No map: what one has held may outlive it for long, with the answers. */
  #unconfirmed: Unconfirmed<Outcome>[] = [];
  #confirmed: { readonly index: LogIndex; readonly reads: readonly WaitingRead<Outcome>[] }[] = [];

  get size(): number {
    return this.#size;
  }

  add(read: WaitingRead<Outcome>): void {
    this.#size += 1;
    this.#gathered.push(read);
  }

  /** The context under which all gathered reads now wait; undefined when none was gathered. A context is never used twice. */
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
    // Otherwise all of them met their deadline.
    if (reads.length > 0) this.#confirmed.push({ index, reads });
  }

  refuse(context: number): readonly WaitingRead<Outcome>[] {
    const reads = this.#takeUnconfirmed(context);
    this.#size -= reads.length;
    return reads;
  }

  /** Takes out the confirmed reads that `appliedIndex` satisfies. */
  takeAnswerable(appliedIndex: number): readonly WaitingRead<Outcome>[] {
    if (this.#confirmed.length === 0) return [];
    const answerable: WaitingRead<Outcome>[] = [];
    this.#confirmed = this.#confirmed.filter(({ index, reads }) => {
      if (index > appliedIndex) return true;
      answerable.push(...reads);
      return false;
    });
    this.#size -= answerable.length;
    return answerable;
  }

  /** Takes out every read whose deadline has passed. */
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
