/** A node whose data directory can no longer be trusted does not act on any stored data until it has closed. */
import { expect, test } from 'vitest';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { Nodes } from './world.ts';

type Three = [NodeId, NodeId, NodeId];

const key = Buffer.from('key');
const options = { route: 'forward', hops: 0 } as const;

test('it stops leading, and the others continue', async () => {
  const nodes = await Nodes.start();
  const [leader] = nodes.members as Three;
  await nodes.lead(leader);
  const { term } = nodes.replica(leader).status();
  nodes.node(leader).halt();
  await nodes.until(() => nodes.leaders().some((name) => name !== leader));
  expect(nodes.replica(leader).status().term).toBe(term);
});

test('it neither votes nor acknowledges, so it completes no quorum', async () => {
  const nodes = await Nodes.start();
  const [leader, halted, other] = nodes.members as Three;
  await nodes.lead(leader);
  nodes.node(halted).halt();
  nodes.node(leader).kill();
  await nodes.run(5000);
  expect(nodes.leaders()).not.toContain(other);
  expect(nodes.leaders()).not.toContain(halted);
  nodes.node(leader).start();
  await nodes.until(() => nodes.leaders().length > 0);
});

test('it serves nothing, not even stale reads, is not ready, and closes despite waiting requests', async () => {
  const nodes = await Nodes.start();
  const [leader, asker, third] = nodes.members as Three;
  await nodes.lead(leader);
  const node = nodes.node(leader);
  const admin = node.admin();
  // The write is forwarded to the leader, and is waiting for a majority's disks when the node halts.
  for (const name of [asker, third]) nodes.slow.add(name);
  const body = encodeCommand({
    type: 'put',
    key,
    value: Buffer.from('value'),
    contentType: '',
    ttlMs: 0,
    conditions: unconditional,
  });
  const asked = nodes
    .node(asker)
    .execute({ type: 'write', key, body }, { ...options, deadlineAt: nodes.now() + 20_000 });
  await nodes.run(20);
  expect(nodes.asked).toContain(`${asker}>${leader} forward`);

  node.halt();
  const stale = { type: 'stale', key, stalenessMsMax: 60_000 } as const;
  expect(await node.execute(stale, { ...options, deadlineAt: nodes.now() + 1000 })).toEqual({
    type: 'shutting_down',
  });
  expect(admin?.readiness().ready).toBe(false);
  const from = nodes.now();
  node.shutDown();
  await nodes.until(() => node.state() === 'down');
  // The shutdown does not wait for the pending write, whose outcome is reported as unknown.
  expect(nodes.now() - from).toBeLessThan(nodes.world.config.limits.drainTimeoutMs / 2);
  const told: unknown[] = [];
  void asked.then((outcome) => told.push(outcome));
  await nodes.until(() => told.length > 0);
  expect(told).toEqual([expect.objectContaining({ type: 'unknown' })]);
});
