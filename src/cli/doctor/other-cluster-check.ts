/** Whether a second cluster runs under the names and addresses of this one. */
import { duplicateReason } from '../../storage/directory/duplicate-cluster.ts';
import { FlotillaError } from '../../client/connect.ts';
import { fail, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';

/** The cluster id of each node with which a member's handshakes keep failing for that reason. */
export function otherClusterNodes({ stats }: Observation): ReadonlyMap<string, string> {
  const reported = stats instanceof FlotillaError ? [] : stats.flatMap(({ otherClusters = [] }) => otherClusters);
  return new Map(reported.map(({ nodeId, clusterId }) => [nodeId, clusterId]));
}

/** The reason of each node that has stopped serving, because its cluster duplicates this one. */
export function stoppedDuplicates({ probes }: Observation): ReadonlyMap<string, string> {
  const stopped = new Map<string, string>();
  for (const [nodeId, probe] of probes) {
    const reason = 'nodeId' in probe && probe.nodeId === nodeId ? probe.reasons[0] : undefined;
    if (reason?.startsWith(duplicateReason) === true) stopped.set(nodeId, reason);
  }
  return stopped;
}

export function otherClusterFindings(observed: Observation): Finding[] {
  const stopped = stoppedDuplicates(observed);
  const serving = [...otherClusterNodes(observed)].filter(([nodeId]) => !stopped.has(nodeId));
  return [
    ...Array.from(stopped, ([nodeId, reason]) =>
      fail(`${nodeId} is running, but belongs to a duplicate of this cluster`, `It says: ${reason}`),
    ),
    ...servingFindings(observed, serving),
  ];
}

function servingFindings(observed: Observation, nodes: readonly (readonly [string, string])[]): Finding[] {
  return Array.from(new Set(nodes.map(([, clusterId]) => clusterId)), (other) => {
    const names = nodes.flatMap(([nodeId, clusterId]) => (clusterId === other ? nodeId : [])).sort();
    return fail(
      `two clusters use the same addresses: this one is ${observed.status.clusterId}, but ` +
        `${names.join(', ')} ${names.length === 1 ? 'belongs' : 'belong'} to ${other}`,
      'Clients may reach either. Stop the nodes of the cluster that you do not want, and delete nothing yet. ' +
        'See docs/operations/recovery.md#two-clusters-have-formed.',
    );
  });
}
