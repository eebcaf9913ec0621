/** One attempt to send one snapshot to one replica: a begin message, the chunks, and an end message. */
import { assert, unreachable } from '../../base/assert.ts';
import { Scratch } from '../../base/bytes.ts';
import type { SnapshotConfig } from '../../config/config.ts';
import type { LogIndex, ReplicaId, Term } from '../../core/raft/types.ts';
import type { ByteRate } from '../../base/byte-rate.ts';
import type { HeldSnapshot } from './held-snapshot.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../core/ports/ids.ts';
import type { SnapshotId } from '../../core/ports/snapshot.ts';
import {
  snapshotBeginRpc,
  snapshotChunkRpc,
  snapshotEndRpc,
  snapshotFragmentRpc,
  type ChunkResponse,
  type SnapshotBegin,
  type SnapshotChunk,
  type SnapshotEnd,
} from './snapshot-messages.ts';
import { call, type Caller, type Rpc } from '../../network/rpc/rpc.ts';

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

export interface TransferPorts extends Caller {
  readonly clock: Clock;
  readonly limits: SnapshotConfig & {
    /** Shared by all transfers of this node. */
    readonly bytesPerSecondMax: number;
    /** The size of one peer message. Default: unlimited. */
    readonly frameBytesMax?: number;
  };
  readonly roundTripMs: (to: NodeId) => number | undefined;
  readonly rate: ByteRate;
  /** The group's encoded bootstrap configuration, which a new member cannot know. */
  readonly bootstrapConfiguration: (partition: PartitionId) => Uint8Array;
  /** Called with the size of each chunk that the receiver has staged. */
  readonly onStaged: (bytes: number) => void;
}

type Step<Next> =
  | { readonly type: 'next'; readonly next: Next }
  | { readonly type: 'over'; readonly outcome: SnapshotOutcome };

type NoResponse = Extract<SnapshotOutcome, { type: 'failed' | 'cancelled' }>;

/** Where the next chunk starts. `done` means that no records are left. */
interface ChunkPosition {
  readonly sequence: number;
  readonly after: Uint8Array | null;
  readonly done: boolean;
  /** With `done`: the number of records in the snapshot. */
  readonly total?: number | undefined;
}

/** An upper bound for the fields of a chunk other than its keys and records. */
const chunkFieldsBytes = 1024;

const cancelled: SnapshotOutcome = { type: 'cancelled' };

export class SnapshotTransfer {
  readonly #ports: TransferPorts;
  readonly #target: SnapshotTarget;
  readonly #held: HeldSnapshot;
  readonly #id: SnapshotId;
  /**
   * Each chunk is assembled here and sent without a copy.
   *
   * Safety: the buffer is reused only after the response to the previous chunk, so none of its bytes still waits to be
   * sent. A peer that responded without reading the chunk would get a frame with a wrong checksum. A chunk that timed
   * out may stay queued for long, but a timeout ends this attempt, and with it the use of this buffer.
   */
  readonly #chunkMemory = new Scratch(0);
  #cancelled = false;
  #pauseMs = 0;
  #endWait: () => void = () => undefined;

  constructor(ports: TransferPorts, target: SnapshotTarget, held: HeldSnapshot) {
    this.#ports = ports;
    this.#target = target;
    this.#held = held;
    const { partition, from, to, term } = target;
    this.#id = { partition, from, to: to.replicaId, term, index: held.index };
  }

  /** Stops reading and sending. `run` returns once the operation that it awaits has settled. */
  cancel(): void {
    this.#cancelled = true;
    this.#endWait();
  }

  /** Call it once. Holds one chunk in memory at a time, and rejects only on a bug. */
  async run(): Promise<SnapshotOutcome> {
    const begun = await this.#begin();
    if (begun.type === 'over') return begun.outcome;
    let position = begun.next;
    while (!position.done) {
      const sent = await this.#sendChunk(position);
      if (sent.type === 'over') return sent.outcome;
      position = sent.next;
    }
    return this.#end(position);
  }

