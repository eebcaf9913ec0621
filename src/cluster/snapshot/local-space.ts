/** Describes this node's disk and the sizes of its replicas, for the receivers of its snapshots and the controller. */
import type { StorageConfig } from '../../config/config.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { QuarantineStore, Storage } from '../../core/ports/storage.ts';
import { measureReplicas, type DiskSize, type StateTotals } from './copy-size.ts';
import { emptyNodeSpace, type NodeSpace, type PartitionBytes } from './node-space.ts';

export interface LocalSpacePorts {
  readonly config: { readonly storage: StorageConfig };
  readonly storage: Pick<Storage, 'partitions' | 'tableBytes'>;
  readonly replica: (partition: PartitionId) => { machineState(): StateTotals } | undefined;
  readonly disks: { readonly availableBytes: number; readonly space?: { readonly fileSystemId?: string } | undefined };
  readonly quarantineStore: Pick<QuarantineStore, 'all'>;
}

export async function diskSizeOf(ports: LocalSpacePorts, partition: PartitionId): Promise<DiskSize | undefined> {
  return (await measure(ports, [partition])).get(partition);
}

export async function localSpace(
  ports: LocalSpacePorts,
  received: () => readonly PartitionBytes[],
): Promise<NodeSpace> {
  const sizes = await measure(ports);
  return {
    ...emptyNodeSpace(ports.config.storage, ports.disks.availableBytes),
    fileSystemId: ports.disks.space?.fileSystemId,
    replicas: [...sizes].map(([partition, { bytes }]) => ({ partition, bytes })),
    received: received(),
    quarantined: ports.quarantineStore.all().map(({ partition }) => partition),
  };
}

function measure(
  { storage, config, replica }: LocalSpacePorts,
  partitions?: readonly PartitionId[],
): Promise<ReadonlyMap<PartitionId, DiskSize>> {
  const totals = new Map<PartitionId, StateTotals>();
  for (const partition of storage.partitions()) {
    const state = replica(partition)?.machineState();
    if (state !== undefined) totals.set(partition, state);
  }
  return measureReplicas({ storage, config: config.storage, totals }, partitions);
}
