/** The accounting of `KeyLockQueue` by key: how much waits for each key, and how fast its queue moves. */
import type { Intent } from '../../../core/kv/intents.ts';
import type { ReadonlyTransactionTable } from '../../../core/kv/transaction-table.ts';

export interface KeyQueue {
  /** A `lockName`. */
  readonly name: string;
  /** The slots that its waiters use. */
  slots: number;
  /** Prepares lock the key in turn. Other waiters all resume together. */
  prepares: number;
  /** How long one transaction typically holds the key. 0 until it is known. */
  holdMs: number;
  holder: Intent | undefined;
  /** The latest times for which the key was held, in ms. */
  readonly samples: number[];
}

export interface QueueMember {
  readonly slots: number;
  readonly isPrepare: boolean;
}

/** Per partition. A request uses one slot for each `slotBytes` of its body, so these slots hold at most 64 MiB. */
const slotsMax = 2048;
const slotBytes = 32 * 1024;
const samplesMin = 2;
const samplesMax = 8;

export function queueSlotsFor(body: Buffer): number {
  return Math.ceil(body.length / slotBytes);
}

export class KeyQueues {
  readonly #queues = new Map<string, KeyQueue>();
  readonly #limitFactor: number;
  #slots = 0;

  constructor(limitFactor: number) {
    this.#limitFactor = limitFactor;
  }

  find(name: string): KeyQueue | undefined {
    return this.#queues.get(name);
  }

  /**
   * A key may use as many slots as remain free, so hot keys always leave some to other keys (Choudhury and Hahne,
   * "Dynamic queue length thresholds for shared-memory packet switches", 1998). The limit factor makes space for more
   * keys, but not for a longer queue of one, which could take all of the node's request slots.
   */
  hasCapacity(name: string, { slots }: QueueMember): boolean {
    const own = this.find(name)?.slots ?? 0;
    const others = (this.#slots - own) / this.#limitFactor;
    return own + slots <= slotsMax - own - others;
  }

  join(name: string, { slots, isPrepare }: QueueMember): KeyQueue {
    const queue = this.find(name) ?? { name, slots: 0, prepares: 0, holdMs: 0, holder: undefined, samples: [] };
    this.#queues.set(name, queue);
    this.#slots += slots;
    queue.slots += slots;
    if (isPrepare) queue.prepares += 1;
    return queue;
  }

  leave(queue: KeyQueue, { slots, isPrepare }: QueueMember): void {
    this.#slots -= slots;
    queue.slots -= slots;
    if (isPrepare) queue.prepares -= 1;
    if (queue.slots === 0) this.#queues.delete(queue.name);
  }

  /** Measures the locks that have ended. The estimate is a median, so that one slow holder gets no request refused. */
  observe(table: ReadonlyTransactionTable, logTime: number): void {
    for (const queue of this.#queues.values()) {
      const { holder, samples } = queue;
      queue.holder = table.holderOf(queue.name);
      if (holder === undefined || holder === queue.holder || logTime - holder.at >= holder.timeoutMs) continue;
      if (samples.push(logTime - holder.at) > samplesMax) samples.shift();
      if (samples.length >= samplesMin) queue.holdMs = lowerMedian(samples);
    }
  }
}

function lowerMedian(samples: readonly number[]): number {
  return samples.toSorted((one, other) => one - other)[(samples.length - 1) >> 1] ?? 0;
}
