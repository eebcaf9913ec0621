/** Lost, duplicated, delayed and reordered messages neither remove nor add log entries. */
import { describe, expect, test } from 'vitest';
import type { Message } from '../../../../src/core/raft/types.ts';
import { EntryKind } from '../../../../src/core/raft/types.ts';
import {
  appended,
  appendEntries,
  bytesOf,
  command,
  entriesOfTerms,
  heartbeat,
  heartbeatResponse,
  refusedAppend,
  TestMember,
} from '../member.ts';
import { Network } from '../network.ts';

/** A leader of three in term 1 whose followers hold its no-op. */
function settledLeader(options: ConstructorParameters<typeof TestMember>[0] = {}): TestMember {
  const leader = new TestMember(options);
  leader.becomeLeader();
  leader.receive(appended({ from: 2, term: 1, index: 1 }));
  leader.receive(appended({ from: 3, term: 1, index: 1 }));
  return leader;
}

function proposeAll(leader: TestMember, count: number): Message[] {
  const sent = [];
  for (let number = 1; number <= count; number++) {
    leader.raft.propose(EntryKind.command, bytesOf(`c${number}`));
    sent.push(...leader.settle().messages.filter((message) => message.to === 2));
  }
  return sent;
}

describe('at a follower', () => {
  test('a delayed AppendEntries with a prefix of the log truncates nothing', () => {
    const follower = new TestMember({ term: 1 });
    const entries = entriesOfTerms([1, 1, 1]);
    follower.receive(appendEntries({ term: 1, prev: [0, 0], entries }));
    const late = follower.receive(appendEntries({ term: 1, prev: [0, 0], entries: entries.slice(0, 1) }));
    expect(late.messages).toEqual([appended({ from: 1, to: 2, term: 1, index: 1 })]);
    expect(follower.log).toEqual(entries);
    expect(follower.raft.status().lastIndex).toBe(3);
  });

  test('AppendEntries in the wrong order are refused, then accepted, and the log is the same', () => {
    const follower = new TestMember({ term: 1 });
    const entries = entriesOfTerms([1, 1]);
    const [first, second] = [
      appendEntries({ term: 1, prev: [0, 0], entries: entries.slice(0, 1) }),
      appendEntries({ term: 1, prev: [1, 1], entries: entries.slice(1) }),
    ];
    expect(follower.receive(second).messages).toEqual([
      refusedAppend({ from: 1, to: 2, term: 1, index: 1, hint: [0, 0] }),
    ]);
    expect(follower.receive(first).messages).toEqual([appended({ from: 1, to: 2, term: 1, index: 1 })]);
    expect(follower.receive(second).messages).toEqual([appended({ from: 1, to: 2, term: 1, index: 2 })]);
    expect(follower.receive(first).messages).toEqual([appended({ from: 1, to: 2, term: 1, index: 1 })]);
    expect(follower.log).toEqual(entries);
  });

  test('the commit index stops at the last entry that this very message verified', () => {
    // The last two are from a dead leader. The new one has committed other entries at those indexes.
    const follower = new TestMember({ entries: entriesOfTerms([1, 1, 1]) });
    const probe = appendEntries({ term: 2, prev: [1, 1], leaderCommit: 3 });
    expect(follower.receive(probe).committed).toEqual(entriesOfTerms([1]));
    const empty = appendEntries({ term: 2, prev: [0, 0], leaderCommit: 3 });
    expect(follower.receive(empty).committed).toEqual([]);
    const entries = entriesOfTerms([2, 2], 2);
    const { committed } = follower.receive(appendEntries({ term: 2, prev: [1, 1], entries, leaderCommit: 3 }));
    expect(committed).toEqual(entries);
  });

  test('the commit index stops at the last entry of a message whose entries the log has already', () => {
    const follower = new TestMember({ entries: entriesOfTerms([1, 1, 1]) });
    const entries = entriesOfTerms([1, 1]);
    const { committed } = follower.receive(appendEntries({ term: 2, prev: [0, 0], entries, leaderCommit: 3 }));
    expect(committed).toEqual(entries);
  });

  test('entries below the commit index count as matching', () => {
    const follower = new TestMember({ term: 1 });
    const entries = entriesOfTerms([1, 1, 1, 1]);
    follower.receive(appendEntries({ term: 1, prev: [0, 0], entries: entries.slice(0, 3), leaderCommit: 3 }));
    const below = follower.receive(appendEntries({ term: 1, prev: [0, 0], entries: entries.slice(0, 1) }));
    expect(below.messages).toEqual([appended({ from: 1, to: 2, term: 1, index: 3 })]);
    // A request that extends past the log appends only its new entries.
    const across = follower.receive(appendEntries({ term: 1, prev: [1, 1], entries: entries.slice(1) }));
    expect(across.messages).toEqual([appended({ from: 1, to: 2, term: 1, index: 4 })]);
    expect(follower.log).toEqual(entries);
  });

  test('a prevLogIndex that was compacted away is no conflict', () => {
    const entries = entriesOfTerms([1, 1, 1, 1]);
    const base = new TestMember({ entries });
    base.disk.compactTo(3);
    const follower = new TestMember({ disk: base.disk, appliedIndex: 3 });
    const { messages } = follower.receive(
      appendEntries({ term: 1, prev: [1, 1], entries: [...entries.slice(1), command({ index: 5, term: 1 })] }),
    );
    expect(messages).toEqual([appended({ from: 1, to: 2, term: 1, index: 5 })]);
    expect(follower.raft.status().lastIndex).toBe(5);
  });

  test('a request to overwrite a committed entry stops the member', () => {
    const follower = new TestMember({ entries: entriesOfTerms([1, 1]), appliedIndex: 1 });
    follower.receive(appendEntries({ term: 2, prev: [1, 1], entries: entriesOfTerms([2], 2), leaderCommit: 2 }));
    expect(() => follower.receive(heartbeat({ term: 2, leaderCommit: 9 }))).toThrow('commit index 9 beyond');
    const other = new TestMember({ entries: entriesOfTerms([1, 1]) });
    other.receive(appendEntries({ term: 2, prev: [2, 1] }));
    expect(() => other.receive(appendEntries({ term: 2, prev: [0, 0], entries: entriesOfTerms([2]) }))).toThrow(
      "entry 1 of this term's leader would be truncated",
    );
  });
});

