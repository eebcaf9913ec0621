/** ReadIndex: a read either sees every entry committed before it began, or is not served. */
import { expect, test } from 'vitest';
import { EntryKind, type Message } from '../../../../src/core/raft/types.ts';
import {
  appended,
  bytesOf,
  configurationOf,
  heartbeat,
  heartbeatResponse,
  nothing,
  replica,
  TestMember,
} from '../member.ts';
import { Network } from '../network.ts';

/** A leader of three in term 1 whose no-op is committed. */
function settledLeader(): TestMember {
  const leader = new TestMember();
  leader.becomeLeader();
  leader.receive(appended({ from: 2, term: 1, index: 1 }));
  leader.receive(appended({ from: 3, term: 1, index: 1 }));
  return leader;
}

const round = (readRound: number, asked = [2, 3]) =>
  asked.map((to) => heartbeat({ from: 1, to, term: 1, leaderCommit: 1, readRound }));

test('reads of one turn share a round that goes to a bare majority, and its first response confirms them', () => {
  const leader = settledLeader();
  expect([leader.raft.readIndex(1), leader.raft.readIndex(2)]).toEqual([true, true]);
  expect(leader.settle()).toEqual({ ...nothing, messages: round(1, [2]) });
  expect(leader.receive(heartbeatResponse({ from: 2, term: 1, readRound: 1 })).reads).toEqual([
    { context: 1, index: 1 },
    { context: 2, index: 1 },
  ]);
  expect(leader.receive(heartbeatResponse({ from: 2, term: 1, readRound: 1 })).reads).toEqual([]);
});

test('a follower that misses a round is skipped while another one responds', () => {
  const leader = settledLeader();
  const read = (context: number): Message[] => {
    leader.raft.readIndex(context);
    return leader.settle().messages;
  };
  expect(read(1)).toEqual(round(1, [2]));
  // The next heartbeat goes to all followers.
  leader.tick();
  expect(leader.settle().messages).toEqual(round(2));
  expect(leader.receive(heartbeatResponse({ from: 3, term: 1, readRound: 2 })).reads).toEqual([
    { context: 1, index: 1 },
  ]);
  expect(read(2)).toEqual(round(3, [3]));
  leader.receive(heartbeatResponse({ from: 3, term: 1, readRound: 3 }));
  // It is back, and both followers have acknowledged a heartbeat.
  leader.receive(heartbeatResponse({ from: 2, term: 1, readRound: 3 }));
  expect(read(3)).toEqual(round(4, [2]));
});

test('repeating the pending reads asks all voters, and later rounds go to the one that responds', () => {
  const leader = settledLeader();
  expect(leader.raft.repeatReads()).toBe(false);
  leader.raft.readIndex(1);
  leader.settle();
  expect(leader.raft.repeatReads()).toBe(true);
  expect(leader.settle().messages).toEqual(round(2));
  expect(leader.receive(heartbeatResponse({ from: 3, term: 1, readRound: 2 })).reads).toEqual([
    { context: 1, index: 1 },
  ]);
  leader.raft.readIndex(2);
  expect(leader.settle().messages).toEqual(round(3, [3]));
});

test('each of three leaders asks a different follower', () => {
  for (const [id, asked] of [
    [1, 2],
    [2, 3],
    [3, 1],
  ] as const) {
    const leader = new TestMember({ id });
    leader.becomeLeader();
    leader.receive(appended({ from: asked, to: id, term: 1, index: 1 }));
    leader.raft.readIndex(1);
    expect(leader.settle().messages.map(({ to }) => to)).toEqual([asked]);
  }
});

test('a read that arrives during a round joins the next one, which starts as soon as that ends', () => {
  const leader = settledLeader();
  leader.raft.readIndex(1);
  leader.settle();
  leader.raft.readIndex(2);
  expect(leader.settle().messages).toEqual([]);
  const first = leader.receive(heartbeatResponse({ term: 1, readRound: 1 }));
  expect(first.reads).toEqual([{ context: 1, index: 1 }]);
  expect(first.messages).toEqual(round(2, [2]));
  // The late response to the first round does not confirm the second.
  expect(leader.receive(heartbeatResponse({ from: 3, term: 1, readRound: 1 })).reads).toEqual([]);
  expect(leader.receive(heartbeatResponse({ from: 3, term: 1, readRound: 2 })).reads).toEqual([
    { context: 2, index: 1 },
  ]);
});

test('a read gets the commit index from when it arrived, not from when it was confirmed', () => {
  const leader = settledLeader();
  leader.raft.readIndex(1);
  leader.raft.propose(EntryKind.command, bytesOf('later'));
  leader.settle();
  leader.receive(appended({ term: 1, index: 2 }));
  expect(leader.raft.status().commitIndex).toBe(2);
  leader.raft.readIndex(2);
  leader.settle();
  expect(leader.receive(heartbeatResponse({ term: 1, readRound: 1 })).reads).toEqual([{ context: 1, index: 1 }]);
  expect(leader.receive(heartbeatResponse({ term: 1, readRound: 2 })).reads).toEqual([{ context: 2, index: 2 }]);
});

test('after a lost round the next heartbeat starts another for all pending reads, and either response counts', () => {
  const leader = settledLeader();
  leader.raft.readIndex(1);
  leader.settle();
  leader.raft.readIndex(2);
  leader.tick();
  expect(leader.settle().messages).toEqual(round(2));
  leader.tick();
  expect(leader.settle().messages).toEqual(round(3));
  expect(leader.receive(heartbeatResponse({ term: 1, readRound: 1 })).reads).toEqual([{ context: 1, index: 1 }]);
  expect(leader.receive(heartbeatResponse({ term: 1, readRound: 3 })).reads).toEqual([{ context: 2, index: 1 }]);
  // With nothing left to confirm, heartbeats carry no round.
  leader.tick();
  expect(leader.settle().messages).toEqual(round(0));
});

