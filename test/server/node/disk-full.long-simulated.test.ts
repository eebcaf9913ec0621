/** Whole nodes that are low on disk space: which writes are refused, and where replicas are placed. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { del, put } from '../../core/kv/partition.ts';
import { p1, Nodes } from './world.ts';

const { diskFreeBytesMin, diskFreeBytesStop, diskCheckMs, diskToldMs } = (await Nodes.start()).world.config.storage;
const lowBytes = diskFreeBytesMin - 1;
/** One disk check, plus the delivery of its announcement. */
const knownWithinMs = diskCheckMs + 50;

async function write(nodes: Nodes, at: string, command: Command): Promise<KvOutcome> {
  nodes.world.scheduler.maySettlePromises();
  const request = { type: 'write', key: Buffer.from('k'), body: encodeCommand(command) } as const;
  const options = { route: 'forward', deadlineAt: nodes.now() + 5000, hops: 0 } as const;
  return (await nodes.done(nodes.node(at).execute(request, options))).outcome;
}

async function outcomes(nodes: Nodes, command: Command): Promise<string[]> {
  const results: string[] = [];
  for (const node of nodes.all) results.push((await write(nodes, node.nodeId, command)).type);
  return results;
}

describe('low space on one voter', () => {
  test.each(['leader', 'follower'])(
    'the %s: through every node puts are refused, and deletes are not',
    async (role) => {
      const nodes = await Nodes.start();
      await nodes.lead('n1');
      expect(await outcomes(nodes, put('k', 'x'))).toEqual(['done', 'done', 'done']);
      const low = nodes.node(role === 'leader' ? 'n1' : 'n3');
      low.disk.setFreeBytes(lowBytes);
      await nodes.run(knownWithinMs);
      expect(await outcomes(nodes, put('k', 'y'))).toEqual(['disk_full', 'disk_full', 'disk_full']);
      expect((await nodes.done(nodes.get('n2'))).outcome).toMatchObject({ record: { value: Buffer.from('x') } });
      expect(await outcomes(nodes, del('k'))).toEqual(['done', 'done', 'done']);
      for (const node of nodes.all) {
        const { ready, warnings } = node.admin()?.readiness() ?? {};
        expect([ready, warnings]).toEqual([true, [expect.stringMatching(`^${low.nodeId} has 1023 MiB left`)]]);
      }
      low.disk.setFreeBytes();
      await nodes.run(knownWithinMs);
      expect(await outcomes(nodes, put('k', 'y'))).toEqual(['done', 'done', 'done']);
    },
  );

  test('a new leader knows of it too', async () => {
    const nodes = await Nodes.start();
    await nodes.lead('n1');
    nodes.node('n3').disk.setFreeBytes(lowBytes);
    await nodes.run(knownWithinMs);
    await nodes.lead('n2');
    expect(await write(nodes, 'n2', put('k', 'x'))).toMatchObject({ type: 'disk_full' });
  });

  test('a node that has just started learns of it at the next check', async () => {
    const nodes = await Nodes.start();
    nodes.node('n3').disk.setFreeBytes(lowBytes);
    nodes.node('n1').kill();
    nodes.node('n1').start();
    await nodes.until(() => nodes.node('n1').admin()?.readiness().warnings?.length === 1, 5000);
  });

  test('blocks writes only briefly once that node dies', async () => {
    const nodes = await Nodes.start();
    await nodes.lead('n1');
    nodes.node('n3').disk.setFreeBytes(lowBytes);
    await nodes.run(knownWithinMs);
    nodes.node('n3').kill();
    expect(await write(nodes, 'n1', put('k', 'x'))).toMatchObject({ type: 'disk_full' });
    await nodes.run(diskToldMs + diskCheckMs);
    expect(await write(nodes, 'n1', put('k', 'x'))).toMatchObject({ type: 'done' });
  });

  test('does not affect partitions without a replica there', async () => {
    const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
    const [outsider = ''] = nodes.others;
    nodes.node(outsider).disk.setFreeBytes(lowBytes);
    await nodes.run(knownWithinMs);
    expect(await outcomes(nodes, put('k', 'x'))).toEqual(['done', 'done', 'done', 'done']);
  });
});

test('a node whose disk is nearly full reports that it must stop', async () => {
  const nodes = await Nodes.start();
  nodes.node('n2').disk.setFreeBytes(diskFreeBytesStop - 1);
  await expect(nodes.run(knownWithinMs)).rejects.toThrow('a node needs at least 256 MiB');
});

/** Asks `at` to remove a node. */
async function drain(nodes: Nodes, at: string, nodeId: string): Promise<unknown> {
  const node = nodes.node(at);
  const change = { type: 'remove_node', nodeId: nodeId as NodeId } as const;
  const options = { dryRun: false, deadlineAt: nodes.now() + 5000 };
  const asked = node.counted(node.admin()?.changeCluster(change, options) ?? Promise.reject(new Error('it is down')));
  nodes.world.scheduler.maySettlePromises();
  return (await nodes.done(asked)).outcome;
}

test('with low space everywhere, cluster changes are still accepted', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  for (const node of nodes.all) node.disk.setFreeBytes(lowBytes);
  await nodes.run(knownWithinMs);
  expect(await drain(nodes, 'n1', 'n2')).toMatchObject({ type: 'accepted' });
});

test('a node that is low on space gets no replica until it recovers', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  const [leaving = ''] = nodes.members;
  const [outsider = ''] = nodes.others;
  const holders = (): readonly string[] => {
    const leader = nodes.leaders()[0];
    return leader === undefined ? [] : [...nodes.replica(leader).status().configuration.hosts.values()];
  };
  nodes.node(outsider).disk.setFreeBytes(lowBytes);
  await nodes.run(knownWithinMs);
  expect(await drain(nodes, outsider, leaving)).toMatchObject({ type: 'accepted' });
  await nodes.run(20_000);
  expect(holders()).toContain(leaving);
  expect(holders()).not.toContain(outsider);
  nodes.node(outsider).disk.setFreeBytes();
  await nodes.until(() => holders().includes(outsider) && !holders().includes(leaving), 60_000);
  expect(nodes.node(outsider).replica(p1)).toBeDefined();
});

test('a low node that has given up a replica needs no margin to accept writes again', async () => {
  const nodes = await Nodes.start();
  const [staying = '', leaving = ''] = nodes.members;
  const { disk } = nodes.node(leaving);
  const warnings = () => nodes.node(leaving).admin()?.readiness().warnings ?? [];
  disk.setFreeBytes(lowBytes);
  await nodes.run(knownWithinMs);
  disk.setFreeBytes(diskFreeBytesMin + 1024 * 1024);
  await nodes.run(knownWithinMs);
  expect(warnings()).toHaveLength(1);
  await nodes.lead(staying);
  const admin = nodes.node(staying).admin()!;
  const options = { dryRun: false, deadlineAt: admin.nowMs() + 5000 };
  nodes.world.scheduler.maySettlePromises();
  await nodes.done(admin.changeCluster({ type: 'set_replicas', factor: 1 }, options));
  await nodes.until(() => nodes.node(leaving).replica(p1) === undefined, 60_000);
  await nodes.run(knownWithinMs);
  expect(nodes.node(leaving).admin()?.readiness()).toEqual({ ready: true, reasons: [] });
});
