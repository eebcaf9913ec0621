/** A replica that needs another snapshot before it has caught up counts as failing. */
import { expect, test } from 'vitest';
import { LinkWorld } from './link-world.ts';
import { n2, p1 } from './snapshot-world.ts';

async function install(world: LinkWorld): Promise<void> {
  world.installedAt.clear();
  world.send({ bytes: 1000 });
  await world.clock.advance(5000);
  expect(world.installedAt.size).toBe(1);
}

function failing(world: LinkWorld): unknown[] {
  return [world.host().readings().failing, world.host().failureOf(p1, n2)];
}

test('a second snapshot counts as failing until the replica catches up', async () => {
  const world = new LinkWorld();
  world.follower.matchIndex = 200;
  await install(world);
  expect(failing(world)).toEqual([0, undefined]);
  await install(world);
  await world.clock.advance(200_000);
  expect(failing(world)).toEqual([1, expect.stringMatching(/needed 2 snapshots in a row.*log moves on/)]);
  await install(world);
  expect(failing(world)).toEqual([1, expect.stringContaining('needed 3 snapshots')]);
  world.follower.matchIndex = 500;
  await world.clock.advance(2000);
  expect(failing(world)).toEqual([0, undefined]);
  expect(world.clock.pendingTimers()).toBe(0);
});

test('it does not if the replica has caught up in between, or the leader has changed', async () => {
  const world = new LinkWorld();
  await install(world);
  world.follower.matchIndex = 200;
  await install(world);
  expect(failing(world)).toEqual([0, undefined]);
  world.host().leadershipLost(p1);
  await install(world);
  expect(failing(world)).toEqual([0, undefined]);
});
