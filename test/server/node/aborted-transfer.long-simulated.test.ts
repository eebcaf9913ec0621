/** Writes that arrive during a leadership transfer that is then aborted, on whole nodes in virtual time. */
import { expect, test } from 'vitest';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { put } from '../../core/kv/partition.ts';
import { Nodes } from './world.ts';

test.each([
  ['the leader', 0],
  ['a follower', 0],
  ['a node without a replica', 0],
  ['a follower', 30],
])('a write at %s is served as soon as the transfer is aborted, after %i extra ticks', async (role, extraTicks) => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  const [leader, follower, transferee] = nodes.members as [NodeId, NodeId, NodeId];
  const replica = await nodes.lead(leader);
  const at = { 'the leader': leader, 'a follower': follower }[role] ?? nodes.others[0]!;
  // A node without a replica learns the leader from this read, and so does not ask the frozen transferee.
  await nodes.done(nodes.get(at));
  const { term } = replica.status();
  nodes.node(transferee).pause();
  expect(replica.leadership.transfer(transferee, extraTicks)).toEqual({ type: 'started' });

  const request = { type: 'write', key: Buffer.from('k'), body: encodeCommand(put('k', 'v')) } as const;
  nodes.world.scheduler.maySettlePromises();
  const deadlineAt = nodes.node(at).admin()!.nowMs() + 10_000;
  const written = nodes.node(at).execute(request, { route: 'forward', hops: 0, deadlineAt });
  await nodes.until(() => replica.leadership.transferStanding(transferee, term) !== 'in_flight');

  const { outcome, tookMs } = await nodes.done(written);
  expect(outcome).toMatchObject({ type: 'done', origin: { nodeId: leader, term } });
  expect(tookMs).toBeLessThan(3 * nodes.world.config.limits.leaderRetryDelayMs);
});
