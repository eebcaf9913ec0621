/** Clients with names, whose calls are reported to the node that receives them, as the HTTP routes do. */
import type { Operation } from '../../../../../src/core/kv/commands/operation.ts';
import { unconditional, type CommandResult } from '../../../../../src/core/kv/types.ts';
import { anonymous } from '../../../../../src/server/service/access.ts';
import type { RequestContext } from '../../../../../src/server/service/context.ts';
import type { CallerId } from '../../../../../src/server/service/diagnosis/caller.ts';
import type { RequestUsage } from '../../../../../src/server/service/diagnosis/request-usage.ts';
import type { KvService } from '../../../../../src/server/service/kv-service.ts';
import type { RequestMemory } from '../../../../../src/server/service/memory-budget.ts';
import { linearizable } from '../../../../../src/server/service/stale-reads.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import type { Random } from '../../random.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { call, outcomeOf, pickReady } from '../../workload/client.ts';
import { clientContext } from '../../workload/context.ts';
import type { SimNode } from '../../world/sim-node.ts';

export const keyPrefix = 'diag/';
/** The last two are in no folder. The keys of the tagged folder share a partition. */
export const callerKeys = ['a/1', 'a/2', 'a/3', 'b/1', 'b/c/2', '{t}/1', '{t}/2', 'a', 'z'].map(
  (key) => keyPrefix + key,
);

const callers: readonly CallerId[] = [1, 2, 3].map((number) => ({
  tokenId: String(number).repeat(16),
  address: `10.0.0.${number}`,
  client: `script${number}:1`,
}));

/** One operation, as a node has counted it. */
export interface CountedCall {
  readonly caller: CallerId;
  readonly key: string;
  readonly node: SimNode;
  /** The node's `starts` at that time. A restart erases its tables. */
  readonly start: number;
  readonly atMs: number;
  /** Set if the operation changed the key, and the node acknowledged that. */
  readonly revision: number | undefined;
}

/** The result of each operation, or undefined if it has none. */
type Results = readonly (CommandResult | undefined)[];

interface CallerRequest {
  readonly kv: KvService;
  readonly memory: RequestMemory;
  readonly context: RequestContext;
  readonly usage: RequestUsage;
}

export class Callers {
  /** Oldest first. */
  readonly counted: CountedCall[] = [];
  readonly #simulation: Simulation;
  readonly #random: Random;
  #serial = 0;

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
  }

  /** Sends a single operation, a batch or a transaction. */
  async sendOne(): Promise<void> {
    const { world, swarm, nodes } = this.#simulation;
    const random = this.#random;
    const caller = random.pick(callers);
    const node = pickReady(random, nodes);
    const send = random.pick([sendSingle, sendSingle, sendBatch, sendTransaction]);
    const keys = random.shuffle(callerKeys).slice(0, send === sendSingle ? 1 : 3);
    const operations = keys.map((key) => this.#drawOperation(caller, Buffer.from(key)));
    const name = random.chance(0.5) ? `diag-${random.hex(12)}` : undefined;
    const principal = { ...anonymous, id: caller.tokenId };
    const context = { ...clientContext(swarm.requestTimeoutMs, name), principal };
    const run = async (kv: KvService, memory: RequestMemory): Promise<void> => {
      const start = node.starts;
      const usage = node.services()?.diagnosis.usageOf(caller);
      if (usage === undefined) return;
      const results = await send(operations, { kv, memory, context, usage });
      for (const [at, key] of keys.entries()) {
        const result = results[at];
        const revision = result?.type === 'put' || result?.type === 'deleted' ? result.revision : undefined;
        this.counted.push({ caller, key, node, start, atMs: world.scheduler.now(), revision });
      }
    };
    await call({ ...world, random }, { node, waitMs: 2 * swarm.requestTimeoutMs, run });
  }

  #drawOperation(caller: CallerId, key: Buffer): Operation {
    const type = this.#random.pick(['put', 'put', 'put', 'delete', 'get'] as const);
    if (type !== 'put') return type === 'get' ? { type, key } : { type, key, conditions: unconditional };
    this.#serial += 1;
    const value = Buffer.from(`${caller.tokenId} ${this.#serial}`.padEnd(this.#random.whole(20, 40)));
    return { type, key, value, contentType: '', ttlMs: 0, conditions: unconditional };
  }
}

/** The caller that put this value. */
export function authorOf(value: Uint8Array): CallerId | undefined {
  return callers.find(({ tokenId }) => textOf(value).startsWith(tokenId));
}

async function sendSingle(operations: readonly Operation[], { kv, context, usage }: CallerRequest): Promise<Results> {
  const operation = operations[0] as Operation;
  const outcome = await outcomeOf((callbacks) =>
    operation.type === 'put' || operation.type === 'delete'
      ? kv.write(operation, context, callbacks)
      : kv.get(operation.key, linearizable, context, callbacks),
  );
  usage.single(operation, outcome);
  return [outcome.type === 'done' ? outcome.result : undefined];
}

async function sendBatch(operations: readonly Operation[], request: CallerRequest): Promise<Results> {
  const outcome = await request.kv.batch(operations, request.context, request.memory);
  request.usage.batch(operations, outcome);
  return outcome.type === 'batch' ? outcome.results.map((one) => (one.type === 'result' ? one.result : undefined)) : [];
}

async function sendTransaction(then: readonly Operation[], { kv, context, usage }: CallerRequest): Promise<Results> {
  const transaction = { type: 'transaction', compare: [], then, otherwise: [] } as const;
  const outcome = await kv.transaction(transaction, context);
  usage.transaction(transaction, outcome);
  return outcome.type === 'done' && outcome.result.type === 'transaction' ? outcome.result.results : [];
}
