/** Delayed, superseded and lost writes: no message depends on state that a crash could undo. */
import { describe, expect, test } from 'vitest';
import {
  appended,
  appendEntries,
  command,
  entriesOfTerms,
  heartbeat,
  heartbeatResponse,
  limits,
  refusedAppend,
  TestMember,
  voted,
  voteRequest,
} from '../member.ts';
import { Network } from '../network.ts';

function slowMember(options: ConstructorParameters<typeof TestMember>[0] = {}): TestMember {
  const member = new TestMember(options);
  member.diskHeld = true;
  return member;
}

describe('a vote', () => {
  test('in a new term waits for the disk, whether granted or rejected', () => {
    const member = slowMember();
    expect(member.receive(voteRequest({ term: 3, last: [0, 0] })).messages).toEqual([]);
    expect(member.receive(voteRequest({ from: 3, term: 3, last: [0, 0] })).messages).toEqual([]);
    expect(member.completeWrite()).toEqual([voted({ from: 1, to: 2, term: 3, granted: true })]);
    expect(member.completeWrite()).toEqual([voted({ from: 1, to: 3, term: 3, granted: false })]);
    // The state is durable now, so the response is immediate.
    expect(member.receive(voteRequest({ from: 3, term: 3, last: [0, 0] })).messages).toEqual([
      voted({ from: 1, to: 3, term: 3, granted: false }),
    ]);
  });

  test('lost in a crash was never sent, and may go to another candidate', () => {
    const network = new Network();
    const voter = network.member(2);
    voter.diskHeld = true;
    network.cut(1, 3);
    network.cut(3, 1);
    network.campaign(1);
    expect(voter.raft.status()).toMatchObject({ term: 1, votedFor: 1 });
    expect(network.leaders()).toEqual([]);

    network.crash(2);
    network.restart(2);
    expect(network.member(2).raft.status()).toMatchObject({ term: 0, votedFor: 0 });
    network.campaign(3);
    expect(network.leaders()).toEqual([3]);
    network.heal();
    network.pass(3);
    expect(network.leaders()).toEqual([3]);
  });

  test('superseded by a higher term is not sent', () => {
    const member = slowMember();
    member.receive(voteRequest({ term: 3, last: [0, 0] }));
    member.receive(voteRequest({ from: 3, term: 4, last: [0, 0] }));
    expect(member.completeWrite()).toEqual([]);
    expect(member.completeWrite()).toEqual([voted({ from: 1, to: 3, term: 4, granted: true })]);
  });

  test('is not made durable by an earlier write', () => {
    const member = slowMember();
    member.receive(voteRequest({ term: 3, last: [0, 0] }));
    member.receive(voteRequest({ from: 3, term: 4, last: [0, 0] }));
    member.completeWrite();
    // A request repeated between the two writes still waits.
    expect(member.receive(voteRequest({ from: 3, term: 4, last: [0, 0] })).messages).toEqual([]);
    const yes = voted({ from: 1, to: 3, term: 4, granted: true });
    expect([member.completeWrite(), member.completeWrite()]).toEqual([[yes], [yes]]);
  });

  test('of a candidate for itself counts only once it is durable', () => {
    const network = new Network({ voters: [1, 2] });
    network.member(1).diskHeld = true;
    network.campaign(1);
    expect(network.member(1).raft.status()).toMatchObject({ role: 'candidate', votedFor: 1 });
    // Even a vote that arrives earlier does not make it leader.
    network.deliver(voted({ term: 1, granted: true }));
    expect(network.leaders()).toEqual([]);
    network.mail.push(...network.member(1).completeWrite());
    network.settle(1);
    expect(network.leaders()).toEqual([1]);
  });
});

