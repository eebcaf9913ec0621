/** Kills a node and corrupts its disk. */
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import { corruptionKinds } from '../../world/disk.ts';
import type { Fault } from '../fault.ts';

export const corruption: Fault = {
  create({ world, swarm, random, record }) {
    const corrupted = new Set<NodeId>();
    // A quarantined node does not return, so every partition must keep a majority of intact disks.
    const corruptedMax = (swarm.replicationFactor - 1) / 2;
    return {
      inject({ node, durationMs }) {
        if (node.state() !== 'up' || (!corrupted.has(node.nodeId) && corrupted.size >= corruptedMax)) return;
        node.kill();
        const what = node.disk.corrupt(random.pick(corruptionKinds));
        if (what !== undefined) {
          corrupted.add(node.nodeId);
          record();
          world.trace.note(() => `${node.nodeId} damaged: ${what}`);
        }
        world.scheduler.after(durationMs, () => node.start());
      },
      hasCorrupted: (nodeId) => corrupted.has(nodeId),
    };
  },
};
