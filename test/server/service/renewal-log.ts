/** The lease service on one state machine. An entry is applied when it is proposed, and acknowledged on demand. */
import { setImmediate } from 'node:timers/promises';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { LeaseId } from '../../../src/core/kv/leases.ts';
import { allowAll, anonymous } from '../../../src/server/service/access.ts';
import type { ServicePorts } from '../../../src/server/service/backend.ts';
import { Leases } from '../../../src/server/service/leases/leases.ts';
import { Partition } from '../../core/kv/partition.ts';

export class RenewalLog {
  nowMs = 0;
  /** The number of ids in each entry. */
  readonly entries: number[] = [];
  readonly #partition = new Partition();
  readonly #timers = new Set<() => void>();
  readonly #unacknowledged: (() => void)[] = [];
  readonly #leases: Leases;

  constructor(farthestMs = 0) {
    const after = (_: number, callback: () => void) => {
      this.#timers.add(callback);
      return () => this.#timers.delete(callback);
    };
    const backend = {
      activeLevel: () => Infinity,
      layout: () => ({ partition: () => ({}) }),
      execute: ({ body }: { body: Buffer }) => this.#execute(body),
    };
    const ports = { backend, clock: { monotonicMs: () => this.nowMs, after }, farthestMs: () => farthestMs };
    this.#leases = new Leases(ports as unknown as ServicePorts, { ...allowAll, holds: () => false });
  }

  /** The TTL is a second. */
  grant(owner = ''): LeaseId {
    this.#partition.apply({ type: 'lease', step: 'grant', home: 1, ttlMs: 1000, owner }, { logTime: this.nowMs });
    return [...this.#partition.leases.values()].at(-1)!.id;
  }

  async keepAlive(ids: LeaseId[], { owner = '', timeoutMs = 5000 } = {}): Promise<string[]> {
    const context = { principal: { ...anonymous, id: owner }, timeoutMs, idempotencyKey: undefined };
    const results = [await this.#leases.keepAlive(ids, context)].flat();
    return results.map((result) => (result.type === 'lease' ? 'renewed' : result.code));
  }

  expiresAt({ revision }: LeaseId): number | undefined {
    return this.#partition.leases.get(`1-${revision}`)?.expiresAt;
  }

  async fireTimers(): Promise<void> {
    for (const callback of this.#timers) callback();
    await setImmediate();
  }

  /** Also acknowledges the entries that follow. */
  async acknowledgeAll(): Promise<void> {
    while (this.#unacknowledged.length > 0) {
      this.#unacknowledged.shift()!();
      await setImmediate();
    }
  }

  #execute(body: Buffer): Promise<unknown> {
    const { command } = decodeCommand(body);
    if ('ids' in command) this.entries.push(command.ids.length);
    const logTime = this.nowMs;
    const { result } = this.#partition.apply(command, { logTime });
    return new Promise((resolve) => void this.#unacknowledged.push(() => resolve({ type: 'done', result, logTime })));
  }
}
