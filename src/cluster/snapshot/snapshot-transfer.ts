/** One attempt to send one snapshot to one replica: a begin message, the chunks, and an end message. */
import type { LogIndex, Term } from '../../core/raft/types.ts';
import { ChunkStream, type Delivered } from './chunk-stream.ts';
import type { HeldSnapshot } from './held-snapshot.ts';
import {
  reminderMs,
  snapshotBeginRpc,
  snapshotEndRpc,
  type Go,
  type PrefixDigest,
  type SnapshotBegin,
  type SnapshotEnd,
} from './snapshot-messages.ts';
import {
  TransferLink,
  type SnapshotOutcome,
  type SnapshotTarget,
  type SnapshotTransferPorts,
} from './transfer-link.ts';

const cancelled: SnapshotOutcome = { type: 'cancelled' };

export class SnapshotTransfer {
  readonly #ports: SnapshotTransferPorts;
  readonly #held: HeldSnapshot;
  readonly #link: TransferLink;
  #stream: ChunkStream | undefined;

  constructor(ports: SnapshotTransferPorts, target: SnapshotTarget, held: HeldSnapshot) {
    this.#ports = ports;
    this.#held = held;
    this.#link = new TransferLink(ports, target, held.index);
  }

  get isCrawling(): boolean {
    return this.#link.throughput.isCrawling;
  }

  /** Stops reading and sending. `run` returns once the operation that it awaits has settled. */
  cancel(): void {
    this.#link.cancel();
    this.#stream?.end(cancelled);
  }

  /** Call it once. Holds at most a window of chunks in memory, and rejects only on a bug. */
  async run(): Promise<SnapshotOutcome> {
    const go = await this.#begin();
    if (go.type !== 'go') return go;
    if (this.#link.isCancelled()) return cancelled;
    // The receiver knows where to resume: it may have restarted, or staged chunks whose responses were lost.
    const isFromStart = go.after === null && go.offset === 0;
    this.#held.stagedAt = isFromStart ? undefined : this.#ports.clock.monotonicMs();
    this.#held.bytesSent = go.stagedBytes;
    this.#stream = new ChunkStream(this.#ports, { link: this.#link, held: this.#held }, go);
    const sent = await this.#stream.run();
    return sent.type === 'delivered' ? this.#end(sent) : sent;
  }

  async #begin(): Promise<Go | SnapshotOutcome> {
    const { machineState, configuration } = this.#held;
    const { id } = this.#link;
    const diskSize = await this.#ports.diskSize(id.partition);
    if (this.#link.isCancelled()) return cancelled;
    const begin: SnapshotBegin = {
      ...id,
      snapshotTerm: machineState.appliedTerm as Term,
      configurationIndex: configuration?.index ?? (0 as LogIndex),
      configuration: configuration?.body ?? this.#ports.bootstrapConfiguration(id.partition),
      machineState,
      ...(diskSize && { diskSize }),
    };
    for (let request = begin; ;) {
      const response = await this.#link.call(snapshotBeginRpc, request);
      if (response.type !== 'preparing' && response.type !== 'compare') return response;
      if (this.#link.isCancelled()) return cancelled;
      if (response.type === 'compare') {
        const digested = await this.#digest(begin, response.last);
        if ('type' in digested) return digested;
        request = { ...begin, prefix: digested };
      }
      this.#held.stagedAt = this.#ports.clock.monotonicMs();
    }
  }

  /** This reads as much as the receiver has, so it repeats `begin` meanwhile, or the receiver would give up. */
  async #digest(begin: SnapshotBegin, last: Uint8Array): Promise<PrefixDigest | SnapshotOutcome> {
    const { clock, limits } = this.#ports;
    let remindedAt = clock.monotonicMs();
    let reminder: Promise<unknown> | undefined;
    const onProgress = (): void => {
      if (reminder !== undefined || clock.monotonicMs() - remindedAt < reminderMs(limits)) return;
      remindedAt = clock.monotonicMs();
      reminder = this.#link.call(snapshotBeginRpc, begin).then(() => (reminder = undefined));
    };
    try {
      const prefix = await this.#held.digestThrough(last, onProgress);
      await reminder;
      return prefix ?? cancelled;
    } catch (error) {
      return { type: 'unreadable', error };
    }
  }

  async #end({ last, total }: Delivered): Promise<SnapshotOutcome> {
    const { keys, bytes } = this.#held.machineState;
    const { id } = this.#link;
    const end: SnapshotEnd = { ...id, last, keys, bytes, ...(total !== undefined && { total }) };
    const response = await this.#link.call(snapshotEndRpc, end);
    return response.type === 'installed' ? { type: 'installed', index: id.index } : response;
  }
}
