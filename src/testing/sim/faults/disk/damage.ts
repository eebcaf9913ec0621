/** Kills a node and corrupts its disk. */
import type { NodeId } from '../../../../core/ports/ids.ts';
import { damageKinds } from '../../world/disk.ts';
import type { Fault } from '../fault.ts';

export const damage: Fault = {
  create({ world, swarm, random, record }) {
    const damaged = new Set<NodeId>();
    // A quarantined node does not return, so every partition must keep a majority of undamaged disks.
    const damagedMax = (swarm.replicationFactor - 1) / 2;
    return {
      inject({ node, durationMs }) {
        if (node.state() !== 'up' || (!damaged.has(node.nodeId) && damaged.size >= damagedMax)) return;
        node.kill();
        const what = node.disk.damage(random.pick(damageKinds));
        if (what !== undefined) {
          damaged.add(node.nodeId);
          record();
          world.trace.note(() => `${node.nodeId} damaged: ${what}`);
        }
        world.scheduler.after(durationMs, () => node.start());
      },
      hasDamaged: (nodeId) => damaged.has(nodeId),
    };
  },
};
