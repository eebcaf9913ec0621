/** Leadership transfer (thesis 3.10). If it fails, the leader stays. */
import { describe, expect, test } from 'vitest';
import { EntryKind } from '../../../../src/core/raft/types.ts';
import {
  appended,
  bytesOf,
  configurationOf,
  entriesOfTerms,
  heartbeat,
  heartbeatResponse,
  limits,
  nothing,
  replica,
  TestMember,
  timeoutNow,
  voted,
  voteRequest,
} from '../member.ts';
import { Network, type NetworkOptions } from '../network.ts';

const statusOf = (network: Network, id: number) => network.member(id).raft.status();
const transfer = (network: Network, { from, to }: { from: number; to: number }) =>
  network.member(from).raft.transferLeadership(replica(to));

/** Three caught-up members, led by the first. */
function led(options: NetworkOptions = {}): Network {
  const network = new Network(options);
  network.campaign(1);
  network.pass(1);
  return network;
}

/** A leader of three in term 1 whose followers hold its no-op. */
function settledLeader(): TestMember {
  const leader = new TestMember();
  leader.becomeLeader();
  for (const from of [2, 3]) leader.receive(appended({ from, term: 1, index: 1 }));
  return leader;
}

test('to an up-to-date follower: it gets TimeoutNow at once, wins the next term, and the others follow', () => {
  const network = led();
  expect(transfer(network, { from: 1, to: 3 })).toEqual({ type: 'started' });
  expect(statusOf(network, 1).transferee).toBe(3);
  network.settle(1);
  expect(network.mail).toEqual([timeoutNow({ from: 1, to: 3, term: 1 })]);
  network.run();
  expect(network.leaders()).toEqual([3]);
  network.pass(1);
  for (const id of [1, 2, 3]) expect(statusOf(network, id)).toMatchObject({ term: 2, leader: 3, transferee: 0 });
});

test('the target skips the pre-vote and marks its vote requests as a transfer', () => {
  const member = new TestMember({ entries: entriesOfTerms([1]) });
  member.receive(heartbeat({ term: 1 }));
  expect(member.receive(timeoutNow({ term: 1 }))).toEqual({
    ...nothing,
    messages: [2, 3].map((to) => voteRequest({ from: 1, to, term: 2, last: [1, 1], transfer: true })),
    leadership: [{ role: 'candidate', term: 2, leader: 0 }],
  });
});

test('while the others still hear from the leader: they ignore stickiness for this request', () => {
  const network = led({ voters: [1, 2, 3, 4, 5] });
  network.pass(3);
  transfer(network, { from: 1, to: 2 });
  network.run();
  expect(network.leaders()).toEqual([2]);
});

test('while the leader has just checked for its quorum', () => {
  const network = led();
  network.pass(limits.electionTicksMin);
  transfer(network, { from: 1, to: 2 });
  network.run();
  expect(network.leaders()).toEqual([2]);
});

test('to a lagging follower: it catches up before it gets TimeoutNow', () => {
  const network = led();
  network.isolate(3);
  network.propose(1, 'a', 'b');
  network.run();
  transfer(network, { from: 1, to: 3 });
  network.run();
  expect(network.leaders()).toEqual([1]);
  network.heal();
  network.pass(2);
  expect(network.leaders()).toEqual([3]);
  expect(network.appliedTexts(3)).toEqual(['a', 'b']);
});

test('to a follower that needs a snapshot', () => {
  const network = led();
  network.isolate(3);
  network.propose(1, 'a', 'b', 'c');
  network.pass(1);
  network.propose(1, 'd');
  network.run();
  network.compact(1);
  transfer(network, { from: 1, to: 3 });
  network.heal();
  network.pass(3);
  expect(network.leaders()).toEqual([3]);
  expect(statusOf(network, 3).firstIndex).toBeGreaterThan(1);
  expect(network.appliedTexts(3)).toEqual(['a', 'b', 'c', 'd']);
});

test('the target gets TimeoutNow only once the whole log is also committed', () => {
  const leader = new TestMember({ configuration: configurationOf([1, 2, 3, 4, 5]) });
  leader.becomeLeader();
  leader.raft.transferLeadership(replica(2));
  expect(leader.receive(appended({ from: 2, term: 1, index: 1 })).messages).toEqual([]);
  expect(leader.receive(appended({ from: 3, term: 1, index: 1 })).messages).toEqual([
    timeoutNow({ from: 1, to: 2, term: 1 }),
  ]);
});

