/** Cuts a partition's leader off from all other nodes. */
import type { PartitionDescriptor } from '../../../../../src/cluster/map/descriptors.ts';
import type { Fault, FaultContext } from '../fault.ts';
import { blockLinks, drawNotified, linksBetween, type Sides } from './links.ts';

/** About the longest election timeout. The followers would not notice a shorter cut. */
const isolatedMsMin = 1000;

export const isolateLeader: Fault = {
  create: (context) => ({ inject: () => isolateLeaderOf(context, context.world.map.partitions) }),
};

export function isolateLeaderOf(context: FaultContext, partitions: readonly PartitionDescriptor[]): void {
  const { random, nodes } = context;
  if (partitions.length === 0) return;
  const partition = random.pick(partitions);
  const leader = nodes.find((node) => node.leads(partition));
  if (leader === undefined || nodes.length === 1) return;
  const others = nodes.filter((node) => node !== leader);
  const sides: Sides = [[leader], others];
  const durationMs = context.drawDurationMs(isolatedMsMin);
  // Quiesced followers hold an election only if they are notified, and their leader stays quiesced only if it is not.
  const notified = isQuiesced(context, partition) && random.chance(0.6) ? others : drawNotified(context, sides);
  blockLinks(context, { links: linksBetween(sides), notified, durationMs });
  context.onCutOff(leader);
}

export function isQuiesced({ nodes }: Pick<FaultContext, 'nodes'>, { id }: PartitionDescriptor): boolean {
  return nodes.some((node) => {
    const status = node.replica(id)?.status();
    return status?.role === 'leader' && status.quiesced;
  });
}