describe('a response', () => {
  test('held for an old term is dropped if the term changes in the same turn', () => {
    const member = slowMember({ term: 1 });
    member.raft.step(appendEntries({ term: 1, prev: [0, 0], entries: entriesOfTerms([1]) }));
    member.raft.step(heartbeat({ from: 3, term: 2 }));
    expect(member.settle().messages).toEqual([]);
    expect(member.completeWrite()).toEqual([heartbeatResponse({ from: 1, to: 3, term: 2 })]);
  });

  test.each([
    [
      'a refused AppendEntries',
      appendEntries({ term: 2, prev: [5, 1] }),
      refusedAppend({ from: 1, to: 2, term: 2, index: 5, hint: [0, 0] }),
    ],
    ['a heartbeat', heartbeat({ term: 2, readRound: 4 }), heartbeatResponse({ from: 1, to: 2, term: 2, readRound: 4 })],
  ])('to %s of a new term waits until that term is durable', (_name, message, answer) => {
    const member = slowMember();
    expect(member.receive(message).messages).toEqual([]);
    expect(member.completeWrite()).toEqual([answer]);
    expect(member.receive(message).messages).toEqual([answer]);
  });

  test('to a repeated AppendEntries waits for the entries of the first, which are not durable yet', () => {
    const member = slowMember({ term: 1 });
    const message = appendEntries({ term: 1, prev: [0, 0], entries: entriesOfTerms([1, 1]) });
    member.receive(message);
    expect(member.receive(message).messages).toEqual([]);
    expect(member.writes).toMatchObject([{ sequence: 1 }, { sequence: 2, entries: [], hardState: undefined }]);
    const answer = appended({ from: 1, to: 2, term: 1, index: 2 });
    expect([member.completeWrite(), member.completeWrite()]).toEqual([[answer], [answer]]);
    expect(member.receive(message).messages).toEqual([answer]);
  });

  test('for entries that a later leader has overwritten meanwhile is not sent', () => {
    const member = slowMember({ term: 1 });
    member.receive(appendEntries({ term: 1, prev: [0, 0], entries: entriesOfTerms([1, 1]) }));
    member.receive(appendEntries({ from: 3, term: 2, prev: [1, 1], entries: entriesOfTerms([2], 2) }));
    expect(member.completeWrite()).toEqual([]);
    expect(member.completeWrite()).toEqual([appended({ from: 1, to: 3, term: 2, index: 2 })]);
  });
});

test('ABA: an entry is written, replaced and put back; only its second write counts, though index and term are the same', () => {
  const member = slowMember({ term: 1 });
  const x = command({ index: 1, term: 1, body: 'x' });
  const y = command({ index: 1, term: 2, body: 'y' });
  member.receive(appendEntries({ from: 2, term: 1, prev: [0, 0], entries: [x] }));
  member.receive(heartbeat({ from: 3, term: 2 }));
  member.receive(appendEntries({ from: 3, term: 2, prev: [0, 0], entries: [y] }));
  // The leader of term 3 has x but not y.
  member.receive(heartbeat({ from: 2, term: 3 }));
  member.receive(appendEntries({ from: 2, term: 3, prev: [0, 0], entries: [x] }));
  expect(member.writes.map((write) => [write.hardState?.currentTerm, write.truncateFrom, ...write.entries])).toEqual([
    [undefined, undefined, x],
    [2, undefined],
    [undefined, 1, y],
    [3, undefined],
    [undefined, 1, x],
  ]);

  // The leader retries after each completion. The disk has x, then y; a crash would leave one of them.
  const again = appendEntries({ from: 2, term: 3, prev: [1, 1] });
  for (let write = 1; write <= 3; write++) {
    expect(member.completeWrite()).toEqual([]);
    expect(member.receive(again).messages).toEqual([]);
  }
  expect(member.completeWrite()).toEqual([]); // A truncation dropped the response attached to this write.
  expect(member.receive(again).messages).toEqual([]);
  expect(member.completeWrite()).toEqual([appended({ from: 1, to: 2, term: 3, index: 1 })]);
  expect(member.receive(again).messages).toEqual([appended({ from: 1, to: 2, term: 3, index: 1 })]);
});

test('entries below a truncation still count', () => {
  const member = slowMember({ term: 1 });
  member.receive(appendEntries({ from: 2, term: 1, prev: [0, 0], entries: entriesOfTerms([1, 1]) }));
  member.receive(appendEntries({ from: 3, term: 2, prev: [1, 1], entries: entriesOfTerms([2], 2) }));
  member.completeWrite();
  // The term is not durable yet, so this waits for the second write, but not for a third.
  member.completeWrite();
  expect(member.receive(appendEntries({ from: 3, term: 2, prev: [1, 1] })).messages).toEqual([
    appended({ from: 1, to: 3, term: 2, index: 1 }),
  ]);
});

