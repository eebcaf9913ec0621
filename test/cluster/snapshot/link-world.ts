/** Snapshot hosts with default settings, over links that have a distance and a capacity, on virtual time. */
import { silentLogger } from '../../../src/base/logger.ts';
import { SnapshotHost, type SnapshotHostOptions } from '../../../src/cluster/snapshot/snapshot-host.ts';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { StateSnapshot } from '../../../src/core/ports/storage.ts';
import type { LogIndex } from '../../../src/core/raft/types.ts';
import { serve } from '../../network/rpc/serve.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { machineState } from './snapshot-fakes.ts';
import { founding, target } from './snapshot-world.ts';

export const MiB = 1024 * 1024;

/** One direction between two nodes. It delivers in order. */
export class Link {
  roundTripMs = 0;
  bytesPerSecond = 100 * MiB;
  /** Requests go unanswered. */
  isFrozen = false;
  /** Requests with this name take effect, and their responses are lost. */
  losesResponseTo: string | undefined;
  bytesSent = 0;
  bytesInFlight = 0;
  bytesInFlightMax = 0;
  freeAt = 0;
}

interface Transfer {
  readonly partition?: number;
  readonly from?: string;
  readonly to?: string;
  readonly bytes: number;
  readonly recordBytes?: number;
}

export class LinkWorld {
  readonly clock = new VirtualClock();
  /** When each partition's snapshot was installed, in ms since the start. */
  readonly installedAt = new Map<number, number>();
  /** As every leader sees it. Their logs end at 500. */
  follower = { state: 'replicate', matchIndex: 500 };
  stagingMs = 3;
  snapshotsOpened = 0;
  readonly #startedAt = this.clock.monotonicMs();
  readonly #hosts = new Map<string, SnapshotHost>();
  readonly #links = new Map<string, Link>();
  readonly #transfers = new Map<number, Required<Transfer>>();

  link(to = 'n2', from = 'n1'): Link {
    const link = this.#links.get(`${from}>${to}`) ?? new Link();
    this.#links.set(`${from}>${to}`, link);
    return link;
  }

  host(name = 'n1'): SnapshotHost {
    const host = this.#hosts.get(name) ?? new SnapshotHost(this.#optionsOf(name));
    this.#hosts.set(name, host);
    return host;
  }

  /** Like a leader, it asks again until the snapshot is installed. */
  send(given: Transfer): void {
    const transfer = { partition: 1, from: 'n1', to: 'n2', recordBytes: 1024, ...given };
    this.#transfers.set(transfer.partition, transfer);
    const due = target({ partition: transfer.partition as PartitionId, nodeId: transfer.to as NodeId });
    this.host(transfer.from).due(due);
  }

  #optionsOf(name: string): SnapshotHostOptions {
    const after = (ms: number) => new Promise<void>((resolve) => this.clock.after(ms, resolve));
    const replica = (partition: PartitionId) => ({
      acceptsSender: () => true,
      wantsSnapshot: () => ({ type: this.installedAt.has(partition) ? 'not_needed' : 'yes' }),
      install: () => {
        this.installedAt.set(partition, this.clock.monotonicMs() - this.#startedAt);
        return Promise.resolve('installed');
      },
      snapshotEnded: () => this.installedAt.has(partition) || this.send(this.#transfers.get(partition)!),
      status: () => ({ lastIndex: 500, progress: [{ replicaId: 2, ...this.follower }] }),
    });
    const storage = {
      partitions: () => [],
      tableBytes: () => Promise.resolve(0),
      openSnapshot: (partition: PartitionId) => this.#open(this.#transfers.get(partition)!),
      resumeSnapshot: () => Promise.resolve(undefined),
      beginSnapshot: () => after(1),
      stageSnapshotChunk: () => after(this.stagingMs),
      completeSnapshot: () => after(1),
    };
    return {
      config: defaults,
      map: { partition: () => undefined },
      storage: storage as never,
      transport: {
        request: (to, kind, payload, timeoutMs) => this.#request({ from: name, to, kind }, payload, timeoutMs),
        roundTripMs: (to) => this.link(to, name).roundTripMs,
      },
      clock: this.clock,
      logger: silentLogger,
      replica: replica as never,
      disks: {
        refusal: () => undefined,
        received: () => undefined,
        tookPartInCopy: () => undefined,
        availableBytes: Infinity,
      },
      quarantineStore: { all: () => [] },
      onFailure: (error) => {
        throw error;
      },
    };
  }

  /** The records have numbers as keys, and no content. Each snapshot has a later index, as under writes. */
  #open({ bytes, recordBytes }: Required<Transfer>): StateSnapshot {
    const count = Math.ceil(bytes / recordBytes);
    this.snapshotsOpened += 1;
    return {
      machineState: { ...machineState(100 + this.snapshotsOpened, new Map()), bytes },
      configuration: { index: 0 as LogIndex, body: founding },
      read: (after, bytesMax, memory) => {
        const from = after === undefined ? 0 : Number(Buffer.from(after).toString());
        const through = Math.min(count, from + Math.max(1, Math.floor(bytesMax / recordBytes)));
        const length = (through - from) * recordBytes;
        const last = through === from ? undefined : Buffer.from(String(through));
        return Promise.resolve({ records: memory.take(length).subarray(0, length), last, done: through === count });
      },
      digestThrough: () => Promise.resolve(undefined),
      close: () => undefined,
    };
  }

  #request(call: { from: string; to: string; kind: string }, payload: unknown, timeoutMs: number): Promise<unknown> {
    const { clock } = this;
    const link = this.link(call.to, call.from);
    const bytes = (payload as { records?: Uint8Array }).records?.length ?? 0;
    return new Promise((resolve, reject) => {
      const cancelTimeout = clock.after(timeoutMs, () => reject(new Error('no response')));
      if (link.isFrozen) return;
      link.bytesSent += bytes;
      link.bytesInFlight += bytes;
      link.bytesInFlightMax = Math.max(link.bytesInFlightMax, link.bytesInFlight);
      link.freeAt = Math.max(link.freeAt, clock.monotonicMs()) + (1000 * bytes) / link.bytesPerSecond;
      const deliver = async (): Promise<void> => {
        const response = await serve(this.host(call.to), call.kind, payload, call.from);
        if (call.kind === link.losesResponseTo) return;
        clock.after(link.roundTripMs / 2, () => {
          link.bytesInFlight -= bytes;
          cancelTimeout();
          resolve(response);
        });
      };
      clock.after(link.freeAt - clock.monotonicMs() + link.roundTripMs / 2, () => void deliver());
    });
  }
}
