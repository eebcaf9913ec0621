/**
 * Stalls a transaction for good while it locks one key, lets many requests wait for that key, and then sends every kind
 * of request for other keys of the same partition. Each is retried until it succeeds, so only one that depends on the
 * stalled transaction stays pending.
 *
 * If the placement allows it, the transaction stalls because its home has lost its quorum, and those nodes stay down.
 * Otherwise it has a timeout that outlasts the run.
 */
import { metadataPartition } from '../../../../src/cluster/map/records.ts';
import { encodeCommand } from '../../../../src/core/kv/command.ts';
import type { PutOperation } from '../../../../src/core/kv/commands/put.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import type { AcquireRequest } from '../../../../src/server/service/locks/locks.ts';
import type { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import { isRefusal } from '../../../../src/server/service/refusal.ts';
import { linearizable } from '../../../../src/server/service/stale-reads.ts';
import type { WatchTarget } from '../../../../src/server/service/watch/cursor.ts';
import { leaderStatus } from '../checkers/settled-check.ts';
import type { Random } from '../random.ts';
import { poolThreads } from '../world/machine/processor.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { World } from '../world/world.ts';
import { call, outcomeOf, pickReady, prefixQuery, sleep } from './client.ts';
import { clientContext } from './context.ts';

export interface ProgressProbeOptions {
  readonly world: World;
  readonly random: Random;
  readonly nodes: readonly SimNode[];
  readonly mayKill: boolean;
}

type Request = (kv: KvService, memory: RequestMemory, node: SimNode) => Promise<{ readonly type: string }>;

interface Outage {
  readonly home: PartitionId;
  readonly victims: readonly SimNode[];
}

const timeoutMs = 5000;
const waiterTimeoutMs = 60_000;
const retryMs = 100;
const dayMs = 86_400_000;
/** The number of waiters of each kind. Scans get this many more than a node has threads for range reads. */
const waiters = 8;

export class ProgressProbe {
  readonly partition: PartitionId;
  readonly #options: ProgressProbeOptions;
  /** As a hash tag or the name of a lock, it selects the partition. */
  readonly #tag: string;
  /** The last outcome of each request that has not succeeded yet. */
  readonly #pending = new Map<string, string>();
  #cause = 'its coordinator';
  #isOver = false;

  constructor(options: ProgressProbeOptions) {
    const { world, random } = options;
    this.#options = options;
    this.partition = random.pick(world.map.partitions).id;
    this.#tag = world.keyIn(this.partition);
  }

  async run(): Promise<void> {
    const { world } = this.#options;
    const outage = this.#findOutage();
    for (const node of outage?.victims ?? []) node.kill();
    if (outage !== undefined) this.#cause = `its home, partition ${outage.home}`;
    const locked = await this.#stall(outage?.home);
    this.#startWaiters(locked);
    await sleep(world.scheduler, 2 * retryMs);
    await Promise.all(this.#probes().map(([name, success, request]) => this.#until(name, success, request)));
    this.#isOver = true;
  }

  describePending(): string {
    const pending = [...this.#pending].map(([name, outcome]) => `${name} (${outcome})`).join(', ');
    return `these requests for other keys have not succeeded while a transaction waits for ${this.#cause}: ${pending}`;
  }

  /** Nodes whose loss takes the quorum of another partition, but not that of this one or of the metadata group. */
  #findOutage(): Outage | undefined {
    const { world, random, nodes, mayKill } = this.#options;
    if (!mayKill) return undefined;
    const votersOf = (id: PartitionId): readonly SimNode[] => {
      const { voters = [], votersOutgoing = [], hosts } = leaderStatus(nodes, id)?.configuration ?? {};
      const names = votersOutgoing.length > 0 ? [] : voters.map((voter) => hosts?.get(voter));
      return nodes.filter(({ nodeId }) => names.includes(nodeId));
    };
    const survivors = [this.partition, metadataPartition].map(votersOf);
    for (const { id: home } of random.shuffle(world.map.partitions)) {
      const voters = random.shuffle(votersOf(home));
      const victims = voters.slice(0, Math.ceil(voters.length / 2));
      const isLeft = (node: SimNode): boolean => node.state() === 'up' && !victims.includes(node);
      const survives = (group: readonly SimNode[]): boolean => 2 * group.filter(isLeft).length > group.length;
      if (victims.length > 0 && survivors.every(survives)) return { home, victims };
    }
    return undefined;
  }

  /** Returns the locked key. An attempt with an unknown outcome may have locked its key, so each has its own. */
  async #stall(home: PartitionId | undefined): Promise<Buffer> {
    const { partition } = this;
    let attempts = 0;
    const keyOf = (): Buffer => this.#key(`locked/${attempts}`);
    await this.#until('the prepare', 'prepared', async (_kv, _memory, node) => {
      attempts += 1;
      const body = encodeCommand({
        type: 'two_phase',
        step: 'prepare',
        id: home === undefined ? { home: partition, revision: 0 } : { home, revision: 2 ** 40 + attempts },
        timeoutMs: home === undefined ? dayMs : retryMs,
        readBytesMax: 0,
        waits: true,
        failsEarly: false,
        request: undefined,
        share: { type: 'transaction', compare: [], then: [putOf(keyOf())], otherwise: [] },
      });
      const deadlineAt = (node.admin()?.nowMs() ?? 0) + timeoutMs;
      const outcome = await node.execute({ type: 'write', partition, body }, { route: 'forward', hops: 0, deadlineAt });
      return outcome.type === 'done' ? outcome.result : outcome;
    });
    return keyOf();
  }

  /** The scans also cover the keys of the probes. */
  #startWaiters(locked: Buffer): void {
    const { world } = this.#options;
    const context = clientContext(waiterTimeoutMs);
    // The four kinds take at most half of a node's requests. Beyond its limit, a node is right to refuse the probes.
    const countMax = Math.floor(Math.min(world.config.limits.requestsMax, world.config.transport.requestsMax) / 8);
    const keepWaiting = async (request: Request): Promise<void> => {
      for (; !this.#isOver; await sleep(world.scheduler, 5 * retryMs)) await this.#send(request, waiterTimeoutMs);
    };
    const start = (count: number, request: Request): void => {
      for (let started = 0; started < Math.min(count, countMax); started += 1)
        keepWaiting(request).catch(world.violated);
    };
    const query = prefixQuery(this.#key(''));
    const scan: Request = (kv, memory) => kv.scanPage({ query, limit: undefined }, context, memory);
    start(poolThreads + waiters, scan);
    start(waiters, (kv) => outcomeOf((caller) => kv.get(locked, linearizable, context, caller)));
    start(waiters, (kv) => outcomeOf((caller) => kv.write(putOf(locked), context, caller)));
    start(waiters, (_kv, _memory, node) => startWatch(node, { type: 'key', bytes: locked }, waiterTimeoutMs));
  }

  /** The name of each request, and the outcome that counts as its success. */
  #probes(): (readonly [string, string, Request])[] {
    const context = clientContext(timeoutMs);
    const [prefix, key] = [this.#key('free/'), this.#key('free/key')];
    const query = prefixQuery(prefix);
    const transaction = { type: 'transaction', compare: [], then: [putOf(key)], otherwise: [] } as const;
    const lock = { name: this.#tag, lease: { ttlMs: 3000 }, value: Buffer.alloc(0), waitMs: timeoutMs, stay: false };
    return [
      ['a get', 'value', (kv) => outcomeOf((caller) => kv.get(key, linearizable, context, caller))],
      ['a put', 'done', (kv) => outcomeOf((caller) => kv.write(putOf(key), context, caller))],
      ['a transaction', 'done', (kv) => kv.transaction(transaction, context)],
      ['a scan', 'page', (kv, memory) => kv.scanPage({ query, limit: undefined }, context, memory)],
      ['a watch of a key', 'synced', (_kv, _memory, node) => startWatch(node, { type: 'key', bytes: key }, timeoutMs)],
      [
        'a watch of a prefix',
        'synced',
        (_kv, _memory, node) => startWatch(node, { type: 'prefix', bytes: prefix }, timeoutMs),
      ],
      ['a lock', 'granted', (kv) => acquireAfterHolder(kv, lock)],
    ];
  }

  async #until(name: string, success: string, request: Request): Promise<void> {
    const { scheduler, trace } = this.#options.world;
    this.#pending.set(name, 'no response');
    for (; ; await sleep(scheduler, retryMs)) {
      const outcome = await this.#send(request, 3 * timeoutMs);
      trace.note(() => `progress of ${name}: ${JSON.stringify(outcome)}`);
      if (outcome?.type === success) break;
      if (outcome !== undefined) this.#pending.set(name, isRefusal(outcome) ? outcome.code : outcome.type);
    }
    this.#pending.delete(name);
  }

  /** It uses the node's own service, so that requests compete for what they share in production. */
  #send(request: Request, waitMs: number): Promise<{ readonly type: string } | undefined> {
    const { world, random, nodes } = this.#options;
    const node = pickReady(random, nodes);
    const run = (kv: KvService, memory: RequestMemory) => request(node.kv() ?? kv, memory, node);
    return call({ scheduler: world.scheduler, random, violated: world.violated }, { node, waitMs, run });
  }

  #key(name: string): Buffer {
    return Buffer.from(`{${this.#tag}}/${name}`);
  }
}

