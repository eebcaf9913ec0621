/** The conditions of a write travel with it through every wait, and are checked in the step that appends it. */
import { expect, test } from 'vitest';
import type { WriteConditions } from '../../../../src/cluster/replica/write/conditions.ts';
import { encodeCommand } from '../../../../src/core/kv/command.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { put } from '../../../core/kv/partition.ts';
import { coldWorld, seen } from '../cold-world.ts';
import { World, type Asked } from '../world.ts';

/** Gives n1 a put of `a` in its current term. */
function putUnder(world: World, conditions: Partial<WriteConditions> = {}): Asked {
  const asked: Asked = { outcomes: [] };
  const leader = world.node('n1');
  const all = { term: leader.term, deadlineAt: world.now + 60_000, ...conditions };
  leader.propose(encodeCommand(put('a', 'new')), all, (outcome) => asked.outcomes.push(outcome));
  return asked;
}

test('a write is not appended if its leader was deposed and elected again during its prefetch', async () => {
  const { world, disk } = await coldWorld();
  const write = putUnder(world);
  world.node('n1').leadership.transfer('n2' as NodeId);
  (await world.elect('n2')).leadership.transfer('n1' as NodeId);
  await world.elect('n1');
  expect(seen(write)).toEqual([]);
  await disk.finish('a');
  await world.settle();
  expect(seen(write)).toEqual(['not_leader']);
});

test('a write is not appended if its guard has stopped holding during its prefetch', async () => {
  const { world, disk } = await coldWorld();
  let holds = true;
  const write = putUnder(world, { guard: () => holds });
  await world.settle();
  holds = false;
  await disk.finish('a');
  await world.settle();
  expect(seen(write)).toEqual(['conflict']);
});

test('a guard sees the earlier writes of its own turn in the log', async () => {
  const world = await World.start(['n1']);
  const leader = await world.elect('n1');
  const { lastIndex } = leader.status();
  world.put('n1', 'b', 'earlier');
  const write = putUnder(world, { guard: () => leader.status().lastIndex === lastIndex });
  await world.settle();
  expect(seen(write)).toEqual(['conflict']);
});
