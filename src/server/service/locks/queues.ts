/** Shares the copies of lock queues among a node's requests, and keeps an unused one briefly for the next request. */
import type { ServicePorts } from '../backend.ts';
import type { MemoryBudget } from '../memory-budget.ts';
import { refusal } from '../refusal.ts';
import { ContenderQueue } from './queue.ts';

interface Shared {
  readonly name: string;
  readonly queue: ContenderQueue;
  users: number;
}

const idleMs = 2000;
/** Each copy is a watch, whose partition this node keeps polling. */
const idleQueuesMax = 64;
const unused = refusal('no_leader', 'This node no longer follows the lock. Repeat the request.');

export class ContenderQueues {
  readonly #ports: ServicePorts;
  readonly #memory: MemoryBudget;
  readonly #shared = new Map<string, Shared>();
  /** Oldest first, each with the function that cancels its timer. */
  readonly #idle = new Map<Shared, () => void>();

  constructor(ports: ServicePorts, memory: MemoryBudget) {
    this.#ports = ports;
    this.#memory = memory;
  }

  /** Call `release` once when the queue is no longer needed. A new copy counts as a watch of `owner`. */
  open(prefix: Buffer, owner: string): { readonly queue: ContenderQueue; readonly release: () => void } {
    const name = prefix.toString('latin1');
    const shared = this.#shared.get(name) ?? this.#start(name, prefix, owner);
    this.#stopIdling(shared);
    shared.users += 1;
    return { queue: shared.queue, release: () => this.#release(shared) };
  }

  find(prefix: Buffer): ContenderQueue | undefined {
    return this.#shared.get(prefix.toString('latin1'))?.queue;
  }

  #start(name: string, prefix: Buffer, owner: string): Shared {
    const shared: Shared = { name, queue: new ContenderQueue(() => this.#forget(shared)), users: 0 };
    this.#shared.set(name, shared);
    shared.queue.start(this.#ports, this.#memory, prefix, owner).catch((error: unknown) => {
      shared.queue.close(refusal('internal_error', `Failed to watch the lock: ${String(error)}`));
    });
    return shared;
  }

  #release(shared: Shared): void {
    shared.users -= 1;
    if (shared.users > 0 || shared.queue.failure !== undefined) return;
    const cancelTimer = this.#ports.clock.after(idleMs, () => shared.queue.close(unused));
    this.#idle.set(shared, cancelTimer);
    if (this.#idle.size > idleQueuesMax) this.#idle.keys().next().value?.queue.close(unused);
  }

  #forget(shared: Shared): void {
    this.#stopIdling(shared);
    this.#shared.delete(shared.name);
  }

  #stopIdling(shared: Shared): void {
    this.#idle.get(shared)?.();
    this.#idle.delete(shared);
  }
}
