/** Listings and atomic reads on whole nodes in virtual time, and the schedules that careless versions get wrong. */
import { prefixEnd } from '../../../src/base/bytes.ts';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import type { OperationResult } from '../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { allowAll } from '../../../src/server/service/access.ts';
import type { KvBackend } from '../../../src/server/service/backend.ts';
import { KvService } from '../../../src/server/service/kv-service.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { ScanQuery } from '../../../src/server/service/scan/merge.ts';
import type { TransactionOutcome } from '../../../src/server/service/transactions/transactions.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { del, get, put } from '../../core/kv/partition.ts';
import { keyIn, n, started, twoLeaders, write } from './backup-world.ts';
import { Client } from './transaction-world.ts';
import type { Nodes, NodesOptions } from './world.ts';

/** The values under a prefix, or why the listing failed. */
export async function list(nodes: Nodes, at: string, prefix: string, more: Partial<ScanQuery> = {}): Promise<string> {
  const kv = nodes.node(at).kv()!;
  const from = Buffer.from(prefix);
  const query = { from, to: prefixEnd(from), reverse: false, keysOnly: false, ...more };
  const memory = new RequestMemory(kv.memory);
  const reading = kv.scanPage({ query, limit: 100 }, clientContext(300), memory);
  const { outcome } = await nodes.done(started(nodes, at, reading));
  memory.finish(0);
  if (outcome.type !== 'page') return outcome.type === 'failed' ? outcome.outcome.type : outcome.code;
  return outcome.items.map(({ record, folder }) => Buffer.from(folder ?? record.value).toString()).join(' ');
}

/** The key's value, or why the get failed. */
export async function readKey(nodes: Nodes, at: string, key: string, timeoutMs = 5000): Promise<string> {
  const { backend, clock } = nodes.node(at).servicePorts()!;
  const options = { route: 'forward', hops: 0, deadlineAt: clock.monotonicMs() + timeoutMs } as const;
  const { outcome } = await nodes.done(
    started(nodes, at, backend.execute({ type: 'read', key: Buffer.from(key) }, options)),
  );
  return outcome.type === 'value' ? Buffer.from(outcome.record?.value ?? []).toString() : outcome.type;
}

/** The requests of `work`, and the messages that could confirm its reads. The metadata group never quiesces. */
export async function costOf(nodes: Nodes, work: () => Promise<unknown>) {
  const [asked, sent] = [nodes.asked.length, nodes.sent.length];
  nodes.countsMessages = true;
  await work();
  const rounds = nodes.sent.slice(sent).filter((line) => /^(TermStampRequest|Heartbeat [1-9])/.test(line));
  return { requests: nodes.asked.slice(asked).toSorted(), rounds };
}

/** Reads until every leader knows its followers' term stamps, and every node the leaders. */
export async function warmUp(nodes: Nodes): Promise<void> {
  for (const { nodeId } of nodes.all) await list(nodes, nodeId, 'none');
  await nodes.run(400);
}

/**
 * n1 leads partition 1 and is replaced without noticing, because it gets no Raft message of that group. It stays
 * connected. The successor overwrites a key, which is then read through `at`.
 */
export async function readPastDeposedLeader(at: 'n1' | 'n2', how: 'get' | 'listing' | 'atomic read'): Promise<string> {
  const nodes = await twoLeaders({ settings: { raft: { quiesceTicks: 1 } } });
  const key = keyIn(nodes, 1, 'k');
  await write(nodes, 'n1', put(key, 'old'));
  await warmUp(nodes);
  const p1 = 1 as PartitionId;
  const [deposed, successor] = ['n1', 'n3'].map((name) => nodes.node(name).replica(p1)!);
  const leader = deposed!.leader();
  Object.assign(deposed!, { receive: () => undefined, tick: () => undefined });
  for (const name of ['n2', 'n3']) nodes.node(name).replica(p1)!.peerGone(n(1));
  await nodes.until(() => ![undefined, 'n1'].includes(successor!.leader()?.nodeId));
  await write(nodes, 'n3', put(key, 'new'));
  // As if its replica had voted and not yet heard from the winner, and its hint were out of date.
  if (at === 'n2') Object.assign(nodes.node('n2').replica(p1)!, { leader: () => ({ ...leader, term: 99 }) });
  if (how === 'get') return readKey(nodes, at, key, 300);
  if (how === 'listing') return list(nodes, at, 'k');
  return valuesOf(nodes, transact(nodes, at, { then: [key, keyIn(nodes, 2, 'k')].map(get) }, clientContext(300)));
}

type Parts = Partial<TransactionCommand>;

