/** Scans with marks and transactions with ranges, on whole nodes in virtual time. */
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import type { KvBackend } from '../../../src/server/service/backend.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { PageOutcome } from '../../../src/server/service/scan/page.ts';
import { formatMark } from '../../../src/server/service/scan/mark.ts';
import type { ScanQuery } from '../../../src/server/service/scan/merge.ts';
import type { TransactionOutcome } from '../../../src/server/service/transactions/transactions.ts';
import { prefixQuery } from '../../tools/simulator/workload/client.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { get, put } from '../../core/kv/partition.ts';
import { lead, n } from './backup-world.ts';
import { Client, start } from './transaction-world.ts';
import { Nodes, p1 } from './world.ts';

export interface PageOptions extends Partial<ScanQuery> {
  readonly marked?: boolean;
  /** The page shows one instant, instead of the latest state of each part. */
  readonly snapshot?: boolean;
  readonly limit?: number;
  readonly timeoutMs?: number;
}

export function startPage(client: Client, prefix: string, options: PageOptions = {}): Promise<PageOutcome> {
  const { limit, timeoutMs = 5000, marked = true, snapshot = false, ...rest } = options;
  const consistency = snapshot ? ('snapshot' as const) : ('latest' as const);
  const request = { query: { ...prefixQuery(Buffer.from(prefix)), ...rest }, limit, marked, consistency };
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

/** The client's node sends each read by itself from now on, so that `Client.intercept` sees it. */
export function unshareReads(client: Client): void {
  const own: Partial<KvBackend> = { readShared: () => Promise.resolve([]) };
  Object.assign(client.node.servicePorts()!.backend, own);
}

/** The client's node reads from now on as it does while a member runs 0.9, which has no views. */
export function assumeOutdatedMember(client: Client): void {
  Object.assign(client.kv.snapshots!, { outdatedMember: () => n(2) });
}

/** Delays all steps of one kind, such as `prepare`, until the returned function is called. */
export function holdAll(client: Client, kind: string): () => Promise<void> {
  let resume = (): void => undefined;
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  client.intercept = (step, send) => (step.startsWith(kind) ? resumed.then(send) : send());
  return () => client.start(Promise.resolve(resume()));
}

/** Two transactions find a range empty. The first is held up before it locks its key, and the second passes it. */
export async function insertTwice(): Promise<(boolean | string)[]> {
  const { nodes, client, other, keys } = await start();
  const { mark } = await scan(client, 'k');
  const resume = holdAll(client, 'prepare');
  const first = startCommit(client, [mark], { then: [put(keys[0], 'v')] });
  await nodes.run(100);
  const second = await commit(other, [mark], { then: [put(keys[1], 'v')] });
  await resume();
  return [await client.done(first), second];
}

/** A read's ranges pass at once. Its key is collected only after a transaction has changed both. */
export async function collectAfterValidation(): Promise<boolean | string> {
  const { nodes, client, other } = await start();
  const { mark } = await scan(client, 'r/');
  const resume = holdAll(client, 'collect');
  const reading = startCommit(client, [mark], { then: [get('count')] });
  await nodes.until(() => client.kv.transactions.ranges.counts.unchanged === 1);
  await commit(other, [], { then: [put('r/new', 'v'), put('count', '1')] });
  await resume();
  return client.done(reading);
}

/** n1 is replaced as the leader without noticing. Its successor inserts a key, and n1 then validates an older mark. */
export async function validateOnDeposedLeader(): Promise<boolean | string> {
  const nodes = await Nodes.start();
  const client = new Client(nodes);
  await lead(nodes, p1, n(1));
  const { mark } = await scan(client, 'k');
  Object.assign(nodes.replica('n1'), { receive: () => undefined, tick: () => undefined });
  for (const name of ['n2', 'n3']) nodes.replica(name).peerGone(n(1));
  await nodes.until(() => nodes.leaders().length === 2);
  await fill(new Client(nodes, nodes.leaders()[1]), ['k']);
  return commit(client, [mark], { timeoutMs: 300 });
}

/** A transaction that inserts into a range is acknowledged, and one of its partitions has not finished it. */
export async function validateBeforeFinish(): Promise<(boolean | string)[]> {
  const { client, other, keys } = await start();
  const marks = [(await scan(other, keys[0])).mark, (await scan(other, keys[2])).mark];
  holdAll(client, 'finish');
  await commit(client, [], { then: [put(keys[0], 'v'), put(keys[2], 'v')] });
  return [await commit(other, marks.slice(0, 1)), await commit(other, marks.slice(1))].sort();
}
