import type {
  ChangeOptions,
  ClusterChange,
  ClusterChangeOutcome,
  OperationsOutcome,
} from '../cluster/admin/change-types.ts';
import type { ClusterStatus, KeyLocation, PartitionStatus, Readiness } from '../cluster/admin/status-types.ts';
import type { TransferOutcome } from '../cluster/admin/transfer-types.ts';
import type { Asker, KvOutcome, KvRequest, RequestOptions } from '../cluster/routing/requests.ts';
import type { NodeId, PartitionId } from '../ports/ids.ts';
import type { WatchCall, WatchOutcome } from './watch/hub.ts';

/** All that the HTTP front knows of a node. */
export interface NodeFacade {
  readonly nodeId: NodeId;
  /** Undefined until the node has bootstrapped or joined a cluster; constant afterwards. */
  clusterId(): string | undefined;
  /** Monotonic ms, the clock of `deadlineAt`. */
  nowMs(): number;
  /** Wall time, ms since 1970. */
  wallMs(): number;
  execute(request: KvRequest, options: RequestOptions): Promise<KvOutcome>;
  /** The same without a promise where this node leads, for what comes by the ten thousand a second: one of the two is called, once. */
  perform(request: KvRequest, options: RequestOptions, asker: Asker): void;
  /** What a write of `key` would come to whatever it says, asked before its body is read; undefined: it may be done. */
  refusal(key: Uint8Array): KvOutcome | undefined;
  locate(key: Uint8Array): KeyLocation;
  /** All that hold keys. */
  partitions(): readonly PartitionId[];
  nodeAddress(nodeId: NodeId): string | undefined;
  clusterStatus(): Promise<ClusterStatus>;
  partitionStatus(): Promise<readonly PartitionStatus[]>;
  readiness(): Readiness;
  /** Moves a partition's leadership to `to`, through whichever node leads now. Answers by `deadlineAt`. */
  transferLeadership(partition: PartitionId, to: NodeId, deadlineAt: number): Promise<TransferOutcome>;
  /** Through whichever node leads the metadata group. Answers by `deadlineAt`. */
  changeCluster(change: ClusterChange, options: ChangeOptions): Promise<ClusterChangeOutcome>;
  /** Moves that are under way or wait. Answers by `deadlineAt`. */
  operations(deadlineAt: number): Promise<OperationsOutcome>;
  watch(call: WatchCall): Promise<WatchOutcome>;
  /** All watches at this node end, each with its cursor, and none begins: the node is about to stop. */
  endWatches(): void;
  /** The metadata group, which is not among the partitions. */
  metadataStatus(): Promise<PartitionStatus>;
}
