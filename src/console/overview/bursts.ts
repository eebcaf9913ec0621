import type { ClusterEvent } from '../api/types.ts';

export type Burst = readonly [ClusterEvent, ...ClusterEvent[]];

const gapMsMax = 10_000;
const burstEventsMin = 4;

/**
 * Groups runs of elections or of moves, newest first like `events`. A failed node causes an election in every partition
 * that it led, and those would push the failure itself out of sight. Any other event is a group of one.
 */
export function burstsOf(events: readonly ClusterEvent[]): Burst[] {
  const runs: [ClusterEvent, ...ClusterEvent[]][] = [];
  for (const event of events) {
    const newer = runs.at(-1)?.at(-1);
    const continues = newer?.type === event.type && Date.parse(newer.at) - Date.parse(event.at) <= gapMsMax;
    if (continues && (event.type === 'election' || event.type === 'move')) runs.at(-1)?.push(event);
    else runs.push([event]);
  }
  return runs.flatMap((run) => (run.length >= burstEventsMin ? [run] : run.map((event): Burst => [event])));
}
