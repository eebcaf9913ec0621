/**
 * Decides whether corruption costs one replica or the whole node. `quarantined-replicas.ts` replaces a quarantined
 * replica, and `server/node/quarantine/` handles a quarantined data directory.
 */
import type { Logger } from '../../base/logger.ts';
import type { LiveMap } from '../map/live-map.ts';
import { lackingReplicas } from '../map/partition-map.ts';
import { metadataPartition } from '../map/records.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Replica } from '../replica/replica.ts';
import { StorageCorruption } from '../../storage/corruption.ts';
import type { PeerLiveness } from './peer-liveness.ts';
import type { QuarantinedReplicas } from './quarantined-replicas.ts';

export interface QuarantinePolicyOptions {
  readonly map: LiveMap;
  readonly peers: Pick<PeerLiveness, 'areAllConnected'>;
  readonly quarantined: Pick<QuarantinedReplicas, 'has' | 'hasRoom' | 'add'>;
  readonly replica: (partition: PartitionId) => Replica | undefined;
  /** Stops a replica whose quarantine is durable. */
  readonly evict: (replica: Replica, reason: string) => void;
  readonly isHalted: () => boolean;
  /** Stops the node. */
  readonly onFailure: (error: unknown) => void;
  readonly logger: Logger;
}

export class QuarantinePolicy {
  readonly #options: QuarantinePolicyOptions;

  constructor(options: QuarantinePolicyOptions) {
    this.#options = options;
  }

  /** Stops the node unless the error can be contained. */
  fail(error: unknown): void {
    if (!this.contain(error)) this.#options.onFailure(error);
  }

  /**
   * Returns true if the error was handled by quarantining one replica.
   *
   * A corrupt record casts suspicion on the whole disk, so it is better to give up the data directory while the rest of
   * the cluster is healthy. Otherwise that could cost unaffected groups their majority, and only the replica goes.
   */
  contain(error: unknown): boolean {
    if (!(error instanceof StorageCorruption) || error.partition === undefined) return false;
    if (this.#options.quarantined.has(error.partition)) return true;
    return !this.#isClusterHealthy() && this.#quarantine(error.partition, error.message);
  }

  /** The local state differs from that of a majority, although each of its records has a valid checksum. */
  diverged(partition: PartitionId, reason: string): void {
    const { logger, onFailure } = this.#options;
    logger.error({ partition, reason }, 'the local replica differs from a majority of its group');
    const error = new StorageCorruption(`partition ${partition}: ${reason}`, partition);
    if (!this.#quarantine(partition, error.message)) onFailure(error);
  }

  #isClusterHealthy(): boolean {
    const { map, peers } = this.#options;
    return (
      lackingReplicas(map).length === 0 &&
      map.nodes.every(({ standing }) => standing !== 'joining') &&
      peers.areAllConnected()
    );
  }

  /**
   * Quarantines the replica if its group has other voters. Never quarantines the metadata replica, which the node
   * depends on. Returns whether the replica is quarantined now.
   */
  #quarantine(partition: PartitionId, reason: string): boolean {
    const { quarantined, isHalted, evict } = this.#options;
    if (isHalted()) return false;
    if (quarantined.has(partition)) return true;
    const replica = this.#options.replica(partition);
    if (replica === undefined || partition === metadataPartition || isOnlyVoter(replica)) return false;
    if (!quarantined.hasRoom()) return false;
    try {
      quarantined.add(replica, reason);
    } catch {
      // A directory that cannot even record the quarantine must not be used at all.
      return false;
    }
    evict(replica, reason);
    return true;
  }
}

function isOnlyVoter(replica: Replica): boolean {
  const { voters, votersOutgoing } = replica.committedConfiguration();
  return [...voters, ...votersOutgoing].every((id) => id === replica.replicaId);
}
