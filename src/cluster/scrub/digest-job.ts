/** A digest job: waits for a replica's state at one index, then reads, verifies and hashes it at a limited rate. */
import type { ScrubConfig } from '../../config/config.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { ByteRate } from '../../base/byte-rate.ts';
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { StateDigest, StateReading, StateBarrier } from '../../core/ports/storage.ts';

export type DigestJobStatus =
  | { readonly type: 'reading' }
  | { readonly type: 'taken'; readonly digest: StateDigest }
  | { readonly type: 'failed'; readonly reason: string };

export interface DigestJobPorts {
  readonly clock: Clock;
  readonly limits: Pick<ScrubConfig, 'pieceBytes' | 'trapTimeoutMs'>;
  /** Shared by all digest jobs of this node. */
  readonly rate: ByteRate;
  /** Called on a corrupt record or a read error. */
  readonly onFailure: (error: unknown) => void;
}

export class DigestJob {
  readonly index: LogIndex;
  /** Resolves once the job has ended in any way and no longer uses storage. Never rejects. */
  readonly ended: Promise<void>;
  readonly #ports: DigestJobPorts;
  readonly #barrier: StateBarrier;
  #status: DigestJobStatus = { type: 'reading' };
  #cancelled = false;
  #endWait: () => void = () => undefined;

  constructor(ports: DigestJobPorts, index: LogIndex, barrier: StateBarrier) {
    this.index = index;
    this.#ports = ports;
    this.#barrier = barrier;
    this.ended = this.#run();
  }

  get status(): DigestJobStatus {
    return this.#status;
  }

  cancel(): void {
    this.#cancelled = true;
    this.#barrier.cancel();
    this.#endWait();
  }

  #isCancelled(): boolean {
    return this.#cancelled;
  }

  async #run(): Promise<void> {
    try {
      const digest = await this.#compute();
      this.#status =
        digest === undefined
          ? {
              type: 'failed',
              reason: this.#isCancelled() ? 'cancelled' : `the state at index ${this.index} was not captured in time`,
            }
          : { type: 'taken', digest };
    } catch (error) {
      this.#status = { type: 'failed', reason: errorMessage(error) };
      if (!this.#isCancelled()) this.#ports.onFailure(error);
    }
  }

  /** Undefined if the job was cancelled or the state was not captured in time. */
  async #compute(): Promise<StateDigest | undefined> {
    const { clock, limits } = this.#ports;
    const cancelTimer = clock.after(limits.trapTimeoutMs, () => this.#barrier.cancel());
    let reading: StateReading | undefined;
    try {
      reading = await this.#barrier.reached;
    } finally {
      cancelTimer();
    }
    if (reading === undefined) return undefined;
    try {
      return await this.#readAll(reading);
    } finally {
      reading.close();
    }
  }

  async #readAll(reading: StateReading): Promise<StateDigest | undefined> {
    const { rate, limits } = this.#ports;
    for (let done = false; !done;) {
      if (this.#isCancelled()) return undefined;
      const grant = rate.take(limits.pieceBytes);
      this.#endWait = grant.cancel;
      await grant.granted;
      if (this.#isCancelled()) return undefined;
      const part = await reading.read(limits.pieceBytes);
      rate.correct(part.bytes - limits.pieceBytes);
      done = part.done;
    }
    return reading.digest();
  }
}
