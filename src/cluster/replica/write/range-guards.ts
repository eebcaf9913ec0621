/**
 * Appends a write only if some ranges are unchanged at its place in the log, so that a transaction whose keys and ranges
 * share a partition is one ordinary entry (`server/service/transactions/one-entry.ts`). There are two checks:
 *
 * 1. On arrival, the usual range check covers the log and the key locks up to the applied index. It may take some turns.
 * 2. In the step that appends the write, its guard covers every later entry, applied or not. It runs again whenever the
 *    write is proposed again, so it does not matter how long the write was queued.
 *
 * Safety: neither check confirms the leader. An entry commits only after exactly the entries that preceded it in the log
 * to which it was appended (log matching, paper 5.3), and those are the entries that were checked.
 */
import { asBuffer } from '../../../base/bytes.ts';
import type { Clock } from '../../../base/clock.ts';
import { operationsOf } from '../../../core/kv/changes.ts';
import { decodeCommand, stampedTime } from '../../../core/kv/command.ts';
import { anyCommand, type Command } from '../../../core/kv/commands/table.ts';
import type { UnchangedQuery } from '../../../core/kv/range-comparisons.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import type { Raft } from '../../../core/raft/raft.ts';
import { EntryKind, type Entry, type LogIndex } from '../../../core/raft/types.ts';
import type { ChangePoint } from '../change-log.ts';
import type { WholeRange } from '../lineage.ts';
import type { Outcomes, ReplicaOutcome } from '../outcomes.ts';
import type { Waiting } from '../pending.ts';
import { checkedBytesMax, contains, nameRangeOf, type RangeChecks } from '../read/range-checks.ts';
import type { AppendGuard } from './conditions.ts';

/** The ranges that must be unchanged for a write to be appended. */
export type RangeCondition = Pick<UnchangedQuery, 'ranges'> & WholeRange;

export interface RangeGuardsOptions {
  readonly outcomes: Outcomes;
  readonly raft: Pick<Raft, 'entries' | 'firstIndex' | 'lastIndex' | 'generation'>;
  readonly checks: Pick<RangeChecks, 'answer'>;
  readonly clock: Pick<Clock, 'after'>;
  /** False once the replica has lost its leadership or stopped. */
  readonly leads: () => boolean;
  readonly onFailure: (error: unknown) => void;
}

/** A guard cannot yield to the event loop, so it gives up after comparing this many keys with a range. */
export const guardComparisonsMax = 32_768;

export class RangeGuards {
  readonly #options: RangeGuardsOptions;
  /** Concurrent writes check the same entries, which are decoded only once. */
  readonly #names = new WeakMap<Entry, readonly string[]>();

  constructor(options: RangeGuardsOptions) {
    this.#options = options;
  }

  /** Runs the first check. Then either calls `propose` with the second, or responds to the write. */
  check(condition: RangeCondition, write: Waiting<ReplicaOutcome>, propose: (guard: AppendGuard) => void): void {
    const { checks, leads, outcomes, onFailure } = this.#options;
    if (!leads()) return write.answer(outcomes.notLeader());
    const answer = (checked: ReplicaOutcome): void => {
      if (!leads() || checked.type === 'not_leader') return write.answer(outcomes.notLeader());
      if (checked.type !== 'point') return write.answer(outcomes.rangesRefused('uncertain'));
      if (checked.verdict === 'changed') return write.answer(outcomes.rangesRefused('changed'));
      if (checked.verdict !== 'unchanged') return write.answer(outcomes.rangesRefused('uncertain'));
      try {
        propose(this.#guard(checked.point, condition));
      } catch (error) {
        // This runs outside the drive loop, so it reports a corrupt record itself.
        onFailure(error);
        write.answer(outcomes.notLeader());
      }
    };
    checks.answer({ type: 'unchanged', ...condition }, { deadlineAt: write.deadlineAt, answer });
  }

  #guard(checked: ChangePoint, condition: RangeCondition): AppendGuard {
    const { clock, onFailure } = this.#options;
    return (logTime) => {
      try {
        return this.#holdsAfter(checked, condition, logTime);
      } catch (error) {
        // A corrupt entry stops the replica only after this turn, whose other writes would otherwise get no response.
        clock.after(0, () => onFailure(error));
        return false;
      }
    };
  }

  #holdsAfter(checked: ChangePoint, { ranges }: RangeCondition, logTime: number): boolean {
    const entries = this.#entriesAfter(checked);
    if (entries === undefined) return false;
    const bounds = ranges.map(nameRangeOf);
    const isCompared = (name: string): boolean => bounds.some((range) => contains(range, name));
    let appliedAt = logTime;
    let comparisons = 0;
    for (const entry of entries) {
      if (entry.kind !== EntryKind.command) continue;
      const names = this.#namesOf(entry);
      if (names === undefined) return false;
      comparisons += names.length * ranges.length;
      if (comparisons > guardComparisonsMax || names.some(isCompared)) return false;
      // Log time never goes back, and an earlier leader's clock may have been ahead of this one's.
      appliedAt = Math.max(appliedAt, stampedTime(entry.body));
    }
    return ranges.every(({ expiresAt }) => expiresAt === 0 || expiresAt > appliedAt);
  }

  /** The rest of the log. Undefined if it is compacted or too long. */
  #entriesAfter({ generation, index }: ChangePoint): readonly Entry[] | undefined {
    const { raft } = this.#options;
    if (generation !== raft.generation || index + 1 < raft.firstIndex) return undefined;
    const entries: Entry[] = [];
    let bytes = 0;
    while (index + entries.length < raft.lastIndex) {
      if (bytes >= checkedBytesMax) return undefined;
      const next = (index + entries.length + 1) as LogIndex;
      for (const entry of raft.entries(next, raft.lastIndex, checkedBytesMax - bytes)) {
        entries.push(entry);
        bytes += entry.body.length;
      }
    }
    return entries;
  }

  #namesOf(entry: Entry): readonly string[] | undefined {
    const cached = this.#names.get(entry);
    if (cached !== undefined) return cached;
    const names = affectedKeys(decodeCommand(asBuffer(entry.body)).command)?.map(lockName);
    if (names !== undefined) this.#names.set(entry, names);
    return names;
  }
}

/** The keys that a command may write, touch or lock for writing, whatever its result. Undefined if it may affect any. */
function affectedKeys(command: Command): readonly Uint8Array[] | undefined {
  switch (command.type) {
    case 'put':
    case 'delete':
    case 'lease':
      return anyCommand.keys(command);
    case 'batch':
    case 'transaction':
      return operationsOf(command).flatMap(({ type, key }) => (type === 'get' ? [] : [key]));
    case 'two_phase':
      // The other steps write only locked keys. The first check found their locks, or the guard finds their prepare.
      return 'share' in command ? affectedKeys(command.share) : [];
    case 'sweep':
      // It removes only expired keys, and a range has the earliest expiry time of those that its scan returned.
      return [];
    case 'split':
    case 'restore':
      return undefined;
  }
}
