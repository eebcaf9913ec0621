/** One replica may confirm a read on its own only if it forms a quorum with the leader. */
import { expect, test } from 'vitest';
import type { Configuration } from '../../../../src/core/raft/types.ts';
import { appended, configurationOf, heartbeat, replica, TestMember } from '../member.ts';

/** Replica 1 leads, and its no-op is committed. */
function settledLeader(configuration: Configuration): TestMember {
  const leader = new TestMember({ configuration });
  leader.becomeLeader();
  for (const { replicaId } of leader.raft.status().progress) {
    leader.receive(appended({ from: replicaId, term: 1, index: 1 }));
  }
  expect(leader.raft.status()).toMatchObject({ role: 'leader', commitIndex: 1 });
  return leader;
}

function confirmers({ raft }: TestMember): number[] {
  return [1, 2, 3, 4, 5, 6].filter((id) => raft.readIndexWith(replica(id)) !== undefined);
}

test.each([
  ['either follower of three voters', configurationOf([1, 2, 3]), [2, 3]],
  ['no learner', configurationOf([1, 2, 3], { learners: [replica(4)] }), [2, 3]],
  ['no single follower of four voters', configurationOf([1, 2, 3, 4]), []],
  ['no single follower of five voters', configurationOf([1, 2, 3, 4, 5]), []],
])('%s confirms a read', (_name, configuration, expected) => {
  expect(confirmers(settledLeader(configuration))).toEqual(expected);
});

test.each([
  { voters: [1, 2, 4], expected: [2] },
  { voters: [1, 4, 5], expected: [] },
  { voters: [1, 2, 3, 4, 5], expected: [] },
  { voters: [2, 3, 4], expected: [] },
])('a joint configuration from 1, 2, 3 to $voters needs both majorities', ({ voters, expected }) => {
  const leader = settledLeader(configurationOf([1, 2, 3], { learners: [4, 5].map(replica) }));
  const change = leader.raft.changeConfiguration({ type: 'changeVoters', voters: voters.map(replica) });
  expect(change.type).toBe('appended');
  expect(confirmers(leader)).toEqual(expected);
});

test('a new leader has no read index until its no-op is committed', () => {
  const leader = new TestMember();
  leader.becomeLeader();
  expect(confirmers(leader)).toEqual([]);
  leader.receive(appended({ from: 2, term: 1, index: 1 }));
  expect(leader.raft.readIndexWith(replica(2))).toBe(1);
});

test('a deposed leader has no read index', () => {
  const leader = settledLeader(configurationOf([1, 2, 3]));
  leader.receive(heartbeat({ from: 2, term: 2, leaderCommit: 1 }));
  expect(confirmers(leader)).toEqual([]);
});
