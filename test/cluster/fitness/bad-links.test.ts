/** Which nodes a witness of cut or thin links keeps leaders off. */
import { expect, test } from 'vitest';
import { BadLinks, type LinkView } from '../../../src/cluster/fitness/bad-links.ts';

function verdictAfter(checks: number, unlinked: Record<string, string[]>, thin: string[] = []) {
  const links = new BadLinks();
  const unlinkedByPeer = new Map(Object.entries(unlinked).map(([peer, others]) => [peer, { unlinked: others }]));
  const view = { nodeId: 'self', unlinkedByPeer, thin } as unknown as LinkView;
  const verdicts = Array.from({ length: checks }, () => links.check(view));
  return verdicts.at(-1)?.map(({ nodeId }) => nodeId);
}

test.each([
  ['both ends of one cut', { a: ['c'], c: ['a'], d: [] }, ['a', 'c']],
  ['only the node that is cut from several', { a: ['c', 'd'], c: ['a'], d: ['a'] }, ['a']],
  ['no node because a member is down', { a: ['gone'], c: ['gone'] }, []],
  ['no node for a link that only one end misses', { a: ['c'], c: [] }, []],
])('it names %s', (_, unlinked, expected) => {
  expect(verdictAfter(3, unlinked)).toEqual(expected);
});

test('one thin link is blamed on the peer, and several on this node', () => {
  expect([verdictAfter(3, {}, ['a']), verdictAfter(3, {}, ['a', 'c'])]).toEqual([['a'], ['self']]);
});

test('a link that is only slow to come up, or full for a moment, does not count', () => {
  expect(verdictAfter(2, { a: ['c'], c: ['a'] }, ['d'])).toEqual([]);
});
