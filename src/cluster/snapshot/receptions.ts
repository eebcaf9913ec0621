/** A node's incoming snapshots, at most one for each partition: their slots, their need for space, and their expiry. */
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { TransferLimits } from './send-window.ts';
import { SnapshotReception, type ReceptionOptions } from './snapshot-reception.ts';
import { hasFreeTransferSlot } from './transfer-slots.ts';

export interface ReceptionsOptions {
  readonly clock: Clock;
  readonly limits: TransferLimits;
  /** Whether a storage operation or an installation is in flight. */
  readonly isBusy: (partition: PartitionId) => boolean;
  /** The transfer has been idle for `resumeMs`. */
  readonly onExpired: (reception: SnapshotReception) => void;
}

export class Receptions {
  readonly #options: ReceptionsOptions;
  readonly #byPartition = new Map<PartitionId, SnapshotReception>();

  constructor(options: ReceptionsOptions) {
    this.#options = options;
  }

  get(partition: PartitionId): SnapshotReception | undefined {
    return this.#byPartition.get(partition);
  }

  all(): readonly SnapshotReception[] {
    return [...this.#byPartition.values()];
  }

  /** Replaces any earlier one of the partition. */
  add(offer: Omit<ReceptionOptions, 'limits'>): SnapshotReception {
    const { clock, limits } = this.#options;
    const { partition } = offer.begin;
    this.get(partition)?.close();
    const reception = new SnapshotReception(clock, { ...offer, limits });
    this.#byPartition.set(partition, reception);
    reception.expireAfter(limits.resumeMs, () => this.#maybeExpire(reception));
    return reception;
  }

  forget(reception: SnapshotReception): void {
    const { partition } = reception.begin;
    reception.close();
    if (this.get(partition) === reception) this.#byPartition.delete(partition);
  }

  /** The bytes that the transfers of other partitions are still to bring. */
  outstandingBytesBeside(partition: PartitionId): number {
    return this.#beside(partition).reduce((sum, { space, bytesStaged }) => sum + space.outstanding(bytesStaged), 0);
  }

  /** The chunks that are on their way to the disk. */
  stagingBytes(): number {
    return this.all().reduce((sum, { stagingBytes }) => sum + stagingBytes, 0);
  }

  /** A transfer that has been idle for longer than the sender's chunk timeout is interrupted, and holds no slot. */
  hasTransferSlot(node: NodeId, partition: PartitionId): boolean {
    const { limits, isBusy } = this.#options;
    const holders = this.#beside(partition)
      .filter((other) => isBusy(other.begin.partition) || other.idleMs() < limits.chunkTimeoutMs)
      .map((other) => ({ peer: other.node, isCrawling: other.throughput.isCrawling }));
    return hasFreeTransferSlot(holders, node, limits.transfersMax);
  }

  #beside(partition: PartitionId): readonly SnapshotReception[] {
    return this.all().filter(({ begin }) => begin.partition !== partition);
  }

  #maybeExpire(reception: SnapshotReception): void {
    const { limits, isBusy, onExpired } = this.#options;
    const leftMs = isBusy(reception.begin.partition) ? limits.resumeMs : limits.resumeMs - reception.idleMs();
    if (leftMs > 0) reception.expireAfter(leftMs, () => this.#maybeExpire(reception));
    else onExpired(reception);
  }
}
