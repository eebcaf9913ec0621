/** The index that was committed at each log time. */
import type { LogIndex } from '../../../../../src/core/raft/types.ts';

export class FreshnessTable {
  readonly #committedAt = new Map<number, LogIndex>();

  /**
   * Records a heartbeat that is sent at `logTime`. Two replicas that both believe they lead may report the same log
   * time at different moments. The lower index is kept, because it was committed at both.
   */
  noteCommitted(logTime: number, committedIndex: LogIndex): void {
    const noted = this.#committedAt.get(logTime) ?? committedIndex;
    this.#committedAt.set(logTime, Math.min(noted, committedIndex) as LogIndex);
  }

  /** Undefined if no heartbeat carried that time. */
  committedBy(logTime: number): LogIndex | undefined {
    return this.#committedAt.get(logTime);
  }
}
