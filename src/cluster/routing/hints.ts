/** The last known leader of each partition. These are only hints: a wrong one costs time, never safety. */
import { IntMap } from '../../base/lists.ts';
import type { LeaderHint, PartitionId } from '../../core/ports/ids.ts';
import { CallsInFlight } from './calls-in-flight.ts';

export class LeaderHints {
  /** The calls that rely on a hint. They are told of each newer one. */
  readonly calls = new CallsInFlight();
  readonly #hints = new IntMap<LeaderHint>();

  get(partition: PartitionId): LeaderHint | undefined {
    return this.#hints.get(partition);
  }

  /**
   * Stores the hint if its term is newer, and returns whether it did. A term has at most one leader (Raft paper, 5.2),
   * so an equal term adds nothing. Term 0 is a guess from the map and is never stored.
   */
  learn(partition: PartitionId, hint: LeaderHint): boolean {
    if (hint.term <= (this.#hints.get(partition)?.term ?? 0)) return false;
    this.#hints.set(partition, { nodeId: hint.nodeId, term: hint.term });
    this.calls.leaderKnown(partition, hint);
    return true;
  }

  /** Drops a hint that proved wrong, unless a newer one has replaced it. */
  drop(partition: PartitionId, wrong: LeaderHint): void {
    const known = this.#hints.get(partition);
    if (known?.nodeId === wrong.nodeId && known.term === wrong.term) this.#hints.delete(partition);
  }
}
