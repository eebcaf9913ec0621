/**
 * Issues the ids of transactions that commit in two rounds (`server/service/transactions/two-rounds.ts`), on the leader
 * of their home. That takes no log entry.
 *
 * Safety: an id is unique. Its position is an entry of this leader's term, which no other leader uses in an id, and its
 * serial differs from the others at that position. The other checks only avoid attempts that would be wasted.
 */
import { anyCommand } from '../../../core/kv/commands/table.ts';
import type { TransactionCommand } from '../../../core/kv/commands/transaction.ts';
import { EntryEffects } from '../../../core/kv/entry-effects.ts';
import { earlierResult } from '../../../core/kv/idempotency.ts';
import type { TransactionId } from '../../../core/kv/intents.ts';
import { keyReads, type KeyRead } from '../../../core/kv/key-reads.ts';
import { servesCommand } from '../../../core/kv/moved-keys.ts';
import type { RangeRecord } from '../../../core/kv/range-record.ts';
import { isRestoring } from '../../../core/kv/restore-record.ts';
import { revisionOf } from '../../../core/kv/revision.ts';
import type { Dedup, MachineState, StateReader } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ReplicaLeadership } from '../leadership.ts';

export interface TransactionIdsOptions {
  readonly partition: PartitionId;
  readonly state: StateReader;
  readonly machineState: () => MachineState;
  readonly leadership: Pick<ReplicaLeadership, 'leads' | 'term'>;
  readonly generation: () => number;
  readonly range: () => RangeRecord;
  /** Log time in ms. */
  readonly now: () => number;
  readonly isCold: (read: KeyRead) => boolean;
}

export interface IssuedId {
  readonly id: TransactionId;
  /** The home's log time in ms. */
  readonly logTime: number;
}

export class TransactionIds {
  readonly #options: TransactionIdsOptions;
  #serial = 0;

  constructor(options: TransactionIdsOptions) {
    this.#options = options;
  }

  /**
   * Undefined if this replica cannot issue an id, or if the home should prepare first: to wait for a lock, to return a
   * recorded result, to fail a comparison, or to prefetch its keys. `share` is the home's. Throws a StorageCorruption.
   */
  issue(share: TransactionCommand, dedup: Dedup | undefined): IssuedId | undefined {
    const { partition, state, leadership } = this.#options;
    const { appliedIndex, appliedTerm, keys } = this.#options.machineState();
    if (!leadership.leads || appliedTerm !== leadership.term || isRestoring(state.restoreRecord())) return undefined;
    const range = this.#options.range();
    if (!servesCommand(range, share)) return undefined;
    const table = state.transactions();
    if (table.hasLocks && anyCommand.keys(share).some((key) => table.isLocked(key))) return undefined;
    if (dedup !== undefined && earlierResult(state, dedup) !== undefined) return undefined;
    const comparisons = { ...share, then: [], otherwise: [] };
    if (keyReads(comparisons).some(this.#options.isCold)) return undefined;
    const [generation, logTime] = [this.#options.generation(), this.#options.now()];
    const revision = revisionOf(generation, range.revisionBase + appliedIndex);
    const trial = new EntryEffects(state, { revision, generation, logTime }, keys);
    const compared = anyCommand.apply(trial, comparisons);
    if (compared.type !== 'transaction' || !compared.succeeded) return undefined;
    this.#serial = (this.#serial + 1) >>> 0;
    return { id: { home: partition, revision, serial: this.#serial }, logTime };
  }
}
