/**
 * The clients of a simulated cluster. Each sends one operation at a time to the `KvService` of any node, follows
 * redirects, retries what was certainly not applied, and records its requests and responses in the history.
 */
import { keyHash } from '../../../../src/core/kv/key-hash.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { Operation } from '../../history/types.ts';
import { remember, outcomesOf, outcomesWithoutResponse, type ClientResponse, type PartOutcome } from './responses.ts';
import { RetriedRequest, type Settled } from './attempt.ts';
import { BatchClient } from './batch-client.ts';
import type { LogClockChecker } from '../checkers/log-clock-checker.ts';
import type { Random } from '../random.ts';
import { Requests, type ClientRequest, type ClientBatch } from './requests.ts';
import { Counters } from './counters.ts';
import { PrefixDeletes } from './prefix-deletes.ts';
import { Scans } from './scans.ts';
import { SharedGets } from './shared-gets.ts';
import type { SimScheduler } from '../world/scheduler.ts';
import type { SimNode } from '../world/sim-node.ts';
import { drawFocus, focusesForIsolatedLeader, type Focus } from './focus.ts';
import type { Swarm } from '../swarm.ts';
import type { SimTrace } from '../trace.ts';
import type { TransactionChecker } from '../checkers/transaction-checker.ts';
import { Violation } from '../violation.ts';

export interface WorkloadOptions {
  readonly scheduler: SimScheduler;
  readonly random: Random;
  readonly trace: SimTrace;
  readonly nodes: readonly SimNode[];
  readonly map: PartitionMap;
  readonly swarm: Swarm;
  readonly transactions: TransactionChecker;
  readonly logClock: LogClockChecker;
  readonly violated: (error: unknown) => void;
}

/** Few enough that most reads are of recently written keys. */
const focusKeysMax = 6;
/** The share of acknowledged requests with an idempotency key that are retried anyway, and the mean delay. */
const resendShare = 0.4;
const resendAfterMs = 1500;
/** The share of keys with a TTL that are rewritten near their expiry to race with the sweep, and the time window. */
const renewShare = 0.5;
const renewBeforeMs = 10;
const renewAfterMs = 60;
const scansPerPrefixDelete = 4;
const aimedPrefixDeleteEveryMs = 500;
/** Often enough to fall into the short time in which clients read from an isolated leader. */
const sharedGetEveryMs = 300;

