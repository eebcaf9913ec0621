/**
 * Checks that a node's term stamp changes whenever one of its replicas enters a new term. Reads rely on that
 * (`cluster/stamps/term-stamps.ts`). A client would notice a violation only by reading from a leader that was
 * deposed in the last 100 ms and does not know it yet. One instance covers one start of a node.
 */
import type { Term } from '../../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import { Violation } from '../violation.ts';

export class StampChecker {
  readonly #nodeId: NodeId;
  /** The latest stamp that the node reported. */
  #termStamp = 0;
  /** The term that each replica reported under that stamp. */
  readonly #terms = new Map<PartitionId, Term>();

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** A replica reported its term and the node's stamp. A stamp of 0 means none. */
  reported(partition: PartitionId, term: Term, termStamp: number): void {
    if (termStamp === 0) return;
    if (termStamp !== this.#termStamp) this.#terms.clear();
    this.#termStamp = termStamp;
    this.#check(partition, this.#terms.get(partition), term);
    this.#terms.set(partition, term);
  }

  /** The node confirmed that this is its current stamp. */
  confirmed(termStamp: number, termOf: (partition: PartitionId) => Term | undefined): void {
    if (termStamp !== this.#termStamp) return;
    for (const [partition, term] of this.#terms) this.#check(partition, term, termOf(partition));
  }

  #check(partition: PartitionId, before: Term | undefined, now: Term | undefined): void {
    // A replica that is gone, or has not reported yet, has not changed its term.
    if (before === now || before === undefined || now === undefined) return;
    const message = `${this.#nodeId} has had the stamp ${this.#termStamp} since its replica was in term ${before}, which is in term ${now}`;
    throw new Violation('term stamp', message, partition);
  }
}
