/**
 * Tracks which nodes are low on disk space. It measures the local disk, and peers announce theirs.
 *
 * The disk must never fill up, because after one failed write LevelDB's acknowledgements cannot be trusted. There are
 * two thresholds. Below `diskFreeBytesMin` a node announces that it is low, and partitions with a voter on it reject
 * writes that need space. A follower cannot just skip those writes: the log is sequential, so it would never reach the
 * deletes after them. The remaining space is for deletes, votes and writes in flight. Below `diskFreeBytesStop` the
 * node shuts down cleanly, and the others continue without it.
 *
 * An announcement expires unless it is repeated, so a dead or unreachable node blocks no writes.
 */
import * as v from 'valibot';
import type { StorageConfig } from '../../../config/config.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Clock } from '../../../base/clock.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { DiskSpace } from '../../../core/ports/storage.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import { DiskFullError, inMiB } from '../../../storage/directory/disk-space.ts';
import * as field from '../../../network/rpc/fields.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import { defineNotification } from '../../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';

export interface DiskWatchOptions {
  readonly nodeId: NodeId;
  readonly dataDir: string;
  readonly disk: DiskSpace;
  readonly limits: Pick<
    StorageConfig,
    'diskFreeBytesMin' | 'diskFreeBytesMargin' | 'diskFreeBytesStop' | 'diskCheckMs' | 'diskToldMs'
  >;
  readonly clock: Clock;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  readonly members: () => readonly NodeId[];
  readonly isSplitting: () => boolean;
  /** The local disk has become low on space, or has recovered. */
  readonly onChange: (isLow: boolean) => void;
  /** The node must stop. Called once. */
  readonly onFull: (error: Error) => void;
  readonly logger: Logger;
}

interface MeasuredDisk {
  readonly freeBytes: number;
  readonly totalBytes: number;
  readonly fileSystemId?: string;
}

/** Announces low disk space, or with `null` that there is enough again. */
const diskRpc = defineNotification('disk', v.object({ freeBytes: v.nullable(field.count) }));

/** The extra space that a split or a move takes returns within this time after its end. */
const copySpaceMs = 60_000;

export class DiskWatch {
  readonly #options: DiskWatchOptions;
  readonly #low = new Map<NodeId, string>();
  /** When each peer last announced low space, in monotonic ms. */
  readonly #announcedAt = new Map<NodeId, number>();
  #freeBytes: number | undefined;
  #space: MeasuredDisk | undefined;
  /** The bytes of snapshots that were staged since the node started, and since then until `#freeBytes` was measured. */
  #receivedBytes = 0;
  #measuredReceivedBytes = 0;
  #copySeenAt = -Infinity;
  #marginBytes = 0;
  #isUnknown = false;
  #isFull = false;
  #cancel: () => void = () => undefined;
  #stopped = false;

  constructor(options: DiskWatchOptions) {
    this.#options = options;
  }

  /** A live view of the nodes that are low on space, each with a message for the client. */
  get low(): ReadonlyMap<NodeId, string> {
    return this.#low;
  }

  /** This node's disk at the last check. Undefined if the system did not report it. */
  get space(): MeasuredDisk | undefined {
    return this.#space;
  }

  /** At the last check that succeeded. */
  get freeBytes(): number | undefined {
    return this.#freeBytes;
  }

