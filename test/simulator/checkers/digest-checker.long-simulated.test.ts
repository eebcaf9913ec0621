/** Tests the digest checker, and simulations with silently corrupted values. */
import { expect, test } from 'vitest';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { StateDigest } from '../../../src/core/ports/storage.ts';
import { DigestChecker } from '../../tools/simulator/checkers/digest-checker.ts';
import { simulate } from '../../tools/simulator/simulation.ts';
import { basic } from '../kept-seeds.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const p1 = 1 as PartitionId;

function checked(tell: (checker: DigestChecker) => void): string[] {
  const violations: string[] = [];
  const checker = new DigestChecker((violation) => violations.push(String(violation)));
  tell(checker);
  const unfound = checker.undetected();
  return unfound === undefined ? violations : [...violations, `unfound ${unfound}`];
}

function at(index: number, sum: string, miscounted?: string): { readonly index: number; readonly digest: StateDigest } {
  return { index, digest: { version: 1, sum: Buffer.from(sum), records: 1, bytes: 10, miscounted } };
}

test('healthy replicas have the same digest at an index, which may differ at the next', () => {
  const summed = checked((checker) => {
    for (const node of [n1, n2, n3]) checker.computed(node, p1, at(5, 'five'));
    checker.computed(n1, p1, at(6, 'six'));
    checker.computed(n1, 2 as PartitionId, at(5, 'another partition'));
  });
  expect(summed).toEqual([]);
});

test('a different digest is a violation unless the disk was corrupted', () => {
  expect(checked((checker) => [checker.computed(n1, p1, at(5, 'a')), checker.computed(n2, p1, at(5, 'b'))])).toEqual([
    'Violation: the digest at index 5 is 61 on n1, but 62 on n2',
  ]);
  const damaged = checked((checker) => {
    checker.corrupted(n2, p1);
    checker.computed(n1, p1, at(5, 'a'));
    checker.computed(n2, p1, at(5, 'b', '1 key, and 2 are counted'));
  });
  expect(damaged).toEqual(['unfound n2/1']);
});

test('a replica whose stored state differs from its counters is a violation', () => {
  expect(checked((checker) => checker.computed(n1, p1, at(5, 'a', 'one key is missing')))).toEqual([
    'Violation: n1 has a stored state that differs from its counters at index 5: one key is missing',
  ]);
});

test('only a corrupt replica may be reported as different, and it must be', () => {
  expect(checked((checker) => checker.reported(n1, p1, 'you differ'))).toEqual([
    'Violation: n1 is healthy, but is reported as corrupt: you differ',
  ]);
  const found = checked((checker) => {
    checker.corrupted(n2, p1);
    checker.reported(n2, p1, 'you differ');
  });
  expect(found).toEqual([]);
});

test('a replica that is removed for another reason no longer has undetected corruption', () => {
  const left = checked((checker) => {
    checker.corrupted(n2, p1);
    checker.removed(n2, p1);
  });
  expect(left).toEqual([]);
});

test.each([16, 45])(
  'in a simulation, each corrupt value is found and no healthy replica is reported: seed %i',
  async (seed) => {
    const { violation, happened, swarm } = await simulate({ seed, swarm: { ...basic, seconds: 30 } });
    expect([violation, swarm.rot]).toEqual([undefined, true]);
    expect(happened.rotten).toBeGreaterThan(0);
    expect(happened.digests).toBeGreaterThan(20);
  },
);