describe('there is nothing to do', () => {
  test('to the leader itself, which succeeds and cancels a transfer in progress', () => {
    const network = led();
    network.isolate(2);
    transfer(network, { from: 1, to: 2 });
    expect(transfer(network, { from: 1, to: 1 })).toEqual({ type: 'done' });
    expect(statusOf(network, 1)).toMatchObject({ role: 'leader', transferee: 0 });
    expect(network.member(1).raft.propose(EntryKind.command, bytesOf('a'))).toMatchObject({ type: 'appended' });
  });

  test.each([9, 4])('to replica %i, which is unknown or a learner', (to) => {
    const network = led({ configuration: configurationOf([1, 2, 3], { learners: [replica(4)] }) });
    expect(transfer(network, { from: 1, to })).toEqual({ type: 'refused', reason: `replica ${to} is not a voter` });
    network.pass(2);
    expect(network.leaders()).toEqual([1]);
  });

  test('on a follower, which names the leader', () => {
    expect(transfer(led(), { from: 2, to: 3 })).toEqual({ type: 'not_leader', leader: 1 });
  });

  test('for TimeoutNow to a learner or a leader', () => {
    const learner = new TestMember({ id: 4, configuration: configurationOf([1, 2, 3], { learners: [replica(4)] }) });
    expect(learner.receive(timeoutNow({ to: 4, term: 0 }))).toEqual(nothing);
    const leader = settledLeader();
    expect(leader.receive(timeoutNow({ term: 1 }))).toEqual(nothing);
    expect(leader.raft.status().role).toBe('leader');
  });

  test('for TimeoutNow from an older term', () => {
    const member = new TestMember({ term: 4 });
    expect(member.receive(timeoutNow({ term: 3 }))).toEqual(nothing);
    expect(member.raft.status()).toMatchObject({ role: 'follower', term: 4 });
  });
});

test('is aborted after an election timeout without appends, and proposals resume', () => {
  const network = led();
  network.isolate(3);
  transfer(network, { from: 1, to: 3 });
  network.pass(limits.electionTicksMin - 1);
  expect(statusOf(network, 1)).toMatchObject({ role: 'leader', transferee: 3, lastIndex: 1 });
  expect(network.member(1).raft.propose(EntryKind.command, bytesOf('a'))).toEqual({ type: 'transferring' });
  expect(network.member(1).raft.changeConfiguration({ type: 'addLearner', host: 'n4' })).toEqual({
    type: 'refused',
    reason: 'a leadership transfer is in progress',
  });
  expect(statusOf(network, 1).lastIndex).toBe(1);
  network.pass(1);
  expect(statusOf(network, 1)).toMatchObject({ role: 'leader', transferee: 0 });
  network.propose(1, 'b');
  network.pass(2);
  expect(network.appliedTexts(2)).toEqual(['b']);
});

test('reads are served during a transfer', () => {
  const leader = settledLeader();
  leader.raft.transferLeadership(replica(2));
  leader.settle();
  expect(leader.raft.readIndex(1)).toBe(true);
  leader.settle();
  expect(leader.receive(heartbeatResponse({ term: 1, readRound: 1 })).reads).toEqual([{ context: 1, index: 1 }]);
});

test('a vote request with a higher term ends it, and the leader adopts that term', () => {
  const leader = settledLeader();
  leader.raft.transferLeadership(replica(2));
  leader.settle();
  leader.receive(voteRequest({ from: 3, term: 2, last: [1, 1], transfer: true }));
  expect(leader.raft.status()).toMatchObject({ role: 'follower', term: 2, votedFor: 3, transferee: 0 });
  expect(leader.raft.transferLeadership(replica(3))).toEqual({ type: 'not_leader', leader: 0 });
});

test('pending reads are rejected when it ends with another leader', () => {
  const network = led();
  network.cut(2, 1);
  network.cut(3, 1);
  network.member(1).raft.readIndex(7);
  network.run();
  network.heal();
  transfer(network, { from: 1, to: 2 });
  network.run();
  expect(network.leaders()).toEqual([2]);
  expect(network.readsRefused).toEqual([7]);
});

