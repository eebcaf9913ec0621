/** Whole nodes in virtual time, and a client whose transaction steps can be delayed, repeated or lost. */
import type { KvOutcome, KvRequest } from '../../../src/cluster/routing/requests.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { allowAll } from '../../../src/server/service/access.ts';
import type { KvBackend } from '../../../src/server/service/backend.ts';
import { KvService, type KeyOutcome } from '../../../src/server/service/kv-service.ts';
import { linearizable } from '../../../src/server/service/stale-reads.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import type { SimNode } from '../../tools/simulator/world/sim-node.ts';
import { increment } from '../../core/kv/partition.ts';
import { Nodes, type NodesOptions } from './world.ts';

/** Receives a step such as `prepare 2`, and the function that sends it. */
type Intercept = (step: string, send: () => Promise<KvOutcome>) => Promise<KvOutcome>;

const never = new Promise<never>(() => undefined);
const partitions = [1, 2, 3] as PartitionId[];

export class Client {
  intercept: Intercept = (_, send) => send();
  /** Whether its transactions take three commit rounds even if its node leads their home. */
  takesThreeRounds = false;
  readonly steps: string[] = [];
  readonly kv: KvService;
  readonly node: SimNode;
  readonly #nodes: Nodes;
  readonly #backend: KvBackend;

  constructor(nodes: Nodes, name = 'n1') {
    this.node = nodes.node(name);
    const ports = this.node.servicePorts();
    if (ports === undefined) throw new Error(`${name} is down`);
    const { backend } = ports;
    const execute: KvBackend['execute'] = (request, options) => {
      const step = stepOf(request);
      this.steps.push(step);
      const copy = (): KvRequest =>
        request.type === 'write' ? { ...request, body: Buffer.from(request.body) } : request;
      const send = () => (this.node.servicePorts() === ports ? this.start(backend.execute(copy(), options)) : never);
      return this.intercept(step, send);
    };
    const replaced: Partial<KvBackend> = {
      execute,
      issueTransactionId: (...request) => (this.takesThreeRounds ? undefined : backend.issueTransactionId(...request)),
    };
    const intercepted = new Proxy(backend, {
      get: (target, method: keyof KvBackend) => replaced[method] ?? target[method].bind(target),
    });
    this.kv = new KvService({ ...ports, backend: intercepted }, allowAll);
    this.#nodes = nodes;
    this.#backend = backend;
  }

  start<T>(work: Promise<T>): Promise<T> {
    this.#nodes.world.scheduler.maySettlePromises();
    return this.node.counted(work);
  }

  async done<T>(work: Promise<T>): Promise<T> {
    return (await this.#nodes.done(this.start(work), 60_000)).outcome;
  }

  /** One key of each partition. */
  keys(prefix = 'k'): [string, string, string] {
    return partitions.map((partition) => {
      let n = 0;
      while (this.#backend.partitionOf(Buffer.from(`${prefix}${n}`)) !== partition) n += 1;
      return `${prefix}${n}`;
    }) as [string, string, string];
  }

  txn(parts: Partial<TransactionCommand>, idempotencyKey?: string, timeoutMs = 5000) {
    const transaction = { type: 'transaction', compare: [], then: [], otherwise: [], ...parts } as const;
    return this.start(this.kv.transaction(transaction, clientContext(timeoutMs, idempotencyKey)));
  }

  write(operation: Parameters<KvService['write']>[0], timeoutMs = 5000): Promise<KeyOutcome> {
    return this.start(
      new Promise((answer, fail) => this.kv.write(operation, clientContext(timeoutMs), { answer, fail })),
    );
  }

  async read(key: string, timeoutMs = 10_000): Promise<string | undefined> {
    const outcome = await this.start(
      new Promise<KeyOutcome>((answer, fail) => {
        this.kv.get(Buffer.from(key), linearizable, clientContext(timeoutMs), { answer, fail });
      }),
    );
    return outcome.type === 'value' ? outcome.record && Buffer.from(outcome.record.value).toString() : outcome.type;
  }

  values(keys: readonly string[]): Promise<(string | undefined)[]> {
    return this.done(Promise.all(keys.map((key) => this.read(key))));
  }

  /** Delays the first such step until the returned function is called. */
  hold(held: string): () => void {
    let resume = (): void => undefined;
    const resumed = new Promise<void>((resolve) => (resume = resolve));
    let first = true;
    this.intercept = (step, send) => {
      if (step !== held || !first) return send();
      first = false;
      return resumed.then(send);
    };
    return () => {
      this.#nodes.world.scheduler.maySettlePromises();
      resume();
    };
  }
}

function stepOf(request: KvRequest): string {
  const command = request.type === 'write' ? decodeCommand(request.body).command : undefined;
  return command?.type === 'two_phase' && 'partition' in request
    ? `${command.step} ${request.partition}`
    : request.type;
}

/**
 * `client` leads partition 1 but takes three rounds, as `other` does. `two-rounds.long-simulated.test.ts` has the other
 * protocol.
 */
export async function start(
  options: NodesOptions = {},
): Promise<{ nodes: Nodes; client: Client; other: Client; keys: [string, string, string] }> {
  const nodes = await Nodes.start({ partitions: 3, ...options });
  const client = new Client(nodes);
  client.takesThreeRounds = true;
  return { nodes, client, other: new Client(nodes, 'n2'), keys: client.keys() };
}

export function unresolved(nodes: Nodes): number {
  const replicas = nodes.all.flatMap((node) => partitions.flatMap((partition) => node.replica(partition) ?? []));
  return replicas.flatMap((replica) => replica.unresolvedTransactions()).length;
}

export const increments = (keys: readonly string[]): Operation[] => keys.map((key) => increment(key));
export const committed = { type: 'done', result: { type: 'transaction', succeeded: true } };
