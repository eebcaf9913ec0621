/** Whether the cluster survives the loss of a whole machine. */
import { countsByHost, hostsOf, spansEnoughHosts } from '../../base/hosts.ts';
import { isLoopback } from '../../client/http/addresses.ts';
import type { ReplicaStatus } from '../../client/connect.ts';
import { countOf } from '../terminal/report.ts';
import { ok, warn, type Check } from './finding.ts';

export const hosts: Check = ({ status: { nodes, partitions, replication } }) => {
  const hostOf = hostsOf(nodes);
  const hostCount = new Set(hostOf.values()).size;
  if (hostCount === 1 && (nodes.length === 1 || nodes.every(({ http }) => isLoopback(http)))) {
    return [ok('everything runs on one host, which must not fail')];
  }
  const perHost = (replicas: readonly ReplicaStatus[]): number[] =>
    countsByHost(replicas.map(({ nodeId }) => hostOf.get(nodeId) ?? nodeId));
  const groups = partitions.map(({ replicas }) => replicas.filter(({ role }) => role !== 'learner'));
  // The redundancy check reports groups that have too few replicas.
  const exposed = groups.filter((voters) => voters.length > 1 && 2 * (perHost(voters)[0] ?? 0) > voters.length);
  if (exposed.length > 0) {
    const staying = nodes.filter(({ state }) => state !== 'draining').map(({ nodeId }) => hostOf.get(nodeId));
    return [
      warn(
        `no host may fail: one host holds a majority in ${exposed.length} of ${countOf(groups.length, 'partition')}`,
        spansEnoughHosts(staying, replication?.target ?? 3)
          ? 'The cluster moves these replicas once all nodes are up and upgraded. Follow it with: flotilla ops'
          : `The nodes span only ${countOf(hostCount, 'host')}. Add nodes on other hosts, or correct their host labels.`,
      ),
    ];
  }
  const tolerated = groups.map((voters) => {
    const healthy = voters.filter(({ state }) => state === 'ok');
    let spare = healthy.length - Math.floor(voters.length / 2) - 1;
    return perHost(healthy).filter((count) => (spare -= count) >= 0).length;
  });
  return [ok(`${Math.min(hostCount - 1, ...tolerated)} of ${countOf(hostCount, 'host')} may fail`)];
};