describe('a second request', () => {
  test('to another target replaces the first', () => {
    const network = led();
    network.isolate(3);
    transfer(network, { from: 1, to: 3 });
    network.run();
    expect(transfer(network, { from: 1, to: 2 })).toEqual({ type: 'started' });
    network.run();
    expect(network.leaders()).toEqual([2]);
  });

  test('to the same target changes nothing, and does not extend the timeout', () => {
    const network = led();
    network.isolate(3);
    transfer(network, { from: 1, to: 3 });
    network.pass(limits.electionTicksMin - 1);
    expect(transfer(network, { from: 1, to: 3 })).toEqual({ type: 'started' });
    network.pass(1);
    expect(statusOf(network, 1)).toMatchObject({ role: 'leader', transferee: 0 });
  });

  test('back to the first leader, from the new one', () => {
    const network = led();
    transfer(network, { from: 1, to: 2 });
    network.pass(1);
    transfer(network, { from: 2, to: 1 });
    network.pass(1);
    expect(network.leaders()).toEqual([1]);
    expect(statusOf(network, 1).term).toBe(3);
  });
});

test('a lost TimeoutNow is resent with each heartbeat', () => {
  const network = led();
  let lost = 0;
  network.filter((message) => message.type !== 'TimeoutNow' || ++lost > 2);
  transfer(network, { from: 1, to: 2 });
  network.run();
  expect(network.leaders()).toEqual([1]);
  network.pass(2);
  expect(network.leaders()).toEqual([2]);
  expect(lost).toBe(3);
});

test('a duplicate TimeoutNow has no effect', () => {
  const member = new TestMember();
  member.receive(heartbeat({ term: 1 }));
  expect(member.receive(timeoutNow({ term: 1 })).messages).toHaveLength(2);
  expect(member.receive(timeoutNow({ term: 1 }))).toEqual(nothing);
  expect(member.raft.status()).toMatchObject({ role: 'candidate', term: 2 });
});

test('the leader stays if the target dies during the transfer', () => {
  const network = led();
  transfer(network, { from: 1, to: 3 });
  network.crash(3);
  network.pass(limits.electionTicksMin);
  expect(network.leaders()).toEqual([1]);
  network.propose(1, 'a');
  network.pass(2);
  expect(network.appliedTexts(2)).toEqual(['a']);
});

test('a target that cannot win, because another member has advanced, becomes a follower again', () => {
  const network = led();
  network.isolate(3);
  network.propose(1, 'a');
  network.run();
  network.heal();
  // As if the message had been in flight since before the proposal.
  network.deliver(timeoutNow({ from: 1, to: 3, term: 1 }));
  network.run();
  expect(network.leaders()).not.toContain(3);
  network.pass(40);
  expect(network.leaders()).toHaveLength(1);
  expect(network.appliedTexts(3)).toEqual(['a']);
});

test('in a joint configuration, incoming voters can be targets and outgoing ones cannot', () => {
  const network = led({ configuration: configurationOf([1, 2, 3], { learners: [replica(4)] }) });
  network.pass(1);
  network.change(1, { type: 'changeVoters', voters: [1, 2, 4].map(replica) });
  expect(transfer(network, { from: 1, to: 3 })).toEqual({ type: 'refused', reason: 'replica 3 is not a voter' });
  expect(transfer(network, { from: 1, to: 4 })).toEqual({ type: 'started' });
  network.pass(3);
  expect(network.leaders()).toEqual([4]);
  // Nothing is appended during a transfer, so the new leader finishes the change.
  expect(statusOf(network, 4).configuration).toEqual(configurationOf([1, 2, 4], { replicaIdMax: replica(4) }));
  expect(statusOf(network, 3).removed).toBe(true);
});

test('a membership change delayed by an aborted transfer still finishes', () => {
  const network = led({ configuration: configurationOf([1, 2, 3], { learners: [replica(4)] }) });
  network.pass(1);
  network.change(1, { type: 'changeVoters', voters: [1, 2, 4].map(replica) });
  network.filter((message) => message.type !== 'TimeoutNow');
  transfer(network, { from: 1, to: 4 });
  network.pass(limits.electionTicksMin + 2);
  expect(statusOf(network, 1)).toMatchObject({ role: 'leader', transferee: 0 });
  expect(statusOf(network, 1).configuration).toMatchObject({ voters: [1, 2, 4], votersOutgoing: [] });
});

test("a target's votes are counted as usual, and it keeps waiting without a majority", () => {
  const member = new TestMember({ configuration: configurationOf([1, 2, 3, 4, 5]) });
  member.receive(heartbeat({ term: 1 }));
  member.receive(timeoutNow({ term: 1 }));
  member.receive(voted({ from: 2, term: 2, granted: true }));
  expect(member.raft.status().role).toBe('candidate');
  member.receive(voted({ from: 3, term: 2, granted: true }));
  expect(member.raft.status().role).toBe('leader');
});
