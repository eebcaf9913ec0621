import type { FaultContext } from '../fault.ts';
import type { SimNode } from '../../world/sim-node.ts';

export type Sides = readonly [readonly SimNode[], readonly SimNode[]];
type Link = readonly [from: SimNode, to: SimNode];

export interface Block {
  readonly links: readonly Link[];
  /** The nodes that see their connections break at once. The others have to time out. */
  readonly notified: readonly SimNode[];
  readonly durationMs: number;
}

export function blockLinks({ world: { network }, hold }: FaultContext, { links, notified, durationMs }: Block): void {
  const notifiedIds = new Set(notified.map(({ nodeId }) => nodeId));
  for (const [from, to] of links) network.block(from.nodeId, to.nodeId, notifiedIds);
  hold(durationMs, () => {
    for (const [from, to] of links) network.unblock(from.nodeId, to.nodeId);
  });
}

/** Blocks all links between the two sides. */
export function separate(context: FaultContext, sides: Sides, durationMs: number): void {
  blockLinks(context, { links: linksBetween(sides), notified: drawNotified(context, sides), durationMs });
}

/** Neither side, one side or both. */
export function drawNotified({ random }: FaultContext, [ones, others]: Sides): readonly SimNode[] {
  return random.pick([[], ones, others, [...ones, ...others]]);
}

/** In both directions. */
export function linksBetween([ones, others]: Sides): readonly Link[] {
  return ones.flatMap((one) =>
    others.flatMap((other): Link[] => [
      [one, other],
      [other, one],
    ]),
  );
}
