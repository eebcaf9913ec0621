/** Waits for a group to quiesce, and then isolates its leader. */
import type { Fault } from '../fault.ts';
import { isolateLeaderOf, isQuiesced } from './isolate-leader.ts';

const waitMsMax = 3000;
const pollMs = 20;

export const isolateQuiescedLeader: Fault = {
  create(context) {
    const { scheduler, map } = context.world;
    let isWaiting = false;
    const poll = (untilMs: number): void => {
      const quiesced = map.partitions.filter((partition) => isQuiesced(context, partition));
      isWaiting = quiesced.length === 0 && scheduler.now() < untilMs;
      if (isWaiting) scheduler.after(pollMs, () => poll(untilMs));
      else if (!context.isHealed()) isolateLeaderOf(context, quiesced);
    };
    return {
      inject() {
        if (!isWaiting) poll(scheduler.now() + waitMsMax);
      },
    };
  },
};
