/** Connects a node's replicas to its snapshot sender and receiver. */
import type { Config } from '../../config/config.ts';
import type { Logger } from '../../base/logger.ts';
import type { SnapshotReadings } from '../../core/ports/meters.ts';
import { encodeConfiguration } from '../../core/raft/configuration.ts';
import type { LogIndex, ReplicaId } from '../../core/raft/types.ts';
import { bootstrapConfiguration } from '../replica/initial-configuration.ts';
import type { SnapshotDue } from '../replica/options.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { Replica } from '../replica/replica.ts';
import type { SnapshotId, SnapshotProgress, SnapshotWanted } from '../../core/ports/snapshot.ts';
import { diskSizeOf, localSpace, type LocalSpacePorts } from './local-space.ts';
import { nodeSpaceRpc, type NodeSpace } from './node-space.ts';
import { RepeatedSnapshots } from './repeated-snapshots.ts';
import type { TransferLimits } from './send-window.ts';
import { SnapshotReceiver, type ReceiverDisk } from './snapshot-receiver.ts';
import { SnapshotSender } from './snapshot-sender.ts';
import { TransferFailures } from './transfer-failures.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

export interface SnapshotHostOptions extends LocalSpacePorts {
  readonly config: Config;
  /** The partitions as they were created, with their initial voters. */
  readonly map: Pick<PartitionMap, 'partition'>;
  readonly storage: Storage;
  readonly transport: Pick<Transport, 'request' | 'roundTripMs'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly replica: (partition: PartitionId) => Replica | undefined;
  readonly disks: ReceiverDisk & LocalSpacePorts['disks'] & { tookPartInCopy(): void };
  /** Called if the local state cannot be read, for example because a record is corrupt. */
  readonly onFailure: (error: unknown) => void;
}

/** The limit of the chunk format. */
const nameBytesMax = 0xffff;

export class SnapshotHost {
  readonly #options: SnapshotHostOptions;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #failures: TransferFailures;
  readonly #repeats: RepeatedSnapshots;
  /** The number of finished outgoing transfers, by outcome. */
  readonly #ended = { installed: 0, not_needed: 0, busy: 0, refused: 0, failed: 0, unreadable: 0, cancelled: 0 };
  #installed = 0;

