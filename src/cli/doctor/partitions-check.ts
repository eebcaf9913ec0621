/** Whether splits are stuck, and whether a busy core could share its work if there were more partitions. */
import { autoCountFor, partitionsPerNode } from '../../topology/node-sizing.ts';
import { abandonedForDisk } from '../../api/texts/split-delays.ts';
import type { Partitioning } from '../../client/connect.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { orOk, warn, type Check, type Finding } from './finding.ts';
import { hasOnePreferredNode } from './leader-zones-check.ts';
import type { Observation } from './observation.ts';
import { sustainedMean, utilizationMax } from './sustained-load.ts';

const manual = 'See docs/operations/cluster.md#partitions.';

export const partitions: Check = (observed) => {
  const { status, partitioning } = observed;
  const known = partitioning instanceof FlotillaError ? undefined : partitioning;
  const notice = known?.notice === undefined ? '' : `; ${known.notice}`;
  return orOk(
    [
      ...(known === undefined ? [] : waitingSplits(known)),
      ...status.nodes.map(({ nodeId }) => splitAdvice(observed, nodeId, known?.auto === true)),
    ],
    `${status.partitions.length}${known?.auto === true ? ', chosen by the cluster' : ''}${notice}`,
  );
};

/** A split that is postponed on purpose, or that slows writes in order to finish, is no cause for a warning. */
function waitingSplits({ blockedBy, splits }: Partitioning): Finding[] {
  const waiting = (cause: string, choice: string): Finding =>
    warn(`a split is waiting: ${cause}`, `It continues by itself once that is resolved. ${choice} ${manual}`);
  const running = splits.flatMap(({ partition, child, step, blockedBy: cause }) => {
    const choice =
      step === 'copy'
        ? `To give it up, run "flotilla partition cancel ${partition}".`
        : `It can no longer be cancelled, because partition ${child} has taken over its keys.`;
    return cause === undefined ? [] : waiting(`${cause} (splitting partition ${partition})`, choice);
  });
  if (blockedBy === undefined) return running;
  if (blockedBy.startsWith(abandonedForDisk)) {
    const advice = `To find the node that lacks space, run "flotilla partition split <id> --dry-run", or read the log of the partition's leader.`;
    return [warn(blockedBy, `${advice} ${manual}`), ...running];
  }
  return [waiting(blockedBy, 'To give it up, run "flotilla partition cancel".'), ...running];
}

/** Leaders can share the load only if there are other replicas, and more partitions than this node must lead. */
function splitAdvice({ status, stats, history }: Observation, nodeId: string, isAuto: boolean): Finding | undefined {
  const led = status.partitions.filter(({ leader }) => leader === nodeId);
  const utilization = sustainedMean(history, nodeId, 'eventLoopUtilization');
  const nodes = status.nodes.filter(({ state }) => state === 'up').length;
  const isHeldTogether = isAuto && led.length === status.partitions.length;
  if (utilization === undefined || utilization < utilizationMax || nodes < 2) return undefined;
  if (led.length !== 1 && !isHeldTogether) return undefined;
  // The cluster is about to split by itself, as its notice says.
  if (isAuto && status.partitions.length < autoCountFor({ nodes, factor: status.replication.target })) return undefined;
  const count = partitionsPerNode * nodes;
  const isTogether = !(stats instanceof FlotillaError) && stats.some(({ leaders }) => leaders === 'together');
  const steps = [
    ...(hasOnePreferredNode(status) ? ['add a zone to placement.leaderZones'] : []),
    ...(isHeldTogether ? ['run "flotilla partition auto off"'] : []),
    ...(isHeldTogether && isTogether ? ['set placement.leaders to "spread"'] : []),
    ...(status.partitions.length < count ? [`run "flotilla partition count ${count}"`] : []),
  ];
  const remedy = steps.length > 0 ? steps.join(', then ') : `run "flotilla partition split ${led[0]?.id ?? ''}"`;
  return warn(
    `${nodeId} leads ${led.length === 1 ? `partition ${led[0]?.id ?? ''}` : 'every partition'}, and its core is ${Math.round(100 * utilization)}% busy`,
    `To share that work with other nodes, ${remedy}. A split cannot be undone. ${manual}`,
  );
}