describe('at a leader', () => {
  test('delayed and duplicate responses do not reduce progress', () => {
    const leader = settledLeader();
    proposeAll(leader, 3);
    leader.receive(appended({ term: 1, index: 4 }));
    const before = leader.raft.status();
    leader.receive(appended({ term: 1, index: 2 }));
    leader.receive(appended({ term: 1, index: 4 }));
    leader.receive(refusedAppend({ term: 1, index: 1, hint: [0, 0] }));
    expect(leader.raft.status()).toEqual(before);
  });

  test('the rejection of the next AppendEntries reveals a lost one, and the entries are resent', () => {
    const leader = settledLeader();
    proposeAll(leader, 2);
    const { messages } = leader.receive(refusedAppend({ term: 1, index: 2, hint: [1, 1] }));
    const entries = [command({ index: 2, term: 1, body: 'c1' }), command({ index: 3, term: 1, body: 'c2' })];
    expect(messages).toEqual([appendEntries({ from: 1, to: 2, term: 1, prev: [1, 1], entries, leaderCommit: 1 })]);
  });

  test('if the last one is lost, a heartbeat response triggers an empty AppendEntries, whose rejection repairs it', () => {
    const leader = settledLeader();
    proposeAll(leader, 2);
    leader.tick();
    leader.settle();
    const question = leader.receive(heartbeatResponse({ term: 1 })).messages;
    expect(question).toEqual([appendEntries({ from: 1, to: 2, term: 1, prev: [3, 1], leaderCommit: 1 })]);
    // One probe per heartbeat, however many responses arrive.
    expect(leader.receive(heartbeatResponse({ term: 1 })).messages).toEqual([]);
    const repair = leader.receive(refusedAppend({ term: 1, index: 3, hint: [1, 1] })).messages;
    expect(repair).toMatchObject([{ to: 2, prevLogIndex: 1, entries: [{ index: 2 }, { index: 3 }] }]);
  });

  test('a lost probe is repeated after a heartbeat, and not before', () => {
    const leader = new TestMember();
    leader.becomeLeader();
    leader.raft.propose(EntryKind.command, bytesOf('waits'));
    expect(leader.settle().messages).toEqual([]);
    leader.tick();
    leader.settle();
    const { messages } = leader.receive(heartbeatResponse({ term: 1 }));
    expect(messages).toMatchObject([{ to: 2, prevLogIndex: 0, entries: [{ index: 1 }, { index: 2 }] }]);
  });

  test('an unresponsive follower gets only a full window, and one response releases the rest', () => {
    const leader = settledLeader({ limits: { inflightMessagesMax: 3 } });
    expect(proposeAll(leader, 6).map((message) => 'prevLogIndex' in message && message.prevLogIndex)).toEqual([
      1, 2, 3,
    ]);
    // The remaining entries are sent together.
    expect(leader.receive(appended({ term: 1, index: 2 })).messages).toMatchObject([
      { to: 2, prevLogIndex: 4, entries: [{ index: 5 }, { index: 6 }, { index: 7 }] },
    ]);
  });

  test('a full window whose messages were all lost is repaired', () => {
    const network = new Network({ limits: { inflightMessagesMax: 3 } });
    network.campaign(1);
    network.filter((message) => message.to !== 3 || message.type !== 'AppendEntriesRequest');
    for (const text of ['a', 'b', 'c', 'd', 'e', 'f']) network.propose(1, text);
    network.pass(3);
    expect(network.member(3).log).toHaveLength(1);
    network.heal();
    network.pass(3);
    expect(network.appliedTexts(3)).toEqual(['a', 'b', 'c', 'd', 'e', 'f']);
  });

  test('no entries are resent if only responses were lost', () => {
    const network = new Network();
    network.campaign(1);
    network.filter((message) => message.from !== 3 || message.type !== 'AppendEntriesResponse');
    network.propose(1, 'a');
    network.run();
    network.heal();
    const resent: Message[] = [];
    network.filter((message) => {
      if (message.type === 'AppendEntriesRequest' && message.to === 3) resent.push(message);
      return true;
    });
    network.pass(2);
    expect(resent).toMatchObject([{ prevLogIndex: 2, entries: [] }]);
    expect(network.member(1).raft.status().progress).toMatchObject([{ matchIndex: 2 }, { matchIndex: 2 }]);
  });

  test('the commit index reaches followers by heartbeat when no more entries come', () => {
    const network = new Network();
    network.campaign(1);
    network.propose(1, 'a');
    network.run();
    expect(network.appliedTexts(2)).toEqual([]);
    network.pass(1);
    expect(network.appliedTexts(2)).toEqual(['a']);
  });
});

