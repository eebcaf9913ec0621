/**
 * Gives an increment's TTL to a counter that has none. The log's increment sets it only when it creates the counter, so
 * a rate limit that was reset with a plain put would never expire again. A touch therefore follows such an increment.
 *
 * Safety: the touch names the version that the request has left, so it cannot make another writer's value expire. If it
 * fails, the counter has no TTL, as the result then shows, and the next increment with a TTL tries again.
 */
import { asBuffer } from '../../base/bytes.ts';
import type { IncrementOperation } from '../../core/kv/commands/increment.ts';
import type { Operation } from '../../core/kv/commands/operation.ts';
import type { TouchOperation } from '../../core/kv/commands/touch.ts';
import type { TransactionCommand } from '../../core/kv/commands/transaction.ts';
import type { Version } from '../../core/kv/revision.ts';
import type { OperationResult } from '../../core/kv/types.ts';
import type { ServicePorts } from './backend.ts';
import type { Batches, BatchOutcome } from './batch/batches.ts';
import { deadlineOf, until, type RequestContext } from './context.ts';
import { RequestMemory, type MemoryBudget } from './memory-budget.ts';
import type { TransactionOutcome } from './transactions/transactions.ts';

interface PermanentCounter {
  readonly key: Uint8Array;
  readonly ttlMs: number;
  version: Version;
  /** The increment with the TTL, and the later writes that would have kept it. */
  readonly positions: number[];
}

/** By position in the request, the time that an operation's key has left after its touch. */
type TimesLeft = ReadonlyMap<number, number>;

/** Each method takes a request that has just started, and returns its outcome with the new expiry times. */
export class CounterExpiry {
  readonly #ports: ServicePorts;
  readonly #batches: Batches;
  readonly #memory: MemoryBudget;

  constructor(ports: ServicePorts, batches: Batches, memory: MemoryBudget) {
    this.#ports = ports;
    this.#batches = batches;
    this.#memory = memory;
  }

  afterBatch(
    operations: readonly Operation[],
    context: RequestContext,
    running: Promise<BatchOutcome>,
  ): Promise<BatchOutcome> {
    if (!operations.some(isIncrementWithTtl)) return running;
    const deadlineAt = deadlineOf(this.#ports, context);
    return running.then(async (outcome) => {
      if (outcome.type !== 'batch') return outcome;
      const applied = outcome.results.map((one) => (one.type === 'result' ? one.result : undefined));
      if (!applied.some(isPermanentValue)) return outcome;
      const timesLeft = await this.#touch(permanentCounters(operations, applied), context, deadlineAt);
      const results = outcome.results.map((one, at) =>
        one.type === 'result' ? { ...one, result: withExpiry(one.result, one.logTime, timesLeft.get(at)) } : one,
      );
      return { ...outcome, results };
    });
  }

  afterTransaction(
    { then, otherwise }: TransactionCommand,
    context: RequestContext,
    running: Promise<TransactionOutcome>,
  ): Promise<TransactionOutcome> {
    if (!then.some(isIncrementWithTtl) && !otherwise.some(isIncrementWithTtl)) return running;
    const deadlineAt = deadlineOf(this.#ports, context);
    return running.then(async (outcome) => {
      if (outcome.type !== 'done' || outcome.result.type !== 'transaction') return outcome;
      const { succeeded, results: applied } = outcome.result;
      if (!applied.some(isPermanentValue)) return outcome;
      const timesLeft = await this.#touch(
        permanentCounters(succeeded ? then : otherwise, applied),
        context,
        deadlineAt,
      );
      const results = applied.map((result, at) => withExpiry(result, outcome.logTime, timesLeft.get(at)));
      return { ...outcome, result: { ...outcome.result, results } };
    });
  }

  async #touch(counters: readonly PermanentCounter[], context: RequestContext, deadlineAt: number): Promise<TimesLeft> {
    const timesLeft = new Map<number, number>();
    if (counters.length === 0) return timesLeft;
    const touches = counters.map(({ key, ttlMs, version }): TouchOperation => {
      return { type: 'touch', key, ttlMs, conditions: { match: [version], noneMatch: undefined } };
    });
    // Each touch has a record, so that a retry does not renew the TTL. No client's key contains a control character.
    const { idempotencyKey } = context;
    const idempotencyKeys =
      idempotencyKey === undefined
        ? undefined
        : counters.map(({ positions }) => `${idempotencyKey}\x02${positions[0]}`);
    const rest = { ...until(this.#ports, context, deadlineAt), idempotencyKeys, failOnStall: true };
    const { backend } = this.#ports;
    const layout = { layout: backend.layout(), prepare: () => Promise.resolve(undefined) };
    // Only gets reserve memory, so there is none to release.
    const outcome = await this.#batches.run(touches, rest, new RequestMemory(this.#memory), layout);
    for (const [at, { positions }] of counters.entries()) {
      const touched = outcome.type === 'batch' ? outcome.results[at] : undefined;
      if (touched?.type !== 'result' || touched.result.type !== 'put') continue;
      for (const position of positions) timesLeft.set(position, touched.result.expiresAt - touched.logTime);
    }
    return timesLeft;
  }
}

function isIncrementWithTtl(operation: Operation): operation is IncrementOperation {
  return operation.type === 'increment' && operation.ttlMs > 0;
}

function isPermanentValue(result: OperationResult | undefined): boolean {
  return result?.type === 'value' && result.record.expiresAt === 0;
}

/** Safety: a later write of the request that sets or clears the TTL has the last word, although it may share the ETag. */
function permanentCounters(
  operations: readonly Operation[],
  results: readonly (OperationResult | undefined)[],
): PermanentCounter[] {
  const counters = new Map<string, PermanentCounter>();
  for (const [position, operation] of operations.entries()) {
    const result = results[position];
    if (operation.type === 'get' || result?.type === 'condition_failed' || result?.type === 'rejected') continue;
    const name = asBuffer(operation.key).toString('latin1');
    const keepsTtl = operation.type === 'increment' || (operation.type === 'put' && operation.keepTtl === true);
    const written = result?.type === 'value' ? result.record : result?.type === 'put' ? result : undefined;
    if (!keepsTtl || written?.expiresAt !== 0) {
      counters.delete(name);
      continue;
    }
    const version = { generation: written.generation, revision: written.revision };
    const counter = counters.get(name);
    if (counter !== undefined) {
      counter.version = version;
      counter.positions.push(position);
    } else if (isIncrementWithTtl(operation)) {
      counters.set(name, { key: operation.key, ttlMs: operation.ttlMs, version, positions: [position] });
    }
  }
  return [...counters.values()];
}

function withExpiry(result: OperationResult, logTime: number, leftMs: number | undefined): OperationResult {
  if (leftMs === undefined) return result;
  // Zero would mean no expiry.
  const expiresAt = Math.max(1, logTime + leftMs);
  if (result.type === 'value') return { type: 'value', record: { ...result.record, expiresAt } };
  return result.type === 'put' ? { ...result, expiresAt } : result;
}
