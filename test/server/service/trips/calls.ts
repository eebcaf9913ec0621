/** Service calls that several of these tests make. Each fails the test unless it succeeds. */
import { expect } from 'vitest';
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { PutOperation } from '../../../../src/core/kv/commands/put.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import type { DeliveredPage } from '../../../../src/server/service/scan/page.ts';
import type { WatchTarget } from '../../../../src/server/service/watch/cursor.ts';
import type { WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { outcomeOf, prefixQuery } from '../../../tools/simulator/workload/client.ts';
import { clientContext } from '../../../tools/simulator/workload/context.ts';

export const context = clientContext(5000);

/** Asserts the type of an outcome, and narrows it. */
export async function expectType<Outcome extends { readonly type: string }, Type extends Outcome['type']>(
  type: Type,
  pending: Promise<Outcome> | Outcome,
): Promise<Extract<Outcome, { type: Type }>> {
  const outcome = await pending;
  expect(outcome).toMatchObject({ type });
  return outcome as Extract<Outcome, { type: Type }>;
}

export function putOf(key: string): PutOperation {
  const value = Buffer.alloc(100);
  return { type: 'put', key: Buffer.from(key), value, contentType: '', ttlMs: 0, conditions: unconditional };
}

export function getOf(key: string): Operation {
  return { type: 'get', key: Buffer.from(key) };
}

export function keysUnder(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, number) => `${prefix}${number}`);
}

export async function put(kv: KvService, operation: PutOperation): Promise<void> {
  const outcome = await outcomeOf((caller) => kv.write(operation, context, caller));
  expect(outcome).toMatchObject({ result: { type: 'put' } });
}

/** Every operation must have a result of the type `expected`. */
export async function batch(kv: KvService, operations: readonly Operation[], expected: string): Promise<void> {
  const { results } = await expectType('batch', kv.batch(operations, context, new RequestMemory(kv.memory)));
  expect(results).toMatchObject(operations.map(() => ({ result: { type: expected } })));
}

export async function commit(kv: KvService, then: readonly Operation[], marks: readonly string[] = []): Promise<void> {
  const outcome = await kv.transaction({ type: 'transaction', compare: [], then, otherwise: [] }, context, marks);
  expect(outcome).toMatchObject({ result: { type: 'transaction', succeeded: true } });
}

export function fill(kv: KvService, prefix: string, count: number): Promise<void> {
  return batch(kv, keysUnder(prefix, count).map(putOf), 'put');
}

export function scanPage(
  kv: KvService,
  prefix: string,
  limit: number,
  options: { marked?: boolean; hold?: 'always' } = {},
): Promise<DeliveredPage> {
  const request = { query: prefixQuery(Buffer.from(prefix)), limit, ...options };
  return expectType('page', kv.scanPage(request, context, new RequestMemory(kv.memory)));
}

export function watch(kv: KvService, type: WatchTarget['type'], key: string): Promise<unknown> {
  const target = { type, bytes: Buffer.from(key) };
  return expectType('watching', kv.watch({ target, from: undefined, begin: () => idleSink }, context));
}

export const idleSink: WatchSink = {
  event: () => undefined,
  bookmark: () => undefined,
  synced: () => undefined,
  end: () => undefined,
  queuedBytes: () => 0,
  drained: () => Promise.resolve(),
};
