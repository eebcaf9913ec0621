/** What the outcomes of a replica tell the router. */
import { expect, test } from 'vitest';
import { isCommitted } from '../../../src/cluster/replica/outcomes.ts';
import { fixedOutcomes as outcomes } from './fixed-outcomes.ts';
import { World } from './world.ts';

test('a committed command that the state machine refused is not reported as done', () => {
  const refused = [outcomes.done({ type: 'wrong_epoch', epoch: 2 }, 0), outcomes.done({ type: 'restoring' }, 0)];
  expect(refused).toMatchObject([{ type: 'no_leader', moved: { children: [] } }, { type: 'restoring' }]);
  expect(refused.map(isCommitted)).toEqual([true, true]);
  expect([outcomes.notLeader(), outcomes.overloaded(''), outcomes.unknown('')].some(isCommitted)).toBe(false);
});

test('a follower names its leader, and a stopped leader does not name itself', async () => {
  const world = await World.start();
  const leader = await world.elect('n1');
  const hint = { nodeId: 'n1', term: 1 };
  expect(world.put('n2', 'a', 'one').outcomes).toEqual([{ type: 'not_leader', partition: 1, hint }]);
  leader.stop();
  expect(world.put('n1', 'a', 'one').outcomes).toEqual([{ type: 'not_leader', partition: 1, hint: undefined }]);
});