test('a follower that lags beyond the cache catches up from disk, in chunks', () => {
  const network = new Network({ limits: { logCacheBytesMax: 500, appendBytesMax: 10, inflightMessagesMax: 4 } });
  network.campaign(1);
  network.isolate(3);
  const texts = Array.from({ length: 60 }, (_, number) => `number ${number}`);
  for (const text of texts) {
    network.propose(1, text);
    network.run();
  }
  network.heal();
  network.pass(20);
  expect(network.appliedTexts(3)).toEqual(texts);
});

test('a follower that needs compacted entries is sent none while it waits for a snapshot', () => {
  const entries = entriesOfTerms([1, 1, 1, 1]);
  const network = new Network({ logs: { 1: entries, 2: entries } });
  network.disk(1).compactTo(3);
  network.restart(1, 3);
  network.snapshotsHeld = true;
  network.campaign(1);
  const toThird: Message[] = [];
  network.filter((message) => {
    if (message.to === 3) toThird.push(message);
    return true;
  });
  network.pass(3);
  expect(network.member(1).raft.status().progress).toMatchObject([
    { replicaId: 2, state: 'replicate', matchIndex: 5 },
    { replicaId: 3, state: 'snapshot', matchIndex: 0, recentlyActive: true },
  ]);
  expect(new Set(toThird.map((message) => message.type))).toEqual(new Set(['Heartbeat']));
});
