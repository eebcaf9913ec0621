/** A state machine with a log and `RangeChecks` over both. The test decides when a check that has yielded continues. */
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import { neverSplit } from '../../../../src/core/kv/range-record.ts';
import { ChangeLog } from '../../../../src/cluster/replica/change-log.ts';
import { RangeChecks } from '../../../../src/cluster/replica/read/range-checks.ts';
import { encodeCommand, stampCommand } from '../../../../src/core/kv/command.ts';
import type { Command } from '../../../../src/core/kv/commands/table.ts';
import type { TransactionId } from '../../../../src/core/kv/intents.ts';
import type { ComparedRange } from '../../../../src/core/kv/range-comparisons.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { EntryKind, type Entry, type LogIndex, type Term } from '../../../../src/core/raft/types.ts';
import { prefixBounds } from '../../../../src/server/service/scan/merge.ts';
import { Partition } from '../../../core/kv/partition.ts';
import { fixedOutcomes } from '../fixed-outcomes.ts';

export class CheckedPartition {
  readonly partition = new Partition();
  readonly failures: unknown[] = [];
  firstIndex = 1;
  generation = 1;
  logTime = 1000;
  leads = true;
  /** The entries that were read from the log. */
  decoded = 0;
  yields = 0;
  /** Runs whenever a check has yielded to the event loop. */
  onYield = (): void => undefined;
  onRead = (): void => undefined;
  readonly #log: { readonly entry: Entry; readonly kept: Uint8Array | undefined }[] = [];
  readonly #timers: (() => void)[] = [];
  readonly #checks: RangeChecks;

  constructor() {
    const point = () => ({ generation: this.generation, index: this.#log.length });
    const range = () => this.partition.rangeRecord ?? neverSplit;
    const changes = new ChangeLog({
      partition: 1 as PartitionId,
      entries: (from, to, bytesMax) => this.#entries(from, to, bytesMax),
      firstIndex: () => this.firstIndex,
      termOf: (index) => this.#log[index - 1]?.entry.term,
      now: point,
      range,
      storage: { keptChanges: (_, index) => this.#log[index - 1]?.kept },
      transactions: () => this.partition.transactions,
    });
    const after = (delayMs: number, callback: () => void): (() => void) => {
      if (delayMs > 0) this.#timers.push(callback);
      else queueMicrotask(() => this.#resume(callback));
      return () => undefined;
    };
    this.#checks = new RangeChecks({
      outcomes: fixedOutcomes,
      state: { transactions: () => this.partition.transactions, restoreRecord: () => this.partition.restoreRecord },
      changes,
      limits: { limitFactor: 1 },
      clock: { monotonicMs: () => 0, wallMs: () => 0, after },
      now: () => this.logTime,
      point,
      range,
      leads: () => this.leads,
      onFailure: (error) => this.failures.push(error),
    });
  }

  /** Returns the index of the last entry. */
  apply(...commands: readonly Command[]): number {
    for (const command of commands) {
      const body = encodeCommand(command);
      stampCommand(body, { logTime: this.logTime, rangeEpoch: 1, generation: 1 });
      const { kept, state } = this.partition.apply(command, { logTime: this.logTime });
      const entry = { index: state.appliedIndex as LogIndex, term: 1 as Term, kind: EntryKind.command, body };
      this.#log.push({ entry, kept });
    }
    return this.#log.length;
  }

  /** Prepares a participant's share. The returned function finishes it. */
  prepare(id: TransactionId, then: readonly Operation[], otherwise: readonly Operation[] = []): () => void {
    const share = { type: 'transaction', compare: [], then, otherwise } as const;
    const options = { timeoutMs: 1000, readBytesMax: 100, waits: true, failsEarly: false, request: undefined };
    const revision = this.apply({ type: 'two_phase', step: 'prepare', id, share, ...options });
    return () => void this.apply({ type: 'two_phase', step: 'finish', id, revision, branch: 'then' });
  }

  /** A prefix as a scan would find it now. */
  mark(prefix: string, more: Partial<ComparedRange> = {}): ComparedRange {
    const position = { generation: this.generation, index: this.#log.length, expiresAt: 0 };
    return { ...prefixBounds(Buffer.from(prefix)), ...position, ...more };
  }

  /** Resolves with the verdict, or the type of any other outcome. */
  check(ranges: readonly ComparedRange[], own?: TransactionId): Promise<string | undefined> {
    return new Promise((resolve) => {
      this.#checks.answer(
        { type: 'unchanged', ranges, own },
        { deadlineAt: 1, answer: (outcome) => resolve(outcome.type === 'point' ? outcome.verdict : outcome.type) },
      );
    });
  }

  fireTimers(): void {
    for (const callback of this.#timers.splice(0)) callback();
  }

  #resume(callback: () => void): void {
    this.yields += 1;
    this.onYield();
    callback();
  }

  #entries(from: number, to: number, bytesMax: number): Entry[] {
    this.onRead();
    const entries: Entry[] = [];
    let bytes = 0;
    for (const { entry } of this.#log.slice(from - 1, to)) {
      bytes += entry.body.length;
      if (bytes > bytesMax && entries.length > 0) break;
      entries.push(entry);
    }
    this.decoded += entries.length;
    return entries;
  }
}
