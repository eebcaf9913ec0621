/** Scans with marks and transactions with ranges, on whole nodes in virtual time. */
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import type { MarkOptions } from '../../../src/server/service/kv-service.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { PageOutcome } from '../../../src/server/service/scan/delivery.ts';
import { formatMark } from '../../../src/server/service/scan/mark.ts';
import type { ScanQuery } from '../../../src/server/service/scan/merge.ts';
import type { TransactionOutcome } from '../../../src/server/service/transactions/transactions.ts';
import { prefixQuery } from '../../../src/testing/sim/workload/client.ts';
import { clientContext } from '../../../src/testing/sim/workload/context.ts';
import { put } from '../../core/kv/partition.ts';
import type { Client } from './transaction-world.ts';

export interface PageOptions extends Partial<ScanQuery>, MarkOptions {
  readonly limit?: number;
  readonly timeoutMs?: number;
}

export function startPage(client: Client, prefix: string, options: PageOptions = {}): Promise<PageOutcome> {
  const { limit, timeoutMs = 5000, marked = true, snapshot = false, ...rest } = options;
  const request = { query: { ...prefixQuery(Buffer.from(prefix)), ...rest }, limit, marked, snapshot };
  return client.start(client.kv.scanPage(request, clientContext(timeoutMs), new RequestMemory(client.kv.memory)));
}

export interface MarkedPage {
  readonly keys: string[];
  readonly mark: string;
}

export function marked(page: PageOutcome): MarkedPage {
  if (page.type !== 'page' || page.mark === undefined) throw new Error(`no marked page: ${JSON.stringify(page)}`);
  const keys = page.items.map(({ key, folder }) => Buffer.from(folder ?? key).toString());
  return { keys, mark: formatMark(page.mark) };
}

export async function scan(client: Client, prefix: string, options?: PageOptions): Promise<MarkedPage> {
  return marked(await client.done(startPage(client, prefix, options)));
}

export interface Commit extends Partial<TransactionCommand> {
  readonly idempotencyKey?: string;
  readonly timeoutMs?: number;
}

/** Resolves with whether the comparisons held, or else with the error code or the type of the outcome. */
export function startCommit(client: Client, ranges: readonly string[], commit: Commit = {}): Promise<boolean | string> {
  const { idempotencyKey, timeoutMs = 5000, ...parts } = commit;
  const transaction = { type: 'transaction', compare: [], then: [], otherwise: [], ...parts } as const;
  const context = clientContext(timeoutMs, idempotencyKey);
  return client.start(client.kv.transaction(transaction, context, ranges)).then(summaryOf);
}

function summaryOf(outcome: TransactionOutcome): boolean | string {
  if (outcome.type === 'empty') return outcome.hasFailed !== true;
  if (outcome.type === 'refused') return outcome.code;
  if (outcome.type !== 'done') return outcome.type;
  return outcome.result.type === 'transaction' ? outcome.result.succeeded : outcome.result.type;
}

export function commit(client: Client, ranges: readonly string[], parts?: Commit): Promise<boolean | string> {
  return client.done(startCommit(client, ranges, parts));
}

export async function fill(client: Client, keys: readonly string[], value = 'v'): Promise<void> {
  const outcomes = await client.done(Promise.all(keys.map((key) => client.write(put(key, value)))));
  if (outcomes.some(({ type }) => type !== 'done')) throw new Error('a put failed');
}
