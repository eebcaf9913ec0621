/** Followers skip the election timeout when the leader's process is gone, but a false report deposes no leader. */
import { describe, expect, test } from 'vitest';
import { emptyConfiguration } from '../../../src/core/raft/configuration.ts';
import type { ReplicaId, Term } from '../../../src/core/raft/types.ts';
import { EarlyCampaign, type EarlyCampaignOptions } from '../../../src/cluster/replica/early-campaign.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { World } from './world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const delayMs = 25;

function tellGone(world: World, gone: NodeId): void {
  for (const [nodeId, replica] of world.replicas) if (nodeId !== gone) replica.peerGone(gone);
}

/** The nodes that request votes from here on. */
function campaigners(world: World): Set<NodeId> {
  const asked = new Set<NodeId>();
  world.onSent = ({ from, message }) => {
    if (message.type === 'PreVoteRequest') asked.add(from);
  };
  return asked;
}

describe('when the process of the leader is gone', () => {
  test('another replica leads before any time has passed, and accepts writes', async () => {
    const world = await World.start();
    await world.elect('n1');
    await world.kill('n1');
    const asked = campaigners(world);
    tellGone(world, n1);
    await world.settle();
    expect(world.leaders.get(n3)?.nodeId).toBe(n3);
    expect(world.leaders.get(n2)?.nodeId).toBe(n3);
    // The other follower's turn came later, when there was already a leader.
    await world.advance(delayMs);
    expect([...asked]).toEqual([n3]);
    const put = world.put('n3', 'a', '1');
    await world.settle();
    expect(put.outcomes).toMatchObject([{ type: 'done', origin: { term: 2 } }]);
  });

  test('the next voter campaigns a moment later if the first cannot win', async () => {
    const world = await World.start(['n1', 'n2', 'n3', 'n4', 'n5']);
    await world.elect('n1');
    await world.kill('n1');
    const asked = campaigners(world);
    // Partition 1 begins with n5, then come n2, n3, n4.
    world.cut.add('n5' as NodeId);
    tellGone(world, n1);
    await world.settle();
    expect([...asked]).toEqual(['n5']);
    await world.advance(delayMs);
    expect(world.leaders.get(n2)?.nodeId).toBe(n2);
    await world.advance(3 * delayMs);
    expect([...asked]).toEqual(['n5', 'n2']);
  });

  test('a winner that is deposed before any follower has its first entry campaigns again', async () => {
    const world = await World.start();
    await world.elect('n1');
    await world.kill('n1');
    world.isLost = ({ from, message }) =>
      from === n2 ? message.type === 'PreVoteRequest' : !message.type.endsWith('VoteRequest');
    tellGone(world, n1);
    await world.settle();
    await world.advance(4 * delayMs);
    const winner = world.node('n3').status();
    expect(winner).toMatchObject({ role: 'leader', term: 2 });
    // The other voter has campaigned at the same time. Its log is now the shorter one, so it cannot win.
    const { replicaId: from, lastIndex: lastLogIndex } = world.node('n2').status();
    const request = { from, to: winner.replicaId, term: 3 as Term, lastLogIndex, lastLogTerm: 1 as Term };
    world.node('n3').receive(n2, { type: 'VoteRequest', ...request, transfer: true });
    await world.settle();
    expect(world.node('n3').status()).toMatchObject({ role: 'follower', term: 3 });
    await world.advance(4 * delayMs);
    expect(world.node('n3').status()).toMatchObject({ role: 'leader', term: 4 });
  });

  test('a quiesced group wakes up', async () => {
    const world = await World.start(undefined, { quiesceTicks: 5 });
    await world.elect('n1');
    await world.ticks(20);
    expect(world.node('n2').status().quiesced).toBe(true);
    await world.kill('n1');
    tellGone(world, n1);
    await world.settle();
    expect(world.leaders.get(n3)?.nodeId).toBe(n3);
  });

  test('because it restarted, its leaderships end in the same way', async () => {
    const world = await World.start();
    await world.elect('n1');
    await world.kill('n1');
    world.host(n1);
    for (const nodeId of [n2, n3]) world.node(nodeId).peerRestarted(n1);
    await world.settle();
    expect(world.leaders.get(n3)?.nodeId).toBe(n3);
    expect(world.leaders.get(n1)?.nodeId).toBe(n3);
  });
});

describe('no replica campaigns', () => {
  test('when the process of a follower is gone', async () => {
    const world = await World.start();
    await world.elect('n1');
    const asked = campaigners(world);
    tellGone(world, n3);
    await world.advance(10 * delayMs);
    expect([...asked]).toEqual([]);
  });

  test('when the report was wrong, and the leader is heard again in time', async () => {
    const world = await World.start();
    await world.elect('n1');
    const asked = campaigners(world);
    world.node('n2').peerGone(n1);
    await world.settle();
    // A read makes the leader send heartbeats.
    const get = world.get('n1', 'a');
    await world.settle();
    expect(get.outcomes).toHaveLength(1);
    await world.advance(10 * delayMs);
    expect([...asked]).toEqual([]);
    expect(world.node('n1').status()).toMatchObject({ role: 'leader', term: 1 });
  });

  test('when another was elected meanwhile', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.node('n2').peerGone(n1);
    await world.settle();
    world.node('n1').leadership.transfer(n3);
    await world.settle();
    expect(world.leaders.get(n2)?.nodeId).toBe(n3);
    const asked = campaigners(world);
    await world.advance(10 * delayMs);
    expect([...asked]).toEqual([]);
  });

  test('when the node has stopped', async () => {
    const world = await World.start();
    await world.elect('n1');
    const asked = campaigners(world);
    world.node('n2').peerGone(n1);
    await world.settle();
    world.node('n2').stop();
    await world.advance(10 * delayMs);
    expect([...asked]).toEqual([]);
  });
});

test('the campaign order differs by partition, and no two voters campaign at once', () => {
  const voters = [1, 2, 3, 4, 5] as ReplicaId[];
  const replicaIdMax = 5 as ReplicaId;
  const configuration = { ...emptyConfiguration, voters, replicaIdMax };
  const delayOf = (self: ReplicaId, partition: number): number => {
    const delays: number[] = [];
    const raft = {
      leaderGone: (id: ReplicaId) => id === 3,
      status: () => ({ term: 1 as Term }),
      configuration: { index: 0, configuration },
    } as unknown as EarlyCampaignOptions['raft'];
    const clock = {
      monotonicMs: () => 0,
      wallMs: () => 0,
      after: (delay: number) => {
        delays.push(delay);
        return () => undefined;
      },
    };
    const campaign = new EarlyCampaign({
      raft,
      partition: partition as PartitionId,
      self,
      clock,
      delayMs,
      wake: () => undefined,
    });
    campaign.leaderGone([3 as ReplicaId]);
    return delays[0] ?? NaN;
  };
  const left = [1, 2, 4, 5] as ReplicaId[];
  const firsts = new Set<ReplicaId | undefined>();
  for (let partition = 1; partition <= 4; partition += 1) {
    const delays = left.map((self) => delayOf(self, partition));
    expect(delays.toSorted((one, other) => one - other)).toEqual([0, 25, 50, 75]);
    firsts.add(left[delays.indexOf(0)]);
  }
  expect(firsts.size).toBe(4);
});
