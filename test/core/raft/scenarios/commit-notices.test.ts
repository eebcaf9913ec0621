/** A leader tells watching followers of a commit at once, and never of more than they are known to hold. */
import { expect, test } from 'vitest';
import { EntryKind } from '../../../../src/core/raft/types.ts';
import { appended, bytesOf, configurationOf, heartbeat, TestMember } from '../member.ts';

/** Replica 1 leads. All followers have its no-op and know that it is committed. Entry 2 is sent but not acknowledged. */
function leaderOf(voters: readonly number[]): TestMember {
  const leader = new TestMember({ configuration: configurationOf(voters) });
  leader.becomeLeader();
  for (const from of voters.slice(1)) acknowledge(leader, from, 1);
  propose(leader);
  return leader;
}

function propose(leader: TestMember): void {
  leader.raft.propose(EntryKind.command, bytesOf('x'));
  leader.settle();
}

function acknowledge(leader: TestMember, from: number, index: number): void {
  leader.receive(appended({ from, term: 1, index }));
}

function noticesOf(leader: TestMember, watching: readonly number[]): readonly unknown[] {
  const sent = leader.raft.maybeSendCommitNotices((follower) => watching.includes(follower));
  const { messages } = leader.settle();
  expect(sent).toBe(messages.length > 0);
  return messages;
}

function notice(to: number, leaderCommit: number): unknown {
  return heartbeat({ from: 1, to, term: 1, leaderCommit });
}

test('only a watching follower gets a notice, once, and it is an ordinary heartbeat', () => {
  const leader = leaderOf([1, 2, 3]);
  expect(noticesOf(leader, [2])).toEqual([]);
  for (const from of [2, 3]) acknowledge(leader, from, 2);
  expect(noticesOf(leader, [2])).toEqual([notice(2, 2)]);
  expect(noticesOf(leader, [2])).toEqual([]);
});

test('the slower follower gets its notice after its own acknowledgement', () => {
  const leader = leaderOf([1, 2, 3]);
  acknowledge(leader, 2, 2);
  expect(leader.raft.status().commitIndex).toBe(2);
  expect(noticesOf(leader, [3])).toEqual([]);
  acknowledge(leader, 3, 2);
  expect(noticesOf(leader, [3])).toEqual([notice(3, 2)]);
});

test('a notice stops at the last entry that the follower has acknowledged', () => {
  const leader = leaderOf([1, 2, 3]);
  propose(leader);
  acknowledge(leader, 2, 3);
  acknowledge(leader, 3, 2);
  expect(noticesOf(leader, [2, 3])).toEqual([notice(2, 3), notice(3, 2)]);
});

test('with five voters, the first acknowledgement is not enough for a notice', () => {
  const leader = leaderOf([1, 2, 3, 4, 5]);
  acknowledge(leader, 2, 2);
  expect(noticesOf(leader, [2, 5])).toEqual([]);
  acknowledge(leader, 3, 2);
  expect(noticesOf(leader, [2, 5])).toEqual([notice(2, 2)]);
  acknowledge(leader, 5, 2);
  expect(noticesOf(leader, [2, 5])).toEqual([notice(5, 2)]);
});

test.each([
  ['the next entry', propose],
  ['a periodic heartbeat', (leader: TestMember) => leader.tick()],
])('%s makes the notice unnecessary', (_, send) => {
  const leader = leaderOf([1, 2, 3]);
  for (const from of [2, 3]) acknowledge(leader, from, 2);
  send(leader);
  leader.settle();
  expect(noticesOf(leader, [2, 3])).toEqual([]);
});

test('a deposed leader sends no notice', () => {
  const leader = leaderOf([1, 2, 3]);
  acknowledge(leader, 2, 2);
  leader.receive(heartbeat({ from: 3, term: 2 }));
  expect(noticesOf(leader, [2])).toEqual([]);
});
