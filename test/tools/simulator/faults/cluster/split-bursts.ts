/** Sends a burst of heavy writes into each split, so that faults also meet a copy that is slowing its writers. */
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import { HeavyWriters } from '../../workload/heavy-writers.ts';
import type { Fault } from '../fault.ts';

const writesPerWriter = 8;

export const splitBursts: Fault = {
  background: true,
  create(context) {
    const writers = new HeavyWriters({ ...context, writers: context.swarm.heavyWriters, imports: false });
    const children = new Set<PartitionId>();
    return {
      onSplit(split, moment) {
        if (moment !== 'loaded' || children.has(split.child)) return;
        children.add(split.child);
        writers.start(split, (attempts) => attempts >= writesPerWriter || context.isHealed());
      },
    };
  },
};
