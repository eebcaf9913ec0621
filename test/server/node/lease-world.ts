/** Whole nodes in virtual time, and a service whose lease steps can be delayed or lost. */
import type { KvOutcome, KvRequest } from '../../../src/cluster/routing/requests.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { LeaseId } from '../../../src/core/kv/leases.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { allowAll } from '../../../src/server/service/access.ts';
import type { KvBackend } from '../../../src/server/service/backend.ts';
import { KvService, type KeyOutcome } from '../../../src/server/service/kv-service.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { put } from '../../core/kv/partition.ts';
import { Nodes, p1 } from './world.ts';

export const p2 = 2 as PartitionId;
export const context = clientContext(5000);

/** Leases live in partition 1. */
export class Client {
  /** Awaited before a request is sent, with its lease step or else its type. */
  before: (step: string) => Promise<void> | undefined = () => undefined;
  /** May return an outcome for a request, which is then not sent. */
  instead: (step: string) => KvOutcome | undefined = () => undefined;
  /** The steps of a delegated task run on another node, where they are not intercepted. */
  delegates = true;
  readonly kv: KvService;
  readonly #nodes: Nodes;
  readonly #backend: KvBackend;
  readonly #name: string;

  constructor(nodes: Nodes, name = 'n1', access = allowAll) {
    const ports = nodes.node(name).servicePorts();
    if (ports === undefined) throw new Error(`${name} is down`);
    const { backend } = ports;
    const execute: KvBackend['execute'] = async (request, options) => {
      await this.before(stepOf(request));
      return this.instead(stepOf(request)) ?? backend.execute(request, options);
    };
    const perform: KvBackend['perform'] = (request, options, { answer, fail }) => {
      execute(request, options).then(answer, fail);
    };
    const own: Partial<KvBackend> = {
      execute,
      perform,
      delegate: (task, input, scope) =>
        this.delegates ? backend.delegate(task, input, scope) : Promise.resolve('declined'),
    };
    const intercepted = new Proxy(backend, {
      get: (target, method: keyof KvBackend) => own[method] ?? target[method].bind(target),
    });
    this.kv = new KvService({ ...ports, backend: intercepted }, access);
    this.#nodes = nodes;
    this.#backend = backend;
    this.#name = name;
  }

  start<T>(work: Promise<T>): Promise<T> {
    this.#nodes.world.scheduler.maySettlePromises();
    return this.#nodes.node(this.#name).counted(work);
  }

  async done<T>(work: Promise<T>): Promise<T> {
    return (await this.#nodes.done(this.start(work))).outcome;
  }

  keysIn(partition: PartitionId, count = 1): [string, ...string[]] {
    const keys: string[] = [];
    for (let n = 0; keys.length < count; n += 1) {
      if (this.#backend.partitionOf(Buffer.from(`k${n}`)) === partition) keys.push(`k${n}`);
    }
    return keys as [string, ...string[]];
  }

  async grant(ttlMs = 3_600_000): Promise<LeaseId> {
    const lease = await this.done(this.kv.leases.grant({ ttlMs, near: Buffer.from(this.keysIn(p1)[0]) }, context));
    if (lease.type !== 'lease') throw new Error(lease.detail);
    return lease.id;
  }

  async put(partition: PartitionId, lease?: LeaseId): Promise<string> {
    const operation = put(this.keysIn(partition)[0], 'v', lease && { lease });
    const outcome = await new Promise<KeyOutcome>((answer, fail) =>
      this.kv.write(operation, context, { answer, fail }),
    );
    return outcome.type === 'done' ? outcome.result.type : outcome.type;
  }

  /** The keys, lease records and attachments of a partition. */
  async contents(partition: PartitionId): Promise<number[]> {
    const options = () => ({ route: 'forward', hops: 0, deadlineAt: this.#nodes.now() + 5000 }) as const;
    const read = async (query: Extract<KvRequest, { type: 'leases' }>['query']) => {
      const outcome = await this.done(this.#backend.execute({ type: 'leases', partition, query }, options()));
      if (outcome.type !== 'done') throw new Error(outcome.type);
      return outcome.result;
    };
    const listed = await read({ type: 'list', after: 0, limit: 1000 });
    const ids = listed.type === 'leases' ? listed.records.map(({ id }) => id) : [];
    const attached = await read({ type: 'keys', ids, includeObsolete: true });
    const keys = Math.min(...this.#nodes.all.flatMap((node) => node.replica(partition)?.machineState().keys ?? []));
    return [keys, ids.length, attached.type === 'keys' ? attached.keys.length : NaN];
  }
}

function stepOf(request: KvRequest): string {
  const command = request.type === 'write' ? decodeCommand(request.body).command : undefined;
  return command?.type === 'lease' ? command.step : request.type;
}

export async function start(): Promise<[Nodes, Client]> {
  const nodes = await Nodes.start({ partitions: 2 });
  return [nodes, new Client(nodes)];
}

/** Three leases are revoked at once while no key can be deleted. They share a cleanup. */
export async function revokeWhileCleanupsFail(): Promise<{ outcomes: string[]; keysLeft: number | undefined }> {
  const [, client] = await start();
  const { kv } = client;
  const ids: LeaseId[] = [];
  for (const key of client.keysIn(p1, 3)) {
    const lease = await client.grant();
    await client.done(kv.batch([put(key, '', { lease })], context, new RequestMemory(kv.memory)));
    ids.push(lease);
  }
  client.delegates = false;
  client.instead = (step) => (step === 'detach' ? { type: 'no_leader', partition: p1, detail: 'lost' } : undefined);
  const outcomes = await client.done(Promise.all(ids.map((id) => kv.leases.revoke(id, context))));
  const [keysLeft] = await client.contents(p1);
  return { outcomes: outcomes.map(({ type }) => type), keysLeft };
}

/** A lease with one key gets another while its leader has listed the keys and not proposed the end yet. */
export async function revokeDuringPut(): Promise<{ outcome: string; keysLeft: number | undefined }> {
  const [nodes, client] = await start();
  await nodes.lead('n1');
  const { kv } = client;
  const lease = await client.grant();
  await client.done(client.put(p1, lease));
  const held: (() => void)[] = [];
  client.before = (step) => (['end', 'detach'].includes(step) ? new Promise((send) => held.push(send)) : undefined);
  const revoking = client.start(kv.leases.revoke(lease, context));
  await nodes.until(() => held.length === 2);
  client.before = () => undefined;
  await client.done(kv.batch([put(client.keysIn(p1, 2)[1]!, '', { lease })], context, new RequestMemory(kv.memory)));
  for (const send of held) send();
  const { type } = await client.done(revoking);
  return { outcome: type, keysLeft: nodes.replica('n1').machineState().keys };
}
