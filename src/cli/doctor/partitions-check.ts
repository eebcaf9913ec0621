/** Whether splits are stuck, and whether a busy core could share its work if there were more partitions. */
import { FlotillaError } from '../../client/flotilla-error.ts';
import { orOk, warn, type Check, type Finding } from './finding.ts';
import { meanUtilization, utilizationMax } from './leaders-check.ts';
import type { Observation } from './observe.ts';

const manual = 'See docs/operations/partitions.md.';

export const partitions: Check = (observed) => {
  const { status, partitioning } = observed;
  const known = partitioning instanceof FlotillaError ? undefined : partitioning;
  const blocked = [known?.blockedBy, ...(known?.splits ?? []).map(({ blockedBy }) => blockedBy)].find(Boolean);
  return orOk(
    [
      blocked !== undefined && warn(`a split is waiting: ${blocked}`, 'It continues by itself once that is resolved.'),
      ...status.nodes.map(({ nodeId }) => splitAdvice(observed, nodeId, known?.auto === true)),
    ],
    `${status.partitions.length}${known?.auto === true ? ', chosen by the cluster' : ''}`,
  );
};

/** Leaders can share the load only if there are other replicas, and more partitions than this node must lead. */
function splitAdvice({ status, stats, history }: Observation, nodeId: string, isAuto: boolean): Finding | undefined {
  const led = status.partitions.filter(({ leader }) => leader === nodeId);
  const utilization = meanUtilization(history, nodeId);
  const nodes = status.nodes.filter(({ state }) => state === 'up').length;
  const isHeldTogether = isAuto && led.length === status.partitions.length;
  if (utilization === undefined || utilization < utilizationMax || nodes < 2) return undefined;
  if (led.length !== 1 && !isHeldTogether) return undefined;
  const count = 4 * nodes;
  const isTogether = !(stats instanceof FlotillaError) && stats.some(({ leaders }) => leaders === 'together');
  const steps = [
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
