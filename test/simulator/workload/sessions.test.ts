/** From which leader the checker of sessions accepts a result whose record is gone. */
import { expect, test } from 'vitest';
import type { Origin } from '../../../src/cluster/replica/outcomes.ts';
import { mayLackChange } from '../../tools/simulator/workload/sessions.ts';

const leader = (partition: number, term: number) => ({ partition, term, nodeId: 'n1' }) as Origin;

test.each([
  ['the leader that removed the record', leader(1, 5), false],
  ['a deposed leader', leader(1, 4), true],
  ['a new leader', leader(1, 6), true],
  ["the leader of a split's child, which must not have been given the record", leader(2, 6), false],
])('%s', (_, responder, isAccepted) => {
  expect(mayLackChange(responder, leader(1, 5))).toBe(isAccepted);
});
