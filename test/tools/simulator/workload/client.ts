/** Promise-based calls for simulated clients that are written as sequential code. */
import { prefixEnd } from '../../../../src/base/bytes.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import type { KeyCallbacks, KeyOutcome, KvService } from '../../../../src/server/service/kv-service.ts';
import type { ScanQuery } from '../../../../src/server/service/scan/merge.ts';
import type { Random } from '../random.ts';
import type { SimScheduler } from '../world/scheduler.ts';
import type { SimNode } from '../world/sim-node.ts';
import { clientContext } from './context.ts';
import { callService, type ServiceCall, type ServiceCallOptions } from './service-call.ts';

export const putTimeoutMs = 5000;

export function sleep(scheduler: SimScheduler, ms: number): Promise<void> {
  return new Promise((resolve) => {
    scheduler.after(ms, () => {
      scheduler.maySettlePromises();
      resolve();
    });
  });
}

/** Resolves with undefined if there is no response. */
export function call<Result>(options: ServiceCallOptions, request: ServiceCall<Result>): Promise<Result | undefined> {
  return new Promise((resolve) => {
    callService(options, request, (reply) => {
      options.scheduler.maySettlePromises();
      resolve(reply.type === 'response' ? reply.result : undefined);
    });
  });
}

/** Adapts a single-key operation, which takes callbacks. */
export function outcomeOf(start: (caller: KeyCallbacks) => void): Promise<KeyOutcome> {
  return new Promise((answer, fail) => start({ answer, fail }));
}

/** Writes a random value of this size, outside any history. Resolves with whether it was acknowledged. */
export async function putBytes(
  options: ServiceCallOptions,
  node: SimNode,
  key: Buffer,
  bytes: number,
): Promise<boolean> {
  const value = Buffer.alloc(bytes, options.random.hex(8));
  const put = { type: 'put', key, value, contentType: '', ttlMs: 0, conditions: unconditional } as const;
  const run = (kv: KvService) => outcomeOf((caller) => kv.write(put, clientContext(putTimeoutMs), caller));
  const outcome = await call(options, { node, waitMs: 2 * putTimeoutMs, run });
  return outcome?.type === 'done';
}

/** A node that is ready, as a load balancer would choose it, or any node if none is. */
export function pickReady(random: Random, nodes: readonly SimNode[]): SimNode {
  return random.pick(readyNodes(nodes));
}

/** All nodes if none is ready. */
export function readyNodes(nodes: readonly SimNode[]): readonly SimNode[] {
  const ready = nodes.filter((node) => node.admin()?.readiness().ready === true);
  return ready.length > 0 ? ready : nodes;
}

export function prefixQuery(prefix: Buffer, reverse = false): ScanQuery {
  return { from: prefix, to: prefixEnd(prefix), reverse, keysOnly: false };
}
