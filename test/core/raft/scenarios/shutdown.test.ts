/** A member whose node is shutting down votes for others, and is elected only if no other voter can be. */
import { expect, test } from 'vitest';
import { heartbeat, limits, TestMember, timeoutNow } from '../member.ts';
import { Network, type NetworkOptions } from '../network.ts';

const { electionTicksMin, electionTicksMax } = limits;
const statusOf = (network: Network, id: number) => network.member(id).raft.status();

/** Three caught-up members, led by the first. */
function led(options: NetworkOptions = {}): Network {
  const network = new Network(options);
  network.campaign(1);
  network.pass(1);
  return network;
}

/** Records the members that request votes from now on. */
function campaigners(network: Network): Set<number> {
  const asked = new Set<number>();
  network.filter(({ type, from }) => {
    if (type === 'PreVoteRequest' || type === 'VoteRequest') asked.add(from);
    return true;
  });
  return asked;
}

test('it does not campaign when the leader is lost, and votes for a member that times out later', () => {
  const network = led();
  network.member(2).raft.prepareShutdown();
  const asked = campaigners(network);
  network.isolate(1);
  network.pass(2 * electionTicksMax);
  expect(network.leaders()).toContain(3);
  expect(asked).not.toContain(2);
});

test('it does not campaign on a hint that the leader is dead, or on TimeoutNow', () => {
  const network = led();
  const { raft } = network.member(2);
  raft.prepareShutdown();
  raft.leaderGone(statusOf(network, 1).replicaId);
  network.campaign(2);
  expect(raft.status()).toMatchObject({ role: 'follower', term: 1 });
  const told = new TestMember();
  told.receive(heartbeat({ term: 1 }));
  told.raft.prepareShutdown();
  expect(told.receive(timeoutNow({ term: 1 })).messages).toEqual([]);
});

test('as leader it keeps leading until another member takes over', () => {
  const network = led();
  network.member(1).raft.prepareShutdown();
  network.pass(5 * electionTicksMax);
  expect(network.leaders()).toEqual([1]);
});

test('as the only voter it is elected as usual', () => {
  const byItself = new Network({ voters: [1] });
  byItself.member(1).raft.prepareShutdown();
  byItself.campaign(1);
  expect(byItself.leaders()).toEqual([1]);
  const byTime = new Network({ voters: [1] });
  byTime.member(1).raft.prepareShutdown();
  byTime.pass(electionTicksMax);
  expect(byTime.leaders()).toEqual([1]);
});

test('if the only other reachable voter lags, it is elected after a delay', () => {
  const network = led();
  network.isolate(3);
  network.propose(1, 'a');
  network.run();
  network.heal();
  network.isolate(1);
  network.member(2).raft.prepareShutdown();
  network.pass(electionTicksMin + electionTicksMax - 1);
  expect(network.leaders()).toEqual([]);
  network.pass(electionTicksMax);
  expect(network.leaders()).toContain(2);
  expect(network.appliedTexts(3)).toEqual(['a']);
});

test('if all members are shutting down, one is still elected', () => {
  const network = led();
  for (const id of network.ids) network.member(id).raft.prepareShutdown();
  network.isolate(1);
  network.pass(3 * electionTicksMax);
  expect(network.leaders().filter((id) => id !== 1)).toHaveLength(1);
});

test('a campaign that it had already started continues', () => {
  const network = new Network();
  network.member(2).raft.campaign();
  network.member(2).raft.prepareShutdown();
  network.run();
  expect(network.leaders()).toEqual([2]);
});
