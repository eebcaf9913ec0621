/**
 * Holds the calls that need a key which a stalled transaction has locked. They wait here, and not at a node, so that
 * they occupy no connection. One call at a time tries again, and each that gets through wakes two more.
 */
import { clearInterval, setInterval } from '../../base/real-timers.ts';
import { clientLimits } from '../limits.ts';
import { WaitQueue, type WaitLimits } from '../http/wait-queue.ts';

export class StalledKeys {
  /** By key, in the order in which they are polled. */
  readonly #queues = new Map<string, WaitQueue<true>>();
  #timer: NodeJS.Timeout | undefined;

  /** Resolves to true when the call should try again. */
  wait(name: string, waitLimits: WaitLimits): Promise<boolean> {
    const queue = this.#queues.getOrInsertComputed(name, () => new WaitQueue());
    // The waiters' own timers keep the process alive.
    this.#timer ??= setInterval(() => this.#poll(), clientLimits.stallPollMs).unref();
    return queue.wait(true, waitLimits);
  }

  /** A call that had waited got through. Its transaction has probably released other keys too. */
  released(name: string): void {
    for (let woken = 0; woken < 2; woken += 1) if (this.#queues.get(name)?.wakeNext() === undefined) this.#wakeAny();
  }

  close(): void {
    clearInterval(this.#timer);
    for (const queue of this.#queues.values()) queue.clear();
  }

  #poll(): void {
    const { stallPollMs, stallPollMsMax } = clientLimits;
    for (let left = (this.#queues.size * stallPollMs) / stallPollMsMax; left > 0; left -= 1) this.#wakeAny();
    if (this.#queues.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #wakeAny(): void {
    for (const [name, queue] of this.#queues) {
      this.#queues.delete(name);
      if (queue.wakeNext() === undefined) continue;
      this.#queues.set(name, queue);
      return;
    }
  }
}