  constructor(options: SnapshotHostOptions) {
    const { config, map, storage, transport, clock } = options;
    const { frameBytesMax, peerQueueBytesMax } = config.transport;
    const limits: TransferLimits = {
      ...config.snapshots,
      bytesPerSecondMax: config.placement.moveBytesPerSecondMax,
      // The transfers to one peer share its queue, where a failed attempt may have left a window of its own.
      windowBytesMax: Math.floor(peerQueueBytesMax / 2 / config.snapshots.transfersMax),
      frameBytesMax,
    };
    this.#options = options;
    this.#failures = new TransferFailures(clock, options.logger);
    this.#repeats = new RepeatedSnapshots(clock, (partition) => options.replica(partition)?.status());
    this.#sender = new SnapshotSender({
      clock,
      limits,
      request: (...request) => transport.request(...request),
      roundTripMs: (to) => transport.roundTripMs(to),
      openSnapshot: (partition) => storage.openSnapshot(partition),
      diskSize: (partition) => diskSizeOf(options, partition),
      lacks: ({ partition, to }, index) => {
        const followers = options.replica(partition)?.status().progress ?? [];
        return followers.some(({ replicaId, matchIndex }) => replicaId === to.replicaId && matchIndex < index);
      },
      bootstrapConfiguration: (partition) =>
        encodeConfiguration(bootstrapConfiguration(map.partition(partition)?.replicas ?? [])),
    });
    this.#receiver = new SnapshotReceiver({
      clock,
      // Not the limits on keys and values, which may have been higher when a record was written.
      limits: { ...limits, nameBytesMax, recordsBytesMax: frameBytesMax },
      storage,
      storageConfig: config.storage,
      disk: options.disks,
      wants: (snapshot) => this.#wants(snapshot),
      install: async (snapshot) => {
        const outcome = await options.replica(snapshot.partition)?.install(snapshot);
        if (outcome === 'installed') this.#installed += 1;
        return outcome ?? 'not_needed';
      },
    });
  }

  /** A follower of a local leader needs entries that were compacted. */
  due(due: SnapshotDue): void {
    const { replica, logger, onFailure } = this.#options;
    const { partition, to } = due;
    this.#failures.started(partition, to.nodeId);
    if (this.#repeats.started(due)) {
      const reason = this.#repeats.describe(partition, to.nodeId);
      logger.warn({ partition, to: to.nodeId, reason }, 'a follower needs another snapshot');
    }
    this.#sender.send(due, (outcome) => {
      this.#ended[outcome.type] += 1;
      this.#failures.ended(partition, to.nodeId, outcome);
      if (outcome.type === 'installed') {
        this.#repeats.installed(due);
        this.#options.disks.tookPartInCopy();
      }
      if (outcome.type === 'unreadable') onFailure(outcome.error);
      else replica(partition)?.snapshotEnded(to.replicaId);
    });
  }

  /** Describes the transfer to a node if it keeps failing, or if the replica needs one snapshot after another. */
  failureOf(partition: PartitionId, to: NodeId): string | undefined {
    return this.#failures.describe(partition, to) ?? this.#repeats.describe(partition, to);
  }

  /** The progress of the running or resumable transfer to a follower of a local leader, if there is one. */
  progressOf(partition: PartitionId, to: ReplicaId): SnapshotProgress | undefined {
    return this.#sender.progress(partition, to);
  }

  register(server: RpcRegistry): void {
    this.#receiver.register(server);
    server.register(nodeSpaceRpc, () => this.space());
  }

  space(): Promise<NodeSpace> {
    return localSpace(this.#options, () => this.#receiver.received());
  }

  /** Cancels the outgoing transfers. The next leader sends its own. */
  leadershipLost(partition: PartitionId): void {
    this.#failures.forget(partition);
    this.#repeats.forget(partition);
    this.#sender.cancelPartition(partition);
  }

  /** The local replica has ended. Resolves once its transfers no longer use storage; undefined if none does. */
  end(partition: PartitionId): Promise<void> | undefined {
    this.leadershipLost(partition);
    this.#options.disks.tookPartInCopy();
    return this.#receiver.end(partition);
  }

  /** The partitions that are receiving a snapshot. An interrupted transfer counts while the replica still needs it. */
  receiving(): ReadonlySet<PartitionId> {
    const wanted = this.#receiver
      .status()
      .filter(({ snapshot, node }) => this.#wants({ ...snapshot, node }).type === 'yes');
    return new Set(wanted.map(({ snapshot }) => snapshot.partition));
  }

  readings(): SnapshotReadings {
    const { bytesSent, transfers } = this.#sender.status();
    const onlyRepeated = this.#repeats
      .all()
      .filter(({ partition, to }) => this.#failures.describe(partition, to.nodeId) === undefined);
    return {
      sending: transfers.filter(({ phase }) => phase !== 'resumable').length,
      receiving: this.#receiver.status().length,
      failing: this.#failures.count + onlyRepeated.length,
      sentBytes: bytesSent,
      ended: { ...this.#ended },
      installed: this.#installed,
    };
  }

  pinnedIndex(partition: PartitionId): LogIndex | undefined {
    return this.#sender.pinnedIndex(partition);
  }

  /** Resolves once storage may be closed. */
  async stop(): Promise<void> {
    this.#receiver.stop();
    this.#repeats.forget();
    await this.#sender.stop();
  }

  #wants({ partition, from, to, term, index, node }: SnapshotId & { readonly node: NodeId }): SnapshotWanted {
    const replica = this.#options.replica(partition);
    if (replica === undefined) return { type: 'refused', reason: `partition ${partition} has no replica here` };
    if (!replica.acceptsSender(from, node)) {
      return { type: 'refused', reason: `replica ${from} of partition ${partition} is not hosted on ${node}` };
    }
    return replica.wantsSnapshot({ to, term, index });
  }
}
