/** Revocations and prefix deletes on whole nodes in virtual time, at leaders whose state is outdated. */
import { allowAll } from '../../../src/server/service/access.ts';
import type { KvBackend } from '../../../src/server/service/backend.ts';
import { KvService } from '../../../src/server/service/kv-service.ts';
import { put } from '../../core/kv/partition.ts';
import { n, started, twoLeaders, write } from './backup-world.ts';
import { Client, context, p2 } from './lease-world.ts';
import { list } from './read-world.ts';
import { Nodes, p1 } from './world.ts';

/** n1 is replaced as the leader of partition 1, and does not notice until the returned function is called. */
export async function depose(nodes: Nodes): Promise<() => void> {
  const deposed = nodes.replica('n1');
  Object.assign(deposed, { receive: () => undefined, tick: () => undefined });
  for (const name of ['n2', 'n3']) nodes.replica(name).peerGone(n(1));
  await nodes.until(() => ![undefined, 'n1'].includes(nodes.replica('n3').leader()?.nodeId));
  return () => {
    for (const method of ['receive', 'tick']) Reflect.deleteProperty(deposed, method);
  };
}

export function backendOf(nodes: Nodes, at: string): KvBackend {
  return nodes.node(at).servicePorts()!.backend;
}

export function serviceWith(nodes: Nodes, at: string, overrides: Partial<KvBackend>): KvService {
  const backend = new Proxy(backendOf(nodes, at), {
    get: (target, method: keyof KvBackend) => overrides[method] ?? target[method].bind(target),
  });
  return new KvService({ ...nodes.node(at).servicePorts()!, backend }, allowAll);
}

export function deletePrefix(nodes: Nodes, at: string, kv = nodes.node(at).kv()!) {
  const request = { prefix: Buffer.from('p/'), cursor: undefined, mayBeAbandoned: () => false };
  return started(nodes, at, kv.deletePrefix(request, context));
}

/** The outcome of a prefix delete, and the values that are left. */
async function resultOf(nodes: Nodes, deleting: ReturnType<typeof deletePrefix>): Promise<string[]> {
  return [(await nodes.done(deleting)).outcome.type, await list(nodes, 'n3', 'p/')];
}

/** The deposed leader knows the `old` keys, but not the one that its successor has acknowledged. */
export async function deletePastDeposedLeader(old: readonly string[]): Promise<string[]> {
  const nodes = await Nodes.start();
  await nodes.lead('n1');
  for (const key of old) await write(nodes, 'n1', put(key, 'old'));
  const reconnect = await depose(nodes);
  await write(nodes, 'n3', put('p/new', 'new'));
  const deleting = deletePrefix(nodes, 'n1');
  await nodes.run(50);
  reconnect();
  return resultOf(nodes, deleting);
}

/** The leader dies before its followers learn that the last put is committed. */
export async function deleteAtNewLeader(): Promise<string[]> {
  const nodes = await Nodes.start({ distanceMs: () => 5 });
  await nodes.lead('n1');
  await write(nodes, 'n1', put('p/old', 'old'));
  await write(nodes, 'n1', put('p/new', 'new'));
  nodes.node('n1').kill();
  const leader = () => ['n2', 'n3'].find((name) => nodes.replica(name).leads);
  await nodes.untilEvent(() => leader() !== undefined, 10_000);
  return resultOf(nodes, deletePrefix(nodes, leader()!));
}

/** A follower's step reaches the leader only after a retry has succeeded and the key was written again. */
export async function deleteWithDelayedStep(): Promise<string[]> {
  const nodes = await Nodes.start();
  await nodes.lead('n1');
  await write(nodes, 'n1', put('p/k', 'old'));
  let deliver!: () => Promise<unknown>;
  const delayed = serviceWith(nodes, 'n2', {
    delegate: (task, input, scope) => {
      deliver = () => backendOf(nodes, 'n2').delegate(task, input, scope);
      return Promise.resolve('lost');
    },
  });
  const [first] = await resultOf(nodes, deletePrefix(nodes, 'n2', delayed));
  const [retry] = await resultOf(nodes, deletePrefix(nodes, 'n3'));
  await write(nodes, 'n1', put('p/k', 'new'));
  await nodes.done(started(nodes, 'n2', deliver()));
  return [first!, retry!, await list(nodes, 'n3', 'p/')];
}

/** A node without a replica may be sent to the deposed leader at any time. Here all its tentative reads are. */
export async function revokePastDeposedLeader(): Promise<{ outcome: string; keysLeft: number | undefined }> {
  const nodes = await twoLeaders();
  const client = new Client(nodes, 'n3');
  const lease = await client.grant();
  await depose(nodes);
  await client.done(client.put(p1, lease));
  const kv = serviceWith(nodes, 'n3', {
    leads: () => false,
    delegate: () => Promise.resolve('declined'),
    execute: (request, options) => {
      const at = 'isTentative' in request ? 'n1' : 'n3';
      return started(nodes, at, backendOf(nodes, at).execute(request, options));
    },
  });
  const { type } = await client.done(kv.leases.revoke(lease, context));
  return { outcome: type, keysLeft: Math.min(...['n2', 'n3'].map((name) => nodes.replica(name).machineState().keys)) };
}

export async function putPastDeposedHome(): Promise<string> {
  const nodes = await twoLeaders();
  const reconnect = await depose(nodes);
  const lease = await new Client(nodes, 'n3').grant();
  const client = new Client(nodes, 'n1');
  const putting = client.start(client.put(p2, lease));
  await nodes.run(50);
  reconnect();
  return client.done(putting);
}
