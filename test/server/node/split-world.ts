/** Splits on whole nodes in virtual time. */
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { KvBackend } from '../../../src/server/service/backend.ts';
import type { KeyOutcome } from '../../../src/server/service/kv-service.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { CountOutcome } from '../../../src/server/service/scan/count.ts';
import type { WatchTarget } from '../../../src/server/service/watch/cursor.ts';
import { parseCursor } from '../../../src/server/service/watch/cursor.ts';
import { linearizable } from '../../../src/server/service/stale-reads.ts';
import { prefixQuery } from '../../tools/simulator/workload/client.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { increment, put } from '../../core/kv/partition.ts';
import { keyThat } from '../../core/kv/split-partition.ts';
import { Client } from './transaction-world.ts';
import { Nodes, type NodesOptions } from './world.ts';

export const [stays, moves] = [keyThat('stays'), keyThat('moves')];
export const context = clientContext(5000);

export const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, number) => `${prefix}${String(number).padStart(4, '0')}`);

export class SplitWorld {
  readonly nodes: Nodes;
  /** Of n1, which leads partition 1 at first. */
  client: Client;

  static async start(options: NodesOptions = {}): Promise<SplitWorld> {
    const nodes = await Nodes.start({ splits: true, ...options });
    await nodes.lead(nodes.members[0]!);
    return new SplitWorld(nodes, nodes.members[0]!);
  }

  private constructor(nodes: Nodes, at: string) {
    this.nodes = nodes;
    this.client = new Client(nodes, at);
  }

  get backend(): KvBackend {
    return this.client.node.servicePorts()!.backend;
  }

  /** Returns once the split is recorded, with the type of the outcome or the reason for a refusal. */
  async begin(partition = 1, withinMs = 5000): Promise<string> {
    const admin = this.client.node.admin()!;
    const change = { type: 'split_partition', partition: partition as PartitionId } as const;
    const outcome = await this.client.done(
      admin.changeCluster(change, { dryRun: false, deadlineAt: admin.nowMs() + withinMs }),
    );
    return 'detail' in outcome ? outcome.detail : outcome.type;
  }

  async untilOpen(isPruned = false, withinMs = 60_000): Promise<void> {
    const { nodes } = this;
    const isOver = (): boolean => nodes.world.splits!.unfinished({ isPruned }) === undefined;
    if (!(await nodes.untilEvent(isOver, withinMs))) throw new Error(nodes.world.splits!.unfinished({ isPruned }));
  }

  /** The controller has seen the end too, so another split may begin. */
  async untilDone(): Promise<void> {
    await this.untilOpen(true);
    await this.nodes.run(1000);
  }

  async split(partition = 1): Promise<void> {
    const outcome = await this.begin(partition);
    if (outcome !== 'accepted') throw new Error(outcome);
    await this.untilDone();
  }

  /** Splits partition 1 while a node is down, so that the parent keeps the moved rows. */
  async splitWithoutPruning(): Promise<void> {
    await this.begin();
    this.nodes.all.at(-1)!.kill();
    await this.untilOpen();
    await this.nodes.run(3000);
  }

  async batch(operations: readonly Operation[]): Promise<void> {
    const { kv } = this.client;
    await this.client.done(kv.batch(operations, context, new RequestMemory(kv.memory)));
  }

  fill(keys: readonly string[]): Promise<void> {
    return this.batch(keys.map((key) => put(key, `value of ${key}`)));
  }

  /** Throws unless the write was applied. */
  async write(operation: Parameters<Client['write']>[0]): Promise<void> {
    const outcome = await this.client.done(this.client.write(operation));
    if (outcome.type !== 'done') throw new Error(`the write failed: ${JSON.stringify(outcome)}`);
  }

  /** Returns the revision of the new value, if there is one. */
  async increment(key: string, idempotencyKey?: string): Promise<number> {
    const outcome = await this.client.done(this.client.txn({ then: [increment(key)] }, idempotencyKey));
    if (outcome.type !== 'done') throw new Error(`the increment failed: ${JSON.stringify(outcome)}`);
    const result = outcome.result.type === 'transaction' ? outcome.result.results[0] : undefined;
    return result?.type === 'value' ? result.record.revision : 0;
  }

  /** A key's record, with the time that it has left. */
  async entry(key: string) {
    const outcome = await this.client.done(
      new Promise<KeyOutcome>((answer, fail) =>
        this.client.kv.get(Buffer.from(key), linearizable, context, { answer, fail }),
      ),
    );
    if (outcome.type !== 'value') throw new Error(`the read failed: ${JSON.stringify(outcome)}`);
    const { record, logTime, origin } = outcome;
    return record && { record, partition: origin.partition, ttlMs: record.expiresAt && record.expiresAt - logTime };
  }

  async scan(prefix = ''): Promise<string[]> {
    const { kv } = this.client;
    const request = { query: prefixQuery(Buffer.from(prefix)), limit: 1000 };
    const page = await this.client.done(kv.scanPage(request, context, new RequestMemory(kv.memory)));
    if (page.type !== 'page') throw new Error(`the scan failed: ${JSON.stringify(page)}`);
    return page.items.map(({ key }) => Buffer.from(key).toString());
  }

  async count(
    cursor?: string,
    timeoutMs = 5000,
    consistency?: 'latest',
  ): Promise<Extract<CountOutcome, { type: 'counted' }>> {
    const request = { range: prefixQuery(Buffer.alloc(0)), cursor, consistency, mayBeAbandoned: () => false };
    const outcome = await this.client.done(this.client.kv.count(request, clientContext(timeoutMs)));
    if (outcome.type !== 'counted') throw new Error(`the count failed: ${JSON.stringify(outcome)}`);
    return outcome;
  }

  /** Returns a function after which the next request is planned with the partitions as they are now. */
  rememberLayout(): () => void {
    const { backend } = this;
    const [current, old] = [backend.layout.bind(backend), backend.layout()];
    return () => {
      backend.layout = () => {
        backend.layout = current;
        return old;
      };
    };
  }

  /** The keys that a partition's replicas store, moved or not. */
  stored(partition: number): number[] {
    return this.nodes.all.flatMap((node) => node.replica(partition as PartitionId)?.machineState().keys ?? []);
  }

  /** Events as `put k=v`, and the end of the watch. */
  async watch(target: WatchTarget, { from, at = this.client.node.nodeId }: { from?: string; at?: string } = {}) {
    const seen = { events: [] as string[], cursor: '' };
    const sink = {
      event: (change: { type: string; key: Uint8Array; value?: Uint8Array }, _partition: number, cursor: string) => {
        seen.events.push(
          `${change.type} ${Buffer.from(change.key).toString()}=${Buffer.from(change.value ?? '').toString()}`,
        );
        seen.cursor = cursor;
      },
      bookmark: (cursor: string) => (seen.cursor = cursor),
      synced: () => undefined,
      end: ({ type }: { type: string }) => seen.events.push(type),
      queuedBytes: () => 0,
      drained: () => Promise.resolve(),
    };
    const cursor = from === undefined ? undefined : parseCursor(target, from);
    if (typeof cursor === 'string') throw new Error(`the cursor is ${cursor}`);
    const outcome = await this.client.done(
      this.nodes.node(at).watch({ target, from: cursor, begin: () => sink }, context),
    );
    if (outcome?.type !== 'watching') seen.events.push(String(outcome?.type));
    return seen;
  }
}

export const allKeys: WatchTarget = { type: 'prefix', bytes: Buffer.alloc(0) };
