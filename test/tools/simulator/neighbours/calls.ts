/** The calls of simulated clients. `work` is what the HTTP server estimates for each, which a test verifies. */
import { prefixEnd } from '../../../../src/base/bytes.ts';
import { costOfKeys } from '../../../../src/cluster/scheduler/range-queue.ts';
import type { RequestWork } from '../../../../src/cluster/scheduler/request-queue.ts';
import type { PutOperation } from '../../../../src/core/kv/commands/put.ts';
import type { LeaseId } from '../../../../src/core/kv/leases.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import type { RequestContext } from '../../../../src/server/service/context.ts';
import type { KeyOutcome, KvService } from '../../../../src/server/service/kv-service.ts';
import type { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import { linearizable } from '../../../../src/server/service/stale-reads.ts';
import type { WatchSink } from '../../../../src/server/service/watch/watcher.ts';

export interface Outcome {
  readonly type: string;
}

export interface Call {
  readonly work: RequestWork;
  /** The size of its body and of its response. */
  readonly bytes?: number;
  readonly isRenewal?: true;
  /** The type of the outcome if the call succeeds. */
  readonly success: string;
  readonly run: (kv: KvService, context: RequestContext, memory: RequestMemory) => Promise<Outcome>;
}

export const smallValue = Buffer.alloc(256);
const singleKey: RequestWork = { cost: 1, readsRanges: false };
const smallBody: RequestWork = { cost: 2, readsRanges: false };
const wholeRange: RequestWork = { cost: costOfKeys(1000), readsRanges: true };
const toTheEnd = { cursor: undefined, mayBeAbandoned: () => false };

export const calls = {
  get: (key: string): Call => ({
    work: singleKey,
    success: 'value',
    run: (kv, context) =>
      new Promise<KeyOutcome>((answer, fail) => kv.get(Buffer.from(key), linearizable, context, { answer, fail })),
  }),
  set: (key: string, value = smallValue, lease?: LeaseId): Call => ({
    work: value.length < 2048 ? singleKey : { cost: 2 + Math.floor(value.length / 2048), readsRanges: false },
    bytes: value.length,
    success: 'done',
    run: (kv, context) =>
      new Promise<KeyOutcome>((answer, fail) =>
        kv.write({ ...putOf(key), value, ...(lease && { lease }) }, context, { answer, fail }),
      ),
  }),
  batch: (keys: readonly string[], ttlMs = 0): Call => ({
    work: { cost: 2 + keys.length, readsRanges: false },
    bytes: keys.length * smallValue.length,
    success: 'batch',
    async run(kv, context, memory) {
      const operations = keys.map((key) => ({ ...putOf(key), ttlMs }));
      const outcome = await kv.batch(operations, context, memory);
      return (outcome.type === 'batch' && outcome.results.find(({ type }) => type !== 'result')) || outcome;
    },
  }),
  scan: (prefix: string, limit: number): Call => ({
    work: { cost: costOfKeys(limit), readsRanges: true },
    bytes: limit * smallValue.length,
    success: 'page',
    run: (kv, context, memory) =>
      kv.scanPage({ query: { ...rangeOf(prefix), reverse: false, keysOnly: false }, limit }, context, memory),
  }),
  count: (prefix: string): Call => ({
    work: wholeRange,
    success: 'counted',
    run: (kv, context) => kv.count({ range: rangeOf(prefix), ...toTheEnd }, context),
  }),
  deletePrefix: (prefix: string): Call => ({
    work: wholeRange,
    success: 'deleted',
    run: (kv, context) => kv.deletePrefix({ prefix: Buffer.from(prefix), ...toTheEnd }, context),
  }),
  grant: (ttlMs: number): Call => ({
    work: smallBody,
    success: 'lease',
    run: (kv, context) => kv.leases.grant({ ttlMs }, context),
  }),
  renew: (lease: LeaseId): Call => ({
    work: smallBody,
    isRenewal: true,
    success: 'lease',
    run: async (kv, context) => [await kv.leases.keepAlive([lease], context)].flat()[0] as Outcome,
  }),
  revoke: (lease: LeaseId): Call => ({
    work: { cost: 32, readsRanges: true },
    success: 'revoked',
    run: (kv, context) => kv.leases.revoke(lease, context),
  }),
  /** Succeeds once the initial listing is complete. The watch stays open, and `onWatch` learns how to close it. */
  mirror: (prefix: string, onWatch?: (close: () => void) => void): Call => ({
    work: wholeRange,
    success: 'synced',
    run: (kv, context) =>
      new Promise((resolve, reject) => {
        const sink: WatchSink = {
          event: () => undefined,
          bookmark: () => undefined,
          synced: () => resolve({ type: 'synced' }),
          end: (end) => resolve({ ...end, type: 'ended' }),
          queuedBytes: () => 0,
          drained: () => Promise.resolve(),
        };
        const target = { type: 'prefix', bytes: Buffer.from(prefix) } as const;
        const started = kv.watch({ target, from: undefined, initial: true, begin: () => sink }, context);
        started.then((outcome) => (outcome.type === 'watching' ? onWatch?.(outcome.close) : resolve(outcome)), reject);
      }),
  }),
};

function putOf(key: string): PutOperation {
  const value = smallValue;
  return { type: 'put', key: Buffer.from(key), value, contentType: '', ttlMs: 0, conditions: unconditional };
}

function rangeOf(prefix: string): { readonly from: Buffer; readonly to: Buffer | undefined } {
  return { from: Buffer.from(prefix), to: prefixEnd(Buffer.from(prefix)) };
}
