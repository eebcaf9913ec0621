/** Members that run without their data, and whether the cluster can rebuild them. */
import { votersOf } from '../../topology/status-layout.ts';
import { FlotillaError, type PartitionStatus } from '../../client/connect.ts';
import { describeGroups } from '../cluster/groups.ts';
import { haveNoData } from '../cluster/status-lines.ts';
import type { NoData, Probe } from '../session/readiness-probe.ts';
import { fail, warn, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';

const manual = 'See docs/operations/recovery.md';

/** The statistics show such a node also where its address cannot be reached. */
export function emptyNodes({ status, probes, stats }: Observation): string[] {
  const reported = stats instanceof FlotillaError ? [] : stats.filter(({ noData }) => noData).map(({ id }) => id);
  return status.nodes
    .map(({ nodeId }) => nodeId)
    .filter((nodeId) => reported.includes(nodeId) || noDataOf(nodeId, probes.get(nodeId)) !== undefined);
}

function noDataOf(nodeId: string, probe: Probe | undefined): NoData | undefined {
  return probe !== undefined && 'nodeId' in probe && probe.nodeId === nodeId ? probe.noData : undefined;
}

/** Returns no finding if every member has its data. */
export function emptyNodeFindings(observed: Observation): Finding[] {
  const { status, probes } = observed;
  const empty = emptyNodes(observed);
  const lost = describeGroups(status, (group) => group.leader === null && lacksMajority(group, empty));
  if (lost === undefined) return empty.map((nodeId) => awaitsRebuild(observed, nodeId));
  const quarantined = empty.filter((nodeId) => noDataOf(nodeId, probes.get(nodeId))?.quarantined);
  const message = `${haveNoData(empty)}, so the majority is lost in ${lost}`;
  if (quarantined.length === 0) return [fail(message, recoverAdvice(observed, empty))];
  const advice =
    `The data of ${quarantined.join(', ')} is quarantined. Stop ${quarantined.length === 1 ? 'that node' : 'each'}, ` +
    `run "flotilla unquarantine --data <dataDir>" and start it. If no majority returns, use "flotilla recover". ` +
    `${manual}#restore-a-quarantined-majority.`;
  return [fail(message, advice)];
}

/** Whether the group would have no quorum even if all other nodes ran. */
function lacksMajority(group: PartitionStatus, empty: readonly string[]): boolean {
  const { voters, outgoing = [] } = votersOf(group);
  const isLost = (set: readonly string[]): boolean =>
    set.length > 0 && 2 * set.filter((nodeId) => !empty.includes(nodeId)).length <= set.length;
  return isLost(voters) || isLost(outgoing);
}

function recoverAdvice({ status }: Observation, empty: readonly string[]): string {
  const survivors = status.nodes.filter(({ nodeId }) => !empty.includes(nodeId));
  const names = survivors.map(({ nodeId }) => nodeId).join(', ');
  const down = survivors.filter(({ state }) => state === 'down').map(({ nodeId }) => nodeId);
  const command = `flotilla recover --data <dataDir> --lost ${empty.join(',')}`;
  const step =
    survivors.length === 1
      ? `stop ${names}, and preview a forced recovery there: ${command}`
      : `stop ${names}, and begin a forced recovery on each: ${command} --plan <nodeId>-plan.json`;
  const alsoLost = down.length === 0 ? '' : ` If the data of ${down.join(', ')} is lost too, add that to --lost.`;
  return `If a volume is only unmounted, restart its node with it. Otherwise ${step}.${alsoLost} ${manual}#recover-from-a-lost-majority.`;
}

function awaitsRebuild({ status, probes }: Observation, nodeId: string): Finding {
  const probe = probes.get(nodeId);
  const reason = probe !== undefined && 'reasons' in probe ? probe.reasons.at(-1) : undefined;
  const isAccepted = status.nodes.some((node) => node.nodeId === nodeId && node.state !== 'down');
  if (isAccepted) return warn(`${haveNoData([nodeId])} yet`, 'Stop no other node. See the progress with: flotilla ops');
  const advice =
    'It rejoins by itself once every partition has a leader. Stop no other node until it is ready. ' +
    (reason === undefined ? 'If this lasts, read its log.' : `It says: ${reason}`);
  return fail(`${haveNoData([nodeId])}, and has not rejoined`, advice);
}

/** The node that was asked has no data, and none of the members that it knows gives a status. */
export function noMemberWithData(empty: readonly string[]): Finding {
  return fail(
    `${haveNoData(empty)}, and no member with data responds`,
    'Start the nodes that have their data, and run doctor with --server set to one of them. If they are a minority, ' +
      `run "flotilla recover" on them. If there are none, restore a backup. ${manual}#a-partition-has-no-leader.`,
  );
}
