/** Whether a second cluster runs under the names and addresses of this one. */
import { FlotillaError } from '../../client/connect.ts';
import { fail, type Finding } from './finding.ts';
import type { Observation } from './observe.ts';

/** The cluster id of each node with which a member's handshakes keep failing for that reason. */
export function otherClusterNodes({ stats }: Observation): ReadonlyMap<string, string> {
  const reported = stats instanceof FlotillaError ? [] : stats.flatMap(({ otherClusters = [] }) => otherClusters);
  return new Map(reported.map(({ nodeId, clusterId }) => [nodeId, clusterId]));
}

export function otherClusterFindings(observed: Observation): Finding[] {
  const nodes = [...otherClusterNodes(observed)];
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
