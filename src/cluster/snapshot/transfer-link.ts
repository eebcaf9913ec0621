/** The calls of one attempt to send a snapshot, and the ways in which the attempt can end. */
import type { ByteRate } from '../../base/byte-rate.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../core/ports/ids.ts';
import type { SnapshotId } from '../../core/ports/snapshot.ts';
import type { LogIndex, ReplicaId, Term } from '../../core/raft/types.ts';
import { call, type Caller, type Rpc } from '../../network/rpc/rpc.ts';
import type { DiskSize } from './copy-size.ts';
import type { TransferLimits } from './send-window.ts';
import { Throughput } from './transfer-slots.ts';

/** The replica that needs a snapshot, and the leader that sends it. */
export interface SnapshotTarget {
  readonly partition: PartitionId;
  readonly from: ReplicaId;
  readonly to: ReplicaDescriptor;
  readonly term: Term;
}

export type SnapshotOutcome =
  | { readonly type: 'installed'; readonly index: LogIndex }
  /** The replica has caught up by itself. */
  | { readonly type: 'not_needed' }
  /** The receiving node is at its limit of concurrent transfers. */
  | { readonly type: 'busy' }
  | { readonly type: 'refused'; readonly reason: string }
  /** The response was missing or malformed. */
  | { readonly type: 'failed'; readonly reason: string }
  /** Local storage could not be read. The caller decides what that means for the node. */
  | { readonly type: 'unreadable'; readonly error: unknown }
  | { readonly type: 'cancelled' };

export interface SnapshotTransferPorts extends Caller {
  readonly clock: Clock;
  readonly limits: TransferLimits;
  readonly roundTripMs: (to: NodeId) => number | undefined;
  readonly rate: ByteRate;
  /** The group's encoded bootstrap configuration, which a new member cannot know. */
  readonly bootstrapConfiguration: (partition: PartitionId) => Uint8Array;
  /** Resolves with undefined if the size is unknown. */
  readonly diskSize: (partition: PartitionId) => Promise<DiskSize | undefined>;
  /** Called with the size of each message that the receiver has acknowledged. */
  readonly onStaged: (bytes: number) => void;
}

type NoResponse = Extract<SnapshotOutcome, { type: 'failed' | 'cancelled' }>;

export class TransferLink {
  readonly id: SnapshotId;
  readonly throughput: Throughput;
  readonly #ports: SnapshotTransferPorts;
  readonly #node: NodeId;
  #cancelled = false;

  constructor(ports: SnapshotTransferPorts, { partition, from, to, term }: SnapshotTarget, index: LogIndex) {
    this.id = { partition, from, to: to.replicaId, term, index };
    this.throughput = new Throughput(ports.clock, ports.limits);
    this.#ports = ports;
    this.#node = to.nodeId;
  }

  /** 0 if it is unknown. */
  get roundTripMs(): number {
    return this.#ports.roundTripMs(this.#node) ?? 0;
  }

  isCancelled(): boolean {
    return this.#cancelled;
  }

  cancel(): void {
    this.#cancelled = true;
  }

  staged(bytes: number): void {
    this.throughput.add(bytes);
    this.#ports.onStaged(bytes);
  }

  /** Never rejects. */
  async call<Request, Response>(
    rpc: Rpc<Request, Response>,
    request: Request,
    timeoutMs = this.#ports.limits.chunkTimeoutMs,
  ): Promise<Response | NoResponse> {
    if (this.isCancelled()) return { type: 'cancelled' };
    let response: Response | undefined;
    try {
      response = await call(this.#ports, this.#node, rpc, request, timeoutMs);
    } catch (failure) {
      return { type: 'failed', reason: `${rpc.name}: ${reasonOf(failure)}` };
    }
    if (this.isCancelled()) return { type: 'cancelled' };
    return response ?? { type: 'failed', reason: `${rpc.name}: malformed response` };
  }
}

/** `Transport.request` rejects with a `RequestFailure`. */
function reasonOf(failure: unknown): string {
  return typeof failure === 'object' && failure !== null && 'reason' in failure
    ? String(failure.reason)
    : String(failure);
}
