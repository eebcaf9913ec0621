/** The conditions of a write travel with it through every wait, and are checked in the step that appends it. */
import { expect, test, vi } from 'vitest';
import type { WriteConditions } from '../../../../src/cluster/replica/write/conditions.ts';
import { RangeGuards } from '../../../../src/cluster/replica/write/range-guards.ts';
import { nodeAccount } from '../../../../src/cluster/scheduler/account.ts';
import { encodeCommand } from '../../../../src/core/kv/command.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { put } from '../../../core/kv/partition.ts';
import { coldWorld, seen } from '../cold-world.ts';
import { World, type Asked } from '../world.ts';

/** Gives n1 a put of `a`, in its current term by default. A `guard` replaces the checks of the write's ranges. */
function putUnder(
  world: World,
  { term, guard, deadlineAt = world.now + 60_000 }: Partial<WriteConditions> = {},
): Asked {
  const asked: Asked = { outcomes: [] };
  const admit = vi
    .spyOn(RangeGuards.prototype, 'check')
    .mockImplementation((_ranges, _write, propose) => propose(guard!));
  const request = { body: encodeCommand(put('a', 'new')), term, ...(guard && { ifUnchanged: { ranges: [] } }) };
  world
    .node('n1')
    .submit(request, { deadlineAt, account: nodeAccount, answer: (outcome) => asked.outcomes.push(outcome) });
  admit.mockRestore();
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
