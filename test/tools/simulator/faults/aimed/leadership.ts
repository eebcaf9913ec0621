/** Takes a partition's leadership from a node on which a step waits, and gives it back before the step continues. */
import type { SimNode } from '../../world/sim-node.ts';
import type { FaultContext, Waiting } from '../fault.ts';
import { separate } from '../network/links.ts';

/** The others elect a leader only if the node is away for about the longest election timeout. */
const electionMs = 1500;
const transferShare = 0.6;

export function leaveAndReturn(context: FaultContext, { node, partition, durationMs }: Waiting): void {
  const { world, random, nodes, hold, isHealed } = context;
  const others = nodes.filter((other) => other !== node);
  const [transferee] = random.shuffle(others.filter((other) => other.replica(partition) !== undefined));
  if (transferee === undefined || node.replica(partition)?.leads !== true) return;
  const leavesMs = durationMs * random.magnitude(0.002, 0.2);
  const returnsMs = durationMs * random.between(0.6, 0.9);
  const awayMs = returnsMs - leavesMs;
  const transfer = (from: SimNode, to: SimNode): void => void from.transferLeadership(partition, to.nodeId, durationMs);
  const leave = (): void => {
    if (awayMs < electionMs || random.chance(transferShare)) return transfer(node, transferee);
    if (random.chance(0.5)) return separate(context, [[node], others], awayMs);
    if (node.isPaused()) return;
    node.pause();
    hold(awayMs, () => node.resume());
  };
  const at = (delayMs: number, act: () => void): void =>
    void world.scheduler.after(delayMs, () => {
      if (!isHealed()) act();
    });
  at(leavesMs, leave);
  at(returnsMs, () => transfer(transferee, node));
}
