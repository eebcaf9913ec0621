/** Compares a node's term stamp with the terms that its replicas report. */
import { expect, test } from 'vitest';
import type { Term } from '../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { StampChecker } from '../../tools/simulator/checkers/stamp-checker.ts';

const [p1, p2] = [1, 2] as PartitionId[] as [PartitionId, PartitionId];
const [first, second] = [1, 2] as Term[] as [Term, Term];

function checker(): StampChecker {
  const stamps = new StampChecker('n1' as NodeId);
  stamps.reported(p1, first, 7);
  stamps.reported(p2, second, 7);
  return stamps;
}

test('a stamp that changes with each term passes', () => {
  const stamps = checker();
  stamps.confirmed(7, (partition) => (partition === p1 ? first : second));
  stamps.reported(p1, second, 8);
  stamps.reported(p2, second, 8);
  stamps.confirmed(8, () => second);
});

test('a node that confirms its stamp after a replica has entered a new term is caught', () => {
  expect(() => checker().confirmed(7, () => second)).toThrow(
    'n1 has had the stamp 7 since its replica was in term 1, which is in term 2',
  );
});

test('a replica that reports a new term with an old stamp is caught, and one without a stamp is ignored', () => {
  const stamps = checker();
  stamps.reported(p1, second, 0);
  expect(() => stamps.reported(p1, second, 7)).toThrow('in term 2');
});