export function transact(nodes: Nodes, at: string, parts: Parts, context = clientContext(5000), kv?: KvService) {
  const transaction = { type: 'transaction', compare: [], then: [], otherwise: [], ...parts } as const;
  return started(nodes, at, (kv ?? nodes.node(at).kv()!).transaction(transaction, context));
}

/** The values that a transaction read, with `-` for an absent key, or why it failed. */
export async function valuesOf(nodes: Nodes, running: Promise<TransactionOutcome>): Promise<string> {
  const { outcome } = await nodes.done(running, 60_000);
  if (outcome.type !== 'done') return outcome.type === 'refused' ? outcome.code : outcome.type;
  const { results } = outcome.result as { readonly results: readonly OperationResult[] };
  return results.map((one) => (one.type === 'value' ? Buffer.from(one.record.value).toString() : '-')).join(' ');
}

/** Commits through n1, and waits until all replicas have applied it. */
export async function commit(nodes: Nodes, ...then: readonly Operation[]): Promise<void> {
  await nodes.done(transact(nodes, 'n1', { then }));
  await nodes.run(350);
}

/** An atomic read through n3, whose reads reach a partition only when the test lets them. */
export class SteppedRead {
  readonly outcome: Promise<TransactionOutcome>;
  /** The reads that it has asked for. */
  reads = 0;
  readonly #nodes: Nodes;
  readonly #held = new Map<number, () => Promise<unknown>>();
  #holds = true;

  constructor(nodes: Nodes, keys: readonly string[], { observes = true } = {}) {
    const ports = nodes.node('n3').servicePorts()!;
    const { backend } = ports;
    const overrides: Partial<KvBackend> = {
      readShared: () => Promise.resolve([]),
      ...(!observes && { observe: () => undefined }),
      execute: (request, options) => {
        const send = (): Promise<KvOutcome> => started(nodes, 'n3', backend.execute(request, options));
        if (request.type !== 'collect') return send();
        this.reads += 1;
        if (!this.#holds) return send();
        return new Promise((resolve) => this.#held.set(request.partition, () => send().then(resolve)));
      },
    };
    const stepped = new Proxy(backend, {
      get: (target, method: keyof KvBackend) => overrides[method] ?? target[method].bind(target),
    });
    const kv = new KvService({ ...ports, backend: stepped }, allowAll);
    this.outcome = transact(nodes, 'n3', { then: keys.map(get) }, clientContext(20_000), kv);
    this.#nodes = nodes;
  }

  async serve(...partitions: readonly number[]): Promise<void> {
    for (const partition of partitions) {
      await this.#nodes.until(() => this.#held.has(partition));
      const send = this.#held.get(partition)!;
      this.#held.delete(partition);
      await this.#nodes.done(send());
    }
  }

  finish(): Promise<string> {
    this.#holds = false;
    for (const send of this.#held.values()) void send();
    return valuesOf(this.#nodes, this.outcome);
  }
}

/** Two partitions, each with a key. */
export async function twoKeys(options?: NodesOptions): Promise<{ nodes: Nodes; x: string; y: string }> {
  const nodes = await twoLeaders(options);
  return { nodes, x: keyIn(nodes, 1, 'x'), y: keyIn(nodes, 2, 'y') };
}

/** A transaction writes both keys between the reads of one collection. */
export async function readAroundWrite(): Promise<string> {
  const { nodes, x, y } = await twoKeys();
  await commit(nodes, put(x, 'old'), put(y, 'old'));
  const read = new SteppedRead(nodes, [x, y]);
  await read.serve(1);
  await commit(nodes, put(x, 'new'), put(y, 'new'));
  await read.serve(2);
  return read.finish();
}

/** Exactly one of two keys exists. For two collections, it is always the one that is not being read. */
export async function readMovingToken(options?: NodesOptions): Promise<string> {
  const { nodes, x, y } = await twoKeys(options);
  const read = new SteppedRead(nodes, [x, y], { observes: false });
  for (let collection = 0; collection < 2; collection += 1) {
    await commit(nodes, del(x), put(y, 'token'));
    await read.serve(1);
    await commit(nodes, put(x, 'token'), del(y));
    await read.serve(2);
  }
  return read.finish();
}

/** A transaction is acknowledged, but its participant gets no finish until its intent is overdue. Sorts the values. */
export async function readBeforeFinish(): Promise<string> {
  const { nodes, x, y } = await twoKeys();
  const writer = new Client(nodes);
  writer.intercept = (step, send) => (step.startsWith('finish') ? new Promise(() => undefined) : send());
  await writer.done(writer.txn({ then: [put(x, 'new'), put(y, 'new')] }));
  await nodes.run(350);
  return (await valuesOf(nodes, transact(nodes, 'n3', { then: [get(x), get(y)] }))).split(' ').sort().join(' ');
}
