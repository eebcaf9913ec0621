/** Asks a random node to transfer a partition's leadership to another random node. */
import type { Fault } from '../fault.ts';

export const transfer: Fault = {
  create: ({ world, random, nodes, record }) => ({
    inject() {
      const { id } = random.pick(world.map.partitions);
      const to = random.pick(nodes).nodeId;
      if (random.pick(nodes).transferLeadership(id, to, random.magnitude(50, 3000))) record();
    },
  }),
};
