/**
 * What one start of a node says of all its replicas' terms at once, held against what each of them says: reads rest on it (`server/node/groups/term-stamps.ts`). A
 * client notices only if it reads from a leader that was replaced within the last 100 ms and does not know yet.
 */
import type { Term } from '../../../core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { Violation } from '../violation.ts';

export class StampJudge {
  readonly #nodeId: NodeId;
  /** The newest that was said. */
  #termStamp = 0;
  /** In which term each replica was said to be under it. */
  readonly #terms = new Map<PartitionId, Term>();

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** A replica says its term and the node's stamp; 0 for none. */
  said(partition: PartitionId, term: Term, termStamp: number): void {
    if (termStamp === 0) return;
    if (termStamp !== this.#termStamp) this.#terms.clear();
    this.#termStamp = termStamp;
    this.#check(partition, this.#terms.get(partition), term);
    this.#terms.set(partition, term);
  }

  /** The node says that its stamp is this. */
  confirmed(termStamp: number, termOf: (partition: PartitionId) => Term | undefined): void {
    if (termStamp !== this.#termStamp) return;
    for (const [partition, term] of this.#terms) this.#check(partition, term, termOf(partition));
  }

  #check(partition: PartitionId, before: Term | undefined, now: Term | undefined): void {
    // One that is not there any more, or not known yet, enters no term.
    if (before === now || before === undefined || now === undefined) return;
    const told = `${this.#nodeId} has had the stamp ${this.#termStamp} since its replica was in term ${before}, which is in term ${now}`;
    throw new Violation('term stamp', told, partition);
  }
}