export class Workload {
  readonly operations: Operation[] = [];
  /** Called when an operation of the regular clients ends. */
  onSettled: (operation: Operation) => void = () => undefined;
  readonly #options: WorkloadOptions;
  readonly #hotKeys: readonly string[];
  readonly #coldKeys: readonly string[];
  readonly #requests: Requests;
  readonly #scans: Scans;
  readonly #sharedGets: SharedGets;
  readonly #prefixDeletes: PrefixDeletes;
  readonly #counters: Counters;
  #stopped = false;
  #stamp = 0;
  #waiting = 0;
  /** The current one, followed by those that are planned. */
  #focuses: readonly Focus<SimNode>[] = [];

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.#hotKeys = numbered('hot', options.swarm.hotKeys);
    this.#coldKeys = numbered('cold', options.swarm.coldKeys);
    const { random, swarm, map } = options;
    const keys = [...this.#hotKeys, ...this.#coldKeys];
    this.#requests = new Requests(random, swarm, map, keys);
    const readers = {
      ...options,
      keys: this.#hotKeys,
      timeoutMs: swarm.requestTimeoutMs,
      now: () => this.#now(),
      done: (operations: readonly Operation[]) => this.operations.push(...operations),
    };
    this.#scans = new Scans({ ...readers, everyMs: swarm.data.scanEveryMs });
    this.#sharedGets = new SharedGets({
      ...readers,
      everyMs: swarm.data.scanEveryMs === 0 ? 0 : sharedGetEveryMs,
      focus: () => this.#currentFocus(),
    });
    this.#counters = new Counters({ ...options, timeoutMs: swarm.requestTimeoutMs });
    this.#prefixDeletes = new PrefixDeletes({
      ...options,
      // Faults that aim need steps to aim at, and leave some waiting after their request has ended.
      everyMs: swarm.aim === undefined ? scansPerPrefixDelete * swarm.data.scanEveryMs : aimedPrefixDeleteEveryMs,
      rewrites: swarm.aim !== undefined,
      timeoutMs: swarm.requestTimeoutMs,
      now: () => this.#now(),
      once: (request, done, nodes) => this.once('prefix', request, done, nodes),
      begin: () => {
        this.#waiting += 1;
        return (operations) => {
          this.#waiting -= 1;
          this.operations.push(...operations);
        };
      },
    });
  }

  start(): void {
    const { swarm } = this.#options;
    for (let client = 1; client <= swarm.clients; client += 1) this.#think(client);
    this.#scans.start();
    this.#sharedGets.start();
    this.#prefixDeletes.start();
    this.#counters.start();
  }

  /** No client begins another operation. */
  stop(): void {
    this.#scans.stop();
    this.#sharedGets.stop();
    this.#prefixDeletes.stop();
    this.#counters.stop();
    this.#stopped = true;
  }

  /** Directs the clients to the keys that `leader` leads, first through the other nodes and then through it. */
  focusOn(leader: SimNode): void {
    const { scheduler, random, nodes, map } = this.#options;
    const led = new Set(map.partitions.filter((partition) => leader.leads(partition)));
    const isLed = (key: string): boolean => led.has(map.partitionOf(keyHash(Buffer.from(key))));
    const keys = [...this.#hotKeys, ...this.#coldKeys].filter(isLed).slice(0, focusKeysMax);
    const [key] = keys;
    if (key === undefined) return;
    const focuses = focusesForIsolatedLeader(random, leader, { keys, nodes, now: scheduler.now() });
    this.#focuses = focuses;
    this.#prefixDeletes.testIsolated({ node: leader, key }, focuses[0].endsAt - scheduler.now());
  }

  /** The number of operations in flight. */
  waiting(): number {
    return this.#waiting;
  }

  /** Runs and records one operation in addition to those of the regular clients. */
  once(
    process: string,
    request: Pick<Operation, 'op' | 'key'>,
    done: (operation: Operation) => void,
    nodes: readonly SimNode[] = this.#options.nodes,
  ): void {
    this.#begin(process, this.#requests.plain(request.op, request.key), nodes, ([operation]) => {
      if (operation !== undefined) done(operation);
    });
  }

  #think(client: number): void {
    const { scheduler, random, swarm } = this.#options;
    scheduler.after(random.exponential(swarm.thinkMs), () => {
      if (this.#stopped) return;
      const { keys, nodes, reads } = this.#currentFocus();
      const key = this.#drawKey(keys);
      const request = reads ? this.#requests.plain('get', key) : this.#requests.draw(this.#drawOperation(), key);
      this.#begin(`c${client}`, request, nodes, (operations) => {
        operations.forEach(this.onSettled);
        this.#think(client);
      });
    });
  }

  #currentFocus(): Focus<SimNode> {
    const { scheduler, random, swarm, nodes } = this.#options;
    const now = scheduler.now();
    this.#focuses = this.#focuses.filter(({ endsAt }) => now < endsAt);
    const current = this.#focuses[0] ?? drawFocus(random, swarm.spellMs, { keys: this.#hotKeys, nodes, now });
    if (this.#focuses.length === 0) this.#focuses = [current];
    return current;
  }

  #drawOperation(): Operation['op'] {
    const { random, swarm } = this.#options;
    const { put, get } = swarm.operations;
    const drawn = random.between(0, put + get + swarm.operations.delete);
    if (drawn < put) return 'put';
    return drawn < put + get ? 'get' : 'delete';
  }

  #drawKey(hotKeys: readonly string[]): string {
    const { random, swarm } = this.#options;
    if (random.chance(swarm.hotShare)) return random.pick(hotKeys);
    return random.pick(this.#coldKeys);
  }

  #begin(
    process: string,
    request: ClientRequest | ClientBatch,
    nodes: WorkloadOptions['nodes'],
    done: (operations: readonly Operation[]) => void,
  ): void {
    const { trace } = this.#options;
    const call = this.#now();
    trace.note(() => `${process} ${describeRequest(request)}`);
    const record = (outcomes: readonly PartOutcome[], returned: number): void => {
      const operations = outcomes.map(({ part, ...rest }): Operation => ({
        process,
        ...part,
        call,
        return: returned,
        ...rest,
      }));
      for (const { op, key, outcome, output } of operations) {
        trace.text(`${process}${op}${key}${outcome}${JSON.stringify(output)}`);
        trace.note(() => `${process} ${op} ${key} ${outcome} ${JSON.stringify(output)}`);
      }
      this.operations.push(...operations);
      for (const { key, ttl } of operations) if (ttl !== undefined) this.#maybeRenew(key, ttl);
      done(operations);
    };
    if (request.what === 'batch') return this.#sendBatch(request, nodes, (outcomes) => record(outcomes, this.#now()));
    this.#attempt(request, nodes, (settled) => {
      const returned = this.#now();
      const outcomes = this.#outcomesOf(request, settled, call, returned);
      if (settled.type === 'answered' && request.idempotencyKey !== undefined)
        this.#maybeResend(process, request, settled.response, outcomes);
      record(outcomes, returned);
    });
  }

  #sendBatch(
    batch: ClientBatch,
    nodes: WorkloadOptions['nodes'],
    settle: (outcomes: readonly PartOutcome[]) => void,
  ): void {
    this.#waiting += 1;
    const done = (outcomes: readonly PartOutcome[]): void => {
      this.#waiting -= 1;
      settle(outcomes);
    };
    new BatchClient({ ...this.#options, timeoutMs: this.#options.swarm.requestTimeoutMs, done }, batch).send(nodes);
  }

  /** A put that races with the removal of the expired value must survive. */
  #maybeRenew(key: string, ttl: number): void {
    const { scheduler, random, nodes } = this.#options;
    if (!random.chance(renewShare)) return;
    scheduler.after(Math.max(0, ttl + random.between(-renewBeforeMs, renewAfterMs)), () => {
      if (this.#stopped) return;
      this.#begin('renewing', this.#requests.plain('put', key), nodes, () => undefined);
    });
  }

  #attempt(request: ClientRequest, nodes: WorkloadOptions['nodes'], settle: (settled: Settled) => void): void {
    const { scheduler, random, nodes: all, swarm } = this.#options;
    this.#waiting += 1;
    const options = { scheduler, random, nodes: all, timeoutMs: swarm.requestTimeoutMs };
    new RetriedRequest(options, request, nodes, (settled) => {
      this.#waiting -= 1;
      settle(settled);
    }).sendTo(undefined, 0);
  }

  #outcomesOf(request: ClientRequest, settled: Settled, from: number, to: number): readonly PartOutcome[] {
    const { transactions, logClock, violated } = this.#options;
    const outcomes =
      settled.type === 'answered'
        ? outcomesOf(request, settled.response)
        : outcomesWithoutResponse(request, settled.type);
    try {
      if (settled.type === 'answered') {
        const { response } = settled;
        remember(this.#requests, request, response);
        logClock.observed(response.origin.partition, {
          logTime: response.logTime,
          term: response.origin.term,
          from,
          to,
          written: response.type === 'done',
        });
      }
      transactions.settled(request, outcomes);
    } catch (violation) {
      violated(violation);
    }
    return outcomes;
  }

  /** Retries as if the response had been lost. The retry must return the same result and apply nothing. */
  #maybeResend(process: string, request: ClientRequest, first: ClientResponse, outcomes: readonly PartOutcome[]): void {
    const { scheduler, random, nodes, trace, violated } = this.#options;
    if (!random.chance(resendShare)) return;
    scheduler.after(random.exponential(resendAfterMs), () => {
      if (this.#stopped) return;
      trace.note(() => `${process} again: ${describeRequest(request)}`);
      this.#attempt(request, nodes, (settled) => {
        if (settled.type !== 'answered') return;
        const { response } = settled;
        const [before, after] = [outputs(outcomes), outputs(outcomesOf(request, response))];
        trace.text(after);
        const isReplayed = response.type === 'done' && response.replayed;
        if (before === after && isReplayed) return;
        const how = isReplayed ? `the stored result ${after}` : `a new result, ${after}`;
        violated(
          new Violation(
            'exactly once',
            `${describeRequest(request)} returned ${before}, but its retry returned ${how}`,
            first.origin.partition,
          ),
        );
      });
    });
  }

  /** Virtual time in milliseconds, adjusted to be strictly increasing. */
  #now(): number {
    this.#stamp = Math.max(this.#stamp + 1e-6, this.#options.scheduler.now());
    return this.#stamp;
  }
}

function numbered(name: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `${name}-${index + 1}`);
}

function describeRequest({ what, parts }: ClientRequest | ClientBatch): string {
  const words = parts.map(
    ({ op, key, input, condition, ttl }) =>
      `${op} ${key}${input === null ? '' : ` = ${input}`}${condition === undefined ? '' : ` if ${condition.revision}`}` +
      (ttl === undefined ? '' : ` for ${ttl} ms`),
  );
  return what === 'single' ? words.join('') : `${what}: ${words.join(', ')}`;
}

function outputs(outcomes: readonly PartOutcome[]): string {
  return JSON.stringify(outcomes.map(({ output }) => output));
}
