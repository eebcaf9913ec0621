/** Deletes the data of replicas that a committed configuration excludes, and responds to messages sent to them. */
import type { ReplicaStatus } from '../admin/status-types.ts';
import type { Logger } from '../../base/logger.ts';
import type { SplitRecord } from '../map/split-records.ts';
import { configurationOf } from '../replica/initial-configuration.ts';
import { decodeConfiguration, encodeConfiguration } from '../../core/raft/configuration.ts';
import { hasRemoved } from '../../core/raft/membership.ts';
import type { Message, ReplicaId } from '../../core/raft/types.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { Replica } from '../replica/replica.ts';
import { inactiveStatus } from './inactive-status.ts';

export interface RemovedReplicasOptions {
  readonly storage: Pick<Storage, 'dead' | 'destroyGroup'>;
  readonly transport: Pick<Transport, 'send' | 'flush'>;
  /** Resolves once the partition's snapshot transfers no longer use storage. Undefined if none does. */
  readonly endSnapshots: (partition: PartitionId) => Promise<void> | undefined;
  readonly logger: Logger;
}

export interface RemovedPartitionReplica {
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  /** The newest configuration that is known to be committed, encoded. */
  readonly configuration: Uint8Array;
}

interface Recipient {
  readonly partition: PartitionId;
  /** The partition's current replica on this node. */
  readonly successor: Pick<Replica, 'committedConfiguration'> | undefined;
}

export class RemovedReplicas {
  readonly #options: RemovedReplicasOptions;
  /** Stopped replicas whose tombstone is not durable yet, or whose data is still being deleted. */
  readonly #deleting = new Map<PartitionId, ReplicaId>();
  #stopped = false;

  constructor(options: RemovedReplicasOptions) {
    this.#options = options;
  }

  /** Whether this id or a later one was removed from this node, so that it must never run here again. */
  isDead(partition: PartitionId, replicaId: ReplicaId): boolean {
    const deleting = this.#deleting.get(partition);
    return (
      replicaId <= this.#options.storage.dead(partition).through || (deleting !== undefined && replicaId <= deleting)
    );
  }

  /** Whether the previous replica's data is gone, so that a new replica may be created. */
  canCreate(partition: PartitionId): boolean {
    return !this.#deleting.has(partition) && !this.#options.storage.dead(partition).remains;
  }

  /**
   * Reports the replicas whose data is not deleted yet. Until its tombstone is durable, a restart brings a replica
   * back, and it must learn of its removal again. The node has to stay a member until then, or no peer would tell it.
   */
  statuses(nodeId: NodeId): ReplicaStatus[] {
    return [...this.#deleting.keys()].map((partition) => inactiveStatus('stopped', partition, nodeId));
  }

  /**
   * Deletes a stopped replica that a committed configuration excludes, and then calls `gone`. If the node stops before
   * the tombstone is durable, the replica learns of its removal again.
   */
  destroy(removed: RemovedPartitionReplica, gone: () => void = () => undefined): void {
    const { partition, replicaId } = removed;
    const { logger } = this.#options;
    this.#deleting.set(partition, replicaId);
    this.#destroy(removed).then(
      () => {
        this.#deleting.delete(partition);
        logger.info({ partition, replicaId }, 'deleted the data of a removed replica');
        gone();
      },
      // Failed storage reports its own error. Closed storage resumes the deletion when it is next opened.
      (error: unknown) =>
        logger.info({ partition, replicaId, error }, 'could not delete the data of a removed replica yet'),
    );
  }

  /**
   * Handles a message to a removed replica. A candidate may have been removed too, along with all the voters it knows.
   * For example, a new member that was removed before it received anything knows only the initial members. It gets
   * `ReplicaRemoved` if the tombstone's configuration, or the committed one of `successor`, excludes it. No other
   * message is ever sent on behalf of a removed replica.
   */
  receive(sender: NodeId, { type, from, to, term }: Message, { partition, successor }: Recipient): void {
    if (type !== 'PreVoteRequest' && type !== 'VoteRequest') return;
    const { storage, transport } = this.#options;
    const { configuration } = storage.dead(partition);
    const known = [configuration && decodeConfiguration(configuration), successor?.committedConfiguration()];
    if (!known.some((one) => one !== undefined && hasRemoved(one, from))) return;
    transport.send(sender, partition, { type: 'ReplicaRemoved', from: to, to: from, term });
    transport.flush();
  }

  stop(): void {
    this.#stopped = true;
  }

  async #destroy({ partition, replicaId, configuration }: RemovedPartitionReplica): Promise<void> {
    const { storage, endSnapshots } = this.#options;
    const ending = endSnapshots(partition);
    if (ending !== undefined) await ending;
    if (this.#stopped) throw new Error('the node is shutting down');
    await storage.destroyGroup(partition, { replicaId, configuration });
  }
}

/** The configuration with which a replica of an abandoned child is deleted, if it is not running. */
export function tombstoneOf({ replicas }: SplitRecord): Uint8Array {
  return encodeConfiguration(configurationOf(undefined, replicas).configuration);
}
