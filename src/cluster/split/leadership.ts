/** Runs work on a partition for as long as this node leads it in one term. */
import type { SplitResult } from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Replica } from '../replica/replica.ts';
import type { LocalReplicas } from '../routing/local-replicas.ts';
import type { RowSource, RowStorage } from './rows.ts';

export interface LeadershipPorts {
  readonly replicas: Pick<LocalReplicas, 'execute'> & { replica(partition: PartitionId): Replica | undefined };
  readonly storage: RowStorage;
  /** Receives a corrupt record, or a bug. */
  readonly onFailure: (error: unknown) => void;
}

/** The step may still be applied. */
export interface SplitStepFailure {
  readonly type: 'failed';
  readonly detail: string;
}

/**
 * Safety: call `check` after every await, before the replica is read. Within its term a leader installs no snapshot, so
 * its state changes only by the entries that it applies.
 */
export interface SplitLeadership extends RowSource {
  readonly replica: Replica;
  readonly propose: (body: Buffer, deadlineAt: number) => Promise<SplitResult | SplitStepFailure>;
}

class LeadershipEnded extends Error {
  override readonly name = 'LeadershipEnded';
}

export class SplitLeaderships {
  readonly #ports: LeadershipPorts;
  #isStopped = false;

  constructor(ports: LeadershipPorts) {
    this.#ports = ports;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Resolves with undefined if this node does not lead the partition, or ceases to. Never rejects. */
  async run<Result>(
    partition: PartitionId,
    work: (leadership: SplitLeadership) => Promise<Result>,
  ): Promise<Result | undefined> {
    const { replicas, storage, onFailure } = this.#ports;
    const replica = replicas.replica(partition);
    if (this.#isStopped || replica?.leads !== true) return undefined;
    const { term } = replica;
    const isOver = (): boolean =>
      this.#isStopped || replicas.replica(partition) !== replica || !replica.leads || replica.term !== term;
    const check = (): void => {
      if (isOver()) throw new LeadershipEnded();
    };
    const propose: SplitLeadership['propose'] = async (body, deadlineAt) => {
      const outcome = await replicas.execute(partition, { type: 'write', partition, body, term }, deadlineAt);
      if (outcome.type === 'done' && outcome.result.type === 'split') return outcome.result;
      check();
      return { type: 'failed', detail: 'detail' in outcome ? outcome.detail : `partition ${partition} took no write` };
    };
    try {
      return await work({ partition, replica, storage, check, propose });
    } catch (error) {
      // Storage rejects reads when the replica or the node stops, which is no failure.
      if (!isOver()) onFailure(error);
      return undefined;
    }
  }
}
