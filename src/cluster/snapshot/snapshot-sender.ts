/**
 * The sending side of a node's snapshot transfers. It limits their concurrency and rate across all groups, and keeps
 * storage snapshots open so that interrupted transfers can resume.
 */
import type { LogIndex, ReplicaId } from '../../core/raft/types.ts';
import { unreachable } from '../../base/assert.ts';
import { ByteRate } from '../../base/byte-rate.ts';
import { HeldSnapshot } from './held-snapshot.ts';
import { KeptSnapshots, keyOf } from './kept-snapshots.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { SnapshotProgress } from '../../core/ports/snapshot.ts';
import type { StateSnapshot } from '../../core/ports/storage.ts';
import { SnapshotTransfer } from './snapshot-transfer.ts';
import type { SnapshotOutcome, SnapshotTarget, SnapshotTransferPorts } from './transfer-link.ts';
import { crawlMs, hasFreeTransferSlot, type TransferSlotHolder } from './transfer-slots.ts';

export interface SnapshotSenderOptions extends Omit<SnapshotTransferPorts, 'rate' | 'onStaged'> {
  /** Opens a consistent view of the durable state. The sender closes it. */
  readonly openSnapshot: (partition: PartitionId) => StateSnapshot;
  /** Whether the receiver is still a follower, and the leader does not know it to have the entry at `index`. */
  readonly lacks: (target: SnapshotTarget, index: LogIndex) => boolean;
}

/** For metrics and status reports. */
export interface SnapshotSending {
  readonly target: SnapshotTarget;
  /** `resumable`: interrupted, but continues where it stopped if it is requested again in time. */
  readonly phase: 'queued' | 'sending' | 'pausing' | 'resumable';
  /** This and the following fields are undefined while no snapshot is open. */
  readonly index: LogIndex | undefined;
  /** Bytes of records that the receiver has staged, in their wire format. */
  readonly bytesSent: number | undefined;
  /** The totals of the whole state. */
  readonly keys: number | undefined;
  readonly bytes: number | undefined;
}

interface SnapshotSend {
  readonly target: SnapshotTarget;
  readonly onEnded: (outcome: SnapshotOutcome) => void;
  state: SendingState;
}

type SendingState =
  | { readonly type: 'queued' }
  | { readonly type: 'sending'; readonly held: HeldSnapshot; readonly transfer: SnapshotTransfer }
  /** The transfer has failed, which is reported after the retry delay. */
  | { readonly type: 'pausing'; readonly cancelTimer: () => void };

const cancelled: SnapshotOutcome = { type: 'cancelled' };

