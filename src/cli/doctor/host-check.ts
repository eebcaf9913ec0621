/** Whether the cluster survives the loss of a whole machine. */
import { lossesTolerated } from '../../topology/group-survival.ts';
import { countsByHost, hostsOf, spansEnoughHosts } from '../../topology/hosts.ts';
import { votersOf } from '../../topology/status-layout.ts';
import type { PartitionStatus } from '../../client/connect.ts';
import { isLoopback } from '../../client/http/addresses.ts';
import { describeGroups, groupsOf } from '../cluster/groups.ts';
import { countOf } from '../terminal/report.ts';
import { ok, warn, type Check } from './finding.ts';

export const hosts: Check = ({ status }) => {
  const { nodes, replication } = status;
  const hostOf = hostsOf(nodes);
  const hostCount = new Set(hostOf.values()).size;
  if (hostCount === 1 && (nodes.length === 1 || nodes.every(({ http }) => isLoopback(http)))) {
    return [ok('everything runs on one host, which must not fail')];
  }
  const perHost = (nodeIds: readonly string[]): number[] =>
    countsByHost(nodeIds.map((nodeId) => hostOf.get(nodeId) ?? nodeId));
  const exposed = describeGroups(status, (group) => {
    const { voters } = votersOf(group);
    // The redundancy check reports groups that have too few replicas.
    return voters.length > 1 && 2 * (perHost(voters)[0] ?? 0) > voters.length;
  });
  if (exposed !== undefined) {
    const staying = nodes.filter(({ state }) => state !== 'draining').map(({ nodeId }) => hostOf.get(nodeId));
    return [
      warn(
        `no host may fail: one host holds a majority in ${exposed}`,
        spansEnoughHosts(staying, replication.target)
          ? 'The cluster moves these replicas once all nodes are up. Follow it with: flotilla ops'
          : `The nodes span only ${countOf(hostCount, 'host')}. Add nodes on other hosts, or correct their host labels.`,
      ),
    ];
  }
  const hostsTolerated = (group: PartitionStatus): number => {
    const voters = votersOf(group);
    const host = (nodeId: string): string => hostOf.get(nodeId) ?? nodeId;
    const names = [...new Set(voters.healthy.map(host))];
    const domains = names.map((name) => voters.healthy.filter((nodeId) => host(nodeId) === name));
    return Math.max(0, lossesTolerated(voters, domains));
  };
  const atRisk = describeGroups(status, (group) => hostsTolerated(group) === 0);
  if (atRisk !== undefined) {
    const advice = 'Too few replicas are available. Stop no host until the redundancy check passes.';
    return [warn(`no host may fail: losing one can stop ${atRisk}`, advice)];
  }
  const tolerated = Math.min(hostCount - 1, ...groupsOf(status).map(hostsTolerated));
  return [ok(`${tolerated} of ${countOf(hostCount, 'host')} may fail`)];
};