test('completions out of order are a bug', () => {
  const member = slowMember({ term: 1 });
  member.receive(appendEntries({ term: 1, prev: [0, 0], entries: entriesOfTerms([1]) }));
  member.receive(appendEntries({ term: 1, prev: [1, 1], entries: entriesOfTerms([1], 2) }));
  expect(() => member.raft.persisted(member.writes[1]!)).toThrow('completion 2 out of order');
});

test('a leader with a slow disk commits through its followers, and catches up', () => {
  const network = new Network();
  network.campaign(1);
  network.member(1).diskHeld = true;
  network.propose(1, 'a', 'b');
  network.pass(2);
  expect(network.appliedTexts(1)).toEqual(['a', 'b']);
  expect(network.disk(1).lastIndex()).toBe(1);
  network.member(1).diskHeld = false;
  network.pass(1);
  expect(network.disk(1).lastIndex()).toBe(3);
});

test('entries that are not durable are sent from memory, however small the cache', () => {
  const network = new Network({ voters: [1, 2, 3, 4, 5], limits: { logCacheBytesMax: 0 } });
  network.campaign(1);
  network.member(1).diskHeld = true;
  network.isolate(5);
  network.propose(1, 'a', 'b');
  network.run();
  expect(network.appliedTexts(1)).toEqual(['a', 'b']);
  network.heal();
  network.pass(3);
  expect(network.disk(1).lastIndex()).toBe(1);
  expect(network.appliedTexts(5)).toEqual(['a', 'b']);
});

test('a leader that crashes with unsynced entries finds them again at its followers', () => {
  const network = new Network();
  network.campaign(1);
  network.member(1).diskHeld = true;
  network.propose(1, 'kept by the others');
  network.run();
  network.crash(1);
  network.restart(1);
  expect(network.member(1).raft.status()).toMatchObject({ term: 1, lastIndex: 1 });
  network.pass(limits.electionTicksMax + 5);
  expect(network.leaders()).toHaveLength(1);
  for (const id of [1, 2, 3]) expect(network.appliedTexts(id)).toEqual(['kept by the others']);
});

test('a write is not acknowledged if all members crash before it is durable on a majority', () => {
  const network = new Network();
  network.campaign(1);
  network.pass(1);
  for (const id of [1, 2, 3]) network.member(id).diskHeld = true;
  network.propose(1, 'never acknowledged');
  network.run();
  expect(network.appliedTexts(1)).toEqual([]);
  for (const id of [1, 2, 3]) {
    network.crash(id);
    network.restart(id);
  }
  network.pass(30);
  network.propose(network.leaders()[0]!, 'next');
  network.pass(2);
  for (const id of [1, 2, 3]) expect(network.appliedTexts(id)).toEqual(['next']);
});

test.each([3, 5])('%i members elect a leader although each write outlasts the election timeout', (size) => {
  const network = new Network({ voters: Array.from({ length: size }, (_, at) => at + 1) });
  const syncTicks = 2 * limits.electionTicksMax;
  /** By member, the number of writes in the sync that is running. */
  const syncing = new Map<number, number>();
  for (const id of network.ids) network.member(id).diskHeld = true;
  for (let tick = 1; tick <= 40 * syncTicks && network.leaders().length === 0; tick += 1) {
    network.pass();
    for (const id of network.ids.filter((one) => (tick + 7 * one) % syncTicks === 0)) {
      const member = network.member(id);
      const messages = Array.from({ length: syncing.get(id) ?? 0 }, () => member.completeWrite()).flat();
      syncing.set(id, member.writes.length);
      network.settle(id);
      for (const message of messages) network.deliver(message);
      network.run();
    }
  }
  expect(network.leaders()).toHaveLength(1);
});

test('several votes that wait behind one stall do not make a member put off its campaign', () => {
  const member = slowMember();
  for (const term of [3, 4, 5]) member.receive(voteRequest({ term, last: [0, 0] }));
  for (let tick = 0; tick < limits.electionTicksMin - 1; tick += 1) member.raft.tick();
  while (member.writes.length > 0) member.completeWrite();
  for (let tick = 0; tick < limits.electionTicksMax; tick += 1) member.raft.tick();
  expect(member.raft.status().role).toBe('preCandidate');
});
