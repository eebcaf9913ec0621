/**
 * Limits how many transactions across partitions or with ranges a store has in flight on one key. They lock it one after
 * another, so more would only wait at the leader until it refuses them. The others wait here, at no cost to the cluster.
 *
 * A transaction waits at most once, for one of its keys, and holds nothing meanwhile. So there is no deadlock.
 * Transactions share a gate only if they involve the same partitions, so an unavailable one delays no others.
 */
import { randomUUID } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { quoteKey } from '../../api/quote-key.ts';
import { keyHash } from '../../core/kv/key-hash.ts';
import { abortedRefusal } from '../abort.ts';
import type { Refusal } from '../calls/responses.ts';
import { labelledError } from '../calls/outcome.ts';
import type { WriteSettings } from '../keys/sender.ts';
import type { PreparedTransaction } from '../keys/txn.ts';
import { WaitQueue } from '../http/wait-queue.ts';

type Gated = Pick<PreparedTransaction, 'keys' | 'writes'> & { readonly ranges?: number };
type Send<Result> = (settings: WriteSettings) => Promise<Result>;

/** It exists only while transactions on its key are in flight. */
interface Gate {
  /** A hash of the partitions, a space, and the key in Latin-1. */
  readonly name: string;
  inFlight: number;
  waiting: WaitQueue<true> | undefined;
  /** The end time and the duration of the last transaction that succeeded. */
  succeededAtMs: number;
  tookMs: number;
}

/** Enough to keep the next transaction ready at the leader. */
const inFlightMax = 4;

export class TransactionGates {
  readonly #partitionOf: (key: Uint8Array) => number | undefined;
  readonly #gates = new Map<string, Gate>();

  constructor(partitionOf: (key: Uint8Array) => number | undefined) {
    this.#partitionOf = partitionOf;
  }

  run<Result>(transaction: Gated, settings: WriteSettings, send: Send<Result>): Promise<Result> {
    // A transaction that only reads keys usually locks none, so a burst of them need not take turns.
    if (!transaction.writes && (transaction.ranges ?? 0) === 0) return send(settings);
    const partitions = this.#spanOf(transaction.keys) ?? ((transaction.ranges ?? 0) > 0 ? 'ranges' : undefined);
    if (partitions === undefined) return send(settings);
    const names = [...new Set(transaction.keys.map((key) => `${partitions} ${key.toString('latin1')}`))];
    const full = names.map((name) => this.#gates.get(name)).find((gate) => (gate?.inFlight ?? 0) >= inFlightMax);
    if (full !== undefined) {
      return this.#wait(full, transaction, settings).then((later) => this.#send([full], later, send));
    }
    const gates = names.map((name) => this.#enter(name));
    return this.#send(gates, settings, send);
  }

  /** Names the keys' set of partitions. Undefined if they share a partition or, before the map is loaded, a hash. */
  #spanOf(keys: readonly Buffer[]): string | undefined {
    if (keys.length < 2) return undefined;
    const partitions = new Set(keys.map((key) => this.#partitionOf(key)));
    if (partitions.has(undefined)) return new Set(keys.map((key) => keyHash(key))).size > 1 ? '?' : undefined;
    return partitions.size > 1 ? String(keyHash(Buffer.from([...partitions].sort().join()))) : undefined;
  }

  #enter(name: string): Gate {
    const gate = this.#gates.get(name) ?? {
      name,
      inFlight: 0,
      waiting: undefined,
      succeededAtMs: -Infinity,
      tookMs: 0,
    };
    this.#gates.set(name, gate);
    gate.inFlight += 1;
    return gate;
  }

  /** Resolves with a place in the gate. The wait does not count against the default timeout while others succeed. */
  async #wait(gate: Gate, { writes }: Gated, settings: WriteSettings): Promise<WriteSettings> {
    const { timeoutMs, defaultTimeout, signal, idempotencyKey } = settings;
    const calledAtMs = performance.now();
    const deadlineAtMs = (): number =>
      Math.max(calledAtMs, defaultTimeout === true ? gate.succeededAtMs : 0) + timeoutMs;
    const neededMs = (): number => Math.min(timeoutMs / 2, Math.max(timeoutMs / 4, 3 * gate.tookMs));
    const leftMs = (): number => deadlineAtMs() - neededMs() - performance.now();
    gate.waiting ??= new WaitQueue();
    if (signal?.aborted !== true && (await gate.waiting.wait(true, { leftMs, signal }))) {
      if (leftMs() > 0) return { ...settings, deadlineAtMs: deadlineAtMs() };
      this.#leave(gate);
    }
    const refusal = signal?.aborted === true ? abortedRefusal(signal) : queuedTooLong(gate, timeoutMs);
    const policy = { idempotencyKey: idempotencyKey ?? randomUUID(), keySupplied: idempotencyKey !== undefined };
    throw labelledError(refusal, writes ? policy : {}, false);
  }

  async #send<Result>(gates: readonly Gate[], settings: WriteSettings, send: Send<Result>): Promise<Result> {
    const sentAtMs = performance.now();
    const held = [...gates];
    // A transaction that waits for a stalled one must not hold up those that share only its other keys.
    const leave = (): void => held.splice(0).forEach((gate) => this.#leave(gate));
    try {
      const result = await send({ ...settings, onStall: leave });
      const nowMs = performance.now();
      for (const gate of gates) [gate.succeededAtMs, gate.tookMs] = [nowMs, nowMs - sentAtMs];
      return result;
    } finally {
      leave();
    }
  }

  /** Passes the place on to the next transaction that waits. */
  #leave(gate: Gate): void {
    if (gate.waiting?.wakeNext() === undefined) gate.inFlight -= 1;
    if (gate.inFlight === 0) this.#gates.delete(gate.name);
  }
}

function queuedTooLong({ name }: Gate, timeoutMs: number): Refusal {
  const key = Buffer.from(name.slice(name.indexOf(' ') + 1), 'latin1');
  const detail =
    `The transaction could not finish within ${timeoutMs} ms, so it was not sent: earlier transactions of this store ` +
    `were still waiting to lock the key ${quoteKey(key)}.`;
  return { code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true };
}