test('duplicate responses from one follower are not a majority', () => {
  const leader = new TestMember({ configuration: configurationOf([1, 2, 3, 4, 5]) });
  leader.becomeLeader();
  for (const from of [2, 3, 4]) leader.receive(appended({ from, term: 1, index: 1 }));
  leader.raft.readIndex(1);
  leader.settle();
  for (let count = 0; count < 5; count++) {
    expect(leader.receive(heartbeatResponse({ from: 2, term: 1, readRound: 1 })).reads).toEqual([]);
  }
  expect(leader.receive(heartbeatResponse({ from: 5, term: 1, readRound: 1 })).reads).toHaveLength(1);
});

test('a learner confirms nothing and is not asked', () => {
  const leader = new TestMember({ configuration: configurationOf([1, 2, 3], { learners: [replica(4)] }) });
  leader.becomeLeader();
  leader.receive(appended({ from: 2, term: 1, index: 1 }));
  leader.raft.readIndex(1);
  expect(leader.settle().messages.map((message) => message.to)).toEqual([2]);
  expect(leader.receive(heartbeatResponse({ from: 4, term: 1, readRound: 1 })).reads).toEqual([]);
});

test('in a joint configuration a round needs both majorities', () => {
  const leader = new TestMember({ configuration: configurationOf([1, 4, 5], { learners: [2, 3].map(replica) }) });
  leader.becomeLeader();
  for (const from of [2, 3, 4, 5]) leader.receive(appended({ from, term: 1, index: 1 }));
  leader.raft.changeConfiguration({ type: 'changeVoters', voters: [1, 2, 3].map(replica) });
  leader.raft.readIndex(1);
  leader.settle();
  expect(leader.receive(heartbeatResponse({ from: 2, term: 1, readRound: 1 })).reads).toEqual([]);
  expect(leader.receive(heartbeatResponse({ from: 3, term: 1, readRound: 1 })).reads).toEqual([]);
  expect(leader.receive(heartbeatResponse({ from: 4, term: 1, readRound: 1 })).reads).toHaveLength(1);
});

test('a new leader lets reads wait until the no-op of its term is committed', () => {
  const leader = new TestMember();
  leader.becomeLeader();
  expect(leader.raft.readIndex(1)).toBe(true);
  leader.tick();
  expect(leader.settle().messages).toEqual([2, 3].map((to) => heartbeat({ from: 1, to, term: 1 })));
  expect(leader.receive(heartbeatResponse({ term: 1 })).reads).toEqual([]);

  const committed = leader.receive(appended({ term: 1, index: 1 }));
  expect(committed.reads).toEqual([]);
  expect(committed.messages).toContainEqual(heartbeat({ from: 1, to: 2, term: 1, leaderCommit: 1, readRound: 1 }));
  expect(leader.receive(heartbeatResponse({ term: 1, readRound: 1 })).reads).toEqual([{ context: 1, index: 1 }]);
});

test('a single voter confirms its reads at once, but not before its no-op', () => {
  const leader = new TestMember({ configuration: configurationOf([1]) });
  leader.raft.campaign();
  leader.takeReady();
  leader.completeWrite();
  expect(leader.raft.readIndex(1)).toBe(true);
  expect(leader.takeReady().reads).toEqual([]);
  leader.completeWrite();
  expect(leader.takeReady().reads).toEqual([{ context: 1, index: 1 }]);
  leader.raft.readIndex(2);
  expect(leader.takeReady()).toMatchObject({ messages: [], persist: undefined, reads: [{ context: 2, index: 1 }] });
});

test('a leader that steps down rejects all pending reads, at every stage', () => {
  const leader = settledLeader();
  leader.raft.readIndex(1);
  leader.settle();
  leader.raft.readIndex(2);
  expect(leader.receive(heartbeat({ from: 3, term: 2 })).readsRefused).toEqual([1, 2]);

  const early = new TestMember();
  early.becomeLeader();
  early.raft.readIndex(3);
  expect(early.receive(heartbeat({ from: 3, term: 2 })).readsRefused).toEqual([3]);
});

test('a leader that was deposed without knowing it serves no read', () => {
  const network = new Network();
  network.campaign(1);
  network.isolate(1);
  // The old leader gets no ticks, so it cannot notice that it is isolated.
  for (const id of [2, 3]) network.member(id).tick(11);
  network.run();
  expect(network.leaders()).toEqual([1, 2]);
  network.propose(2, 'newer');
  network.run();

  network.member(1).raft.readIndex(1);
  network.run();
  network.heal();
  network.pass(2);
  expect(network.reads).toEqual([]);
  expect(network.readsRefused).toEqual([1]);
});

test("responses to a leader's round from an earlier term confirm nothing in a later one", () => {
  const leader = new TestMember({ term: 1 });
  leader.becomeLeader();
  leader.receive(appended({ from: 3, term: 2, index: 1 }));
  leader.raft.readIndex(1);
  leader.settle();

  // A heartbeat of its term 1 finds a follower that has voted for it in term 2.
  const follower = new TestMember({ id: 2, term: 2, votedFor: 1 });
  const { messages } = follower.receive({ ...heartbeat({ from: 1, to: 2, term: 1, readRound: 1 }), logTime: 500 });
  expect(messages).toEqual([heartbeatResponse({ from: 2, to: 1, term: 2, readRound: 0 })]);
  expect(leader.receive(messages[0] as Message).reads).toEqual([]);
  expect(leader.receive(heartbeatResponse({ term: 2, readRound: 1 })).reads).toEqual([{ context: 1, index: 1 }]);
});
