/**
 * Limits a node's concurrent transfers in one direction, so that none waits for a stuck or slow one with another peer.
 * There are `transfersMax` slots. Transfers that crawl use little of the node, so while they fill the slots, each other
 * peer may have one transfer, up to `transfersMax` that do not crawl.
 */
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { TransferLimits } from './send-window.ts';

export interface TransferSlotHolder {
  readonly peer: NodeId;
  readonly isCrawling: boolean;
}

/** A transfer crawls while it gets less than this share of its part of the rate, over `crawlMs`. */
const crawlShare = 1 / 4;
export const crawlMs = 2000;

export function hasFreeTransferSlot(
  holders: readonly TransferSlotHolder[],
  peer: NodeId,
  transfersMax: number,
): boolean {
  if (holders.length < transfersMax) return true;
  if (holders.some((holder) => holder.peer === peer)) return false;
  return holders.filter(({ isCrawling }) => !isCrawling).length < transfersMax;
}

/** Tells whether one transfer crawls. */
export class Throughput {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #quotaBytes: number;
  /** When the transfer began, or last completed a quota. */
  #countedFrom: number;
  #bytes = 0;
  #wasLate = false;

  constructor(clock: Pick<Clock, 'monotonicMs'>, { bytesPerSecondMax, transfersMax }: TransferLimits) {
    this.#clock = clock;
    this.#quotaBytes = (crawlShare * bytesPerSecondMax * crawlMs) / 1000 / transfersMax;
    this.#countedFrom = clock.monotonicMs();
  }

  get isCrawling(): boolean {
    return this.#wasLate || this.#isLate();
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes < this.#quotaBytes) return;
    this.#wasLate = this.#isLate();
    this.#countedFrom = this.#clock.monotonicMs();
    this.#bytes = 0;
  }

  #isLate(): boolean {
    return this.#clock.monotonicMs() - this.#countedFrom >= crawlMs;
  }
}
