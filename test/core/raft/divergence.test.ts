/** A follower stops when a leader contradicts its committed log, which only a voter that lost state can cause. */
import { expect, test } from 'vitest';
import { LogDivergence } from '../../../src/core/raft/divergence.ts';
import { appendEntries, command, entriesOfTerms, noop, TestMember } from './member.ts';

const follower = (): TestMember => new TestMember({ entries: entriesOfTerms([1, 1, 2, 2]), appliedIndex: 3 });

test.each([
  ['a previous term at the commit index', appendEntries({ term: 3, prev: [3, 3] })],
  ['a previous term below it', appendEntries({ term: 3, prev: [2, 3] })],
  ['the term of an entry', appendEntries({ term: 3, prev: [1, 1], entries: [noop({ index: 2, term: 3 })] })],
  [
    'the body of an entry',
    appendEntries({ term: 2, prev: [2, 1], entries: [command({ index: 3, term: 2, body: 'x' })] }),
  ],
])('%s contradicts the committed log', (_, request) => {
  expect(() => follower().receive(request)).toThrow(LogDivergence);
});

test('repeated entries and a conflict above the commit index do not', () => {
  const request = appendEntries({ term: 3, prev: [0, 0], entries: entriesOfTerms([1, 1, 2, 3]) });
  expect(() => follower().receive(request)).not.toThrow();
});
