/** Runs the batches of one node, with their deadlines, their idempotency records and the limits that they share. */
import type { Operation } from '../../../core/kv/commands/operation.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, forwarded, type RequestContext } from '../context.ts';
import type { Layout } from '../layout.ts';
import { bytesToEncode, type RequestMemory } from '../memory-budget.ts';
import type { Refusal } from '../refusal.ts';
import type { BatchReadSlots } from './reads.ts';
import { dedupOfBatch } from './records.ts';
import { runBatch, type BatchPorts, type BatchResult } from './run.ts';

/** There is one result per operation, in request order. `servedBy` lists the leaders that produced them. */
export type BatchOutcome =
  | { readonly type: 'batch'; readonly results: readonly BatchResult[]; readonly servedBy: readonly NodeId[] }
  | Refusal;

/** The layout to send a batch by, and how to get a newer one for some of its operations. */
export interface BatchLayout {
  readonly layout: Layout;
  readonly prepare: (operations: readonly Operation[]) => Promise<Layout | undefined>;
}

export class Batches {
  readonly #ports: ServicePorts;
  readonly #readSlots: BatchReadSlots;

  constructor(ports: ServicePorts) {
    this.#ports = ports;
    this.#readSlots = { max: ports.limits.batchReadsAtOnce, used: 0 };
  }

  async run(
    operations: readonly Operation[],
    context: RequestContext,
    memory: RequestMemory,
    planned: BatchLayout,
  ): Promise<BatchOutcome> {
    const { limits } = this.#ports;
    const servedBy: NodeId[] = [];
    let { layout } = planned;
    const results = await runBatch(operations, {
      partitionOf: (key) => layout.ownerOf(key),
      replan: async (left) => {
        const newer = await planned.prepare(left);
        layout = newer ?? layout;
        return newer !== undefined;
      },
      execute: this.#executor(context, servedBy),
      maybeReserve: (value) => memory.maybeReserve(bytesToEncode(value)),
      dedupOf: dedupOfBatch(context),
      commandBytesMax: limits.commandBytesMax,
      readBytesMax: limits.batchReadBytesMax,
      readSlots: this.#readSlots,
      failOnStall: context.failOnStall === true,
    });
    // Clients retry a refused request, but not single operations. Only a batch without writes can still be refused.
    const outOfMemory = results.some((result) => result.type === 'failure' && result.cause.type === 'out_of_memory');
    return outOfMemory && operations.every(({ type }) => type === 'get')
      ? memory.refusal
      : { type: 'batch', results, servedBy };
  }

  /**
   * Writes of one key commit one after another, which can take longer than the default timeout on a healthy cluster.
   * The default therefore restarts with each commit, up to the maximum timeout. A timeout set by the client is kept.
   */
  #executor(context: RequestContext, servedBy: NodeId[]): BatchPorts['execute'] {
    const ports = this.#ports;
    const latestAt = ports.clock.monotonicMs() + ports.limits.requestTimeoutMsMax;
    let deadlineAt = deadlineOf(ports, context);
    return async (request, partition) => {
      const outcome = await ports.backend.execute(request, { partition, ...forwarded(context, deadlineAt) });
      if (context.timeoutMs === undefined && outcome.type === 'done') {
        deadlineAt = Math.min(deadlineOf(ports, context), latestAt);
      }
      if ('origin' in outcome && !servedBy.includes(outcome.origin.nodeId)) servedBy.push(outcome.origin.nodeId);
      return outcome;
    };
  }
}
