/** The ports from which `composeNode` assembles a node. `node.ts` and the simulator each supply their own. */
import type { SecretBytes } from '../../api/tokens.ts';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { DialListEntry } from '../../cluster/addresses/dial-list.ts';
import type { EventLogPorts } from '../../cluster/admin/event-log.ts';
import type { Activity } from '../../cluster/admin/history-buffer.ts';
import type { NodeMeasurements } from '../../cluster/admin/node-stats.ts';
import type { SplitDelay } from '../../cluster/controller/splits/partitioning.ts';
import type { Announced } from '../../cluster/map/descriptors.ts';
import type { HoldWrite } from '../../cluster/replica/write/pipeline.ts';
import type { WriteAdmission } from '../../cluster/scheduler/write-admission.ts';
import type { Config } from '../../config/config.ts';
import type { IdentityStore, NodeIdentity } from '../../core/ports/identity.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { DiskSpace, KnownTokensStore, QuarantineStore, Storage } from '../../core/ports/storage.ts';
import type { Exclusions, Hello, Transport, TransportHandlers } from '../../core/ports/transport.ts';
import type { SentTotals } from '../../network/transport/connection.ts';
import type { ProbeRequest } from '../../network/transport/probe.ts';
import type { PeerStatistics } from '../../network/transport/tcp-transport.ts';
import type { RebuildNote } from '../../storage/directory/quarantine-directory.ts';
import type { CompactionCycle } from '../../storage/leveldb/compaction-cycle.ts';
import type { DiskStall } from './disk/storage-watch.ts';
import type { OtherMember } from './lifecycle/other-clusters.ts';

/** The environment of a node, real or simulated. */
export interface NodeParts {
  readonly config: Config;
  /** Undefined in the simulator, whose network has no addresses. */
  readonly advertised?: Announced;
  readonly logger: Logger;
  /** Default: `logger`. */
  readonly auditLogger?: Logger | undefined;
  readonly clock: Clock;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** Runs its callback once, after pending I/O has been processed. */
  readonly schedule: (turn: () => void) => void;
  /** The highest feature level of this build. Tests pass a higher one to stand in for the next build. */
  readonly supportedLevel: number;
  /** The node runs an embedded store, which has no operator. */
  readonly isEmbedded?: true | undefined;
  /** Postpones the copies of splits. Only an embedded store has one. */
  readonly splitDelay?: SplitDelay | undefined;
  readonly identity: IdentityStore;
  readonly storage: Storage;
  readonly disk: DiskSpace;
  /** Absent if storage has no compactions. */
  readonly compactionCycle?: CompactionCycle;
  /** Measures the process. Absent in the simulator. */
  readonly figures?: (() => NodeMeasurements | undefined) | undefined;
  /** The counters that the node samples for its history. Absent in the simulator. */
  readonly activity?: (() => Activity | undefined) | undefined;
  /** Absent in the simulator. */
  readonly onElection?: EventLogPorts['onElection'];
  /** The owner must report each flush of the log to it. */
  readonly admission: WriteAdmission;
  readonly holdWrite?: HoldWrite | undefined;
  /** The size of the thread pool on which storage reads. */
  readonly threads: number;
  /** Undefined while the disk responds. Absent in the simulator. */
  readonly diskStall?: () => DiskStall | undefined;
  /** The disk has become low on space, or has recovered. While it is low, storage should reclaim space eagerly. */
  readonly onDiskChange?: (isLow: boolean) => void;
  /** The disk is nearly full, so the node must stop before a write fails. Default: `onFailure`. */
  readonly onDiskFull?: (error: Error) => void;
  readonly startTransport: (binding: TransportBinding) => Promise<NodeTransport>;
  /** A new cluster then keeps its bootstrap placement, as one from an older version does, and forms no teams. */
  readonly keepsBootstrapPlacement?: boolean | undefined;
  /** Returns 32 unpredictable lower-case hex digits. */
  readonly drawClusterId: () => string;
  /** Whether an operator has asked this start to create the cluster. Absent if it needs no such permit. */
  readonly hasBootstrapPermit?: (() => boolean) | undefined;
  /** The source of token secrets. Default: the operating system's generator. */
  readonly secretBytes?: SecretBytes;
  /** The node must stop: a record is corrupt, an invariant is broken, or the initial members disagree. */
  readonly onFailure: (error: unknown) => void;
  /** Set if the node joined with an empty directory, for example after a quarantine. */
  readonly rebuild?: RebuildNote | undefined;
  /** Called once the replicas that were lost with the old directory have been rebuilt. */
  readonly onRebuilt?: () => void;
  /** See `isSuperseded`. May be called more than once. */
  readonly onSuperseded?: () => void;
  /** This node was removed from the cluster. It has stored that and halted. */
  readonly onRemoved?: () => void;
  /** The node must stop serving, because its cluster duplicates that of `original`. Without it, the node never checks. */
  readonly onDuplicate?: ((original: OtherMember) => void) | undefined;
  /** The serial number of the certificate that this node presents to peers now. Absent without peer TLS. */
  readonly ownSerial?: (() => string) | undefined;
  readonly quarantineStore: QuarantineStore;
  /** Without it, the node forgets its tokens when it stops. */
  readonly knownTokens?: KnownTokensStore;
  /** Called for each local replica that is quarantined from now on. */
  readonly onReplicaQuarantined?: (partition: PartitionId, reason: string) => void;
}

/** A transport whose peers and cluster id can be set while it runs. */
export interface NodeTransport extends Transport {
  /** Call it once the cluster is bootstrapped. Later connections carry the id. */
  setClusterId(clusterId: string): void;
  setPeers(peers: readonly DialListEntry[]): void;
  /** Closes the connections that the binding's `exclusions` would refuse now. */
  dropExcluded?(): void;
  /** Sends a removed node its notice, if it listens at this address. */
  dismiss?(target: DialListEntry): void;
  /** Sends one request to a node of another cluster. */
  probe?(request: ProbeRequest): Promise<unknown>;
  close(): Promise<void>;
  statistics?(): readonly PeerStatistics[];
  sent?(): SentTotals;
}

export interface TransportBinding {
  readonly self: Pick<NodeIdentity, 'nodeId' | 'startCount' | 'nonce'> & Pick<Hello, 'clusterId' | 'featureLevel'>;
  readonly handlers: TransportHandlers;
  /** See `TransportOptions.acceptsAnyVersion`. */
  readonly acceptsAnyVersion?: true;
  readonly exclusions?: Exclusions | undefined;
  readonly verifyHello: (hello: Hello) => string | undefined;
}
