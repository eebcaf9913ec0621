/** An operator's calls to the controller of simulated nodes. */
import { expect, onTestFinished, vi } from 'vitest';
import type { ClusterChange } from '../../../src/cluster/admin/change-types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { SnapshotHost } from '../../../src/cluster/snapshot/snapshot-host.ts';
import { HostedReplicas } from '../../../src/cluster/host/hosted-replicas.ts';
import { put } from '../../core/kv/partition.ts';
import { numbered, SplitWorld } from './split-world.ts';
import { Client } from './transaction-world.ts';
import { p1, type NodesOptions } from './world.ts';

export const minuteMs = 60_000;

export function change({ client }: SplitWorld, wanted: ClusterChange, dryRun = false) {
  const admin = client.node.admin()!;
  return client.done(admin.changeCluster(wanted, { dryRun, deadlineAt: admin.nowMs() + 5000 }));
}

export async function status({ client }: SplitWorld) {
  const admin = client.node.admin()!;
  const outcome = await client.done(admin.operations(admin.nowMs() + 5000));
  return outcome.type === 'operations' ? { moves: outcome.operations.length, ...outcome.partitioning! } : undefined;
}

export async function untilCount(world: SplitWorld, count: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < 120_000; waitedMs += 500) {
    await world.nodes.run(500);
    const now = await status(world);
    if (now?.count === count && now.splits.length + now.moves === 0) return;
  }
  expect.unreachable(JSON.stringify(await status(world)));
}

export function join(world: SplitWorld, name: string, dryRun = false) {
  const node = { nodeId: name as NodeId, http: `http://${name}:1`, peer: `${name}:1`, labels: {}, weight: 1 };
  return change(world, { type: 'add_node', node }, dryRun);
}

export function leaders({ nodes, backend }: SplitWorld): Set<string> {
  const leads = (id: PartitionId) => nodes.all.filter((node) => node.replica(id)?.leads === true);
  return new Set(backend.partitions().flatMap((id) => leads(id).map(({ nodeId }) => nodeId)));
}

/** Starts a new node, and returns the outcome of its join once it has been approved. */
export async function addNode(world: SplitWorld, name: string) {
  const node = world.nodes.addMachine(name);
  node.start();
  const outcome = await join(world, name);
  await world.nodes.until(() => node.admin() !== undefined);
  await world.nodes.run(2000);
  return outcome;
}

export async function restartController(world: SplitWorld): Promise<void> {
  await world.nodes.restart(world.nodes.all.find((node) => node.replica(0 as PartitionId)?.leads)!.nodeId);
  world.client = new Client(world.nodes);
}

/**
 * Gives the nodes an event loop, which simulated ones lack. That of the first partition's leader is busy for the share
 * `utilization` of the time. During `run`, a client writes every five seconds.
 */
export async function startWithLoad(options: NodesOptions) {
  const load = { utilization: 0 };
  const none = { bounds: [], counts: [] };
  const idle = { operations: 0, errors: 0, requestSeconds: none, fsyncSeconds: none, memoryBytes: 1 };
  const startHooks: NodesOptions['startHooks'] = (node) => ({
    parts({ clock }) {
      let atMs = clock.monotonicMs();
      let eventLoopBusyMs = 0;
      const activity = () => {
        if (node.replica(p1)?.leads === true) eventLoopBusyMs += load.utilization * (clock.monotonicMs() - atMs);
        atMs = clock.monotonicMs();
        return { ...idle, eventLoopBusyMs };
      };
      return { activity };
    },
  });
  const world = await SplitWorld.start({ partitions: 'auto', ...options, startHooks });
  const run = async (ms: number): Promise<void> => {
    for (const endMs = world.nodes.now() + ms; world.nodes.now() < endMs; await world.nodes.run(5000)) {
      await world.batch([put('load', 'v')]);
    }
  };
  return { world, load, run };
}

/** Starts an `auto` cluster whose store looks like 2.5 GiB: enough for nine nodes, but too small for a split by size. */
export async function startLarge(options: NodesOptions = {}): Promise<SplitWorld> {
  magnifySizes(100_000);
  const world = await SplitWorld.start({ partitions: 'auto', ...options });
  await storeKilobytes(world, numbered('k/', 26));
  return world;
}

/** Stores about 1 kB under each key. */
export function storeKilobytes(world: SplitWorld, keys: readonly string[]): Promise<void> {
  return world.batch(keys.map((key) => put(key, 'v'.repeat(1000))));
}

/** Multiplies the sizes that replicas report. By default, 180 kB then look like the size at which `auto` splits. */
export function magnifySizes(factor = 16_777): void {
  const statuses = Reflect.get(HostedReplicas.prototype, 'statuses');
  const spy = vi.spyOn(HostedReplicas.prototype, 'statuses').mockImplementation(function (
    this: HostedReplicas,
    receiving,
  ) {
    return statuses.call(this, receiving).map((replica) => ({ ...replica, bytes: factor * replica.bytes }));
  });
  const space = Reflect.get(SnapshotHost.prototype, 'space');
  const diskSpy = vi.spyOn(SnapshotHost.prototype, 'space').mockImplementation(async function (this: SnapshotHost) {
    const { replicas, ...rest } = await space.call(this);
    return { ...rest, replicas: replicas.map(({ partition, bytes }) => ({ partition, bytes: factor * bytes })) };
  });
  onTestFinished(() => [spy, diskSpy].forEach((one) => one.mockRestore()));
}