export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #ports: SnapshotTransferPorts;
  /** In order of request, and at most one per replica. */
  readonly #sendings = new Map<string, SnapshotSend>();
  readonly #kept: KeptSnapshots;
  /** Includes released snapshots until storage has closed them. */
  readonly #open = new Set<HeldSnapshot>();
  /** The nodes whose last transfer failed. Their next ones count as crawling from the start. */
  readonly #unresponsive = new Set<NodeId>();
  #cancelReview: (() => void) | undefined;
  #bytesSent = 0;
  #stopped = false;

  constructor(options: SnapshotSenderOptions) {
    const { clock, limits } = options;
    this.#options = options;
    this.#kept = new KeptSnapshots(clock, limits);
    const rate = new ByteRate(clock, { bytesPerSecondMax: limits.bytesPerSecondMax, burstBytes: limits.chunkBytes });
    this.#ports = { ...options, rate, onStaged: (bytes) => (this.#bytesSent += bytes) };
  }

  /**
   * Sends a partition's state to a replica once a slot is free. `onEnded` is called exactly once, never synchronously.
   * A failure is reported after `retryDelayMs`, so the caller may retry at once.
   *
   * Returns false, and never calls `onEnded`, after `stop` or while a transfer to this replica is queued, running or
   * not yet reported. A transfer of an older term is cancelled instead.
   */
  send(target: SnapshotTarget, onEnded: (outcome: SnapshotOutcome) => void): boolean {
    const key = keyOf(target);
    const older = this.#sendings.get(key);
    if (this.#stopped || (older !== undefined && older.target.term >= target.term)) return false;
    if (older !== undefined) this.#abandon(older);
    this.#sendings.set(key, { target, onEnded, state: { type: 'queued' } });
    // The callback may call `send`, so it must find the new transfer registered.
    older?.onEnded(cancelled);
    this.#startNext();
    return true;
  }

  /** Cancels the transfer to a replica, without a way to resume it. Calls `onEnded` synchronously. */
  cancel(partition: PartitionId, replicaId: ReplicaId): void {
    const receiver = { partition, to: { replicaId } };
    this.#kept.drop(receiver);
    const sending = this.#sendings.get(keyOf(receiver));
    if (sending === undefined) return;
    this.#abandon(sending);
    this.#startNext();
    sending.onEnded(cancelled);
  }

  /** Cancels all transfers of a partition that this node no longer leads. */
  cancelPartition(partition: PartitionId): void {
    for (const { target } of [...this.#sendings.values(), ...this.#kept.all()]) {
      if (target.partition === partition) this.cancel(partition, target.to.replicaId);
    }
  }

  /**
   * The lowest index of the partition's running or resumable snapshots, if any. The receiver will need the log entries
   * after it.
   */
  pinnedIndex(partition: PartitionId): LogIndex | undefined {
    let lowest: LogIndex | undefined;
    const pin = (target: SnapshotTarget, { index }: HeldSnapshot) => {
      if (target.partition === partition && (lowest === undefined || index < lowest)) lowest = index;
    };
    for (const { target, state } of this.#sendings.values()) if (state.type === 'sending') pin(target, state.held);
    for (const { target, held } of this.#kept.all()) pin(target, held);
    return lowest;
  }

  /** The progress of the running or resumable transfer to a replica, if there is one. */
  progress(partition: PartitionId, replicaId: ReplicaId): SnapshotProgress | undefined {
    const receiver = { partition, to: { replicaId } };
    const state = this.#sendings.get(keyOf(receiver))?.state;
    const held = state?.type === 'sending' ? state.held : this.#kept.peek(receiver);
    return held && { index: held.index, sentBytes: held.bytesSent, totalBytes: held.machineState.bytes };
  }

  /** For metrics and status reports. `bytesSent` is the total that receivers have staged since this node started. */
  status(): { readonly bytesSent: number; readonly transfers: readonly SnapshotSending[] } {
    const sendings = [...this.#sendings.values()].map(({ target, state }) =>
      describe(target, state.type, state.type === 'sending' ? state.held : undefined),
    );
    const kept = this.#kept.all().map(({ target, held }) => describe(target, 'resumable', held));
    return { bytesSent: this.#bytesSent, transfers: [...sendings, ...kept] };
  }

  /** Cancels all transfers. Resolves once their storage snapshots are closed, so that storage may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    for (const { target } of [...this.#sendings.values(), ...this.#kept.all()]) {
      this.cancel(target.partition, target.to.replicaId);
    }
    this.#cancelReview?.();
    await Promise.all([...this.#open].map((held) => held.closed));
  }

  /** A resumable transfer has kept its slot. In the queue, it could outlast `resumeMs` and lose its progress. */
  #startNext(): void {
    const { clock, limits } = this.#options;
    this.#dropNeedless();
    let holders = this.#slotHolders();
    let isAnyQueued = false;
    for (const sending of this.#sendings.values()) {
      const { target, state } = sending;
      if (this.#stopped || state.type !== 'queued') continue;
      if (
        this.#kept.peek(target) !== undefined ||
        hasFreeTransferSlot(holders, target.to.nodeId, limits.transfersMax)
      ) {
        this.#start(sending);
        holders = this.#slotHolders();
      } else isAnyQueued = true;
    }
    // No event says that a transfer has begun to crawl, can no longer be resumed, or is no longer needed.
    this.#cancelReview?.();
    const needsReview = isAnyQueued || this.#kept.all().length > 0;
    this.#cancelReview = needsReview ? clock.after(crawlMs / 4, () => this.#startNext()) : undefined;
  }

  /**
   * A receiver may have installed a snapshot although its response was lost. The leader then never asks to resume the
   * transfer, which would keep its slot and pin the log for `resumeMs`, while another group waits for a quorum.
   */
  #dropNeedless(): void {
    for (const { target, held } of this.#kept.all()) {
      if (!this.#sendings.has(keyOf(target)) && !this.#options.lacks(target, held.index)) this.#kept.drop(target);
    }
  }

  #slotHolders(): readonly TransferSlotHolder[] {
    const holders = this.#kept.all().map(({ target }) => ({ peer: target.to.nodeId, isCrawling: true }));
    for (const { target, state } of this.#sendings.values()) {
      if (state.type !== 'sending') continue;
      const peer = target.to.nodeId;
      holders.push({ peer, isCrawling: state.transfer.isCrawling || this.#unresponsive.has(peer) });
    }
    return holders;
  }

  #start(sending: SnapshotSend): void {
    const { target } = sending;
    let held: HeldSnapshot;
    try {
      held = this.#kept.take(target) ?? this.#openSnapshot(target.partition);
    } catch (error) {
      return this.#pause(sending, { type: 'unreadable', error });
    }
    const transfer = new SnapshotTransfer(this.#ports, target, held);
    sending.state = { type: 'sending', held, transfer };
    void transfer.run().then((outcome) => {
      // Otherwise it was cancelled, which has been reported already.
      if (this.#sendings.get(keyOf(target)) === sending) this.#ended(sending, held, outcome);
    });
  }

  #openSnapshot(partition: PartitionId): HeldSnapshot {
    const held = new HeldSnapshot(this.#options.openSnapshot(partition));
    this.#open.add(held);
    void held.closed.then(() => this.#open.delete(held));
    return held;
  }

  #ended(sending: SnapshotSend, held: HeldSnapshot, outcome: SnapshotOutcome): void {
    if (outcome.type === 'failed') this.#unresponsive.add(sending.target.to.nodeId);
    else this.#unresponsive.delete(sending.target.to.nodeId);
    switch (outcome.type) {
      case 'installed':
      case 'not_needed':
        held.release();
        this.#sendings.delete(keyOf(sending.target));
        this.#startNext();
        sending.onEnded(outcome);
        break;
      case 'busy':
      case 'refused':
      case 'failed':
        this.#kept.keep(sending.target, held);
        this.#pause(sending, outcome);
        this.#startNext();
        break;
      case 'unreadable':
      case 'cancelled':
        held.release();
        this.#pause(sending, outcome);
        this.#startNext();
        break;
      default:
        unreachable(outcome);
    }
  }

  #pause(sending: SnapshotSend, outcome: SnapshotOutcome): void {
    const { clock, limits } = this.#options;
    const cancelTimer = clock.after(limits.retryDelayMs, () => {
      this.#sendings.delete(keyOf(sending.target));
      sending.onEnded(outcome);
    });
    sending.state = { type: 'pausing', cancelTimer };
  }

  /** Removes the transfer in any phase. The caller must call `onEnded`. */
  #abandon(sending: SnapshotSend): void {
    const { target, state } = sending;
    this.#sendings.delete(keyOf(target));
    if (state.type === 'pausing') state.cancelTimer();
    if (state.type !== 'sending') return;
    state.transfer.cancel();
    state.held.release();
  }
}

function describe(
  target: SnapshotTarget,
  phase: SnapshotSending['phase'],
  held: HeldSnapshot | undefined,
): SnapshotSending {
  return {
    target,
    phase,
    index: held?.index,
    bytesSent: held?.bytesSent,
    keys: held?.machineState.keys,
    bytes: held?.machineState.bytes,
  };
}
