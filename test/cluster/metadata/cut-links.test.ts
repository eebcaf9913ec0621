/** Which nodes a witness of cut links keeps leaders off. */
import { expect, test } from 'vitest';
import { CutLinks } from '../../../src/cluster/metadata/cut-links.ts';

function verdictAfter(checks: number, unlinked: Record<string, string[]>) {
  const cuts = new CutLinks();
  const reports = new Map(Object.entries(unlinked).map(([peer, others]) => [peer, { unlinked: others }]));
  return Array.from({ length: checks }, () => cuts.check(reports)).at(-1);
}

test.each([
  ['both ends of one cut', { a: ['c'], c: ['a'], d: [] }, ['a', 'c']],
  ['only the node that is cut from several', { a: ['c', 'd'], c: ['a'], d: ['a'] }, ['a']],
  ['no node because a member is down', { a: ['gone'], c: ['gone'] }, []],
  ['no node for a link that only one end misses', { a: ['c'], c: [] }, []],
])('it names %s', (_, unlinked, expected) => {
  expect(verdictAfter(3, unlinked)).toEqual(expected);
});

test('a link that is only slow to come up is no cut', () => {
  expect(verdictAfter(2, { a: ['c'], c: ['a'] })).toEqual([]);
});
