/**
 * Gives the nodes small and unequal disks while the faults last, and resizes one now and then. No size leaves a node
 * below its reserve, but the clients' writes may take it there.
 */
import { drawSpareBytes } from '../../space/plan.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Fault } from '../fault.ts';

export const smallDisks: Fault = {
  background: true,
  create({ swarm, random, nodes, repeat }) {
    const { space } = swarm;
    if (space === undefined) return {};
    let count = 0;
    const resize = ({ disk }: SimNode): void => {
      disk.setCapacity(disk.usage.storedBytes() + space.reserveBytes + drawSpareBytes(random, swarm));
      count += 1;
    };
    return {
      start() {
        nodes.forEach(resize);
        repeat(space.resizeEveryMs, () => resize(random.pick(nodes)));
      },
      heal: () => nodes.forEach(({ disk }) => disk.setCapacity()),
      counters: () => ({ lowDisks: count }),
    };
  },
};
