/** The newest pending write is stored separately from the others, and a truncation must affect them all. */
import { expect, test } from 'vitest';
import { Durability } from '../../../src/core/raft/durability.ts';
import type { Message } from '../../../src/core/raft/types.ts';
import { at, command, inTerm, replica } from './member.ts';

test('writes pending at a truncation count only up to it and release no messages, but the next write does', () => {
  const hardState = { currentTerm: inTerm(2), votedFor: replica(1) };
  const durability = new Durability({ lastIndex: at(0), hardState });
  const handOut = (index: number, term: number) => {
    durability.hold({ type: 'AppendEntriesResponse', index } as Message);
    return durability.handOut([command({ index, term })], hardState);
  };
  const overtaken = [handOut(1, 1), handOut(2, 1), handOut(3, 1)];
  durability.truncated(at(2));
  const replacing = handOut(2, 2);
  for (const persist of overtaken) {
    expect([durability.completed(persist, inTerm(2)), durability.durableIndex]).toEqual([[], 1]);
  }
  expect([durability.completed(replacing, inTerm(2)), durability.durableIndex]).toMatchObject([[{ index: 2 }], 2]);
  const neverHandedOut = { ...replacing, sequence: 5 };
  expect(() => durability.completed(neverHandedOut, inTerm(2))).toThrow('completion 5 out of order');
});

test('after a snapshot no index is durable until its own write completes', () => {
  const hardState = { currentTerm: inTerm(2), votedFor: replica(1) };
  const durability = new Durability({ lastIndex: at(2), hardState });
  const ofOldLog = durability.handOut([command({ index: 3, term: 1 })], hardState);
  durability.installed({ index: at(3), term: inTerm(2) });
  const installing = durability.handOut([], hardState);
  expect(durability.durableIndex).toBe(0);
  durability.completed(ofOldLog, inTerm(2));
  expect(durability.durableIndex).toBe(0);
  durability.completed(installing, inTerm(2));
  expect(durability.durableIndex).toBe(3);
});