  /** The free space above the reserve, less what has been received since the last check. Infinity if it is unknown. */
  get availableBytes(): number {
    const unmeasuredBytes = this.#receivedBytes - this.#measuredReceivedBytes;
    return (this.#freeBytes ?? Infinity) - unmeasuredBytes - this.#options.limits.diskFreeBytesMin;
  }

  /** Resolves after the first measurement. */
  start(): Promise<void> {
    return new Promise((resolve) => this.#check(resolve));
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
  }

  register(server: RpcRegistry): void {
    server.register(diskRpc, ({ freeBytes }, from) => {
      if (freeBytes === null) this.#clearLow(from);
      else {
        this.#announcedAt.set(from, this.#options.clock.monotonicMs());
        this.#setLow(from, freeBytes);
      }
      return null;
    });
  }

  /** Why this node cannot receive `bytes` from a peer. Undefined if it would still have enough space afterwards. */
  refusal(bytes: number): string | undefined {
    const { nodeId } = this.#options;
    const low = this.#low.get(nodeId);
    if (low !== undefined || this.#freeBytes === undefined || bytes <= this.availableBytes) return low;
    const missing = `${Math.ceil((bytes - this.availableBytes) / 2 ** 20)} MiB`;
    return `${nodeId} has ${inMiB(this.#freeBytes)} left on its disk, and needs ${missing} more to receive a snapshot`;
  }

  /** Counts a staged chunk of a snapshot. A fast transfer could otherwise pass the reserve between two checks. */
  received(bytes: number): void {
    this.#receivedBytes += bytes;
    this.tookPartInCopy();
  }

  /** Also the end of a sent snapshot and the deletion of a replica start compactions, which take space for a while. */
  tookPartInCopy(): void {
    this.#copySeenAt = this.#options.clock.monotonicMs();
  }

  #check(then: () => void = () => undefined): void {
    const { disk, clock, limits } = this.#options;
    const receivedBytes = this.#receivedBytes;
    disk.measure((freeBytes, totalBytes, fileSystemId) => {
      if (this.#stopped) return then();
      if (freeBytes !== undefined) this.#measuredReceivedBytes = receivedBytes;
      const isKnown = freeBytes !== undefined && totalBytes !== undefined;
      this.#space = isKnown
        ? { freeBytes, totalBytes, ...(fileSystemId !== undefined && { fileSystemId }) }
        : undefined;
      this.#cancel = clock.after(limits.diskCheckMs, () => this.#check());
      this.#expireAnnouncements();
      this.#measured(freeBytes);
      then();
    });
  }

  #measured(freeBytes: number | undefined): void {
    const { nodeId, dataDir, limits, logger, onFull } = this.#options;
    if (freeBytes === undefined) {
      if (!this.#isUnknown) logger.warn({ dataDir }, 'cannot determine the free disk space');
      this.#isUnknown = true;
      if (this.#low.has(nodeId)) this.#announce(this.#freeBytes ?? 0);
      return;
    }
    this.#isUnknown = false;
    this.#freeBytes = freeBytes;
    const { diskFreeBytesMin, diskFreeBytesStop } = limits;
    if (freeBytes < diskFreeBytesStop && !this.#isFull) {
      // The announcements continue until the node has closed, because the entries that peers send must still fit.
      this.#isFull = true;
      onFull(new DiskFullError({ directory: dataDir, freeBytes, freeBytesStop: diskFreeBytesStop }));
    }
    const wasLow = this.#low.has(nodeId);
    this.#chooseMargin(wasLow);
    const isLow = freeBytes < diskFreeBytesMin + (wasLow ? this.#marginBytes : 0);
    if (isLow) this.#setLow(nodeId, freeBytes);
    else this.#clearLow(nodeId);
    if (isLow || wasLow) this.#announce(isLow ? freeBytes : null);
    if (isLow !== wasLow) this.#options.onChange(isLow);
  }

  /**
   * A node that became low during a split or a move might not have without it. It needs no margin, so
   * writes resume as soon as the copy has returned the space of its logs and compactions.
   */
  #chooseMargin(wasLow: boolean): void {
    const { clock, limits, isSplitting } = this.#options;
    const now = clock.monotonicMs();
    if (isSplitting()) this.#copySeenAt = now;
    if (now - this.#copySeenAt < copySpaceMs) this.#marginBytes = 0;
    else if (!wasLow) this.#marginBytes = limits.diskFreeBytesMargin;
  }

  #announce(freeBytes: number | null): void {
    const { nodeId, members, transport, limits } = this.#options;
    for (const peer of members()) {
      if (peer === nodeId || !transport.connected(peer)) continue;
      // If this is lost, the peer gets the next announcement or lets the last one expire.
      void tryCall(transport, peer, diskRpc, { freeBytes }, limits.diskToldMs);
    }
  }

  #setLow(nodeId: NodeId, freeBytes: number): void {
    const message =
      `${nodeId} has ${inMiB(freeBytes)} left on its disk, so writes that need space there are rejected. Reads and ` +
      'deletes still work. Delete keys or free disk space; writes then resume automatically.';
    if (!this.#low.has(nodeId)) {
      this.#options.logger.warn({ disk: nodeId, freeBytes }, 'low disk space: rejecting writes that need more space');
    }
    this.#low.set(nodeId, message);
  }

  #clearLow(nodeId: NodeId): void {
    this.#announcedAt.delete(nodeId);
    if (this.#low.delete(nodeId))
      this.#options.logger.info({ disk: nodeId }, 'no longer rejecting writes for low space on this disk');
  }

  #expireAnnouncements(): void {
    const now = this.#options.clock.monotonicMs();
    for (const [nodeId, at] of this.#announcedAt) {
      if (now - at >= this.#options.limits.diskToldMs) this.#clearLow(nodeId);
    }
  }
}
