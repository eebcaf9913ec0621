/** A required move reaches its end although its destination freezes and another node becomes the controller. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { MovingWorld } from './moving-world.ts';

const source = 'n9';
/** The move is given another destination after a minute. */
const frozenMs = 75_000;
/** Longer than the freeze, so that the new controller cannot find the source lost by its own wait. */
const replaceDownAfterMs = 90_000;

test.each<[string, (world: MovingWorld) => void]>([
  ['the repair of a lost node', (world) => world.lose(world.nodes.node(source))],
  ['a drain', (world) => world.ask({ type: 'remove_node', nodeId: source as NodeId })],
])('%s goes on', async (_, begin) => {
  const world = await MovingWorld.start({ seed: 1, leader: 'n7', placement: { replaceDownAfterMs } });
  const { nodes } = world;
  begin(world);
  await nodes.until(() => world.step === 'catch_up', replaceDownAfterMs + 10_000);
  const destination = nodes.node(world.move!.target.at(-1)!);
  const controller = world.mover!;
  destination.pause();
  if (controller !== destination) {
    controller.kill();
    controller.start();
  }
  await nodes.run(frozenMs);
  expect(world.members()).toHaveLength(3);
  expect(world.members()).not.toContain(source);
  destination.resume();
  await world.comesToRest();
});