function putOf(key: Buffer): PutOperation {
  return { type: 'put', key, value: Buffer.from('v'), contentType: '', ttlMs: 0, conditions: unconditional };
}

/** Resolves at the end of the initial listing, or with the reason why it was not reached. */
async function startWatch(node: SimNode, target: WatchTarget, withinMs: number): Promise<{ readonly type: string }> {
  let end: (outcome: { readonly type: string }) => void = () => undefined;
  const ended = new Promise<{ readonly type: string }>((resolve) => (end = resolve));
  const ignore = (): void => undefined;
  const synced = (): void => end({ type: 'synced' });
  const sink = { event: ignore, bookmark: ignore, synced, end, queuedBytes: () => 0, drained: () => Promise.resolve() };
  const outcome = await node.watch(
    { target, from: undefined, initial: true, begin: () => sink },
    clientContext(withinMs),
  );
  if (outcome?.type !== 'watching') return outcome ?? { type: 'down' };
  return ended.finally(outcome.close);
}

/** The first contender never releases the lock, so the second waits in the queue until that lease has expired. */
async function acquireAfterHolder(kv: KvService, request: AcquireRequest): Promise<{ readonly type: string }> {
  const holder = await kv.locks.acquire({ ...request, lease: { ttlMs: 1000 } }, clientContext(timeoutMs));
  const next = isRefusal(holder) ? holder : await kv.locks.acquire(request, clientContext(timeoutMs));
  return isRefusal(next) ? next : { type: 'granted' };
}
