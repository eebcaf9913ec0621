/**
 * A digest job: waits for a replica's state at one index, then reads, verifies and hashes it at a limited rate. It has
 * no time limit, but fails when the replica or its disk makes no progress.
 */
import type { ScrubConfig } from '../../config/config.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { ByteRate } from '../../base/byte-rate.ts';
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { ReadPart, StateDigest, StateReading, StateBarrier, StateSlice } from '../../core/ports/storage.ts';

export type DigestJobStatus =
  | { readonly type: 'reading' }
  /** `resumeAt` is where the next slice begins, if there is one. */
  | { readonly type: 'taken'; readonly digest: StateDigest; readonly resumeAt?: Uint8Array | undefined }
  | { readonly type: 'failed'; readonly reason: string };

export interface DigestJobPorts {
  readonly clock: Clock;
  readonly limits: Pick<ScrubConfig, 'pieceBytes' | 'trapTimeoutMs' | 'silenceMs'>;
  /** Shared by all digest jobs of this node. */
  readonly rate: ByteRate;
  /** The replica's applied index. */
  readonly appliedIndex: () => number;
  /** Called on a corrupt record or a read error. */
  readonly onFailure: (error: unknown) => void;
}

export interface DigestTarget {
  readonly index: LogIndex;
  readonly slice?: StateSlice | undefined;
}

/** The disk gets this many times `silenceMs` for one step, which may wait for several syncs or for a compaction. */
const diskSilenceFactor = 4;

export class DigestJob {
  readonly target: DigestTarget;
  /** Resolves once the job has ended in any way and no longer uses storage. Never rejects. */
  readonly ended: Promise<void>;
  readonly #ports: DigestJobPorts;
  readonly #barrier: StateBarrier;
  #status: DigestJobStatus = { type: 'reading' };
  #cancelled = false;
  #endWait: () => void = () => undefined;
  #cancelTimer: () => void = () => undefined;

  constructor(ports: DigestJobPorts, target: DigestTarget, barrier: StateBarrier) {
    this.target = target;
    this.#ports = ports;
    this.#barrier = barrier;
    this.ended = this.#run();
  }

  get status(): DigestJobStatus {
    return this.#status;
  }

  cancel(): void {
    this.#cancelled = true;
    this.#fail('cancelled');
  }

  /** The status changes at once, although a read that hangs keeps the job from ending. */
  #fail(reason: string): void {
    if (this.#isReading()) this.#status = { type: 'failed', reason };
    this.#barrier.cancel();
    this.#endWait();
  }

  #isReading(): boolean {
    return this.#status.type === 'reading';
  }

  async #run(): Promise<void> {
    let reading: StateReading | undefined;
    try {
      reading = await this.#capture();
      if (reading === undefined) this.#fail(`the state at index ${this.target.index} was not captured in time`);
      else await this.#readAll(reading);
    } catch (error) {
      this.#fail(errorMessage(error));
      if (!this.#cancelled) this.#ports.onFailure(error);
    } finally {
      reading?.close();
    }
  }

  async #capture(): Promise<StateReading | undefined> {
    this.#watchApplying(this.#ports.appliedIndex());
    try {
      return await this.#barrier.reached;
    } finally {
      this.#cancelTimer();
    }
  }

  /** Waits for as long as the replica keeps applying entries, and then for its disk. */
  #watchApplying(appliedBefore: number): void {
    const { clock, limits, appliedIndex } = this.#ports;
    if (appliedBefore >= this.target.index) return this.#watchDisk();
    this.#cancelTimer = clock.after(limits.trapTimeoutMs, () => {
      if (appliedIndex() > appliedBefore) this.#watchApplying(appliedIndex());
      else this.#barrier.cancel();
    });
  }

  #watchDisk(): void {
    const { clock, limits } = this.#ports;
    const stallMs = Math.max(limits.trapTimeoutMs, diskSilenceFactor * limits.silenceMs);
    this.#cancelTimer = clock.after(stallMs, () => this.#fail(`its disk made no progress for ${stallMs} ms`));
  }

  async #readAll(reading: StateReading): Promise<void> {
    const { rate, limits } = this.#ports;
    if (this.target.slice !== undefined) reading.restrict(this.target.slice);
    while (this.#isReading()) {
      const grant = rate.take(limits.pieceBytes);
      this.#endWait = grant.cancel;
      await grant.granted;
      if (!this.#isReading()) return;
      const { bytes, done } = await this.#readPart(reading);
      rate.correct(bytes - limits.pieceBytes);
      if (done) this.#status = { type: 'taken', digest: reading.digest(), resumeAt: reading.resumeAt() };
    }
  }

  async #readPart(reading: StateReading): Promise<ReadPart> {
    this.#watchDisk();
    try {
      return await reading.read(this.#ports.limits.pieceBytes);
    } finally {
      this.#cancelTimer();
    }
  }
}
