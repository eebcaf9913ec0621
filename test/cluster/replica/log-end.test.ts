/** The end of a replica's log as a fence. A prefix delete learns from the next entry whether its lost page is harmless. */
import { expect, test, vi } from 'vitest';
import { World } from './world.ts';

test.each([
  ['an initial partition', 0],
  ["a child, whose revisions continue its parent's", 1000],
])('the entry after the fence has a term only once it is committed, in %s', async (_, revisionBase) => {
  const world = await World.start();
  await world.elect('n1');
  const leader = world.node('n1');
  vi.spyOn(leader, 'range').mockReturnValue({ ...leader.range(), revisionBase });
  const fence = leader.logEnd();
  for (const { nodeId } of world.members) world.stalled.add(nodeId);
  world.put('n1', 'a', 'one');
  await world.settle();
  expect(leader.committedTermAfter(fence)).toBeUndefined();
  world.stalled.clear();
  await world.settle();
  expect(leader.committedTermAfter(fence)).toBe(fence.term);
});