  #isCancelled(): boolean {
    return this.#cancelled;
  }

  async #begin(): Promise<Step<ChunkPosition>> {
    const { machineState, configuration } = this.#held;
    const begin: SnapshotBegin = {
      ...this.#id,
      snapshotTerm: machineState.appliedTerm as Term,
      configurationIndex: configuration?.index ?? (0 as LogIndex),
      configuration: configuration?.body ?? this.#ports.bootstrapConfiguration(this.#target.partition),
      machineState,
    };
    const response = await this.#call(snapshotBeginRpc, begin);
    switch (response.type) {
      case 'go':
        // The receiver knows where to resume: it may have restarted, or staged a chunk whose response was lost.
        this.#held.stagedAt = response.after === null ? undefined : this.#ports.clock.monotonicMs();
        if (response.after === null) this.#held.bytesSent = 0;
        return { type: 'next', next: { sequence: response.sequence, after: response.after, done: false } };
      case 'not_needed':
      case 'busy':
      case 'refused':
      case 'failed':
      case 'cancelled':
        return { type: 'over', outcome: response };
      default:
        return unreachable(response);
    }
  }

  async #sendChunk({ sequence, after }: ChunkPosition): Promise<Step<ChunkPosition>> {
    const { rate, limits, clock, onStaged } = this.#ports;
    await this.#pause();
    if (this.#isCancelled()) return { type: 'over', outcome: cancelled };
    const grant = rate.take(limits.chunkBytes);
    this.#endWait = grant.cancel;
    await grant.granted;
    if (this.#isCancelled()) return { type: 'over', outcome: cancelled };
    const begunAt = clock.monotonicMs();
    let part: Awaited<ReturnType<HeldSnapshot['read']>>;
    try {
      part = await this.#held.read(after ?? undefined, limits.chunkBytes, this.#chunkMemory);
    } catch (error) {
      return { type: 'over', outcome: { type: 'unreadable', error } };
    }
    const { records, last, done, total } = part;
    rate.correct(records.length - limits.chunkBytes);
    assert(done || last !== undefined, 'a part of a snapshot without records is the last');
    if (last === undefined) return { type: 'next', next: { sequence, after, done, total } };
    const response = await this.#deliver({ sequence, after, last }, records);
    if (response.type !== 'staged') return { type: 'over', outcome: response };
    this.#held.bytesSent += records.length;
    onStaged(records.length);
    this.#held.stagedAt = clock.monotonicMs();
    const distanceMs = this.#ports.roundTripMs(this.#target.to.nodeId) ?? 0;
    const busyMs = Math.max(0, this.#held.stagedAt - begunAt - distanceMs);
    this.#pauseMs = Math.min(limits.pauseFactor * busyMs, limits.chunkTimeoutMs);
    return { type: 'next', next: { sequence: sequence + 1, after: last, done, total } };
  }

  /** Sends a chunk whole if it fits a frame, and otherwise in fragments. */
  async #deliver(
    { sequence, after, last }: Pick<SnapshotChunk, 'sequence' | 'after' | 'last'>,
    records: Uint8Array,
  ): Promise<ChunkResponse | NoResponse> {
    const { chunkBytes, frameBytesMax = Infinity } = this.#ports.limits;
    const head = { ...this.#id, sequence };
    if (records.length + (after?.length ?? 0) + last.length + chunkFieldsBytes <= frameBytesMax) {
      return this.#call(snapshotChunkRpc, { ...head, after, last, records });
    }
    let offset = 0;
    for (; offset + chunkBytes < records.length; offset += chunkBytes) {
      const fragment = { ...head, offset, records: records.subarray(offset, offset + chunkBytes) };
      const response = await this.#call(snapshotFragmentRpc, fragment);
      if (response.type !== 'staged') return response;
    }
    return this.#call(snapshotChunkRpc, { ...head, after, last, offset, records: records.subarray(offset) });
  }

  /**
   * Leaves time for other work on both nodes. A chunk takes longer on busy nodes, and the pause is proportional to
   * that, so a transfer yields under load like a delay-based scavenger protocol (LEDBAT, RFC 6817). The round trip
   * of an idle link is no sign of load, and does not count.
   */
  async #pause(): Promise<void> {
    if (this.#pauseMs === 0) return;
    await new Promise<void>((resolve) => {
      const cancelTimer = this.#ports.clock.after(this.#pauseMs, resolve);
      this.#endWait = () => {
        cancelTimer();
        resolve();
      };
    });
  }

  async #end({ after: last, total }: ChunkPosition): Promise<SnapshotOutcome> {
    const { keys, bytes } = this.#held.machineState;
    const end: SnapshotEnd = { ...this.#id, last, keys, bytes, ...(total !== undefined && { total }) };
    const response = await this.#call(snapshotEndRpc, end);
    return response.type === 'installed' ? { type: 'installed', index: this.#id.index } : response;
  }

  async #call<Request, Response>(rpc: Rpc<Request, Response>, request: Request): Promise<Response | NoResponse> {
    if (this.#isCancelled()) return { type: 'cancelled' };
    let response: Response | undefined;
    try {
      response = await call(this.#ports, this.#target.to.nodeId, rpc, request, this.#ports.limits.chunkTimeoutMs);
    } catch (failure) {
      return { type: 'failed', reason: `${rpc.name}: ${reasonOf(failure)}` };
    }
    if (this.#isCancelled()) return { type: 'cancelled' };
    return response ?? { type: 'failed', reason: `${rpc.name}: malformed response` };
  }
}

/** `Transport.request` rejects with a `RequestFailure`. */
function reasonOf(failure: unknown): string {
  return typeof failure === 'object' && failure !== null && 'reason' in failure
    ? String(failure.reason)
    : String(failure);
}
