/** Which new targets a move in flight may take. */
import { expect, test } from 'vitest';
import { mayRedirect, type Cluster, type Target } from '../../../src/cluster/controller/moves/placements.ts';

/** Each letter is a node. */
test.each([
  ['a purge is not rebalanced', 'abe', 'purge', 'abc', 'balance', 'abd', false],
  ['the purge of an unlisted replica ends before a repair', 'ab', 'purge', 'ab', 'repair', 'abd', false],
  ['the purge of a listed replica ends before its node returns', 'abc', 'purge', 'ab', 'repair', 'abc', false],
  ['the purge of a listed replica may add another node', 'abc', 'purge', 'ab', 'repair', 'abd', true],
  ['another move may be rebalanced', 'abe', 'balance', 'abc', 'balance', 'abd', true],
])('%s', (_, ...[listed, moveReason, current, reason, target, isAllowed]) => {
  const cluster = {
    map: { partition: () => ({ replicas: Array.from(listed, (nodeId) => ({ nodeId })) }), nodes: [] },
    moves: new Map([[1, { record: { target: Array.from(current), reason: moveReason } }]]),
    isUp: () => true,
    isLow: () => false,
  };
  const redirect = { partition: 1, target: Array.from(target), reason };
  expect(mayRedirect(cluster as unknown as Cluster, redirect as unknown as Target)).toBe(isAllowed);
});
