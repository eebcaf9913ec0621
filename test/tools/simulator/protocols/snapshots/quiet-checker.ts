/**
 * A snapshot of keys that do not change must outlive its views. It may expire only if a partition's log can no longer
 * prove that, because the partition was split or because a replica has compacted the entries in question.
 */
import type { MachineState, StateWrite } from '../../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import type { Instant, InstantPart } from '../../../../../src/server/service/snapshots/instant.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import { Violation } from '../../violation.ts';

/** Indexes in one partition's log. */
interface LogMarks {
  applied: number;
  /** The last entry that wrote a key of the prefix. */
  written: number;
  /** The highest that any replica has compacted. */
  compacted: number;
  splits: number;
  /** The prepare of the intent in each slot. */
  readonly intents: Map<number, number>;
  readonly finished: { readonly prepare: number; readonly finish: number }[];
}

export class QuietChecker {
  readonly #prefix: string;
  readonly #logs = new Map<PartitionId, LogMarks>();

  /** No key with this prefix is ever locked, touched or given a TTL. */
  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  applied(
    partition: PartitionId,
    { appliedIndex: index }: Pick<MachineState, 'appliedIndex'>,
    writes: readonly StateWrite[],
  ): void {
    const log = this.#logOf(partition);
    if (index <= log.applied) return;
    log.applied = index;
    for (const write of writes) {
      if ('key' in write && textOf(write.key).startsWith(this.#prefix)) log.written = index;
      if (write.type === 'range') log.splits = write.record.children.length;
      if (write.type !== 'transaction') continue;
      const prepare = log.intents.get(write.slot);
      if (prepare !== undefined) log.finished.push({ prepare, finish: index });
      if (write.record?.type === 'intent') log.intents.set(write.slot, index);
      else log.intents.delete(write.slot);
    }
  }

  compacted(partition: PartitionId, through: number): void {
    const log = this.#logOf(partition);
    log.compacted = Math.max(log.compacted, through);
  }

  /** A read of this instant has failed with `snapshot_expired`. Throws a Violation if nothing explains that. */
  expired({ bounds, parts }: Instant): void {
    if (!textOf(bounds.from).startsWith(this.#prefix) || !parts.every((part) => this.#isProvable(part))) return;
    const positions = parts.map(({ partition, position }) => `entry ${position.index} of partition ${partition}`);
    const since = `which show no change since ${positions.join(', ')}`;
    throw new Violation('quiet snapshots', `a snapshot of ${this.#prefix} has expired despite the logs, ${since}`);
  }

  /** Only its prepare names the keys that a finishing entry touches. */
  #isProvable({ partition, splits, position: { index } }: InstantPart): boolean {
    const log = this.#logOf(partition);
    const needsCompacted = log.finished.some(({ prepare, finish }) => finish > index && prepare <= log.compacted);
    return log.splits === splits && log.written <= index && log.compacted <= index && !needsCompacted;
  }

  #logOf(partition: PartitionId): LogMarks {
    return this.#logs.getOrInsertComputed(partition, () => {
      return { applied: 0, written: 0, compacted: 0, splits: 0, intents: new Map(), finished: [] };
    });
  }
}
