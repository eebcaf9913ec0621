/** The ids that leaders issue without a log entry are unique. */
import { expect, test } from 'vitest';
import { revisionOf } from '../../../../src/core/kv/revision.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { put } from '../../../core/kv/partition.ts';
import { World } from '../world.ts';

function issue(world: World, name: string) {
  const share = { type: 'transaction', compare: [], then: [put('a', 'v')], otherwise: [] } as const;
  return world.node(name).transactionIds.issue(share, undefined)?.id;
}

test('the ids of one position differ, and a follower issues none', async () => {
  const world = await World.start();
  await world.elect('n1');
  await world.ticks(3);
  expect([issue(world, 'n1'), issue(world, 'n1'), issue(world, 'n2')]).toEqual([
    { home: 1, revision: 1, serial: 1 },
    { home: 1, revision: 1, serial: 2 },
    undefined,
  ]);
});

test('a new leader issues no id at a position of its predecessor', async () => {
  const world = await World.start();
  await world.elect('n1');
  world.isLost = ({ from, message }) => from === 'n2' && message.type === 'AppendEntriesRequest';
  world.node('n1').leadership.transfer('n2' as NodeId);
  await world.elect('n2');
  expect(issue(world, 'n2')).toBeUndefined();
  world.isLost = () => false;
  await world.ticks(6);
  expect(issue(world, 'n2')).toEqual({ home: 1, revision: 2, serial: 1 });
});

test('the position of an id includes the generation, because a forced recovery may use an index again', async () => {
  const world = await World.start();
  (await world.elect('n1')).changeConfiguration({ type: 'raiseGeneration', generation: 3 });
  await world.settle();
  expect(issue(world, 'n1')?.revision).toBe(revisionOf(3, 2));
});
